// sotto keys rotate: the whole rotation, watched; and what it would do.
#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <memory>
#include <ostream>
#include <string>
#include <utility>
#include <vector>

#include "cmd/sotto/commands/keys/keys.h"
#include "cmd/sotto/commands/keys/keys_left.h"
#include "cmd/sotto/commands/keys/real_pause.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/progress.h"
#include "cmd/sotto/rotation/rotation.h"
#include "cmd/sotto/rotation/rotation_text.h"
#include "cmd/sotto/rotation/rotation_view.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "sotto/coded_error.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;

constexpr double kTimeoutS = 60;

struct KeysRotateFlags {
  std::vector<std::string> skip;
  std::vector<std::string> lock_out;
  std::string retire_after;
  bool now = false;
  bool dry_run = false;
};

json::array ArrayFrom(const std::vector<std::string>& names) {
  return json::array(names.begin(), names.end());
}

// The daemon's refusal, or else the reason why the command would start and then stall.
std::string ObstacleOf(const KeyStatus& status, const RotationOrder& order,
                       const std::vector<std::string>& waiting) {
  if (!status.obstacle.code.empty()) return status.obstacle.code;
  // --now overwrites an invalid key in the Systems row.
  if (!status.store.ok && !order.now) return status.store.code;
  const bool stalls = status.blocked.code == codes::kKeySpreadStalled && !waiting.empty();
  return stalls ? codes::kKeySpreadStalled : "";
}

// What a rotation without --now would do in step 4.
std::string RetireText(const KeyStatus& status, int64_t seconds) {
  return "accept " + status.active.id +
         (seconds == 0 ? " while a live member needs it"
                       : " for " + HumanDuration(static_cast<double>(seconds))) +
         (DownHostsKeeping(status, status.active.generation).empty() ? "" : kKeptForDownHosts);
}

// What --now would do in step 4, given the hosts that would not get the new key.
std::string DestroyText(const RotationOrder& order, std::vector<std::string> lacking) {
  for (const std::string& name : order.lock_out) std::erase(lacking, name);
  if (lacking.empty()) return "destroy all older keys";
  return "keep the older keys, because destroying them would lock out " + JoinWords(lacking) +
         " (see --yes-lock-out)";
}

int DryRun(Context& context, ApiKeyCalls& calls, const RotationOrder& order) {
  const auto status = calls.DryRun(order.now, order.skip);
  if (!status.ok()) return context.Fail(status.status());
  const bool resumes = status->next.generation != 0 && !order.now;
  const uint64_t generation =
      resumes ? status->next.generation
              : std::max(status->active.generation, status->next.generation) + 1;
  const RotationProgress progress = ProgressOf(*status, Step::kSpread, generation, order.skip);
  const std::vector<std::string> absent = progress.NamesOf(NodeProgress::Kind::kAbsent);
  const std::vector<std::string> waiting = progress.NamesOf(NodeProgress::Kind::kWaiting);
  const std::vector<std::string> skipped = progress.NamesOf(NodeProgress::Kind::kSkipped);
  std::vector<std::string> lacking = absent;
  // sottod sends no list while its database is down. A host that shares the database reads the
  // new key there.
  std::erase_if(lacking, [&](const std::string& name) { return status->Find(name)->in_store; });
  lacking = status->would_lock_out.value_or(lacking);
  lacking.insert(lacking.end(), skipped.begin(), skipped.end());
  const std::string obstacle = ObstacleOf(*status, order, waiting);
  const int64_t grace = order.now ? 0 : order.retire_after_s.value_or(status->retire_after_s);
  const json::value envelope = LocalEnvelope(
      "sotto.key_rotation_plan/1",
      json::object{{"cluster", status->cluster},
                   {"resumes", resumes},
                   {"from", status->active.generation},
                   {"to", generation},
                   {"waits_for", ArrayFrom(waiting)},
                   {"skipped", ArrayFrom(skipped)},
                   {"absent", ArrayFrom(absent)},
                   {"retire_after_s", grace},
                   {"removes", order.now},
                   {"obstacle", obstacle.empty() ? json::value(nullptr) : json::value(obstacle)}});
  return PrintOne(context, envelope, [&](std::ostream& out) {
    const auto line = [&](Step step, const std::string& text) {
      PrintWrapped(context, HeadOf(step), text);
    };
    out << Escape("Dry run. Rotating the key of " + status->cluster + " would:") << '\n';
    line(Step::kPrepare, resumes
                             ? "continue with " + status->next.id + ", which is already PREPARED"
                             : "store a new key");
    std::string spread = "wait until " + Plural(progress.living, "live member") +
                         (progress.living == 1 ? " has it" : " have it");
    if (progress.living_reached > 0) {
      spread += " (" + std::to_string(progress.living_reached) + " so far)";
    }
    if (!order.skip.empty()) spread += "; skipped: " + JoinWords(order.skip);
    std::vector<std::string> down, left;
    for (const std::string& name : absent) {
      (HasLeftSharedStore(*status->Find(name)) ? left : down).push_back(name);
    }
    if (!down.empty()) spread += "; down: " + JoinWords(down);
    if (!left.empty()) spread += "; left: " + JoinWords(left);
    line(Step::kSpread, spread);
    line(Step::kActivate, "make all members encrypt with it");
    line(Step::kRetire, order.now ? DestroyText(order, lacking) : RetireText(*status, grace));
    const std::string warning = RotationWarning(*status, order);
    if (!warning.empty()) PrintWrapped(context, "Warning: ", warning);
    if (const std::string left_key = LeftKeyWarning(*status); !left_key.empty())
      PrintWrapped(context, "Warning: ", left_key);
    if (!obstacle.empty()) {
      PrintWrapped(context, "",
                   "Currently blocked by: " + obstacle + ". See `sotto explain " + obstacle + "`.");
    }
  });
}

