// Any bytes as a vouched certificate, and as a member pattern. Without the private keys, the only
// certificates that can pass are those in the corpus, byte for byte.
#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "crypto/pki/member_pattern.h"
#include "crypto/pki/vouching.h"
#include "gossip/base/check.h"

namespace {

// The CA of the corpus, and the SHA-256 of its two certificates.
constexpr char kCa[] = R"(-----BEGIN CERTIFICATE-----
MIIBHzCBxqADAgECAgEHMAoGCCqGSM49BAMCMA8xDTALBgNVBAoMBGNvcnAwHhcN
MjcwMTAxMDAwMDAwWhcNMjgwMTAxMDAwMDAwWjAPMQ0wCwYDVQQKDARjb3JwMFkw
EwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAE+vNn8POSCbBLldQcpkCUUGYP641raoRW
tTXHEx/L2ix+OtLo6sw/bR36T8wUdd1om0a1mGe2ipqwZEEDaAR0GqMTMBEwDwYD
VR0TAQH/BAUwAwEB/zAKBggqhkjOPQQDAgNIADBFAiBk4OuxqfxvTW2sYXRlmKFN
EU1xnLbEwHArYKecnfmnzwIhAOoiUm60FkzqF94VAvpFMZvgqxxvZ0YmgtXcAgLI
Gloq
-----END CERTIFICATE-----
)";
constexpr const char* kValid[] = {
    "8d90393d72fbce30de379a4e086e3a4b8394691ec9759dd6b6c420b18c65806d",
    "19595c3c3dc24aef1cbcb60af6bd6fc07be7f185f8232687d685595b9718c84f"};

void CheckPattern(const std::string& text) {
  const auto pattern = sotto::MemberPattern::Parse(text);
  SOTTO_CHECK(!pattern.ok() || pattern->Text() == text);
  const std::vector<std::string> names = {text};
  const sotto::MemberPattern suggested = sotto::SuggestPattern(names, "p1");
  SOTTO_CHECK(suggested.empty() || suggested.NodeNameOf(names, "p1").value() == "p1");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  static const sotto::TrustStoreRef trust =
      sotto::TrustStore::Create(kCa, "", "edge", 1, nullptr, "", "dns:{name}.shop.corp.example")
          .value();
  CheckPattern(std::string(data, data + size));
  const auto parsed = sotto::Certificate::FromDer({data, size});
  if (!parsed.ok()) return 0;
  const sotto::Certificate& certificate = **parsed;
  const auto& hash = certificate.sha256().bytes;
  const std::string hex = absl::BytesToHexString(std::string(hash.begin(), hash.end()));
  const bool is_accepted =
      trust->Verify(certificate, {}, sotto::CertificateRole::kNode, sotto::kAnyTime).ok();
  SOTTO_CHECK(is_accepted == (hex == kValid[0] || hex == kValid[1]));
  SOTTO_CHECK(!is_accepted || sotto::CompanyCertificateOf(certificate) != nullptr);
  return 0;
}
