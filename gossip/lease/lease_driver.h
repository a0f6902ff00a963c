// Connects a lease engine to a node, real or simulated. It has no thread, clock or file of its
// own. Inputs wait in a queue, and the owner calls Step to process them.
//
// Threads: Step and Stop from one thread at a time; everything else from any thread.
// Ownership: shared with each Lease. After Stop, it calls no function of its Host.
// Errors: see leases.h.
#ifndef SOTTO_GOSSIP_LEASE_LEASE_DRIVER_H_
#define SOTTO_GOSSIP_LEASE_LEASE_DRIVER_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "gossip/base/fork_watch.h"
#include "gossip/lease/lease_engine.h"
#include "gossip/protocol/lease/values.h"
#include "sotto/group_rule.h"
#include "sotto/leases.h"
#include "sotto/time.h"

namespace sotto {

struct NodeView;

class LeaseDriver final : public Leases, public std::enable_shared_from_this<LeaseDriver> {
 public:
  using Health = LeaseEngine::Health;
  // Called once, from Step or Host::guard_change, unless the driver stops first. It must not block.
  using Done = std::function<void(const absl::Status&, const lease::Result&)>;
  using BeginChange = std::function<void(VoterChange, Done)>;

  struct Host {
    std::string name;
    uint64_t seed = 0;
    // These three are called from any thread, and must not call the driver.
    std::function<Instant()> now;
    std::function<void()> wake;  // have Step called soon
    std::function<std::shared_ptr<const NodeView>()> view;
    // These are called from Step.
    std::function<void(const std::string& member, std::string payload)> send;
    std::function<void(const lease::StoredState&)> store;  // answer with OnStored
    std::function<void(std::function<void()>)> post;       // runs an application's callback later
    std::function<bool()> is_evicted;                      // may be null
    std::function<void(const lease::HolderChange&)> on_change;  // may be null
    // Whether the host with this name was evicted and has no successor. May be null.
    std::function<bool(const std::string& name)> is_name_evicted;
    std::function<std::set<std::string>()> ephemeral_members;  // may be null
    // Gets a description of each voter change that this host has asked for. May be null.
    std::function<void(const std::string& action)> report_change;
    // Gets each voter change first, on any thread, and calls one of the two functions. May be null.
    std::function<void(VoterChange, Done, BeginChange)> guard_change{};
    // Called once if requests keep failing with LOCK_NO_VOTERS. May be null.
    std::function<void(const std::string& lock, const absl::Status&)> warn{};
    std::string no_voters_advice{};      // replaces the general advice for that code
    std::function<int64_t()> unix_ms{};  // the time of day, for tokens. Null: they count from 1.
  };

  LeaseDriver(const Host& host, const lease::StoredState& state);  // with the voters' engine
  LeaseDriver(Host host, std::string key, std::unique_ptr<LeaseEngine> engine);
  ~LeaseDriver() override;

  // `rule` is set if the sender is limited.
  void Receive(const std::string& from, const std::string& payload, std::optional<GroupRule> rule);
  void OnStored(bool ok);
  // Returns when to call it again.
  Instant Step();
  void Stop();

  absl::StatusOr<std::unique_ptr<Lease>> Request(std::string_view name,
                                                 LeaseOptions options) override;
  void SetVoters(VoterChange change, std::function<void(absl::Status)> done) override;

  // Single steps, for a holder in another process.
  void Acquire(const std::string& name, Duration ttl, Duration wait, uint32_t priority, Done done,
               lease::User user = {});
  void Renew(const lease::Grant& grant, Done done);
  void Release(const lease::Grant& grant, Done done);
  void ChangeVoters(VoterChange change, Done done);
  void ListLeases(Done done);
  Health health() const;
  // LOCK_INVALID if a database grants the locks. `feature` is the subject of the message.
  absl::Status CheckHasVoters(std::string_view feature) const;
  const std::string& name() const { return host_.name; }
  const std::string& handle_key() const { return handle_key_; }

 private:
  class Handle;
  struct StandingRequest;
  struct Operation {
    std::string name;
    Done done;
    bool repeats = false;
  };
  // `begin` starts the operation with this number, or returns why it cannot.
  uint64_t Begin(Operation operation, std::function<absl::Status(uint64_t)> begin);
  void Enqueue(std::function<void()> input, bool may_drop = false);
  void OnStandingResult(const std::shared_ptr<StandingRequest>& standing,
                        const absl::Status& status, const lease::Result& result);
  void BeginVoterChange(VoterChange change, Done done);
  absl::Status AdviseOnVoters(const std::string& name, absl::Status status);
  Duration TimeUntil(Instant deadline) const;
  absl::Status CheckMayHold(std::string_view name) const;

  const ForkGuard fork_;  // a forked child holds no lease
  const Host host_;
  const std::string handle_key_;
  const std::unique_ptr<LeaseEngine> engine_;
  // Only Step uses the engine and these three.
  std::map<uint64_t, Operation> operations_;
  Instant no_voters_since_ = Instant::Never();
  bool has_warned_ = false;

  mutable std::mutex mutex_;  // guards what follows
  std::vector<std::function<void()>> inputs_;
  uint64_t last_operation_ = 0;
  Health health_;
  bool is_stopped_ = false;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_LEASE_LEASE_DRIVER_H_
