// What LeaseDriver needs from whoever grants the leases: the voters, or a database.
//
// Threads: only the driver's Step and Stop call it. Each Step is Begin, any operations, and Run.
// Errors: outcomes in the results. Each operation is as in lease::Holder, Monitor or ListChanger.
#ifndef SOTTO_GOSSIP_LEASE_LEASE_ENGINE_H_
#define SOTTO_GOSSIP_LEASE_LEASE_ENGINE_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "gossip/protocol/lease/values.h"
#include "sotto/group_rule.h"
#include "sotto/leases.h"
#include "sotto/time.h"

namespace sotto {

class LeaseEngine {
 public:
  struct Health {
    // The voters, as this node last heard from them.
    lease::VoterList list{};
    std::vector<lease::VoterStatus> voters{};
    bool is_list_lost = false;
    bool is_involved = false;     // this node votes or uses leases
    bool is_unconfirmed = false;  // no working majority has answered since the start
    std::optional<lease::Usage> usage{};
    // The database, as this node last read it.
    bool is_database = false;
    std::string problem{};         // why this node cannot get a lock from it
    bool is_planned_wait = false;  // that problem ends by itself
    std::string error_code{};      // if that problem is a failed request, the code of its error
    std::vector<lease::HeldLease> held{};
    // Live members without locks.granted_by. Empty while there is a problem.
    std::vector<std::string> without_setting{};
    bool is_releasing = false;  // a release has not finished
  };
  struct Output {
    std::vector<lease::Result> results;
    std::vector<lease::HolderChange> changes;
    Instant wake;
  };

  virtual ~LeaseEngine() = default;

  // `own_rule` is set if this host is limited. An evicted host neither gets nor renews a lease.
  virtual void Begin(Instant now, std::optional<GroupRule> own_rule, bool is_evicted) = 0;
  virtual void Acquire(uint64_t operation, const lease::Grant& wanted, Duration wait,
                       uint32_t priority) = 0;
  virtual void AcquireAndRenew(uint64_t operation, const std::string& name, Duration ttl) = 0;
  virtual void Renew(uint64_t operation, const lease::Grant& grant) = 0;
  virtual void Release(uint64_t operation, const lease::Grant& grant) = 0;
  virtual void Drop(uint64_t operation) = 0;
  virtual void ListLeases(uint64_t operation) = 0;
  // `rule` is set if the sender is limited.
  virtual void Receive(const std::string& from, const std::string& payload,
                       const std::optional<GroupRule>& rule) = 0;
  virtual Output Run() = 0;
  virtual Health health() = 0;
  virtual void Stop() {}  // waits for the engine's own thread, if it has one

  // Only voters need these. With a database, the driver refuses a change of the voters.
  virtual void ChangeVoters(uint64_t /*operation*/, const VoterChange& /*change*/) {}
  virtual void OnStored(bool /*ok*/) {}
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_LEASE_LEASE_ENGINE_H_
