#include "cmd/agent/certs/unattended_change.h"

#include <algorithm>
#include <optional>
#include <set>

#include "cmd/agent/certs/certificate_summary.h"
#include "crypto/pki/certificate.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/error_details.h"
#include "store/files/file_rules.h"

namespace sotto {
namespace {

// Whether a node with the files `verifier` lacks the CA of the certificate in `peer`.
bool LacksCaOf(const TlsFiles& verifier, const TlsFiles& peer, const std::string& cluster) {
  const auto trust = TrustStore::Create(verifier.ca_pem, "", cluster, 0, nullptr, verifier.evicted);
  const auto pair = Credentials::FromPem(peer.cert_pem, peer.key_pem);
  if (!trust.ok() || !pair.ok()) return false;
  const auto verdict =
      (*trust)->Verify(*(*pair)->certificate(), (*pair)->chain(), CertificateRole::kNode, kAnyTime);
  return ErrorCode(verdict.status()) == codes::kCertUntrusted;
}

// Whether `next` is valid in itself, but cuts the node off from members that still use `current`.
bool SwitchesCa(const TlsFiles& current, const TlsFiles& next, const std::string& cluster) {
  return current.ca_pem != next.ca_pem && !LacksCaOf(next, next, cluster) &&
         (LacksCaOf(current, next, cluster) || LacksCaOf(next, current, cluster));
}

// The trusted CAs of `files` that have a list in `crl_pem`. Unset if a file is unusable.
std::optional<std::set<std::string>> CasWithList(TlsFiles files, const std::string& crl_pem,
                                                 const std::string& cluster) {
  files.crl_pem = crl_pem;
  const auto summaries = SummarizeCertificates(files, cluster);
  WipeText(&files.key_pem);
  if (!summaries.ok()) return std::nullopt;
  std::set<std::string> names;
  for (const CertificateSummary& one : *summaries) {
    if (one.use == "crl" && one.counts) names.insert(one.issuer);
  }
  return names;
}

// Whether `next` still trusts a CA, but lacks its revocation list.
bool DropsList(const TlsFiles& current, const TlsFiles& next, const std::string& cluster) {
  if (current.crl_pem == next.crl_pem) return false;
  const auto before = CasWithList(next, current.crl_pem, cluster);
  const auto after = CasWithList(next, next.crl_pem, cluster);
  return before && after && !std::ranges::includes(*after, *before);
}

}  // namespace

absl::Status CheckUnattendedChange(const TlsFiles& current, const TlsFiles& next,
                                   const std::string& cluster, int64_t valid_s) {
  constexpr int64_t kExpiryMarginS = 60;
  if (!next.members.empty() || valid_s <= kExpiryMarginS) return absl::OkStatus();
  if (SwitchesCa(current, next, cluster)) {
    return AdvisedError(absl::StatusCode::kFailedPrecondition, codes::kCertUntrusted,
                        "the new files switch to another CA, which would cut this node off from "
                        "members with the old files. Run `sotto reload` when all nodes have the "
                        "new files");
  }
  if (DropsList(current, next, cluster)) {
    return AdvisedError(absl::StatusCode::kFailedPrecondition, codes::kCrlWithoutCa,
                        "sync.tls.crl no longer has the list of a trusted CA, so revoked nodes "
                        "could return. Add that list, or run `sotto reload` to drop it");
  }
  return absl::OkStatus();
}

}  // namespace sotto
