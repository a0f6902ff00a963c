#include "gossip/agent/certs/certificate_summary.h"

#include <span>

#include "crypto/pki/vouching.h"
#include "gossip/base/status_macros.h"

namespace sotto {
namespace {

// Parses the private key only if it must tell the node's certificate from others in the file. The
// node checks that the key matches.
absl::StatusOr<std::vector<CertificateRef>> LeafAndChainOf(const TlsFiles& files) {
  SOTTO_ASSIGN_OR_RETURN(std::vector<CertificateRef> found,
                         Certificate::AllFromPem(files.cert_pem));
  if (found.size() == 1) return found;
  SOTTO_ASSIGN_OR_RETURN(const CredentialsRef own,
                         Credentials::FromPem(files.cert_pem, files.key_pem));
  found = own->chain();
  found.insert(found.begin(), own->certificate());
  return found;
}

}  // namespace

CertificateSummary Summarize(std::string_view use, const Certificate& presented) {
  const CertificateRef company = CompanyCertificateOf(presented);
  const Certificate& certificate = company ? *company : presented;
  CertificateSummary out;
  out.use = std::string(use);
  const auto identity = presented.Identity();
  // The name that counts is the one in the URI; an authority has none.
  out.subject = identity.ok() ? ToUri(*identity) : certificate.SubjectText();
  out.issuer = certificate.IssuerText();
  out.serial = certificate.SerialHex();
  out.key = certificate.KeyText();
  out.not_before_unix_s = certificate.not_before_unix_s();
  out.not_after_unix_s = certificate.not_after_unix_s();
  out.sha256 = certificate.sha256();
  out.issued_unix_s = IssuedAt(certificate);
  out.is_outside = IsOutside(certificate);
  out.vouches = use == "node" && NeedsVouching(certificate);
  return out;
}

ValidityItem ToValidityItem(const CertificateSummary& summary) {
  const ValidityKind kind = summary.use == "node" ? ValidityKind::kNode
                            : summary.use == "ca" ? ValidityKind::kAuthority
                                                  : ValidityKind::kList;
  return {kind,
          summary.subject,
          summary.issuer,
          summary.not_before_unix_s,
          summary.not_after_unix_s,
          summary.counts,
          summary.issued_unix_s,
          summary.is_outside};
}

absl::StatusOr<std::vector<CertificateSummary>> SummarizeCertificates(const TlsFiles& files,
                                                                      const std::string& cluster) {
  std::vector<CertificateSummary> out;
  SOTTO_ASSIGN_OR_RETURN(const std::vector<CertificateRef> own, LeafAndChainOf(files));
  SOTTO_ASSIGN_OR_RETURN(
      const TrustStoreRef trust,
      TrustStore::Create(files.ca_pem, files.crl_pem, cluster, 0, nullptr, files.evicted));
  // Verify keeps the intermediates, by which their revocation lists count.
  const auto chain = std::span(own).subspan(1);
  if (!chain.empty()) (void)trust->Verify(*own.front(), chain, CertificateRole::kNode, kAnyTime);
  out.push_back(Summarize("node", *own.front()));
  for (const CertificateRef& above : chain) out.push_back(Summarize("ca", *above));
  for (const CertificateRef& authority : trust->authorities()) {
    out.push_back(Summarize("ca", *authority));
  }
  for (const RevocationListInfo& list : trust->RevocationLists()) {
    out.push_back({"crl", list.issuer, list.issuer, list.number, "", list.this_update_unix_s,
                   list.next_update_unix_s, list.sha256, list.counts, IssuedAt(list, *trust),
                   IsOutside(list, *trust)});
  }
  return out;
}

}  // namespace sotto
