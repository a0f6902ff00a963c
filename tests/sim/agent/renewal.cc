#include "tests/sim/agent/renewal.h"

#include "crypto/pki/validity.h"
#include "gossip/agent/certs/renewal_rules.h"

namespace sotto::agent_sim {
namespace {

// Certificates are slow to issue, and all members behave alike.
constexpr size_t kRenewedHosts = 2;

}  // namespace

CertificateRef Renewals::Issue(const Host& host, const Certificate* present, int64_t issuer_now_s) {
  const Authority& authority = ClusterAuthority();
  const ValidityPeriod period = PlanValidity(*authority.certificates[0], present, issuer_now_s);
  IssueRequest request;
  request.identity = {kCluster, CertificateRole::kNode, host.name};
  request.not_before_unix_s = period.not_before_unix_s;
  request.not_after_unix_s = period.not_after_unix_s;
  return Certificate::FromPem(IssueCertificate(authority.pair, request).value().certificate_pem)
      .value();
}

void Renewals::RunRound(int64_t days_later) {
  const int64_t true_s = world_.now_ms / 1'000 + days_later * 86'400;
  const int64_t issuer_s = true_s + world_.hosts[0].clock_offset_ms / 1'000;
  for (size_t i = 0; i < kRenewedHosts; ++i) {
    const Host& host = world_.hosts[i];
    const int64_t own_s = true_s + host.clock_offset_ms / 1'000;
    CertificateRef& present = certificates_[host.name];
    if (present == nullptr) present = Issue(host, nullptr, issuer_s);
    if (NeedsRenewal(*present, own_s) &&
        ShouldRenew(*ClusterAuthority().certificates[0], *present, issuer_s)) {
      const CertificateRef offered = Issue(host, present.get(), issuer_s);
      if (CheckRenewal(*present, *offered, false, own_s).ok()) present = offered;
      // Not in the history: the due date depends on OpenSSL's random numbers.
      world_.Count("renewal");
    }
    if (!IsValidAt(*present, true_s)) {
      world_.Fail("clock: the certificate of " + host.name + " is not valid");
    }
  }
}

}  // namespace sotto::agent_sim
