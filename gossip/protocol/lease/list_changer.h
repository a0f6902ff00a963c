// Names the voters. It runs one change at a time.
//
// A change:  identify the new voters, let the previous change settle, test the disks, prepare and
// accept at a majority of the old voters, install.
// A restoration:  a change that a voter starts by itself, and that only replaces lost voter IDs.
// A first list or a reset:  identify all members, set their min_generation, confirm it, install.
//
// Ownership: the Machine owns it. Threads: none. Errors: outcomes in Context::results.
#ifndef SOTTO_GOSSIP_PROTOCOL_LEASE_LIST_CHANGER_H_
#define SOTTO_GOSSIP_PROTOCOL_LEASE_LIST_CHANGER_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "gossip/protocol/lease/round.h"
#include "gossip/protocol/lease/values.h"
#include "gossip/protocol/lease/voter.h"
#include "sotto/time.h"

namespace sotto::lease {

struct ListChange {
  std::vector<std::string> voters;      // 1, 3 or 5 different members
  std::optional<uint64_t> reset_floor;  // set: a reset, which needs no majority of the old voters
  std::vector<std::string> gone;    // a reset does not ask these, because the operator stopped them
  std::set<std::string> ephemeral;  // the members that vanish at a scale-in
  bool allow_ephemeral = false;     // they may replace a permanent majority
};

class ListChanger {
 public:
  // `adopt` is called with each list that is chosen through this part.
  ListChanger(Context& ctx, const Voter& voter, std::function<void(const VoterList&)> adopt)
      : ctx_(ctx), voter_(voter), adopt_(std::move(adopt)) {}

  // `operation` must not be 0.
  void Begin(uint64_t operation, ListChange change);
  // Schedules a restoration of these voters, or cancels it if there are none.
  void SetRestorable(std::vector<std::string> names);
  void OnReply(const std::string& from, const Message& reply);
  void OnLimitedReply(const std::string& from, const Message& reply);
  void OnNewList();
  void OnTime();
  Instant NextWake() const;

 private:
  enum class Phase : uint8_t {
    kIdle,
    kBackoff,
    kIdentify,
    kSettle,
    kTestOldDisks,
    kTestNewDisks,
    kPrepare,
    kAccept,
    kSetMinGeneration,
    kConfirm,
    kInstall
  };

  bool IsBootstrapping() const { return change_.reset_floor || !voter_.list().exists(); }
  std::vector<std::string> AllMembers() const;
  std::vector<NamedVoter> WantedVoters() const;
  bool MayRepeatAccept() const;
  Duration VoterWait(Duration floor, int trips) const;
  void Repair();
  Instant RepairAt() const;
  void Restore();
  uint64_t NextBallot();
  void Ask(Phase phase, Message request, const std::vector<std::string>& targets);
  void Identify();
  void OnIdentified();
  void Prepare();
  bool NeedsOldMajority() const;
  ReplyCode EffectiveCode(const std::string& from, const Message& reply) const;
  void OnYes(const std::string& from, const Message& reply);
  void OnEnoughReplies();
  void OnChosen();
  void Install();
  void Retry();
  void Finish(Outcome outcome);

  Context& ctx_;
  const Voter& voter_;
  const std::function<void(const VoterList&)> adopt_;

  Phase phase_ = Phase::kIdle;
  uint64_t operation_ = 0;  // 0: a restoration, or the repair of an abandoned change
  ListChange change_;       // in a restoration, `voters` has only those that get a new ID
  std::optional<ListRank> found_rank_;  // of the list that the operation found
  std::vector<std::string> restorable_;
  Instant restore_at_ = Instant::Never();
  Duration restore_pause_;
  int retries_ = 0;
  Instant last_finished_;
  Round round_;
  Duration phase_timeout_;
  std::map<std::string, uint64_t> ids_;
  uint64_t highest_min_generation_ = 0;
  bool had_voters_ = false;
  uint64_t highest_ballot_ = 0;   // seen or used
  uint64_t repeated_ballot_ = 0;  // the last one whose accept request this host repeated
  Duration write_limit_;
  VoterList next_;
  uint64_t accepted_ballot_ = 0;
  std::optional<VoterList> accepted_;
};

}  // namespace sotto::lease

#endif  // SOTTO_GOSSIP_PROTOCOL_LEASE_LIST_CHANGER_H_
