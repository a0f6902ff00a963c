// The certificates that the API and health show, for a file with one certificate or several.
#include "gossip/agent/certs/certificate_summary.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "tests/support/status_matchers.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

class CertificateSummaryTest : public ::testing::Test {
 protected:
  // The use and the serial number of each summary.
  std::vector<std::string> Shown(const std::string& cert_pem, const std::string& key_pem) const {
    const auto summaries =
        SummarizeCertificates({pki_.ca_pem(), cert_pem, key_pem}, pki_.cluster());
    SOTTO_EXPECT_OK(summaries);
    std::vector<std::string> shown;
    for (const CertificateSummary& one : summaries.value_or(std::vector<CertificateSummary>())) {
      shown.push_back(one.use + " " + one.serial);
    }
    return shown;
  }
  std::string Serial(const PemPair& pair) const {
    return pki_.Use(pair)->certificate()->SerialHex();
  }

  const TestPki pki_;
};

TEST_F(CertificateSummaryTest, ASingleCertificateNeedsNoKey) {
  const PemPair own = pki_.Issue("gw-1");
  EXPECT_EQ(Shown(own.certificate_pem, ""),
            (std::vector{"node " + Serial(own), "ca " + Serial(pki_.authority())}));
}

TEST_F(CertificateSummaryTest, TheKeySelectsAmongSeveralCertificates) {
  const PemPair intermediate =
      pki_.Make({.issuer = &pki_.authority(), .organization = "site", .is_ca = true});
  const PemPair own = pki_.Make({.issuer = &intermediate, .uris = {"sotto://edge-prod/node/gw-1"}});
  EXPECT_EQ(Shown(intermediate.certificate_pem + own.certificate_pem, own.key_pem),
            (std::vector{"node " + Serial(own), "ca " + Serial(intermediate),
                         "ca " + Serial(pki_.authority())}));
}

}  // namespace
}  // namespace sotto
