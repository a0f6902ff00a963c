// At most one holder at a time, decided by fixed voters or by the database (docs/locks.md).
// Agent::leases() and testing::SimCluster::leases() both give this interface.
//
//   auto lease = agent->leases().Request("scheduler", {.ttl = std::chrono::seconds(5)});
//   …
//   if (const std::optional<uint64_t> token = (*lease)->Token()) database.Write(row, *token);
//
// Threads: every method may be called from any thread, also from a callback, and none blocks on the
// network. Callbacks run where the agent's other callbacks run.
// Ownership: a Lease may outlive its agent. It is then never held again.
// Errors: statuses with codes; nothing throws.
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_LEASES_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_LEASES_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace sotto {

inline constexpr std::chrono::seconds kDefaultLeaseTtl{10};

struct LeaseOptions {
  // From 2 s to 60 s. Another node can take over this long after the holder's last renewal.
  std::chrono::milliseconds ttl = kDefaultLeaseTtl;
  // Both may be null, and must not throw. They can be late, so check Token() before each action.
  // When on_lost is called, the next holder may have started: stop work within Remaining().
  std::function<void(uint64_t token)> on_acquired{};
  std::function<void()> on_lost{};
};

// A standing request: it waits for the lease, renews it, and waits again after a loss.
class Lease {
 public:
  // Releases the lease, so stop the work first. It waits for a callback that runs on another
  // thread, and none follows.
  virtual ~Lease() = default;

  // The fencing token if the lease is held at this moment. Each call reads the clock.
  // Store all 64 bits.
  virtual std::optional<uint64_t> Token() const = 0;
  // How long the lease stays valid without another renewal. Zero if it is not held.
  virtual std::chrono::nanoseconds Remaining() const = 0;
  // Why the last attempt to acquire or renew failed; OK if it did not. LOCK_HELD, LOCK_NO_VOTERS,
  // LOCK_NO_MAJORITY, LOCK_RESET_NEEDED, LOCK_LIMIT, LOCK_LOST.
  virtual absl::Status LastFailure() const = 0;
  // The member that held the lock when this node last saw it, which can be this member. A waiting
  // request looks about once a second. Empty if no holder is known. Use it to route work, and
  // Token() to guard it.
  virtual std::optional<std::string> Holder() const { return std::nullopt; }
};

struct VoterChange {
  std::vector<std::string> voters{};  // 1, 3 or 5 members
  // Set: a reset, for when most voters have lost their state. New tokens are above this number.
  std::optional<uint64_t> reset_token_floor{};
  // For a reset: former voters that you have stopped for good. They do not have to answer.
  std::vector<std::string> gone = {};
  // Consent to replace permanent voters with a majority of ephemeral members.
  bool allow_ephemeral = false;
};

class Leases {
 public:
  virtual ~Leases() = default;

  // Names are 1 to 64 bytes of [A-Za-z0-9._-], a letter or a digit first. LOCK_INVALID.
  virtual absl::StatusOr<std::unique_ptr<Lease>> Request(std::string_view name,
                                                         LeaseOptions options) = 0;
  // Names the voters for the whole cluster, as `sotto lock voters set` and `reset` do. `done` may
  // be null, and is not called once the node has stopped. LOCK_INVALID, MEMBER_UNKNOWN,
  // NODE_NOT_READY, LOCK_MEMBER_UNREACHABLE, LOCK_NO_MAJORITY, LOCK_RESET_NEEDED, LOCK_CHANGE_BUSY,
  // LOCK_CHANGE_UNFINISHED, LOCK_VOTERS_EPHEMERAL.
  virtual void SetVoters(VoterChange change, std::function<void(absl::Status)> done) = 0;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_LEASES_H_
