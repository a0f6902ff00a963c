#include "store/files/revocation_file.h"

#include "absl/strings/str_cat.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/secret_text.h"
#include "store/files/typed_path.h"

namespace sotto {

absl::StatusOr<std::string> ReadRevocationFile(const std::string& path) {
  SOTTO_RETURN_IF_ERROR(CheckTypedPath(path));
  absl::StatusOr<std::string> pem = ReadPemFile(path, kRevocationBytesMax);
  if (!pem.ok() || pem->size() <= kRevocationBytesMax) return pem;
  return CodedError(absl::StatusCode::kResourceExhausted, codes::kFileTooLong,
                    absl::StrCat(path, ": the revocation list is larger than ", kRevocationBytesMax,
                                 " bytes when converted to PEM"));
}

}  // namespace sotto
