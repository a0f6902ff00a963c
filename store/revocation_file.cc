#include "store/revocation_file.h"

#include <cstdint>
#include <string_view>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "store/file_rules.h"
#include "store/secret_text.h"

namespace sotto {
namespace {

constexpr size_t kPemLineBytes = 64;

// An ASN.1 SEQUENCE with a length field of 1 to 4 further bytes. No text starts like this.
bool IsDer(std::string_view bytes) {
  if (bytes.size() < 2 || bytes[0] != 0x30) return false;
  const auto length = static_cast<uint8_t>(bytes[1]);
  return length >= 0x81 && length <= 0x84;
}

}  // namespace

absl::StatusOr<std::string> ReadRevocationFile(const std::string& path) {
  SOTTO_ASSIGN_OR_RETURN(const std::string bytes, ReadPlainFile(path, kRevocationBytesMax));
  if (!IsDer(bytes)) return ReadPemFile(path, kRevocationBytesMax);
  const std::string base64 = absl::Base64Escape(bytes);
  std::string pem = "-----BEGIN X509 CRL-----\n";
  for (size_t at = 0; at < base64.size(); at += kPemLineBytes) {
    absl::StrAppend(&pem, base64.substr(at, kPemLineBytes), "\n");
  }
  pem += "-----END X509 CRL-----\n";
  if (pem.size() > kRevocationBytesMax) {
    return CodedError(absl::StatusCode::kResourceExhausted, "FILE_TOO_LONG",
                      absl::StrCat(path, ": the revocation list is larger than ",
                                   kRevocationBytesMax, " bytes when converted to PEM"));
  }
  return pem;
}

}  // namespace sotto
