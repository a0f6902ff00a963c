// sotto check: a plugin for Nagios, Icinga and compatible systems. It prints one line, with
// performance data after a "|". Exit codes: 0 OK, 1 WARNING, 2 CRITICAL, 3 UNKNOWN.

#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <chrono>
#include <cmath>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/local_setup.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/output/width.h"
#include "cmd/sotto/verb.h"
#include "gossip/base/duration.h"
#include "gossip/base/number.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "sotto/coded_error.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;
using Clock = std::chrono::steady_clock;

// Ordered by severity. A known problem outranks an unknown state.
enum State : size_t { kOk, kUnknown, kWarning, kCritical };
struct StateInfo {
  const char* name;
  int exit;
};
constexpr StateInfo kStates[] = {{"OK", 0}, {"UNKNOWN", 3}, {"WARNING", 1}, {"CRITICAL", 2}};

// NRPE truncates a line at 1 KiB, and the performance data comes last.
constexpr size_t kProblemsShown = 3;
constexpr size_t kProblemColumns = 200;

// Escapes and shortens untrusted text. An unescaped "|" would start the performance data.
std::string Shown(const std::string& text) {
  const std::string line = absl::StrReplaceAll(Escape(text), {{"|", "\\x7c"}});
  const std::string cut = CutToWidth(line, kProblemColumns);
  return cut.size() < line.size() ? cut + "..." : line;
}

// ---- thresholds ---------------------------------------------------------------------------------

struct Limits {
  std::optional<int64_t> warning, critical;
  bool at_least = true;  // true: the limits are minimums; false: maximums

  State Judge(int64_t value) const {
    const auto is_beyond = [&](const std::optional<int64_t>& limit) {
      return limit.has_value() && (at_least ? value < *limit : value > *limit);
    };
    return is_beyond(critical) ? kCritical : is_beyond(warning) ? kWarning : kOk;
  }

  // The acceptable range in plugin syntax: "4:" means at least 4, and "4" at most 4.
  std::string Range(const std::optional<int64_t>& limit) const {
    return limit.has_value() ? absl::StrCat(*limit, at_least ? ":" : "") : "";
  }
};

std::optional<int64_t> ParseMembers(const std::string& text) {
  const std::optional<int64_t> number = ParseWholeNumber(text);
  return number.has_value() && *number >= 0 ? number : std::nullopt;
}

std::optional<int64_t> ParseSeconds(const std::string& text) {
  const auto time = ParseDuration(text, BareNumber::kSeconds);
  if (!time.ok() || *time < Duration()) return std::nullopt;
  return static_cast<int64_t>(ToSeconds(*time));
}

// "WARNING[,CRITICAL]"; empty: no limits.
absl::StatusOr<Limits> ParseLimits(const std::string& flag, const std::string& text, bool at_least,
                                   std::optional<int64_t> (*parse)(const std::string&)) {
  Limits limits{std::nullopt, std::nullopt, at_least};
  if (text.empty()) return limits;
  const size_t comma = text.find(',');
  limits.warning = parse(text.substr(0, comma));
  if (comma != std::string::npos) limits.critical = parse(text.substr(comma + 1));
  const bool is_read =
      limits.warning.has_value() && (comma == std::string::npos || limits.critical.has_value());
  const auto refuse = [&](const std::string& rule) {
    const std::string example = parse == ParseMembers ? "5,3" : at_least ? "5d,1d" : "40d,60d";
    return UsageStatus(
        absl::StrCat(flag, ": ", rule, ", such as ", example, ", got \"", text, "\""),
        "sotto check --help");
  };
  if (!is_read) return refuse("expected WARNING or WARNING,CRITICAL");
  const int64_t critical = limits.critical.value_or(*limits.warning);
  if (at_least ? critical > *limits.warning : critical < *limits.warning) {
    return refuse("the WARNING threshold must be reached before the CRITICAL one");
  }
  return limits;
}

struct CheckFlags {
  std::string members_min, key_max_age, cert_within;
};

struct Thresholds {
  Limits members, key_age, certificate;
};

absl::StatusOr<Thresholds> ParseThresholds(const CheckFlags& flags) {
  Thresholds out;
  SOTTO_ASSIGN_OR_RETURN(out.members,
                         ParseLimits("--members-min", flags.members_min, true, ParseMembers));
  SOTTO_ASSIGN_OR_RETURN(out.key_age,
                         ParseLimits("--key-max-age", flags.key_max_age, false, ParseSeconds));
  SOTTO_ASSIGN_OR_RETURN(out.certificate,
                         ParseLimits("--cert-within", flags.cert_within, true, ParseSeconds));
  return out;
}

