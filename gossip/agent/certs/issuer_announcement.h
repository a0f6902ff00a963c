// Keeps a node's own issuer entry true: active while it has the CA key, withdrawn afterwards.
//
// A node cannot sign anything after it has lost the key. It therefore signs the withdrawal together
// with the announcement, and stores that line outside the directory of the CA.
// Threads: a pure function.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_ISSUER_ANNOUNCEMENT_H_
#define SOTTO_GOSSIP_AGENT_CERTS_ISSUER_ANNOUNCEMENT_H_

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "sotto/certificate.h"
#include "sotto/cluster_record.h"

namespace sotto {

struct Announcement {
  std::string lines;       // to merge into the record; empty: the record is correct
  std::string withdrawal;  // to store for the next call; empty: keep the stored one
  // Replaces `lines` if the withdrawal cannot be stored. Lists the node as a possible key holder.
  std::string unconfirmed_lines;
};

// `authority` is the CA key that the node holds, or null. `own` is the node's certificate. A CA
// that is not itself in the bundle cannot sign entries, and counts as null.
// Codes of SignRecordEntry.
absl::StatusOr<Announcement> PlanAnnouncement(const Credentials* authority, const Certificate& own,
                                              const TrustStore& trust,
                                              std::string_view stored_withdrawal);

// The certificate in the bundle whose CaKeyId is `id`, or null.
CertificateRef FindTrustedCa(const TrustStore& trust, std::string_view id);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_ISSUER_ANNOUNCEMENT_H_
