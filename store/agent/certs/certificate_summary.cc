#include "store/agent/certs/certificate_summary.h"

#include "gossip/base/status_macros.h"

namespace sotto {

CertificateSummary Summarize(std::string_view use, const Certificate& certificate) {
  CertificateSummary out;
  out.use = std::string(use);
  const auto identity = certificate.Identity();
  // The name that counts is the one in the URI; an authority has none.
  out.subject = identity.ok() ? ToUri(*identity) : certificate.SubjectText();
  out.issuer = certificate.IssuerText();
  out.serial = certificate.SerialHex();
  out.key = certificate.KeyText();
  out.not_before_unix_s = certificate.not_before_unix_s();
  out.not_after_unix_s = certificate.not_after_unix_s();
  out.sha256 = certificate.sha256();
  return out;
}

absl::StatusOr<std::vector<CertificateSummary>> SummarizeCertificates(const TlsFiles& files,
                                                                      const std::string& cluster) {
  std::vector<CertificateSummary> out;
  SOTTO_ASSIGN_OR_RETURN(const CredentialsRef own,
                         Credentials::FromPem(files.cert_pem, files.key_pem));
  SOTTO_ASSIGN_OR_RETURN(
      const TrustStoreRef trust,
      TrustStore::Create(files.ca_pem, files.crl_pem, cluster, 0, nullptr, files.evicted));
  // Verify keeps the intermediates, by which their revocation lists count.
  (void)trust->Verify(*own->certificate(), own->chain(), CertificateRole::kNode, kAnyTime);
  out.push_back(Summarize("node", *own->certificate()));
  for (const CertificateRef& above : own->chain()) out.push_back(Summarize("ca", *above));
  for (const CertificateRef& authority : trust->authorities()) {
    out.push_back(Summarize("ca", *authority));
  }
  for (const RevocationListInfo& list : trust->RevocationLists()) {
    out.push_back({"crl", list.issuer, list.issuer, list.number, "", list.this_update_unix_s,
                   list.next_update_unix_s, list.sha256, list.counts});
  }
  return out;
}

}  // namespace sotto
