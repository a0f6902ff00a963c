#include "gossip/agent/agent_status.h"

#include <algorithm>

#include "gossip/agent/diagnostics/member_health.h"
#include "gossip/agent/findings/network.h"
#include "gossip/node/roster_minority.h"
#include "sotto/error_codes.h"

namespace sotto {

namespace {

// Null unless this node is cut off, and a peer uses a key that may be newer.
const Refusal* FindKeyRefusal(const AgentStatus& status, const std::set<KeyId>& former_keys) {
  constexpr int64_t kEvidenceMs = 600'000;
  const NodeView& view = *status.view;
  if (HasMetOthers(view) && !view.standing.isolated && !IsProtocolMinority(view)) return nullptr;
  // Keys are compared only after TLS has authenticated the peer, so a stranger cannot cause this.
  const auto found = std::ranges::find_if(status.refusals, [&](const Refusal& refusal) {
    // A peer that uses one of this node's former keys is the one that is locked out.
    const bool is_peer_behind = refusal.peer_key && former_keys.contains(*refusal.peer_key);
    return LacksPeerKey(*status.view, refusal) && status.unix_ms - refusal.unix_ms < kEvidenceMs &&
           !is_peer_behind;
  });
  return found == status.refusals.end() ? nullptr : &*found;
}

}  // namespace

bool LacksPeerKey(const NodeView& view, const Refusal& refusal) {
  return refusal.code == codes::kKeyMismatch && !refusal.is_resolved &&
         (!refusal.peer_key || std::ranges::count(view.keys, *refusal.peer_key) == 0);
}

bool DiffersFromPeerKey(const NodeView& view, const Refusal& refusal) {
  return refusal.code == codes::kKeyMismatch && !refusal.is_resolved &&
         refusal.peer_key != view.sealing_key;
}

bool NeedsDatabaseForKey(const AgentStatus& status) {
  return status.store.is_shared && status.store.code.starts_with("DB_") &&
         FindKeyRefusal(status, status.former_keys) != nullptr;
}

std::optional<HealthNote> FindLockout(const AgentStatus& status,
                                      const std::set<KeyId>& former_keys) {
  const Refusal* refusal = FindKeyRefusal(status, former_keys);
  if (refusal == nullptr) return std::nullopt;
  return (NeedsDatabaseForKey(status) ? findings::kKeyInUnreadDatabase : findings::kLockedOut)
      .Note(refusal->peer);
}

}  // namespace sotto
