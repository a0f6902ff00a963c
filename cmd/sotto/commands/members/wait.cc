// sotto wait: for scripts, until the cluster is as it should be, or the deadline.
#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <chrono>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/diagnose/finding_lines.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/local_setup.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/progress.h"
#include "cmd/sotto/run_lock_file.h"
#include "cmd/sotto/verb.h"
#include "gossip/base/poller.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "gossip/server/api/client/older_daemons.h"
#include "sotto/coded_error.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;
using Clock = std::chrono::steady_clock;

constexpr auto kPollInterval = std::chrono::milliseconds(150);
// Between two questions to all members, and the longest wait for their answers.
constexpr auto kAskInterval = std::chrono::seconds(1);
constexpr double kAnswerSeconds = 2;
constexpr size_t kFaultsShown = 3;

struct WaitFlags {
  int64_t members = 0;
  bool key_agreed = false;
  bool views_agree = false;
  bool healthy = false;
  bool ready = false;
  std::string service, tag;
  int64_t instances = 1;
};

// What is still missing, a phrase each; empty when all is as it was asked.
struct Standing {
  std::vector<std::string> missing;
  std::string text;                 // "3 of 5 members alive, views agree 2 of 4"
  std::vector<std::string> faults;  // what keeps the node from being healthy, the worst first
};

// Every living member seals with the active key, as far as this node knows; and it opens theirs.
bool KeyAgreed(const api::Status& data, const api::KeyStatus& keys) {
  for (const api::Note& note : data.notes) {
    const std::string& code = note.code;
    if (code == codes::kKeyTrouble || code == codes::kKeyBehind || code == codes::kKeyMismatch ||
        code == codes::kLockedOut)
      return false;
  }
  return keys.key_agreed;
}

// Whether all members see the same ones. A node hears this from one member after another by probes;
// `sotto reach` asks all at once, and names those that see others.
class Views {
 public:
  // Fills `agree` and `known` of the status where asking tells more than it knew.
  void Improve(ApiClient client, double left_s, api::Response<api::Status>* status) {
    api::Views& views = status->data.views;
    const uint64_t alive = status->data.members.alive;
    if (alive < 2) return;
    const uint64_t known = views.known;
    if (known + 1 >= alive && views.agree >= known) return;
    if (Clock::now() < next_) return;
    next_ = Clock::now() + kAskInterval;
    const double timeout_s = std::min(kAnswerSeconds, left_s);
    client.set_timeout_s(std::min(left_s, timeout_s + 1));
    const auto answer = client.Call(api::kGetReach, {.timeout_s = timeout_s});
    if (!answer.ok()) return;
    const api::Reach& reach = answer->data;
    const uint64_t members = reach.rows.size();
    const uint64_t differ = reach.differs.size();
    if (members + differ < known + 1) return;
    views.agree = members > 0 ? members - 1 : 0;
    views.known = members + differ > 0 ? members + differ - 1 : 0;
    json::value& shown = status->json.at("data").as_object()["views"];
    if (!shown.is_object()) return;
    shown.get_object()["agree"] = views.agree;
    shown.get_object()["known"] = views.known;
  }

 private:
  Clock::time_point next_;
};

// Notes of the level "note" leave a node healthy.
std::vector<std::string> FaultsOf(const api::Status& data) {
  std::vector<std::string> faults;
  for (const char* level : {"red", "yellow"}) {
    for (const api::Note& note : data.notes) {
      if (note.level != level) continue;
      faults.push_back(LevelName(level) + " " + note.code + ": " + note.text);
    }
  }
  return faults;
}

// CONTACTS_UNREACHED is only a note in a node's first seconds, so HEALTHY proves nothing yet.
bool IsSeekingContacts(const api::Status& data) {
  return std::ranges::any_of(
      data.notes, [](const api::Note& note) { return note.code == codes::kContactsUnreached; });
}

