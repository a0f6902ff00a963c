#include "cmd/agent/certs/unattended_change.h"

#include <algorithm>
#include <vector>

#include "crypto/pki/certificate.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/error_details.h"

namespace sotto {
namespace {

// Whether `trust` lacks the CA of the certificate in `peer`.
bool LacksCaOf(const TrustStore& trust, const TlsFiles& peer) {
  const auto pair = Credentials::FromPem(peer.cert_pem, peer.key_pem);
  if (!pair.ok()) return false;
  const auto verdict =
      trust.Verify(*(*pair)->certificate(), (*pair)->chain(), CertificateRole::kNode, kAnyTime);
  return ErrorCode(verdict.status()) == codes::kCertUntrusted;
}

bool LacksCaOf(const TlsFiles& verifier, const TlsFiles& peer, const std::string& cluster) {
  const auto trust = TrustStore::Create(verifier.ca_pem, "", cluster, 0, nullptr, verifier.evicted);
  return trust.ok() && LacksCaOf(**trust, peer);
}

// Whether `next` is valid in itself, but cuts the node off from members that still use `current`.
bool SwitchesCa(const TlsFiles& current, const TlsFiles& next, const std::string& cluster) {
  return current.ca_pem != next.ca_pem && !LacksCaOf(next, next, cluster) &&
         (LacksCaOf(current, next, cluster) || LacksCaOf(next, current, cluster));
}

// Whether `next` still trusts a CA, but lacks its revocation list.
bool DropsList(const TlsFiles& current, const TlsFiles& next, const std::string& cluster) {
  if (current.crl_pem == next.crl_pem) return false;
  const auto after =
      TrustStore::Create(next.ca_pem, next.crl_pem, cluster, 0, nullptr, next.evicted);
  if (!after.ok()) return false;
  const auto before = TrustStore::Create(next.ca_pem, current.crl_pem, cluster, 0,
                                         (*after)->issuers(), next.evicted);
  // This call also adds the node's intermediates to both stores, so that their lists count.
  if (!before.ok() || LacksCaOf(**after, current)) return false;
  const std::vector<RevocationListInfo> kept = (*after)->RevocationLists();
  return std::ranges::any_of((*before)->RevocationLists(), [&kept](const RevocationListInfo& old) {
    return old.counts && std::ranges::count(kept, old.signer, &RevocationListInfo::signer) == 0;
  });
}

}  // namespace

absl::Status CheckUnattendedChange(const TlsFiles& current, const TlsFiles& next,
                                   const std::string& cluster, int64_t valid_s) {
  constexpr int64_t kExpiryMarginS = 60;
  if (!next.members.empty() || valid_s <= kExpiryMarginS) return absl::OkStatus();
  if (SwitchesCa(current, next, cluster)) {
    return AdvisedError(absl::StatusCode::kFailedPrecondition, codes::kReloadFailed,
                        "the new files switch to another CA, which would cut this node off from "
                        "members with the old files. Run `sotto reload` when all nodes have the "
                        "new files");
  }
  if (DropsList(current, next, cluster)) {
    return AdvisedError(absl::StatusCode::kFailedPrecondition, codes::kReloadFailed,
                        "sync.tls.crl no longer has the list of a trusted CA, so revoked nodes "
                        "could return. The node ignores the whole file, including new revocations. "
                        "Add that list, or run `sotto reload` to drop it");
  }
  return absl::OkStatus();
}

}  // namespace sotto