// ---- node status --------------------------------------------------------------------------------

// The age of the active key in seconds, if its activation time is known.
std::optional<int64_t> KeyAgeOf(const api::Response<std::vector<api::Key>>& keys) {
  const std::optional<int64_t> now = ParseUtc(keys.as_of);
  for (const api::Key& key : keys.data) {
    if (key.state != "active") continue;
    const std::optional<int64_t> since = ParseUtc(key.activated_at);
    if (now.has_value() && since.has_value()) return std::max<int64_t>(*now - *since, 0) / 1000;
  }
  return std::nullopt;
}

class Report {
 public:
  // `text` may be untrusted.
  void Add(State state, const std::string& text) {
    state_ = std::max(state_, state);
    if (state != kOk) problems_.push_back({state, Shown(text)});
  }

  // Adds a value to the performance data. If it violates a limit, `problem` gets that limit and
  // returns the message. `what` names the value in messages.
  void AddValue(const std::string& name, const std::optional<int64_t>& value, const Limits& limits,
                const std::string& what, const std::function<std::string(int64_t)>& problem) {
    std::string entry =
        absl::StrCat(name, "=", value.has_value() ? absl::StrCat(*value) : "U", ";",
                     limits.Range(limits.warning), ";", limits.Range(limits.critical));
    while (entry.back() == ';') entry.pop_back();
    performance_.push_back(entry);
    values_[name] = value.has_value() ? json::value(*value) : json::value(nullptr);
    if (!limits.warning.has_value()) return;
    if (!value.has_value()) return Add(kUnknown, what + " is unknown");
    const State state = limits.Judge(*value);
    if (state != kOk) Add(state, problem(state == kCritical ? *limits.critical : *limits.warning));
  }

  int Print(Context& context, const std::string& summary) {
    std::stable_sort(problems_.begin(), problems_.end(),
                     [](const auto& a, const auto& b) { return a.state > b.state; });
    std::string text;
    for (size_t i = 0; i < problems_.size() && i < kProblemsShown; ++i) {
      text += problems_[i].text + "; ";
    }
    if (problems_.size() > kProblemsShown) {
      absl::StrAppend(&text, problems_.size() - kProblemsShown, " more in `sotto status`; ");
    }
    text += summary;
    const json::value envelope =
        LocalEnvelope("sotto.check/1", json::object{{"state", kStates[state_].name},
                                                    {"text", text},
                                                    {"values", std::move(values_)}});
    PrintOne(context, envelope, [&](std::ostream& out) {
      out << "SOTTO " << kStates[state_].name << ": " << text;
      if (!performance_.empty()) out << " | " << absl::StrJoin(performance_, " ");
      out << '\n';
    });
    return kStates[state_].exit;
  }

 private:
  struct Problem {
    State state;
    std::string text;
  };
  State state_ = kOk;
  std::vector<Problem> problems_;
  std::vector<std::string> performance_;
  json::object values_;
};

// Adds the node's health findings. --cert-within overrides the node's own expiry warning.
void AddNotes(const api::Status& status, const Thresholds& thresholds, Report* report) {
  for (const api::Note& note : status.notes) {
    const std::string& level = note.level;
    const std::string& code = note.code;
    const bool is_decided = thresholds.certificate.warning.has_value() &&
                            code == codes::kCertExpiresSoon &&
                            std::ranges::count(note.members, status.node) > 0;
    if (is_decided) continue;
    const State state = level == "red" ? kCritical : level == "yellow" ? kWarning : kOk;
    report->Add(state, absl::StrCat(code, ": ", note.text));
  }
}

int Judge(Context& context, const api::Status& status, const std::optional<int64_t>& key_age,
          const Thresholds& thresholds) {
  Report report;
  AddNotes(status, thresholds, &report);
  const api::MemberCounts& members = status.members;
  const auto alive = static_cast<int64_t>(members.alive);
  const auto suspect = static_cast<int64_t>(members.suspect);
  const auto dead = static_cast<int64_t>(members.dead);
  std::string summary = absl::StrCat(alive, " alive");
  if (suspect > 0) absl::StrAppend(&summary, ", ", suspect, " suspect");
  if (dead > 0) absl::StrAppend(&summary, ", ", dead, " dead");
  report.AddValue("alive", alive, thresholds.members, "", [](int64_t limit) {
    return absl::StrCat("fewer than ", limit, " members alive");
  });
  report.AddValue("suspect", suspect, {}, "", nullptr);
  report.AddValue("dead", dead, {}, "", nullptr);
  const auto text = [](int64_t seconds) { return HumanDuration(static_cast<double>(seconds)); };
  if (key_age.has_value()) absl::StrAppend(&summary, ", key age ", text(*key_age));
  report.AddValue("key_age_s", key_age, thresholds.key_age, "the age of the cluster key",
                  [&](int64_t limit) { return "the cluster key is older than " + text(limit); });
  std::optional<int64_t> certificate;
  if (status.certificate) {
    certificate = status.certificate->valid_s;
    absl::StrAppend(&summary, ", certificate ", *certificate > 0 ? text(*certificate) : "expired");
  }
  report.AddValue(
      "cert_s", certificate, thresholds.certificate, "the certificate's expiry date",
      [&](int64_t limit) { return "the node certificate expires within " + text(limit); });
  return report.Print(context, summary);
}