RotationRecord Watch(Context& context, KeyCalls& calls, const RotationOrder& order) {
  RealPause pause;
  const std::unique_ptr<RotationView> view = MakeRotationView(context);
  return Rotation(&calls, &pause, view.get(), order).Run();
}

std::string NextStepText(const RotationRecord& record) {
  if (!record.needs_only_restart) return "Warning: " + record.remark;
  return "Another program also uses the table Systems, and may still have the old key "
         "(SYSTEMS_SHARED; `sotto keys status` has the details). Restart that program now. "
         "If only sotto reads the key, set store.sole_reader.";
}

int Finish(Context& context, const ApiClient& client, const RotationRecord& record,
           const RotationOrder& order) {
  if (record.end != RotationEnd::kDone) return context.Fail(RotationComplaint(record, order));
  std::vector<std::string> warnings;
  if (order.now || order.after_eviction) warnings = OldDatabaseWarnings(client, record);
  if (!record.left_key.empty()) warnings.push_back(record.left_key);
  json::object data = RotationJson(record);
  if (!warnings.empty()) data["keys_left"] = ArrayFrom(warnings);
  const json::value envelope = LocalEnvelope("sotto.key_rotation/1", data);
  const int exit = PrintOne(context, envelope, [&](std::ostream& /*out*/) {
    if (context.flags().quiet) return;
    PrintWrapped(context, "", DoneText(record));
    for (const std::string& warning : warnings) PrintWrapped(context, "Warning: ", warning);
  });
  context.out().flush();
  if (!record.remark.empty() && ProgressModeOf(context) != ProgressMode::kJson)
    NoteWrapped(context, NextStepText(record));
  return exit;
}

absl::StatusOr<int> RunRotate(Context& context, const KeysRotateFlags& flags) {
  SOTTO_ASSIGN_OR_RETURN(const auto retire_after, ParseRetireAfter(flags.retire_after));
  SOTTO_RETURN_IF_ERROR(CheckMemberWords(flags.skip));
  SOTTO_RETURN_IF_ERROR(CheckMemberWords(flags.lock_out));
  if (flags.now && retire_after.value_or(0) != 0) {
    return context.FailUsage("--now cannot be combined with --retire-after",
                             "sotto keys rotate --now");
  }
  if (!flags.now && !flags.lock_out.empty()) {
    Complaint complaint{kExitUsage, codes::kUsage, "--yes-lock-out needs --now", {}};
    return context.Fail(complaint.Add("why", "A rotation without --now locks out no host"));
  }
  RotationOrder order;
  order.skip = flags.skip;
  order.timeout_s = context.TimeoutOr(kTimeoutS);
  order.retire_after_s = flags.now ? std::optional<int64_t>(0) : retire_after;
  order.now = flags.now;
  order.lock_out = flags.lock_out;
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client());
  ApiKeyCalls calls(client, context.TimeoutOr(0));
  if (flags.dry_run) return DryRun(context, calls, order);
  return Finish(context, client, Watch(context, calls, order), order);
}

}  // namespace

int RotateToNewKey(Context& context) {
  // Each member that learns of the eviction late can cause one more round.
  constexpr int kRoundsMax = 5;
  const auto client = context.Client();
  if (!client.ok()) return context.Fail(client.status());
  ApiKeyCalls calls(*client, context.TimeoutOr(0));
  RotationOrder order;
  order.timeout_s = context.TimeoutOr(kTimeoutS);
  order.after_eviction = true;
  for (int round = 1;; ++round) {
    RotationRecord record = Watch(context, calls, order);
    const bool is_exposed = record.progress.completion.stage == KeyChangeStage::kExposed;
    if (record.end != RotationEnd::kDone || !is_exposed)
      return Finish(context, *client, record, order);
    if (round < kRoundsMax) continue;
    record.end = RotationEnd::kStalled;
    return Finish(context, *client, record, order);
  }
}

void AddKeysRotate(Verb& keys) {
  Context& context = keys.context();
  const auto flags = std::make_shared<KeysRotateFlags>();
  keys.Sub("rotate", "Change the cluster key while the cluster runs")
      .List("--skip", &flags->skip, "MEMBER",
            "Switch to the new key without waiting for MEMBER to receive it; can be repeated")
      .Text("--retire-after", &flags->retire_after, "TIME",
            "How long nodes still accept the old key (default: rotation.retire_after)")
      .Switch("--now", &flags->now,
              "Use after a key leak: also destroy all older keys on every member")
      // Consent must not come from the environment.
      .ListOfWords("--yes-lock-out", &flags->lock_out, "MEMBER",
                   "With --now, continue although MEMBER is down and will be locked out of the "
                   "cluster; can be repeated")
      .Switch("--dry-run", &flags->dry_run, "Show what would happen, and change nothing")
      .Example("sotto keys rotate", "Exits 0 once every live member uses the new key")
      .Example("sotto keys rotate --timeout 5m",
               "Wait up to 5 minutes for each step (default: 60s)")
      .Example("sotto keys rotate --skip gw-3", "Continue without gw-3")
      .Example("sotto keys rotate --now", "Respond to a leaked key")
      .Run([&context, flags] { return RunRotate(context, *flags); });
}

}  // namespace sotto::cli
