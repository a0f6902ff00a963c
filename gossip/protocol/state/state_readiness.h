// Decides when a starting node knows the cluster's state well enough to answer from it.
//
// The node is ready once it has all documents of a ready member, or of every living member that
// supports state. After kTimeout, those of any one member are enough, and so is being alone.
// Until kTimeout, the living members are not enough while an expected member is missing.
// A node that became ready alone after kTimeout still fetches documents like a starting node.
// Ownership: it refers to the host. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_STATE_STATE_READINESS_H_
#define SOTTO_GOSSIP_PROTOCOL_STATE_STATE_READINESS_H_

#include <cstdint>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "gossip/protocol/extension.h"

namespace sotto {

class StateReadiness {
 public:
  static constexpr Duration kTimeout = Duration::Seconds(10);

  explicit StateReadiness(ExtensionHost& host) : host_(host) {}

  void Expect(std::vector<std::string> members, bool was_only_member) {
    expected_ = std::move(members);
    was_only_member_ = was_only_member;
  }
  bool is_ready() const { return is_ready_; }
  // Whether this node may lack documents that a living member has.
  bool IsCatchingUp() const;
  bool has_timed_out() const { return has_timed_out_; }
  bool HasCompared(const MemberEntry& member) const { return compared_.contains(member.number); }

  // This node has the documents of `member`. `is_complete`: that member is ready, and this node
  // knows all of their owners.
  void NoteCompared(const MemberEntry& member, bool is_complete);
  void OnTimer() { has_timed_out_ = true; }
  // A node that has always been alone stops being ready until it has joined. This happens once, so
  // that retrying an unreachable contact does not keep the node from answering.
  void OnContactAdded();
  // Call it after any input. It outputs StateReady.
  void Update();

 private:
  bool MayBeReady() const;

  ExtensionHost& host_;
  std::vector<std::string> expected_;  // Update removes those that the member table lists
  std::set<uint32_t> compared_;
  bool was_only_member_ = false;
  bool has_complete_copy_ = false;
  bool is_timer_armed_ = false;
  bool has_timed_out_ = false;
  bool is_ready_ = false;
  bool has_timed_out_alone_ = false;  // and has not compared with any member since
  bool may_reset_ = true;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_STATE_STATE_READINESS_H_
