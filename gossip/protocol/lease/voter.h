// Answers all lease requests, and owns the stored state. Every host has one, voter or not.
// A reply that promises something is held back until the state behind it is on the disk.
//
// Ownership: the Machine owns it. Threads: none. Errors: the codes in the replies.
#ifndef SOTTO_GOSSIP_PROTOCOL_LEASE_VOTER_H_
#define SOTTO_GOSSIP_PROTOCOL_LEASE_VOTER_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "gossip/protocol/lease/disk_health.h"
#include "gossip/protocol/lease/restoration_backoff.h"
#include "gossip/protocol/lease/round.h"
#include "gossip/protocol/lease/values.h"
#include "sotto/time.h"

namespace sotto::lease {

class Voter {
 public:
  Voter(Context& ctx, StoredState state);

  const StoredState& state() const { return state_; }
  const VoterList& list() const { return state_.list; }
  // The list before the current one.
  const VoterList& previous_list() const { return state_.previous_list; }
  // When this voter last took part in a change that has not finished. Otherwise Never.
  Instant changing_since() const;
  // Until this host may grant new leases under its list.
  Duration WaitLeft() const;
  bool WaitsForAllNames() const { return !wait_names_ && WaitLeft() > Duration(); }
  // `names` must include every name that may be held under an earlier list.
  void LimitWaitTo(NameWaits names) { wait_names_ = std::move(names); }

  // `lost_by` is a time at which the member had already lost its state.
  bool IsRestorationPaused(const std::string& member, Instant lost_by) const;

  // `list` must rank above the current one.
  void Adopt(const VoterList& list);
  void SendList(const std::string& to) { ctx_.Send(to, {.kind = Kind::kList, .list = list()}); }
  void OnRequest(const std::string& from, const Message& request);
  // For a request that the sender's rule allows. It ignores one that could harm other locks.
  void OnLimitedRequest(const std::string& from, Message request);
  void OnTime();
  Instant NextWake() const;

  // The state to store now, or null. OnStored must follow before there is another.
  const StoredState* TakeStore();
  void OnStored(bool ok);

 private:
  struct PreferredWaiter {
    std::string member;
    uint32_t priority = 0;
    Instant until;
  };
  // The part of a grant that a restart loses.
  struct Running {
    Instant expires;
    uint64_t version = 0;   // at which the grant last changed
    uint64_t released = 0;  // this holder's delayed requests are refused
    std::vector<std::string> waiters;
    PreferredWaiter preferred;
    Instant since;
    bool has_won = false;  // a renewal has shown that the grant had a majority
    uint64_t doubted = 0;  // this holder's end was reported as kUnknown
  };
  struct DiskTest {
    uint64_t round = 0;
    uint64_t version = 0;
  };
  struct HeldBack {
    uint64_t version = 0;
    Outgoing reply;
  };

  void SendPages(const std::string& to, Message request, Message page);
  ReplyCode Decide(const std::string& from, const Message& request, Message* reply);
  ReplyCode OnQuery(const std::string& from, const Message& request, Message* reply);
  ReplyCode OnAcquire(const std::string& from, const Message& request, Message* reply);
  ReplyCode OnRenew(const std::string& from, const Message& request, Message* reply);
  ReplyCode OnRelease(const Message& request);
  ReplyCode OnStatus(const Message& request, Message* reply);
  ReplyCode OnIdentify(const std::string& from, const Message& request, Message* reply);
  ReplyCode OnBallot(const Message& request, Message* reply);
  ReplyCode OnSetMinGeneration(const Message& request, Message* reply);
  ReplyCode OnHeldNames(const Message& request, Message* reply) const;
  ReplyCode RecordGrant(const std::string& member, const Message& request);

  // kYes if this host may vote under its list.
  ReplyCode VotingState() const;
  bool MayRenewDuringChange(const Message& request) const;
  Duration WaitLeftFor(const std::string& name) const;
  // What is left of a wait that began together with the list's.
  Duration RestOf(Duration wait) const;
  // The names that still wait, each with the rest of its wait.
  WaitNames WaitingNames() const;
  void AddHeldNames(NameWaits& names) const;
  // The names whose holders under an earlier list may not have moved to this one.
  WaitNames UnmovedNames() const;
  // The names that may be held under this list or an earlier one.
  WaitNames NamesInUse() const;
  bool IsRoomReserved(const Message& request) const;
  size_t CountApplicationGrants() const;
  bool ExceedsApplicationLimit(const Message& request) const;
  std::optional<Usage> HighUsage() const;
  uint32_t RivalPriority(const std::string& member, const std::string& name) const;
  bool MayHaveMissedRenewals(const std::string& name) const;
  void ReportEnd(const std::string& name, HolderChange::Type type);
  void RequestTestWrite();
  const StoredGrant* FindLive(const std::string& name) const;
  bool HasLaterRival(const Message& request) const;
  uint64_t HighestToken(const std::string& name) const;
  uint64_t HighestOfAll() const;
  GrantInfo Describe(const std::string& name, const StoredGrant& grant) const;
  bool MakeRoom(const std::string& name);
  void MakeId();
  void NotePromise() { promise_version_ = ++version_; }
  void ArmSweep();

  Context& ctx_;
  StoredState state_;
  uint64_t limited_token_ = 0;              // a limited host may exceed it by one step
  std::map<std::string, Running> running_;  // has the keys of state_.grants
  Instant wait_ends_;
  WaitNames wait_names_ = state_.list.wait_names;
  // NamesInUse when this host stopped voting under the list's predecessor. Unset: unknown.
  WaitNames retired_names_;
  std::set<std::string> moved_;  // renewed under the current list during its wait
  Instant changing_since_;
  Instant awaited_until_;  // each request for a lease extends it
  Instant sweep_at_ = Instant::Never();

  uint64_t version_ = 0;          // rises with each change of state_
  uint64_t promise_version_ = 0;  // of the last change of the ID, list or min_generation
  uint64_t ballot_version_ = 0;   // of the last change of the ballots; renewals do not wait for it
  // During a change, renewals continue until this version is stored.
  uint64_t freeze_version_ = 0;
  uint64_t stored_version_ = 0;
  std::optional<uint64_t> storing_version_;
  std::optional<Instant> retry_store_at_;  // set while the disk fails
  std::vector<HeldBack> held_back_;
  std::map<std::string, DiskTest> disk_tests_;  // by proposer, under the current list
  DiskHealth disk_{ctx_.now};
  RestorationBackoff backoff_;
};

}  // namespace sotto::lease

#endif  // SOTTO_GOSSIP_PROTOCOL_LEASE_VOTER_H_
