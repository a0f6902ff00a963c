// Decides which group a host inherits from the former host of its name (docs/limited-groups.md).
//
// A replacement must not lose a limit because its issuer has forgotten the former host.
// Threads: pure functions.
#ifndef SOTTO_GOSSIP_AGENT_ENROLL_FORMER_GROUP_H_
#define SOTTO_GOSSIP_AGENT_ENROLL_FORMER_GROUP_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "crypto/pki/authority.h"
#include "sotto/cluster_record.h"
#include "sotto/invite_params.h"

namespace sotto {

// INVALID_ARGUMENT INVITATION_INVALID: `host_group` has no `name`, or its group never had a rule.
absl::Status CheckHostGroup(const InviteParams& params, const ClusterRecord& record);

// What an issuer knows about the name in a token.
struct FormerHost {
  std::string name;
  std::optional<std::string> stated_group;  // InviteParams::host_group
  CertificateRef reported;                  // the members' latest certificate; may be null
  GroupMark mark = {};                      // of the latest admission that the issuer knows itself
  int64_t admitted_ms = -1;                 // of that admission; -1: none is known
  bool is_remembered = false;               // a member knows that a host has had the name
  bool needs_group = true;                  // false: the joining host can tell its own group
};

// PERMISSION_DENIED GROUP_RULES_NOT_ENFORCED: the former host may have been limited and its group
// is unknown, or the operator has stated another group than the known limited one.
absl::StatusOr<GroupMark> MarkOfFormerHost(const FormerHost& host, const ClusterRecord& record);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_ENROLL_FORMER_GROUP_H_
