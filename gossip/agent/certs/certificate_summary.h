// Certificates as the API and health show them.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_CERTIFICATE_SUMMARY_H_
#define SOTTO_GOSSIP_AGENT_CERTS_CERTIFICATE_SUMMARY_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "crypto/pki/validity.h"
#include "gossip/agent/certs/tls_files.h"
#include "sotto/certificate.h"

namespace sotto {

struct CertificateSummary {
  std::string use;  // "node", "ca", "crl": a revocation list, whose serial is its number
  std::string subject;
  std::string issuer;
  std::string serial;
  std::string key;
  int64_t not_before_unix_s = 0;
  int64_t not_after_unix_s = 0;
  Hash256 sha256;
  bool counts = true;  // false for a list of an authority that is not known here
  int64_t issued_unix_s = 0;
  bool is_outside = false;  // see IsOutside
  bool vouches = false;     // it is a node's company certificate (crypto/pki/vouching.h)
};

// For a vouched certificate, it describes the company certificate inside.
CertificateSummary Summarize(std::string_view use, const Certificate& certificate);
ValidityItem ToValidityItem(const CertificateSummary& summary);

// The node's own, then the authorities and their lists.
absl::StatusOr<std::vector<CertificateSummary>> SummarizeCertificates(const TlsFiles& files,
                                                                      const std::string& cluster);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_CERTIFICATE_SUMMARY_H_
