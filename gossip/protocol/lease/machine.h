// The lease protocol of one host as a pure state machine (decision 0035).
//
//   machine.At(now).holder().Acquire(…);      // or another input
//   Machine::Output output = machine.Run();   // send, store, report, and call again at `wake`
//
// It uses the member list to find hosts. Whether a member is alive never affects who holds a lease.
// Ownership: it owns its parts. Threads: none. Errors: outcomes in the results. Messages from other
// hosts must have passed the checks of gossip/wire/lease_codec.h.
#ifndef SOTTO_GOSSIP_PROTOCOL_LEASE_MACHINE_H_
#define SOTTO_GOSSIP_PROTOCOL_LEASE_MACHINE_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "gossip/protocol/lease/holder.h"
#include "gossip/protocol/lease/list_changer.h"
#include "gossip/protocol/lease/monitor.h"
#include "gossip/protocol/lease/name_fetcher.h"
#include "gossip/protocol/lease/round.h"
#include "gossip/protocol/lease/token_clock.h"
#include "gossip/protocol/lease/values.h"
#include "gossip/protocol/lease/voter.h"
#include "sotto/group_rule.h"
#include "sotto/time.h"

namespace sotto::lease {

class Machine {
 public:
  struct Output {
    std::vector<Outgoing> sends;       // best effort
    std::optional<StoredState> store;  // store it durably, then call OnStored
    std::vector<Result> results;
    std::vector<HolderChange> changes;
    Instant wake;
  };

  // `seed` must differ at each start, because IDs are drawn from it.
  Machine(std::string self, std::function<std::vector<Peer>()> peers, StoredState state,
          uint64_t seed, Instant now);
  Machine(const Machine&) = delete;
  Machine& operator=(const Machine&) = delete;

  // Sets the time for the next inputs. It must not go back.
  Machine& At(Instant now);
  void OnMessage(const std::string& from, const Message& message);
  // The same for a sender with this rule. It may only hold the locks that the rule names.
  void OnLimitedMessage(const std::string& from, const Message& message, const GroupRule& rule);
  // A lease that this host's rule forbids is no longer renewed, and ends at its deadline.
  void set_own_rule(std::optional<GroupRule> rule) { own_rule_ = std::move(rule); }
  // Without this, all waits are those for one site.
  void set_round_trips(std::function<Duration(const std::string& member)> estimate) {
    ctx_.round_trip = std::move(estimate);
  }
  // Without this, tokens only count up.
  void set_time_of_day(std::function<int64_t()> unix_ms) { ctx_.unix_ms = std::move(unix_ms); }
  // False while the host is still looking for the other members after its start.
  void set_has_reached_cluster(bool has_reached) { clock_.set_has_reached_cluster(has_reached); }
  void OnStored(bool ok) { voter_.OnStored(ok); }
  // An evicted host exchanges no messages, not even with itself. It neither votes nor renews.
  void set_evicted(bool is_evicted) { is_evicted_ = is_evicted; }
  // Fires the timers, delivers this host's messages to itself, and returns the rest.
  Output Run();

  const VoterList& list() const { return voter_.list(); }
  Holder& holder() { return holder_; }
  ListChanger& changer() { return changer_; }
  Monitor& monitor() { return monitor_; }

 private:
  void Learn(const VoterList& list);
  void Adopt(const VoterList& list);

  Context ctx_;
  TokenClock clock_{ctx_};
  Voter voter_;
  Holder holder_;
  ListChanger changer_;
  Monitor monitor_;
  NameFetcher fetcher_;
  bool is_evicted_ = false;
  std::optional<GroupRule> own_rule_;
};

}  // namespace sotto::lease

#endif  // SOTTO_GOSSIP_PROTOCOL_LEASE_MACHINE_H_
