// The requests and responses of the admin API for leases. docs/locks.md explains the fields.
//
// Threads: plain values. Errors: none.
#ifndef SOTTO_GOSSIP_SERVER_API_LEASES_MESSAGES_H_
#define SOTTO_GOSSIP_SERVER_API_LEASES_MESSAGES_H_

#include <cmath>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "gossip/server/api/responses.h"
#include "gossip/server/api/type.h"
#include "sotto/time.h"

namespace sotto::api {

// Lease times are whole milliseconds.
inline Duration LeaseDuration(double seconds) {
  return Duration::Millis(std::llround(seconds * 1000));
}

struct AcquireLeaseRequest {
  std::string name;
  std::optional<double> ttl_s;
  std::optional<double> wait_s;
  std::optional<uint64_t> priority;
  static const Type& Describe();
};

struct LeaseHandleRequest {
  std::string handle;
  static const Type& Describe();
};

struct GrantedLease {
  std::string name;
  uint64_t token = 0;
  std::string handle;             // for the next renewal or the release; valid only at this node
  double valid_s = 0;             // counted from when the client sent its request
  uint64_t waiting_priority = 0;  // after a renewal: the highest of another member's waiters
  static const Type& Describe();
};

struct ReleasedLease {
  std::string name;
  static const Type& Describe();
};

struct LeaseVotersRequest {
  Strings voters;
  std::optional<uint64_t> reset_token_floor;
  Strings gone;
  bool allow_ephemeral = false;
  bool strict = false;
  static const Type& Describe();
};

struct LeaseVotersNamed {
  Strings voters;
  double wait_s = 0;  // the longest time for which they grant no new lease
  bool changed = true;
  bool ephemeral = false;  // most voters are ephemeral
  Warnings warnings{};
  static const Type& Describe();
};

struct LeaseVoter {
  std::string name;
  std::string state;
  double wait_s = 0;
  static const Type& Describe();
};

struct HeldLease {
  std::string name;
  std::string member;
  uint64_t token = 0;
  double ttl_s = 0;
  double remaining_s = 0;
  bool confirmed = false;  // a majority of the voters reported it
  uint64_t age_s = 0;      // a lower bound: a voter that restarts counts from 0
  bool restored = false;   // no voter has seen a renewal since it started
  static const Type& Describe();
};

struct LeaseOverview {
  std::string state;
  std::vector<LeaseVoter> voters;
  std::vector<HeldLease> leases;
  bool awaited = false;  // a host has asked for a lease in the last seconds
  std::string granted_by = "voters";
  std::string problem{};      // why the database grants no lock
  Strings without_setting{};  // live members that lack locks.granted_by, while locks still work
  static const Type& Describe();
};

struct VipReport {
  std::string lock;
  std::string state;
  std::string problem;          // why the state is "fault", or why a holder withholds an address
  std::string service;          // of --while-service
  uint64_t process = 0;         // distinguishes two candidates for one lock
  std::string prepared_for;     // the VipNotice::shutdown that the candidate has acted on
  std::optional<double> ttl_s;  // absent: the candidate exits
  Strings addresses;            // in canonical form, without link-local ones
  Strings devices{};   // one for each address, if the candidate acts on VipNotice::conflicts
  Strings withheld{};  // the addresses that the candidate leaves to another lock
  static const Type& Describe();
};

// Another lock has precedence for one address.
struct VipConflict {
  std::string address;
  std::string reason;
  bool may_probe = false;  // the candidate may hold the address if nothing answers on its link
  static const Type& Describe();
};

// The response to a VipReport.
struct VipNotice {
  std::string shutdown;        // "restart" or "stop" if sottod is about to exit
  bool can_grant = false;      // a majority of the voters can store a new grant
  bool has_successor = false;  // a standby can get the lock, and keep it without this node
  double round_trip_s = 0;     // to the farthest voter or standby
  std::string conflict;        // the first reason in `conflicts`
  std::vector<VipConflict> conflicts{};
  static const Type& Describe();
};

struct VipsRequest {
  bool all = false;  // also the addresses that only other members compete for
  static const Type& Describe();
};

// The virtual IP addresses of one lock, and their candidates.
struct VipStatus {
  std::string lock;
  std::string service;
  std::string holder;
  Strings standbys;
  Strings faults;        // "MEMBER: PROBLEM"
  bool complete = true;  // false if some members may compete without reporting it
  Strings addresses{};   // as in VipReport
  static const Type& Describe();
};

}  // namespace sotto::api

#endif  // SOTTO_GOSSIP_SERVER_API_LEASES_MESSAGES_H_
