// Any bytes as a certificate. The parser for the network, the parser for files and the compact form
// must agree on whether the bytes are a certificate, and on what it says.
#include <cstdint>
#include <memory>
#include <string>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "gossip/base/check.h"
#include "sotto/certificate.h"

namespace {

std::string PemOf(const std::string& der) {
  const std::string base64 = absl::Base64Escape(der);
  return absl::StrCat("-----BEGIN CERTIFICATE-----\n",
                      absl::StrJoin(absl::StrSplit(base64, absl::ByLength(64)), "\n"),
                      "\n-----END CERTIFICATE-----\n");
}

std::string Describe(const sotto::Certificate& certificate) {
  const auto identity = certificate.Identity();
  return absl::StrJoin(
      {identity.ok() ? sotto::ToUri(*identity) : identity.status().ToString(),
       certificate.SubjectText(), certificate.IssuerText(), certificate.SerialHex(),
       certificate.KeyText(), certificate.PublicKeyDer(), sotto::ToPem(certificate),
       absl::StrCat(certificate.not_before_unix_s(), " ", certificate.not_after_unix_s(), " ",
                    certificate.IsAuthority(), " ", certificate.IsSelfIssued())},
      "\n");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const auto from_network = sotto::Certificate::FromDer({data, size});
  const auto from_file = sotto::Certificate::FromPem(PemOf(std::string(data, data + size)));
  SOTTO_CHECK(from_network.ok() == from_file.ok());
  if (!from_file.ok()) return 0;
  const std::string expected = Describe(**from_file);
  SOTTO_CHECK(Describe(**from_network) == expected);
  SOTTO_CHECK(Describe(*sotto::Certificate::Compact(*from_network)) == expected);
  return 0;
}
