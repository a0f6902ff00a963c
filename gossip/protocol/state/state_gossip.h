// Gossips state heads with their deltas, among the members that support state.
//
// State ranks below every BroadcastClass. It has its own queue, datagrams and byte budget, so it
// never takes space or transmissions from membership. The queue holds one entry per owner.
// Ownership: it refers to the host. Threads: none. Errors: a sync repairs whatever is lost.
#ifndef SOTTO_GOSSIP_PROTOCOL_STATE_STATE_GOSSIP_H_
#define SOTTO_GOSSIP_PROTOCOL_STATE_STATE_GOSSIP_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "gossip/protocol/extension.h"
#include "gossip/protocol/state/state_common.h"

namespace sotto {

class StateGossip {
 public:
  explicit StateGossip(ExtensionHost& host) : host_(host), next_round_(host.now()) {}

  // Replaces the owner's earlier entry.
  void Push(const StateRevision& revision);
  void OnTimer();
  void OnMembersChanged() { are_peers_outdated_ = true; }
  void DropSignedBy(std::span<const Hash256> certificates);
  // Up to `count` distinct living members that support state, in rotation.
  std::vector<MemberEntry*> NextPeers(size_t count);

 private:
  struct Entry {
    StatementRef head;
    std::optional<StateDelta> delta;
    size_t bytes = 0;
    int rounds = 0;
    uint64_t order = 0;
  };

  // The least gossiped entries that fit in one round, the oldest first.
  std::vector<Entry*> TakeBatch(Duration interval);
  void SendBatch(MemberEntry& to, const std::vector<Entry*>& batch);

  ExtensionHost& host_;
  std::map<std::string, Entry, std::less<>> entries_;
  uint64_t next_order_ = 0;
  Instant next_round_;
  std::vector<MemberEntry*> peers_;  // shuffled; valid only while not outdated
  size_t next_peer_ = 0;
  bool are_peers_outdated_ = true;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_STATE_STATE_GOSSIP_H_