// `keys`: the daemon's word on the keys, where it was asked.
Standing Judge(const api::Status& data, const api::KeyStatus& keys, const WaitFlags& flags) {
  Standing standing;
  const uint64_t alive = data.members.alive;
  const api::Views& views = data.views;
  const uint64_t agree = views.agree;
  const uint64_t known = views.known;
  const auto wanted = static_cast<uint64_t>(flags.members);
  if (wanted > 0) standing.text = std::to_string(alive) + " of ";
  standing.text += Plural(wanted > 0 ? wanted : alive, "member") + " alive";
  if (known > 0) {
    standing.text += ", views agree " + std::to_string(agree) + " of " + std::to_string(known);
  }
  if (wanted > 0 && alive < wanted) {
    standing.missing.push_back(Plural(wanted - alive, "member") + " to be alive");
  }
  // A node that has heard of nobody agrees with everybody; that is not what was asked.
  if (flags.views_agree && (agree < known || known + 1 < alive)) {
    standing.missing.push_back("all members to see the same member list");
  }
  if (flags.key_agreed && !KeyAgreed(data, keys)) {
    standing.missing.push_back("every live member to use the active key");
  }
  if (flags.ready && data.ready != true) {
    standing.missing.push_back("this node to be ready");
    if (!data.not_ready_reason.empty()) standing.text += ", " + data.not_ready_reason;
    standing.faults = FaultsOf(data);
  }
  if (flags.healthy) {
    const std::string& health = data.health;
    standing.text += ", health " + absl::AsciiStrToUpper(health);
    standing.faults = FaultsOf(data);
    if (health != "healthy") {
      standing.missing.push_back("this node to be HEALTHY");
    } else if (data.ready != true || IsSeekingContacts(data)) {
      standing.missing.push_back("this node to join another member");
    }
  }
  return standing;
}

std::string WantedInstances(const WaitFlags& flags) {
  return Plural(static_cast<uint64_t>(flags.instances), "served instance") + " of " + flags.service;
}

// Adds the condition of --service to `standing`.
absl::Status JudgeService(const ApiClient& client, const WaitFlags& flags, Standing* standing) {
  const auto served = client.Call(api::kGetServices, {.name = flags.service, .tag = flags.tag});
  if (!served.ok()) return api::ExplainOldDaemon(served.status());
  // The health of a stale instance is unknown.
  const int64_t count = std::ranges::count_if(
      served->data, [](const api::Instance& instance) { return instance.reason != "stale"; });
  standing->text +=
      ", " + Plural(static_cast<uint64_t>(count), "instance") + " of " + flags.service + " served";
  if (count < flags.instances) {
    standing->missing.push_back(WantedInstances(flags));
  }
  return absl::OkStatus();
}

int DeadlinePassed(Context& context, const WaitFlags& flags, double timeout_s,
                   const Standing& standing, const absl::Status& last_error) {
  std::vector<std::string> asked;
  if (flags.members > 0) asked.push_back(Plural(static_cast<uint64_t>(flags.members), "member"));
  if (flags.key_agreed) asked.emplace_back("agreement on the cluster key");
  if (flags.views_agree) asked.emplace_back("agreement on the member list");
  if (flags.healthy) asked.emplace_back("a healthy node");
  if (flags.ready) asked.emplace_back("a ready node");
  if (!flags.service.empty()) asked.push_back(WantedInstances(flags));
  Complaint complaint{
      kExitDeadline,
      codes::kWaitDeadline,
      "timed out after " + HumanDuration(timeout_s) + " waiting for " + JoinWords(asked),
      {}};
  // The deadline can cut the last poll short. The answer before it still says what is missing.
  if (!standing.missing.empty()) {
    complaint.Add("what", "still waiting for " + JoinWords(standing.missing));
    complaint.Add("state", standing.text);
    const size_t shown = std::min(standing.faults.size(), kFaultsShown);
    for (size_t i = 0; i < shown; ++i) complaint.Add("state", standing.faults[i]);
    if (const size_t more = standing.faults.size() - shown; more > 0) {
      complaint.Add("state", "and " + std::to_string(more) + " more: sotto status");
    }
  }
  if (!last_error.ok()) {
    const std::string code = ErrorCode(last_error);
    const Complaint cause = WithSetupAdvice(
        context, {kExitFailed, code, Describe(last_error), {{"do", "sotto explain " + code}}});
    complaint.Add("state", cause.message);
    complaint.Add("do", cause.lines.front().second);
  } else {
    complaint.Add("do", "Run `sotto status` and `sotto members --all` for details.");
  }
  return context.Fail(complaint);
}

// The configuration names the socket, and a new container does not have that file yet.
void AwaitConfiguration(Context& context, const Poller& poller) {
  const GlobalFlags& flags = context.flags();
  const std::string text = "waiting for `sotto run` to join or create a cluster";
  Progress progress(context);
  while (flags.target.empty() && IsAwaitingJoin(flags.config) && !poller.IsOver()) {
    progress.Update(text, {{"step", "wait"}, {"missing", json::array()}, {"text", text}});
    poller.Wait();
  }
}

