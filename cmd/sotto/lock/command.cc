#include "cmd/sotto/lock/command.h"

#include <poll.h>

#include <algorithm>
#include <boost/json/value.hpp>
#include <cmath>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cmd/sotto/cost_prompt.h"
#include "cmd/sotto/lock/locked_run.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "gossip/agent/lease/boot_clock.h"
#include "gossip/base/status_macros.h"
#include "gossip/protocol/lease/values.h"
#include "gossip/server/api/client/api_client.h"
#include "sotto/error_codes.h"
#include "sotto/leases.h"

namespace sotto::cli {
namespace {

constexpr double kVoterChangeTimeoutS = 150;
// The hold must outlast the 10 s for which another host can retry its request.
constexpr double kShortestPeriodS = 30;
constexpr double kScheduledHoldMaxS = 45;
constexpr int kExitScheduledRunLost = 70;

static_assert(kVoterChangeTimeoutS > 2 * lease::kTtlMax.seconds(), "a change can wait twice");
static_assert(kScheduledHoldMaxS <= lease::kTtlMax.seconds(), "--every also uses it as the TTL");

struct LockFlags {
  LockedRun run{.exit_if_lost = -1};
  std::vector<std::string> stray_words;  // the command itself is in Context::command()
  double period_s = 0;
  double hold_s = 0;
  double grace_s = 0;
  double wait_s = 0;
  bool no_wait = false;
  std::vector<std::string> voters;
  std::vector<std::string> gone;
  int64_t token_floor = -1;
  bool allow_ephemeral = false;
};

// Fills in the options that were not given. The TTL and the hold together are shorter than the
// period, so the lease of a host that crashes during its hold ends before the next run.
LockFlags WithLockDefaults(LockFlags flags) {
  LockedRun& run = flags.run;
  if (flags.period_s > 0) {
    const double share_s = std::min(flags.period_s * 5 / 12, kScheduledHoldMaxS);
    if (run.candidate.ttl_s == 0) run.candidate.ttl_s = share_s;
    if (flags.hold_s == 0) flags.hold_s = share_s;
    if (run.exit_if_held < 0) run.exit_if_held = 0;
    if (run.exit_if_lost < 0) run.exit_if_lost = kExitScheduledRunLost;
    flags.no_wait = true;
  }
  if (run.candidate.ttl_s == 0) run.candidate.ttl_s = kDefaultLeaseTtl.count();
  if (run.exit_if_lost < 0) run.exit_if_lost = kExitTryAgain;
  return flags;
}

int RunLock(Context& context, const LockFlags& flags) {
  const bool is_scheduled = flags.period_s > 0;
  if (is_scheduled) context.flags().quiet = true;  // cron mails all output
  LockedRun run = flags.run;
  const Duration ttl = run.candidate.ttl();
  run.command = context.command();
  run.period = api::LeaseDuration(flags.period_s);
  run.hold_at_least = api::LeaseDuration(flags.hold_s);
  run.grace = flags.grace_s > 0 ? api::LeaseDuration(flags.grace_s) : ttl / 5;
  if (!flags.no_wait)
    run.wait = flags.wait_s > 0 ? api::LeaseDuration(flags.wait_s) : Duration::Max();
  const char* problem = run.candidate.Problem();
  if (run.candidate.name.empty() || run.command.empty() || !flags.stray_words.empty()) {
    problem = "\"sotto lock\" needs the name of a lock, then --, then a command";
  } else if (is_scheduled && flags.period_s < kShortestPeriodS) {
    problem = "--every must be at least 30s";
  } else if (is_scheduled && run.candidate.ttl_s + flags.hold_s >= flags.period_s) {
    problem = "--ttl and --hold-at-least together must be shorter than --every";
  } else if (is_scheduled && flags.wait_s > 0) {
    problem = "--every does not wait, so remove --wait or SOTTO_WAIT";
  } else if (ttl < lease::kTtlMin || ttl > lease::kTtlMax) {
    problem = "--ttl must be from 2s to 60s";
  } else if (run.grace > ttl / 2) {
    problem = "--grace must be at most half of --ttl";
  } else if (flags.no_wait && flags.wait_s > 0) {
    problem = "give only one of --wait and --no-wait";
  } else if (run.exit_if_held >= 0 && run.wait == Duration::Max()) {
    problem = "--if-held needs --no-wait or --wait";
  }
  if (problem == nullptr) return RunLocked(context, run);
  const bool means_list = run.candidate.name == "list" && run.command.empty();
  return context.FailUsage(problem, means_list ? "sotto lock ls" : "sotto lock --help");
}

// Why no lock can be acquired. Empty if one can.
std::string StateMessage(const api::LeaseOverview& overview) {
  const std::string& state = overview.state;
  if (!overview.problem.empty()) return "Locks are unavailable: " + overview.problem + ".";
  if (state == "no_voters") return "No voters are named. See `sotto explain LOCK_NO_VOTERS`.";
  if (state == "needs_reset") return "Locks are stopped. See `sotto explain LOCK_RESET_NEEDED`.";
  if (state == "ok") return "";
  return "No majority of the voters is available. See `sotto explain LOCK_NO_MAJORITY`.";
}

// A holder that has crashed keeps its lock until the lease expires.
std::set<std::string> DeadHolders(const Context& context, const api::LeaseOverview& overview) {
  const auto client = context.Client();
  if (!client.ok() || overview.leases.empty() || !context.prints_table()) return {};
  const auto members = client->Call(api::kGetMembers, {.all = true});
  if (!members.ok()) return {};
  std::set<std::string> names;
  for (const api::Member& member : members->data) {
    if (member.state == "dead") names.insert(member.name);
  }
  return names;
}

ListView HeldLocksView(const Context& context, const api::LeaseOverview& overview) {
  using Row = api::HeldLease;
  const std::vector<Row>& rows = overview.leases;
  ListView view;
  view.fields = {{"LOCK", Cells(rows, &Row::name)},
                 {"HOLDER", Cells(rows, &Row::member)},
                 {"TOKEN", Cells(rows, &Row::token)},
                 {"TTL", Cells(rows, [](const Row& row) { return absl::StrCat(row.ttl_s, "s"); }),
                  Cells(rows, &Row::ttl_s)},
                 {"STATE", Cells(rows,
                                 [](const Row& row) {
                                   return std::string(row.confirmed ? "held" : "unconfirmed");
                                 })},
                 {"AGE", Cells(rows, [](const Row& row) { return absl::StrCat(row.age_s, "s"); }),
                  Cells(rows, &Row::age_s)}};
  view.notes = [&rows,
                dead = DeadHolders(context, overview)](size_t row) -> std::vector<std::string> {
    if (!dead.contains(rows[row].member)) return {};
    return {absl::StrCat(rows[row].member,
                         " is listed as dead. Without a renewal, its lease expires in ",
                         std::ceil(rows[row].remaining_s), "s.")};
  };
  view.empty = overview.state == "ok" ? "No lock is held." : "No lock is known to be held.";
  return view;
}

ListView LockVotersView(const Context& /*context*/, const api::LeaseOverview& overview) {
  using Row = api::LeaseVoter;
  const std::vector<Row>& rows = overview.voters;
  ListView view;
  view.fields = {{"VOTER", Cells(rows, &Row::name)},
                 {"STATE",
                  Cells(rows,
                        [](const Row& row) {
                          if (row.wait_s == 0) return row.state;
                          return absl::StrCat(row.state, " ", std::ceil(row.wait_s), "s");
                        }),
                  Cells(rows, &Row::state)}};
  view.empty = overview.granted_by == "database"
                   ? "There are no voters. The database grants the locks (locks.granted_by)."
                   : "There are no voters.";
  return view;
}

// `part` is "leases" or "voters". JSON output has both.
absl::StatusOr<int> ListLocks(Context& context, const char* part,
                              ListView (*view_of)(const Context&, const api::LeaseOverview&)) {
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client());
  SOTTO_ASSIGN_OR_RETURN(auto response, client.Call(api::kGetLeases));
  if (context.format() != Format::kJson) {
    boost::json::value rows = api::ToJson(response.data).at(part);
    response.json.as_object()["data"] = std::move(rows);
  }
  const std::string& state = response.data.state;
  const int exit = PrintList(context, response.json, view_of(context, response.data));
  if (state != "ok") context.Note(StateMessage(response.data));
  if (const auto& names = response.data.without_setting; !names.empty()) {
    context.Note("Locks still work, but these members lack locks.granted_by = \"database\": " +
                 JoinWords(names) + ". See `sotto explain LOCK_SETTING_MISSING`.");
  }
  return exit == kExitOk && state != "ok" && state != "no_voters" ? kExitPartial : exit;
}

// Until then, the holders still need the former voters. False if `give_up` comes first.
bool AwaitMovedHolders(const ApiClient& client, Instant wait_ends, Instant give_up) {
  while (BootNow() < wait_ends) {
    if (BootNow() >= give_up) return false;
    const auto overview = client.Call(api::kGetLeases);
    if (overview.ok() && overview->data.state == "ok" &&
        std::ranges::count(overview->data.voters, "waiting", &api::LeaseVoter::state) == 0) {
      break;
    }
    poll(nullptr, 0, 200);
  }
  return true;
}

absl::StatusOr<int> NameLockVoters(Context& context, const api::LeaseVotersRequest& request) {
  SOTTO_ASSIGN_OR_RETURN(ApiClient client, context.Client());
  CostPrompt cost(context);
  // A reset has already asked.
  if (!request.reset_token_floor &&
      !cost.Confirm(client, {.voters = absl::StrJoin(request.voters, ",")},
                    "Replace the voters?")) {
    return context.Fail(context.NotConfirmed());
  }
  client.set_timeout_s(context.TimeoutOr(kVoterChangeTimeoutS));
  const Instant give_up = BootNow() + api::LeaseDuration(client.timeout_s());
  auto response = client.Call(api::kPostLeaseVoters, request);
  if (!response.ok()) {
    Complaint complaint = ComplaintOf(response.status());
    if (complaint.code == codes::kLockChangeUnfinished) complaint.exit = kExitPartial;
    return context.Fail(complaint);
  }
  cost.Print(response->data.warnings);
  if (response->data.wait_s > 0 && !request.reset_token_floor) {
    context.Note(absl::StrCat("Waiting up to ", std::ceil(response->data.wait_s),
                              " s for the holders to move to the new voters."));
    client.set_timeout_s(2);
    if (!AwaitMovedHolders(client, BootNow() + api::LeaseDuration(response->data.wait_s),
                           give_up)) {
      return context.Fail(Complaint{
          kExitPartial,
          codes::kLockChangeUnfinished,
          "the new voter list is in force, but not every holder has moved to it",
          {}}.Add("do", "Keep the former voters running, and run the command again."));
    }
    response->data.wait_s = 0;
    response->json.as_object()["data"] = api::ToJson(response->data);
  }
  if (response->data.ephemeral) {
    context.err() << "warning: most lock voters are ephemeral, so a scale-in can stop all locks.\n";
  }
  std::string text = "The lock voters are " + absl::StrJoin(response->data.voters, ", ") + ".";
  if (response->data.wait_s > 0) {
    absl::StrAppend(&text, " They grant no new lease for the next ",
                    std::ceil(response->data.wait_s), " s.");
  }
  return PrintDone(context, *response, text);
}

absl::StatusOr<int> ResetLockVoters(Context& context, const LockFlags& flags) {
  if (flags.token_floor < 0) {
    return context.FailUsage("a reset needs --token-floor, a number above every token used so far",
                             "sotto lock voters reset --help");
  }
  if (!context.Confirm("All locks are lost, and none is granted for 60 s. Reset the voters?")) {
    return context.Fail(context.NotConfirmed());
  }
  return NameLockVoters(context, {flags.voters, static_cast<uint64_t>(flags.token_floor),
                                  flags.gone, flags.allow_ephemeral});
}

void AddLockVoters(Verb& lock, const std::shared_ptr<LockFlags>& flags) {
  Context& context = lock.context();
  constexpr char kAllowEphemeral[] = "Accept a majority of voters that can vanish at a scale-in";
  Verb voters = lock.Sub("voters", "Show or name the members that grant locks");
  voters.Example("sotto lock voters", "Show the state of each voter").Run([&context] {
    return ListLocks(context, "voters", LockVotersView);
  });
  voters.Sub("set", "Name the voters, or replace some of them")
      .Details(
          "The first list needs an answer from every member. A later change needs a majority of "
          "the current voters and all new ones. Holders keep their locks through a change. A "
          "voter that was replaced, rejoined or restored gets its vote back without this command.")
      .Example("sotto lock voters set gw-1 gw-2 gw-3", "Let these three members grant locks")
      .Words("MEMBER", &flags->voters, 1, 64, "A voter; name 1, 3 or 5")
      .Switch("--allow-ephemeral", &flags->allow_ephemeral, kAllowEphemeral)
      .Run([&context, flags] {
        return NameLockVoters(context,
                              {.voters = flags->voters, .allow_ephemeral = flags->allow_ephemeral});
      });
  voters.Sub("reset", "Name new voters after most of the old ones lost their state")
      .Details(
          "Every member must answer, and so must each voter in this node's list. A restored or "
          "rejoined node may have no list, and a cut-off node may have an old one. On such a node, "
          "first check that `sotto members` shows every former voter that still runs. Remove the "
          "hosts that are gone with `sotto forget` or `sotto evict`, or name them with --gone. "
          "Stop such a voter first: one that still runs behind a partition can keep granting "
          "locks. The new voters wait 60 s, until every earlier lease has expired.")
      .Example("sotto lock voters reset gw-1 gw-4 gw-5 --token-floor 31536000",
               "Start again with tokens above 31536000")
      .Words("MEMBER", &flags->voters, 1, 64, "A voter; name 1, 3 or 5")
      .Number("--token-floor", &flags->token_floor, 0, lease::kTokenFloorMax, "N",
              "A number above every fencing token used so far (required)")
      .ListOfWords("--gone", &flags->gone, "NAME",
                   "A former voter that is stopped for good, and need not answer")
      .Switch("--allow-ephemeral", &flags->allow_ephemeral, kAllowEphemeral)
      .RunWith(ResetLockVoters, flags);
}

}  // namespace