int TellFailure(Context& context, State state, const Complaint& complaint) {
  Report report;
  const std::string first_line = complaint.message.substr(0, complaint.message.find('\n'));
  report.Add(state, absl::StrCat(complaint.code, ": ", first_line));
  std::string advice;
  for (const auto& [label, text] : complaint.lines) {
    if (label == "do" && advice.empty()) advice = Shown(text);
  }
  return report.Print(context, advice.empty() ? "sotto explain " + complaint.code : advice);
}

int RunCheck(Context& context, const CheckFlags& flags) {
  const auto thresholds = ParseThresholds(flags);
  if (!thresholds.ok()) return FailCheck(context, ComplaintOf(thresholds.status()));
  auto client = context.Client();
  if (!client.ok()) return FailCheck(context, ComplaintOf(client.status()));
  const auto deadline = Clock::now() + std::chrono::duration<double>(client->timeout_s());
  const auto status = client->Call(api::kGetStatus);
  if (!status.ok()) {
    // A stopped daemon is CRITICAL. Other errors do not prove a fault, so they are UNKNOWN.
    const Complaint complaint = WithSetupAdvice(context, ComplaintOf(status.status()));
    return TellFailure(context, complaint.code == codes::kDaemonUnreachable ? kCritical : kUnknown,
                       complaint);
  }
  const api::Status& data = status->data;
  if (data.health.empty()) {
    return FailCheck(context,
                     ComplaintOf(CodedError(absl::StatusCode::kInternal, codes::kApiBadAnswer,
                                            "the node's status response has no \"health\" field")));
  }
  // A slow or unreachable database must not prevent the rest of the report.
  std::optional<int64_t> key_age;
  const std::chrono::duration<double> left = deadline - Clock::now();
  if (left.count() > 0) {
    client->set_timeout_s(left.count());
    const auto keys = client->Call(api::kGetKeys);
    if (keys.ok()) key_age = KeyAgeOf(*keys);
  }
  return Judge(context, data, key_age, *thresholds);
}

}  // namespace

int FailCheck(Context& context, const Complaint& complaint) {
  return TellFailure(context, kUnknown, complaint);
}

void AddCheck(Verb& root) {
  Context& context = root.context();
  const auto flags = std::make_shared<CheckFlags>();
  Verb verb = root.Sub("check", "Run a health check for Nagios or Icinga")
                  .Details(
                      "Prints one line with performance data. The exit status is 0 for OK, 1 for "
                      "WARNING, 2 for CRITICAL and 3 for UNKNOWN. Each threshold option takes "
                      "WARNING or WARNING,CRITICAL. -V or --version prints the version.");
  verb.Text("--members-min", &flags->members_min, "N[,N]",
            "Report WARNING if fewer members than the first N are alive, and CRITICAL if fewer "
            "than the second (default: no minimum)")
      .Text("--key-max-age", &flags->key_max_age, "TIME[,TIME]",
            "Report WARNING if the cluster key is older than the first TIME, and CRITICAL if older "
            "than the second (default: no limit)")
      .Text("--cert-within", &flags->cert_within, "TIME[,TIME]",
            "Report WARNING if this node's certificate expires within the first TIME, and CRITICAL "
            "within the second (default: WARNING at 60d or a third of its lifetime, if shorter)")
      .Seconds("-t", &context.flags().timeout_s, "Same as --timeout")
      .Example("sotto check", "Report the health that `sotto status` shows")
      .Example("sotto check --members-min 5,3 --key-max-age 40d --cert-within 14d,3d",
               "Set thresholds: for example, WARNING below 5 live members and CRITICAL below 3")
      .Run([&context, flags] { return RunCheck(context, *flags); });
}

}  // namespace sotto::cli
