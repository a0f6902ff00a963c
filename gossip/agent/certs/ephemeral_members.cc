#include "gossip/agent/certs/ephemeral_members.h"

#include <memory>

#include "crypto/pki/authority.h"
#include "crypto/pki/limited_groups.h"
#include "gossip/agent/certs/issuer_list.h"
#include "gossip/node/node_internals.h"
#include "sotto/event.h"

namespace sotto {

std::map<std::string, int64_t> EphemeralDelays(Node& node, const std::vector<std::string>& names) {
  const TrustStoreRef trust = node.Trust();
  std::map<std::string, int64_t> delays;
  if (trust->record().Entries(kGroupTokenKind).empty() &&
      trust->record().Entries(kGroupRuleKind).empty()) {
    // Replacing a compromised CA removes the tokens, and their hosts may rejoin as permanent ones.
    // Only the hosts of a group with a rule stay ephemeral.
    const std::shared_ptr<const NodeView> view = node.View();
    for (const std::string& name : names) {
      const MemberInfo* member = view->Find(name);
      if (member != nullptr && IsLiving(member->state)) delays.emplace_hint(delays.end(), name, 0);
    }
    return delays;
  }
  for (const auto& [name, certificate] : NodeInternals(node).CertificatesOf(names)) {
    delays.emplace_hint(delays.end(), name, GroupMarkOf(*certificate).ephemeral_s);
  }
  for (const IssuerEntry& issuer : Issuers(trust->record())) {
    if (const auto known = delays.find(issuer.name); known != delays.end()) known->second = 0;
  }
  return delays;
}

}  // namespace sotto
