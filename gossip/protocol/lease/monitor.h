// Asks the voters how they are and what they have granted, for health and for listings.
// Every host that has a list polls regularly. The polls also spread the current list.
//
// Ownership: the Machine owns it. Threads: none. Errors: none; a voter may be reported as silent.
#ifndef SOTTO_GOSSIP_PROTOCOL_LEASE_MONITOR_H_
#define SOTTO_GOSSIP_PROTOCOL_LEASE_MONITOR_H_

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "gossip/protocol/lease/round.h"
#include "gossip/protocol/lease/values.h"
#include "gossip/protocol/lease/voter.h"
#include "sotto/time.h"

namespace sotto::lease {

class Monitor {
 public:
  Monitor(Context& ctx, const Voter& voter) : ctx_(ctx), voter_(voter), next_poll_(ctx.now) {}

  // Its result has the list, each voter's status, and the leases that may have a majority.
  void ListLeases(uint64_t operation);
  // This host uses leases, so it polls as often as a voter for a while.
  void NoteUse();
  // As of the last polls. Empty if there are no voters.
  std::vector<VoterStatus> Statuses() const;
  // Set while a voter reports that a limit is nearly used up.
  std::optional<Usage> HighUsage() const;
  // This host has lost its list, and has asked other members for it without success.
  bool IsListLost() const;
  // This host is a voter, or has used a lease recently.
  bool IsInvolved() const;
  // The cluster has had voters, but no working majority has answered since this host started.
  bool IsUnconfirmed() const { return is_unconfirmed_; }
  // The voters that run without their state. Empty unless the others are a working majority.
  std::vector<std::string> RestorableVoters() const;

  void OnReply(const std::string& from, const Message& reply);
  void OnNewList();
  void OnTime();
  Instant NextWake() const;

 private:
  struct Polled {
    VoterStatus status;
    int unanswered = 0;
    std::optional<Usage> usage{};
    uint64_t answered_round = 0;  // 0: no reply yet
    Instant answered_at{};
    Instant code_since{};
  };
  struct Reading {
    VoterStatus status;
    Round page;
    bool is_awaited = false;
    std::map<std::string, Message> received{};  // this round's pages, by the name that they follow
  };

  bool MissesList() const { return voter_.state().had_voters && !voter_.list().exists(); }
  bool IsPolling() const;
  // Counts the voters that have left at most this many polls unanswered.
  bool HasMajority(int unanswered_max) const;
  Instant PollAt() const;
  void Poll();
  void BeginListing();
  void AskPage(Reading& reading, const std::string& after);
  void ExtendWhileAnswering(Reading& reading) const;
  void OnPollReply(const std::string& from, const Message& reply);
  void NoteContact();
  void OnPage(Reading& reading, const Message& reply);
  void EndListing();

  Context& ctx_;
  const Voter& voter_;

  Instant used_until_;
  Instant next_poll_;
  Duration cluster_delay_;   // between the polls of an uninvolved host
  Instant own_pause_ends_;   // a voter has paused the restoration of this host's vote
  uint64_t poll_round_ = 0;  // random for each list, and then rises by one with each poll
  int list_requests_ = 0;
  bool is_unconfirmed_ = voter_.state().had_voters || voter_.list().exists();
  std::map<std::string, Polled> polled_;

  std::vector<uint64_t> listings_;  // they share one set of replies
  std::vector<Reading> readings_;
  std::map<std::pair<std::string, uint64_t>, HeldLease> leases_;  // by name and token
};

}  // namespace sotto::lease

#endif  // SOTTO_GOSSIP_PROTOCOL_LEASE_MONITOR_H_
