// sotto status: one screen about this node. Exit code 1 where its health is critical.
#include <algorithm>
#include <ostream>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/diagnose/finding_lines.h"
#include "cmd/sotto/commands/members/member_list.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "gossip/server/api/client/older_daemons.h"
#include "sotto/error_codes.h"

namespace sotto::cli {
namespace {

std::string ClockOf(const std::string& utc) {
  return utc.size() > 19 ? utc.substr(11, 8) + " UTC" : utc;
}

std::string HealthText(const api::Status& data) {
  std::string health = absl::AsciiStrToUpper(data.health);
  const std::vector<api::Finding>& findings = *data.findings;
  if (findings.empty()) return health;
  // The list is sorted by layer, so an unrelated warning can come before a critical finding.
  for (const char* level : {"red", "yellow"}) {
    const auto own = std::ranges::find_if(
        findings, [level](const api::Finding& one) { return one.local && one.level == level; });
    if (own == findings.end()) continue;
    const bool names_cause = own->level == "red" && !own->cause.empty();
    return absl::StrCat(health, " ", names_cause ? own->cause : own->code, ", ",
                        Plural(findings.size(), "finding"));
  }
  const auto is_problem = [](const api::Finding& one) {
    return one.level != "note" && one.cause.empty();
  };
  const auto problems = std::ranges::count_if(findings, is_problem);
  if (problems == 0) return health + ", " + Plural(findings.size(), "note");
  return absl::StrCat(
      health, " here; elsewhere in the cluster: ", std::ranges::find_if(findings, is_problem)->code,
      problems > 1 ? absl::StrCat(" and ", problems - 1, " more") : "");
}

const char* ColorOf(const std::string& health) {
  return health == "healthy" ? "\x1b[32m" : health == "warning" ? "\x1b[33m" : "\x1b[31m";
}

// "0 dropped", or "31 dropped (bad_tag 30, decode 1)".
std::string DropsLine(const api::FrameCounts& frames) {
  std::string reasons;
  for (const auto& [key, value] : frames.dropped) {
    if (value == 0) continue;
    reasons += (reasons.empty() ? " (" : ", ") + key + " " + HumanCount(value);
  }
  return HumanCount(DropsOf(frames)) + " dropped" + (reasons.empty() ? "" : reasons + ")");
}

std::string MembersText(const Context& context, const api::Status& data) {
  api::MemberCounts counts = data.members;
  if (const auto client = context.Client(); client.ok() && counts.dead + counts.left > 0) {
    const auto listed = client->Call(api::kGetMembers);
    if (listed.ok()) counts = ListedCounts(counts, listed->data);
  }
  std::string text = CountsText(counts);
  const std::string views = ViewsText(data);
  if (!views.empty()) text.resize(std::max<size_t>(text.size() + 4, 38), ' ');
  return text + views;
}

std::string KeyInUseText(const api::KeyInUse& key) {
  const std::string& id = key.id;
  if (id.empty()) return "none";
  std::string text = "fp " + id + "  " + key.algorithm + "  generation " +
                     std::to_string(key.generation) + "  " + HumanCount(key.frames_sealed) +
                     " packets encrypted";
  const uint64_t held = key.held;
  if (held > 1) text += ", " + std::to_string(held) + " keys installed";
  return text;
}

std::string StoreText(const api::Status& data) {
  const api::StoreStatus& store = data.store;
  std::string text = store.url;
  const bool is_read_only = std::ranges::any_of(*data.findings, [](const api::Finding& one) {
    return one.local && one.code == codes::kDbReadOnly;
  });
  if (store.ok && is_read_only) {
    text += absl::StrCat("  ", codes::kDbReadOnly, " (see below)");
  } else if (store.ok) {
    text += "  ok";
    if (const auto ms = store.read_ms) text += ", " + HumanDuration(*ms / 1e3);
  } else {
    const bool is_below = std::ranges::any_of(*data.findings, [&](const api::Finding& one) {
      return one.local && one.code == store.code;
    });
    text += "  " + store.code + (is_below ? " (see below)" : ": " + store.message);
  }
  const auto age = store.last_read_s_ago;
  return text + (age ? ", last read " + HumanDuration(*age) + " ago" : ", never read");
}

std::string CertificateText(const std::optional<api::NodeCertificate>& certificate) {
  if (!certificate) return "no node certificate";
  const std::string day = certificate->not_after.substr(0, 10);
  if (certificate->valid_s <= 0) return "node certificate EXPIRED on " + day;
  return "node certificate valid for " + HumanDuration(static_cast<double>(certificate->valid_s)) +
         " (until " + day + ")";
}

// "2, 14 runs, 1 failed, 3 waiting".
std::string HandlersText(const std::vector<api::Handler>& handlers) {
  uint64_t runs = 0, failed = 0, waiting = 0, dropped = 0;
  for (const api::Handler& handler : handlers) {
    runs += handler.runs;
    failed += handler.failed;
    waiting += handler.waiting;
    dropped += handler.dropped;
  }
  std::string text = std::to_string(handlers.size()) + ", " + Plural(runs, "run");
  if (failed > 0) text += ", " + std::to_string(failed) + " failed";
  if (waiting > 0) text += ", " + Plural(waiting, "event") + " waiting";
  if (dropped > 0) text += ", " + std::to_string(dropped) + " dropped";
  return text;
}

void PrintStatus(Context& context, const api::Response<api::Status>& envelope, std::ostream& out) {
  const api::Status& data = envelope.data;
  std::string head =
      data.cluster + ", seen from " + envelope.observer + " at " + ClockOf(envelope.as_of);
  head.resize(std::max<size_t>(head.size() + 4, 66), ' ');
  const bool color = context.color_out();
  out << Escape(head) << (color ? ColorOf(data.health) : "") << Escape(HealthText(data))
      << (color ? "\x1b[0m" : "") << '\n';
  const auto line = [&](const char* label, const std::string& text) {
    std::string start = std::string("  ") + label;
    start.resize(12, ' ');
    out << start << Escape(text) << '\n';
  };
  const api::FrameCounts& frames = data.frames;
  line("members", MembersText(context, data));
  line("key", KeyInUseText(data.key));
  line("packets", HumanCount(frames.received) + " in, " + HumanCount(frames.sent) + " out, " +
                      DropsLine(frames));
  line("database", StoreText(data));
  line("TLS", CertificateText(data.certificate));
  const std::vector<api::Handler>& handlers = data.handlers;
  if (!handlers.empty()) line("handlers", HandlersText(handlers));
  const uint64_t pid = data.pid;
  line(data.embedded ? "embedded" : "sottod",
       data.version + ", pid " + std::to_string(pid) + ", up " + HumanDuration(data.up_s));
  for (const api::Finding& finding : OwnProblemsFirst(*data.findings)) {
    std::string text = Escape(FindingLabel(finding) + " " + FindingLine(finding));
    if (!finding.command.empty()) text += "\n  do  " + Escape(RemedyLine(finding));
    out << text << '\n';
  }
  const auto& refusals = data.refusals;
  if (refusals.empty()) return;
  const api::Refusal& last = refusals.back();
  const std::string& code = last.code;
  out << Escape("recently rejected connections or messages: " + std::to_string(refusals.size()) +
                ", the last with " + code + " from " + last.peer + " at " + ClockOf(last.at) +
                "; see `sotto explain " + code + "`")
      << '\n';
}

absl::StatusOr<int> RunStatus(Context& context) {
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client());
  SOTTO_ASSIGN_OR_RETURN(const auto envelope, client.Call(api::kGetStatus));
  SOTTO_RETURN_IF_ERROR(api::CheckHasVerdicts(envelope.data));
  const int exit =
      PrintOne(context, envelope, [&](std::ostream& out) { PrintStatus(context, envelope, out); });
  const bool critical = envelope.data.health == "critical";
  return exit == kExitOk && critical ? kExitFailed : exit;
}

}  // namespace

void AddStatus(Verb& root) {
  Verb verb = root.Sub("status", "Show the health of this node")
                  .Details("The exit status is 1 if the health is CRITICAL.");
  verb.Example("sotto status",
               "Show member counts, the cluster key, traffic, the database, the certificate and "
               "problems")
      .Example("sotto status -o json", "Print the status as JSON")
      .RunWith(RunStatus);
}

}  // namespace sotto::cli