void AddLock(Verb& root) {
  Context& context = root.context();
  const auto flags = std::make_shared<LockFlags>();
  Verb lock = root.Sub("lock", "Run a command on at most one node at a time");
  lock.Details(
          "Waits for the lock, runs the command with the fencing token in SOTTO_LOCK_TOKEN, and "
          "exits with the command's exit code. If the lock cannot be renewed, the command and all "
          "its descendants get SIGTERM and then SIGKILL before another node can start, and the "
          "exit code is 75. A majority of the voters must be reachable, or the database if "
          "locks.granted_by says so.")
      .Example("sotto lock voters set gw-1 gw-2 gw-3", "Name the voters, once for the cluster")
      .Example("sotto lock scheduler -- /usr/local/bin/scheduler", "Run one scheduler at a time")
      .Word("NAME", &flags->run.candidate.name, false, "The name of the lock")
      .Words("COMMAND", &flags->stray_words, 0, 0, "The command and its arguments, after --")
      .Seconds("--every", &flags->period_s,
               "The period of a cron job: one host runs it, and the others exit 0")
      .Seconds("--ttl", &flags->run.candidate.ttl_s,
               "Takeover time after a failure, 2s to 60s (default: 10s)")
      .Seconds("--grace", &flags->grace_s,
               "Time from SIGTERM to SIGKILL if the lock is lost (default: TTL/5)")
      .Seconds("--wait", &flags->wait_s, "Give up after this time (default: wait without a limit)")
      .Switch("--no-wait", &flags->no_wait, "Give up at once if the lock is held")
      .Seconds("--hold-at-least", &flags->hold_s,
               "Keep the lock this long, even if the command ends earlier")
      .Number("--if-held", &flags->run.exit_if_held, 0, 255, "CODE",
              "Exit silently with this code if another process holds the lock")
      .Number("--if-lost", &flags->run.exit_if_lost, 0, 255, "CODE",
              "Exit with this code if the command had to be stopped (default: 75)")
      .Switch("--wait-for-children", &flags->run.waits_for_children,
              "Keep the lock until all of the command's processes have ended")
      .Run([&context, flags] { return RunLock(context, WithLockDefaults(*flags)); });
  flags->run.candidate.AddTo(lock);
  lock.Sub("ls", "List the locks and their holders")
      .Example("sotto lock ls", "Show which node holds each lock")
      .Run([&context] { return ListLocks(context, "leases", HeldLocksView); });
  AddLockVoters(lock, flags);
}

}  // namespace sotto::cli
