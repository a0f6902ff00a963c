#include "cmd/agent/awaited_commands.h"

#include <algorithm>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gossip/base/clock.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"

namespace sotto {
namespace {

constexpr char kLibraryActor[] = "library";

// Paces the polls of one command.
class CommandPoll {
 public:
  explicit CommandPoll(std::chrono::milliseconds timeout) : timeout_(timeout) {}

  // Returns false if the time is up.
  bool Wait() const {
    if ((SteadyNanos() - start_ns_) / 1'000'000 >= timeout_.count()) return false;
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
    return true;
  }

 private:
  const std::chrono::milliseconds timeout_;
  const int64_t start_ns_ = SteadyNanos();
};

// The live members whose `progress` is below the generation.
std::vector<std::string> MembersBehind(const KeyOverview& overview,
                                       std::optional<uint64_t> KeyHolderView::*progress,
                                       uint64_t generation) {
  std::vector<std::string> names;
  for (const KeyHolderView& member : overview.members) {
    const bool is_live = member.state && IsLiving(*member.state);
    if (is_live && (member.*progress).value_or(0) < generation) names.push_back(member.name);
  }
  return names;
}

// The members activate the key themselves. A newer key from a concurrent rotation counts too.
absl::StatusOr<KeyId> AwaitGeneration(KeyAdmin& keys, uint64_t generation,
                                      const CommandPoll& poll) {
  while (true) {
    SOTTO_ASSIGN_OR_RETURN(const KeyOverview overview, keys.Keys(/*ask=*/true, /*removed=*/false));
    const auto used = std::ranges::find_if(overview.keys, &KeyRowView::seals_here);
    const bool is_used = used != overview.keys.end() && used->generation >= generation;
    absl::Status status = overview.store;
    std::vector<std::string> behind = MembersBehind(overview, &KeyHolderView::held, generation);
    if (behind.empty() && !is_used && status.ok()) {
      // They do not activate a key that an operator had prepared by hand.
      status = keys.ActivateKey({.generation = generation, .actor = kLibraryActor});
    }
    if (behind.empty()) behind = MembersBehind(overview, &KeyHolderView::sealing, generation);
    if (behind.empty()) behind = overview.exposed;
    if (behind.empty() && is_used) return used->id;
    if (poll.Wait()) continue;
    return CodedError(absl::StatusCode::kDeadlineExceeded,
                      is_used ? codes::kKeySealStalled : codes::kKeySpreadStalled,
                      absl::StrCat("generation ", generation, " of the cluster key is waiting for ",
                                   NameList(behind), status.ok() ? "" : ": " + Describe(status)));
  }
}

absl::Status EvictionUnconfirmed(const std::string& name, const EvictOutcome& outcome) {
  return CodedError(
      absl::StatusCode::kDeadlineExceeded, codes::kEvictionUnconfirmed,
      absl::StrCat(NameList(outcome.unheard.empty() ? outcome.issuers_pending : outcome.unheard),
                   " did not confirm the eviction of ", name));
}

}  // namespace

absl::StatusOr<KeyId> RotateAndWait(KeyAdmin& keys, std::chrono::milliseconds timeout) {
  const CommandPoll poll(timeout);
  SOTTO_ASSIGN_OR_RETURN(const PrepareOutcome key,
                         keys.PrepareKey({.actor = kLibraryActor, .automatic = true}));
  return AwaitGeneration(keys, key.generation, poll);
}

absl::StatusOr<EvictOutcome> EvictAndWait(ClusterAdmin& admin, const std::string& name,
                                          std::chrono::milliseconds timeout) {
  const CommandPoll poll(timeout);
  SOTTO_ASSIGN_OR_RETURN(EvictOutcome outcome, admin.Evict({.name = name, .rekey = true}));
  // A member of an earlier release may never confirm, and must not delay the key change.
  const auto is_current = [&](const std::string& member) {
    return std::ranges::count(outcome.earlier_release, member) == 0;
  };
  const auto ask_again = [&] {
    outcome = admin.Evict({.name = name, .check = true}).value_or(outcome);
  };
  while (std::ranges::any_of(outcome.unheard, is_current)) {
    if (!poll.Wait()) return EvictionUnconfirmed(name, outcome);
    ask_again();
  }
  const absl::StatusOr<PrepareOutcome> key = admin.keys().ReplaceKey({.actor = kLibraryActor});
  const absl::Status status =
      key.ok() ? AwaitGeneration(admin.keys(), key->generation, poll).status() : key.status();
  if (!status.ok()) return WithContext(status, name + " is evicted, but may know the key in use");
  while (!outcome.unheard.empty() || std::ranges::any_of(outcome.issuers_pending, is_current)) {
    if (!poll.Wait()) return EvictionUnconfirmed(name, outcome);
    ask_again();
  }
  return outcome;
}

}  // namespace sotto