absl::StatusOr<int> RunWait(Context& context, const WaitFlags& flags) {
  if (flags.service.empty() && (flags.instances != 1 || !flags.tag.empty())) {
    return context.FailUsage("--instances and --tag need --service NAME",
                             "sotto wait --service web --instances 3");
  }
  if (flags.members == 0 && !flags.key_agreed && !flags.views_agree && !flags.healthy &&
      !flags.ready && flags.service.empty()) {
    return context.FailUsage(
        "\"sotto wait\" needs a condition: --members, --key-agreed, --views-agree, "
        "--healthy, --ready or --service",
        "sotto wait --members 3 --views-agree --timeout 60s");
  }
  const double timeout_s = context.TimeoutOr(60);
  const auto begin = Clock::now();
  const auto elapsed = [&] { return std::chrono::duration<double>(Clock::now() - begin).count(); };
  // The last poll must start before the timeout.
  const Poller poller(std::chrono::duration<double>(timeout_s) - kPollInterval, kPollInterval);
  AwaitConfiguration(context, poller);
  SOTTO_ASSIGN_OR_RETURN(ApiClient client, context.Client());
  Progress progress(context);
  Views views;
  Standing standing;
  while (true) {
    client.set_timeout_s(std::max(timeout_s - elapsed(), 0.05));
    auto envelope = client.Call(api::kGetStatus);
    absl::Status failed = envelope.status();
    if (failed.ok() && (flags.ready || flags.healthy))
      failed = api::CheckHasVerdicts(envelope->data);
    if (failed.ok() && flags.views_agree) {
      views.Improve(client, std::max(timeout_s - elapsed(), 0.05), &*envelope);
    }
    api::KeyStatus keys;
    if (failed.ok() && flags.key_agreed) {
      client.set_timeout_s(std::max(timeout_s - elapsed(), 0.05));
      const auto answer = client.Call(api::kGetKeyStatus, {.ask = true});
      failed = answer.status();
      if (answer.ok()) keys = answer->data;
    }
    if (failed.ok()) {
      standing = Judge(envelope->data, keys, flags);
      if (!flags.service.empty()) failed = JudgeService(client, flags, &standing);
    }
    if (failed.ok()) {
      if (standing.missing.empty()) {
        progress.End();
        return PrintDone(context, *envelope, standing.text + " (" + HumanDuration(elapsed()) + ")");
      }
    } else if (!MayPass(failed)) {
      progress.End();
      return context.Fail(failed);
    }
    const std::string text =
        failed.ok() ? "waiting for " + JoinWords(standing.missing) + ": " + standing.text
                    : "waiting for the node on " + client.socket_path();
    json::array missing;
    for (const std::string& phrase : standing.missing) missing.emplace_back(phrase);
    progress.Update(text, {{"step", "wait"}, {"missing", std::move(missing)}, {"text", text}});
    if (!poller.Wait()) {
      progress.End();
      return DeadlinePassed(context, flags, timeout_s, standing, failed);
    }
  }
}

}  // namespace

void AddWait(Verb& root) {
  const auto flags = std::make_shared<WaitFlags>();
  Verb verb = root.Sub("wait", "Wait until the cluster reaches a given state")
                  .Details(
                      "Waits until all given conditions hold. The exit status is 6 if --timeout "
                      "passes first (default: 60s).");
  verb.Number("--members", &flags->members, 0, 1'000'000, "N",
              "Wait until at least N members are alive")
      .Switch("--key-agreed", &flags->key_agreed,
              "Wait until every live member encrypts with the active cluster key")
      .Switch("--views-agree", &flags->views_agree,
              "Wait until all members see the same member list")
      .Switch("--healthy", &flags->healthy,
              "Wait until this node is HEALTHY and has joined the cluster")
      .Switch("--ready", &flags->ready,
              "Wait until this node has joined and works, even if it has warnings")
      .TextWithoutVariable("--service", &flags->service, "NAME",
                           "Wait until this service has a served instance")
      .Number("--instances", &flags->instances, 1, 1'000'000, "N",
              "With --service: wait for at least N instances (default: 1)")
      .TextWithoutVariable("--tag", &flags->tag, "TEXT",
                           "With --service: count only instances with this tag")
      .Example("sotto wait --members 3 --views-agree --timeout 60s",
               "Wait up to a minute for three members that all see each other")
      .Example("sotto wait --healthy", "After a restart, wait until this node has rejoined")
      .RunWith(RunWait, flags);
}

}  // namespace sotto::cli
