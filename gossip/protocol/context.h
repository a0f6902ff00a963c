// What all parts of the protocol share: the options, the current time, the timers, the output and
// the random streams. It refers to no part.
//
// Ownership: Protocol owns one context and the LocalState behind it. Both outlive the parts.
// Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_CONTEXT_H_
#define SOTTO_GOSSIP_PROTOCOL_CONTEXT_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "gossip/protocol/action.h"
#include "gossip/protocol/protocol_values.h"
#include "gossip/protocol/rng.h"
#include "gossip/protocol/timers.h"
#include "sotto/options.h"
#include "sotto/standing.h"
#include "sotto/time.h"

namespace sotto {

// This node's identity and lifecycle. Every part reads it. Only LocalMember changes it.
struct LocalState {
  explicit LocalState(SelfIdentity self)
      : identity(std::move(self)),
        incarnation(Incarnation::Of(std::max(identity.boot_number, 1U), 0)) {}

  const std::string& name() const { return identity.name; }
  // The node has stopped sending for good.
  bool IsSilent() const { return name_conflict || left; }
  // The node may send packets.
  bool IsActive() const { return started && announced && !IsSilent(); }
  // The node may also start new work, such as a probe or a sync.
  bool IsParticipating() const { return IsActive() && !leaving; }

  SelfIdentity identity;
  Incarnation incarnation;
  StatementRef alive;  // null until signed
  StatementRef leave;  // null until signed
  bool started = false;
  bool announced = false;
  bool name_conflict = false;
  bool leaving = false;
  bool left = false;
};

struct ProtocolContext {
  ProtocolContext(const ProtocolOptions& options_in, const LocalState& self_in, uint64_t seed,
                  Instant now_in)
      : options(options_in),
        self(self_in),
        now(now_in),
        probe_rng(seed),
        gossip_rng(probe_rng.Fork()),
        sync_rng(probe_rng.Fork()),
        nonce_rng(probe_rng.Fork()),
        extension_rng(~seed) {}
  ProtocolContext(const ProtocolContext&) = delete;
  ProtocolContext& operator=(const ProtocolContext&) = delete;

  // A deadline in the past becomes `now`, so an overdue timer always means that the process paused.
  void Arm(TimerKind kind, Instant at, uint64_t id = 0) {
    timers.Arm({kind, id}, std::max(at, now));
  }
  void Cancel(TimerKind kind, uint64_t id = 0) { timers.Cancel({kind, id}); }

  // Emits an event about this node.
  void Emit(EventKind kind, std::string detail = {}, std::vector<std::string> by = {}) {
    Emit({kind, now, self.name(), self.incarnation, std::move(by), std::move(detail)});
  }
  void Emit(Event event) {
    static_assert(static_cast<size_t>(EventKind::kReaped) + 1 == kMemberEventKinds);
    const auto number = static_cast<size_t>(event.kind);
    if (number < kMemberEventKinds) ++counters.member_events[number];
    actions.push_back(EmitEvent{std::move(event)});
  }

  const ProtocolOptions options;
  const LocalState& self;
  Instant now;
  // A replay depends on the order of the draws from each stream.
  Rng probe_rng;
  Rng gossip_rng;
  Rng sync_rng;
  Rng nonce_rng;
  Rng extension_rng;
  Timers timers;
  std::vector<Action> actions;
  ProtocolCounters counters;
  GroupRules rules;
  MemberGroup group;  // this node's
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_CONTEXT_H_
