#include "gossip/agent/awaited_commands.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gossip/agent/completion.h"
#include "gossip/base/poller.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

constexpr char kLibraryActor[] = "library";
constexpr std::chrono::milliseconds kCommandPollPause{100};

std::vector<LiveMemberKeys> LiveMembersOf(const KeyOverview& overview) {
  std::vector<LiveMemberKeys> live;
  for (const KeyHolderView& member : overview.members) {
    if (!member.state || !IsLiving(*member.state)) continue;
    live.push_back({member.name, member.held.value_or(0), member.sealing.value_or(0)});
  }
  return live;
}

// The members activate the key themselves.
absl::StatusOr<KeyId> AwaitGeneration(KeyAdmin& keys, uint64_t generation, const Poller& poll) {
  while (true) {
    SOTTO_ASSIGN_OR_RETURN(const KeyOverview overview, keys.Keys(/*ask=*/true, /*removed=*/false));
    const auto used = std::ranges::find_if(overview.keys, &KeyRowView::seals_here);
    const bool is_used = used != overview.keys.end() && used->generation >= generation;
    absl::Status status = overview.store;
    const auto [stage, behind] =
        JudgeKeyChange(generation, LiveMembersOf(overview), overview.exposed);
    if (stage > KeyChangeStage::kSpreading && !is_used && status.ok()) {
      // They do not activate a key that an operator had prepared by hand.
      status = keys.ActivateKey({.generation = generation, .actor = kLibraryActor});
    }
    if (stage == KeyChangeStage::kDone && is_used) return used->id;
    if (poll.Wait()) continue;
    return CodedError(absl::StatusCode::kDeadlineExceeded,
                      is_used ? codes::kKeySealStalled : codes::kKeySpreadStalled,
                      absl::StrCat("generation ", generation, " of the cluster key is waiting for ",
                                   NameList(behind), status.ok() ? "" : ": " + Describe(status)));
  }
}

// Asks the members again until the eviction has reached `goal`. A slow member may reveal an
// admission that the eviction misses, and the order is then repeated. Returns whether it was.
absl::StatusOr<bool> AwaitEviction(ClusterAdmin& admin, const std::string& name, EvictionStage goal,
                                   const Poller& poll, EvictOutcome* outcome) {
  bool was_repeated = false;
  while (true) {
    const auto [stage, waits_for] = JudgeEviction(*outcome);
    if (stage >= goal) return was_repeated;
    if (!poll.Wait()) {
      return CodedError(
          absl::StatusCode::kDeadlineExceeded, codes::kEvictionUnconfirmed,
          absl::StrCat(NameList(waits_for), " did not confirm the eviction of ", name));
    }
    const bool repeats = outcome->uncovered_unix_ms != 0;
    *outcome = admin.Evict({.name = name, .rekey = repeats, .check = !repeats}).value_or(*outcome);
    was_repeated = was_repeated || repeats;
  }
}

absl::Status ReplaceKeyOf(KeyAdmin& keys, const std::string& evicted, const Poller& poll) {
  const absl::StatusOr<PrepareOutcome> key = keys.ReplaceKey({.actor = kLibraryActor});
  const absl::Status status =
      key.ok() ? AwaitGeneration(keys, key->generation, poll).status() : key.status();
  if (status.ok()) return status;
  return WithContext(status, evicted + " is evicted, but may know the key in use");
}

}  // namespace

absl::StatusOr<KeyId> RotateAndWait(KeyAdmin& keys, std::chrono::milliseconds timeout) {
  const Poller poll(timeout, kCommandPollPause);
  SOTTO_ASSIGN_OR_RETURN(const PrepareOutcome key,
                         keys.PrepareKey({.actor = kLibraryActor, .automatic = true}));
  return AwaitGeneration(keys, key.generation, poll);
}

absl::StatusOr<EvictOutcome> EvictAndWait(ClusterAdmin& admin, const std::string& name,
                                          std::chrono::milliseconds timeout) {
  const Poller poll(timeout, kCommandPollPause);
  SOTTO_ASSIGN_OR_RETURN(EvictOutcome outcome, admin.Evict({.name = name, .rekey = true}));
  SOTTO_RETURN_IF_ERROR(
      AwaitEviction(admin, name, EvictionStage::kRevokingTokens, poll, &outcome).status());
  SOTTO_RETURN_IF_ERROR(ReplaceKeyOf(admin.keys(), name, poll));
  SOTTO_ASSIGN_OR_RETURN(const bool was_repeated,
                         AwaitEviction(admin, name, EvictionStage::kDone, poll, &outcome));
  if (was_repeated) SOTTO_RETURN_IF_ERROR(ReplaceKeyOf(admin.keys(), name, poll));
  return outcome;
}

}  // namespace sotto
