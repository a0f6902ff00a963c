// sotto render: keeps a file equal to a template filled with the served service instances.
#include <signal.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <optional>
#include <ostream>
#include <set>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/commands/run_program.h"
#include "cmd/sotto/commands/services/state_call.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/interrupt.h"
#include "cmd/sotto/render/evidence.h"
#include "cmd/sotto/render/minimum.h"
#include "cmd/sotto/render/output_file.h"
#include "cmd/sotto/render/schedule.h"
#include "cmd/sotto/render/template.h"
#include "cmd/sotto/verb.h"
#include "gossip/base/duration.h"
#include "gossip/base/escape.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "gossip/server/api/client/older_daemons.h"
#include "gossip/server/api/codec.h"
#include "gossip/server/api/request_parser.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"

namespace sotto::cli {
namespace {

constexpr double kRenderTickSeconds = 0.1;
// How often the loop polls the members, compares the file and repeats its report to sottod.
constexpr std::chrono::seconds kRenderReviewInterval{2};
constexpr double kRenderCallSeconds = 2;
// sottod raises a finding after this much silence.
constexpr double kRenderReportSeconds = 15;
constexpr double kRenderBusySecondsMax = 3600;

struct RenderFlags {
  std::string template_path;
  std::string to;
  std::string min_text = "1";
  InstanceMinimum min;
  std::string wait_text;
  RenderSchedule schedule;
  std::string check;
  double command_timeout_s = 60;
  bool once = false;
  std::vector<std::string> reload;
};

// Sets `min` and `schedule` from their texts. Returns what is wrong, or "".
std::string ParseRenderLimits(RenderFlags& flags) {
  const std::optional<InstanceMinimum> min = InstanceMinimum::Parse(flags.min_text);
  if (!min) return "--min takes a number from 0 to 1000000, or a percentage such as 50%";
  flags.min = *min;
  if (flags.wait_text.empty()) return "";
  const size_t colon = flags.wait_text.find(':');
  const auto quiet = ParseDuration(flags.wait_text.substr(0, colon));
  const auto longest = ParseDuration(flags.wait_text.substr(colon + 1));  // npos + 1 is 0
  if (!quiet.ok() || !longest.ok() || *quiet > *longest || longest->millis() > 3'600'000) {
    return "--wait takes MIN:MAX, such as 2s:10s; MAX must be between MIN and 1h";
  }
  flags.schedule = RenderSchedule(std::chrono::milliseconds(quiet->millis()),
                                  std::chrono::milliseconds(longest->millis()));
  return "";
}

OutputFile::Commands CommandsOf(const RenderFlags& flags) {
  OutputFile::Commands commands;
  if (!flags.check.empty()) {
    commands.check = [flags](const std::string& candidate) {
      const std::string error = RunTimedCommand(
          {"/bin/sh", "-c", flags.check + " \"$1\"", "sh", candidate}, flags.command_timeout_s);
      if (error.empty()) return absl::OkStatus();
      return CodedError(absl::StatusCode::kInternal, codes::kRenderCheckFailed,
                        absl::StrCat("the check command ", error, "; ", flags.to, " is unchanged"));
    };
  }
  if (!flags.reload.empty()) {
    commands.reload = [flags] {
      const std::string error = RunTimedCommand(flags.reload, flags.command_timeout_s);
      if (error.empty()) return absl::OkStatus();
      return CodedError(absl::StatusCode::kInternal, codes::kRenderReloadFailed,
                        absl::StrCat("`", absl::StrJoin(flags.reload, " "), "` ", error));
    };
  }
  return commands;
}

absl::StatusOr<ServiceTemplate> LoadTemplate(const std::string& path) {
  SOTTO_ASSIGN_OR_RETURN(const std::string text, ReadFileOrPipe(path, ServiceTemplate::kBytesMax));
  absl::StatusOr<ServiceTemplate> parsed = ServiceTemplate::Parse(text);
  if (!parsed.ok()) return WithContext(parsed.status(), path);
  return parsed;
}

// It names the template's services, so that changes of other services do not wake this process.
api::ServicesRequest RequestFor(const ServiceTemplate& source) {
  if (source.needs().all_services) return {.all = true};
  std::set<std::string> services;
  for (const std::string& list : source.needs().lists)
    services.insert(list.substr(0, list.find('.')));
  // Without a service, the request only shows that sottod is ready, so any name will do.
  if (services.empty()) return {.name = "none", .all = true};
  if (services.size() == 1) return {.name = *services.begin(), .all = true};
  api::ServicesRequest request{.all = true, .names = absl::StrJoin(services, ",")};
  if (api::TargetOf(api::kGetServicesStream, request).size() > api::kUrlBytesMax) {
    request.names.clear();
  }
  return request;
}

absl::StatusOr<std::vector<api::Member>> MembersFor(Context& context,
                                                    const ServiceTemplate& source) {
  if (!source.needs().members) return std::vector<api::Member>();
  SOTTO_ASSIGN_OR_RETURN(auto answer, CallStateRoute(context, api::kGetMembers, {.all = true}));
  return std::move(answer.data);
}

// Without the field, the template would select nothing, and the file would lose all its servers.
absl::Status CheckHasTags(const ServiceTemplate& source, const boost::json::value& response) {
  boost::system::error_code ignored;
  if (!source.needs().tags || response.find_pointer("/data/0", ignored) == nullptr ||
      response.find_pointer("/data/0/tags", ignored) != nullptr) {
    return absl::OkStatus();
  }
  return CodedError(absl::StatusCode::kUnimplemented, codes::kDaemonTooOld,
                    "the template uses tags, but the running sottod is too old to report them");
}

absl::StatusOr<std::string> RenderNow(Context& context, const ServiceTemplate& source,
                                      const RenderFlags& flags) {
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client());
  const auto response = client.Call(api::kGetServices, RequestFor(source));
  SOTTO_RETURN_IF_ERROR(api::ExplainOldDaemon(response.status()));
  const api::Response<std::vector<api::Instance>>& answer = *response;
  SOTTO_ASSIGN_OR_RETURN(const auto members, MembersFor(context, source));
  SOTTO_RETURN_IF_ERROR(CheckHasTags(source, answer.json));
  // There are no last lists, so a loop must not drop a failing service unnoticed.
  TemplateNeeds needs = source.needs();
  for (const api::Instance& instance : answer.data) {
    if (needs.all_services && IsExpected(instance)) needs.lists.insert(instance.service);
  }
  SOTTO_ASSIGN_OR_RETURN(const auto selection,
                         LastGoodLists().Select(needs, answer.data, flags.min));
  return source.Render(selection.lists, members);
}

// Brings the file and the program that reads it up to date. Without a text, a pending reload still
// runs, because the file on disk has passed its check.
absl::Status UpdateOutput(Context& context, const RenderFlags& flags, OutputFile& file,
                          const absl::StatusOr<std::string>& text) {
  const absl::StatusOr<bool> changed = text.ok() ? file.Replace(*text) : text.status();
  if (changed.value_or(false)) context.Note("Wrote " + Escape(flags.to) + ".");
  if (file.reload_pending()) {
    SOTTO_RETURN_IF_ERROR(file.Reload());
    context.Note("The reload command succeeded.");
  }
  return changed.status();
}

int FailRender(Context& context, const absl::Status& status) {
  Complaint complaint = ComplaintOf(status);
  if (complaint.code == codes::kRenderReloadFailed) complaint.exit = kExitPartial;
  if (complaint.code == codes::kTemplateInvalid) complaint.exit = kExitBadConfig;
  return context.Fail(complaint);
}

// Follows the services until SIGINT or SIGTERM, through any number of restarts of sottod.
class RenderLoop {
 public:
  RenderLoop(Context& context, const RenderFlags& flags, ServiceTemplate source, OutputFile& file,
             const ApiClient& client)
      : context_(context), flags_(flags), source_(std::move(source)), file_(file), calls_(client) {
    calls_.set_timeout_s(kRenderCallSeconds);
  }

  int Run(const ApiClient& client) {
    ApiClient::StreamHandler handler;
    handler.on_event = [this](const api::StreamEvent& event) { return OnEvent(event); };
    handler.on_tick = [this] { return Step(); };
    handler.tick_s = kRenderTickSeconds;
    while (!interrupt_.raised()) {
      const absl::Status status =
          client.Watch(api::kGetServicesStream, RequestFor(source_), handler);
      is_connected_ = false;
      if (!status.ok()) {
        // A wrong socket or a missing permission shows as a failed start.
        if (!was_ready_ && !MayPass(status)) return context_.Fail(api::ExplainOldDaemon(status));
        Warn(status, "The file stays as it is until sottod is ready.", &stream_warning_);
      }
      if (interrupt_.Sleep(2 * kRenderTickSeconds)) Step();
    }
    SendReport(std::nullopt);
    return file_.reload_pending() ? kExitPartial : kExitOk;
  }

 private:
  using Clock = std::chrono::steady_clock;

  bool OnEvent(const api::StreamEvent& event) {
    const std::optional<boost::json::value> json = api::ParseJson(event.data);
    if (event.event != "snapshot" || !json) return Step();
    snapshot_ = *json;
    instances_ = api::ReadResponse(api::kGetServicesStream, *json).data;
    if (!is_connected_) {
      is_report_refused_ = false;
      evidence_.OnConnected();
    }
    was_ready_ = is_connected_ = true;
    if (!std::exchange(stream_warning_, "").empty()) context_.Note("sottod is ready.");
    schedule_.OnChange(Clock::now());
    return Step();
  }

  // Returns false if the open stream does not fit the new template.
  bool ReloadTemplate() {
    if (IsPipeOrDevice(flags_.template_path)) {
      context_.Note("The template came from a pipe, so sotto cannot read it again.");
      schedule_.OnChange(Clock::now());
      return true;
    }
    absl::StatusOr<ServiceTemplate> loaded = LoadTemplate(flags_.template_path);
    schedule_.OnChange(Clock::now());
    template_warning_.clear();
    if (!loaded.ok()) {
      Warn(loaded.status(), "sotto keeps the previous template.", &template_warning_);
      return true;
    }
    const bool same_stream = api::TargetOf(api::kGetServicesStream, RequestFor(*loaded)) ==
                             api::TargetOf(api::kGetServicesStream, RequestFor(source_));
    source_ = *std::move(loaded);
    context_.Note("Read " + Escape(flags_.template_path) + " again.");
    if (!same_stream) instances_.reset();
    members_.reset();
    return same_stream;
  }

  // Returns false when the stream should be closed.
  bool Step() {
    if (interrupt_.raised()) return false;
    if (hangup_.Take() && !ReloadTemplate()) return false;
    if (Clock::now() >= next_review_ || (is_connected_ && !members_)) Review();
    if (!instances_ || !members_ || !schedule_.IsDue(Clock::now())) return true;
    const auto text = RenderSelection(*instances_, *members_);
    // The check and the reload block this loop.
    SendReport(
        std::min(kRenderReportSeconds + 2 * flags_.command_timeout_s, kRenderBusySecondsMax));
    const absl::Status status = UpdateOutput(context_, flags_, file_, text);
    written_.reset();
    if (status.ok()) {
      written_ = *text;
      file_.StoreLists(lists_.Encode()).IgnoreError();  // the next update tries again
      schedule_.OnSuccess();
      if (!std::exchange(file_warning_, "").empty()) context_.Note("The file is up to date.");
    } else {
      schedule_.OnFailure(Clock::now());
      Warn(status, "sotto keeps trying.", &file_warning_);
    }
    // The read-only socket shows findings, so they leave out the commands.
    const bool is_below_min = ErrorCode(status) == codes::kRenderBelowMin;
    if (!status.ok()) {
      Report(is_below_min ? Describe(status) : ErrorCode(status));
    } else {
      Report(template_warning_.empty() ? held_warning_ : "the template could not be read again");
    }
    return true;
  }

  // Notices the changes that the stream does not report.
  void Review() {
    next_review_ = Clock::now() + kRenderReviewInterval;
    if (written_ && !file_.HasText(*written_)) {
      written_.reset();
      schedule_.OnChange(Clock::now());
    }
    if (!source_.needs().members) members_.emplace();
    if (was_ready_) SendReport(kRenderReportSeconds);
    if (!is_connected_) return;  // a starting node does not know the members yet
    evidence_.Review();
    if (!held_warning_.empty() && WouldListsChange()) schedule_.OnChange(Clock::now());
    if (!source_.needs().members) return;
    const auto answer = calls_.Call(api::kGetMembers, {.all = true});
    if (!answer.ok()) return;
    if (members_ && answer->data.size() < members_->size()) {
      const auto status = calls_.Call(api::kGetStatus);
      if (!status.ok() || IsStartingAlone(status->data)) return;
    }
    if (!members_ || source_.Render({}, *members_) != source_.Render({}, answer->data)) {
      schedule_.OnChange(Clock::now());
    }
    members_ = answer->data;
  }

  // A held list can lose an instance without a new snapshot, for example after an eviction.
  bool WouldListsChange() {
    if (!instances_) return false;
    LastGoodLists next = lists_;
    const auto selection =
        next.Select(source_.needs(), *instances_, flags_.min, evidence_.For(*instances_));
    return selection.ok() &&
           (next.Encode() != lists_.Encode() || Describe(selection->held) != held_warning_);
  }

  void Report(const std::string& problem) {
    constexpr size_t kProblemBytesMax = 512;
    problem_ = EscapeToAscii(problem).substr(0, kProblemBytesMax);
    SendReport(kRenderReportSeconds);
  }

  // The read-only socket refuses the report, which does not affect the file.
  void SendReport(std::optional<double> ttl_s) {
    if (is_report_refused_) return;
    const absl::Status status =
        calls_.Call(api::kPostRenderReport, {ValidUtf8(file_.path()), problem_, ttl_s}).status();
    const std::string code = ErrorCode(status);
    if (code == codes::kApiTooLarge) {
      Warn(status, "The file is still updated.", &report_warning_);
    }
    is_report_refused_ = code == codes::kNotPermitted;
  }

  absl::StatusOr<std::string> RenderSelection(const std::vector<api::Instance>& instances,
                                              const std::vector<api::Member>& members) {
    SOTTO_RETURN_IF_ERROR(CheckHasTags(source_, snapshot_));
    SOTTO_ASSIGN_OR_RETURN(
        const auto selection,
        lists_.Select(source_.needs(), instances, flags_.min, evidence_.For(instances)));
    if (!selection.held.ok()) {
      Warn(selection.held, "sotto keeps that service's last list, if it has one.", &held_warning_);
    } else if (!held_warning_.empty()) {
      file_warning_ = std::exchange(held_warning_, "");  // Step reports the recovery
    }
    return source_.Render(selection.lists, members);
  }

  // Prints a problem once, even with --quiet.
  void Warn(const absl::Status& status, const char* next_step, std::string* last) {
    const std::string text = Describe(status);
    if (std::exchange(*last, text) == text) return;
    context_.err() << "warning " << Escape(text) << ". " << next_step << '\n' << std::flush;
  }

  Context& context_;
  const RenderFlags& flags_;
  ServiceTemplate source_;
  OutputFile& file_;
  ApiClient calls_;  // with a short timeout
  EvidenceSource evidence_{calls_};
  Interrupt interrupt_;
  Interrupt hangup_{{SIGHUP}, SA_RESTART, /*catches_ignored=*/true};
  RenderSchedule schedule_ = flags_.schedule;
  LastGoodLists lists_{file_.LoadLists()};
  boost::json::value snapshot_;                          // the last one
  std::optional<std::vector<api::Instance>> instances_;  // unset until they are known for source_
  std::optional<std::vector<api::Member>> members_;      // the same
  std::optional<std::string> written_;  // the file's text after a successful update
  Clock::time_point next_review_;
  bool was_ready_ = false;
  bool is_connected_ = false;
  bool is_report_refused_ = false;  // since the last connection
  std::string problem_;             // as last reported to sottod
  std::string stream_warning_;
  std::string file_warning_;
  std::string held_warning_;
  std::string report_warning_;
  std::string template_warning_;
};

absl::StatusOr<int> RunRender(Context& context, RenderFlags flags) {
  constexpr char kHelp[] = "sotto render --help";
  if (const std::string error = ParseRenderLimits(flags); !error.empty()) {
    return context.FailUsage(error, kHelp);
  }
  const bool prints = flags.to.empty();
  if (flags.template_path.empty()) return context.FailUsage("--template is required", kHelp);
  if (prints && !(flags.check.empty() && flags.reload.empty())) {
    return context.FailUsage("a check or a reload command needs --to", kHelp);
  }
  if (std::error_code ignored;
      std::filesystem::equivalent(flags.to, flags.template_path, ignored)) {
    return context.FailUsage("--to and --template are the same file",
                             "Give the output another name.");
  }
  SOTTO_ASSIGN_OR_RETURN(const ServiceTemplate source, LoadTemplate(flags.template_path));
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client());
  if (prints) {
    SOTTO_ASSIGN_OR_RETURN(const std::string text, RenderNow(context, source, flags));
    context.out() << text;
    return kExitOk;
  }
  SOTTO_ASSIGN_OR_RETURN(OutputFile file, OutputFile::Open(flags.to, CommandsOf(flags)));
  if (!flags.once) return RenderLoop(context, flags, source, file, client).Run(client);
  SOTTO_RETURN_IF_ERROR(UpdateOutput(context, flags, file, RenderNow(context, source, flags)));
  return kExitOk;
}

}  // namespace

void AddRender(Verb& root) {
  Context& context = root.context();
  const auto flags = std::make_shared<RenderFlags>();
  root.Sub("render", "Keep a configuration file up to date with the healthy service instances")
      .Details(
          "The template is in Mustache syntax. After each change, sotto checks the new text, "
          "replaces the file atomically and runs the reload command. The file stays as it is while "
          "sottod is stopped or not ready.")
      .Text("--template", &flags->template_path, "FILE", "The template")
      .Text("--to", &flags->to, "FILE", "The file to maintain (default: print the text once)")
      .Text(
          "--min", &flags->min_text, "N",
          "Keep a service's last list while fewer than N or N% of its instances pass (default: 1)")
      .Text("--wait", &flags->wait_text, "MIN:MAX",
            "Update after MIN without a change, but within MAX (default: 200ms:2s)")
      .Text("--check", &flags->check, "COMMAND",
            "Shell command that validates the new file; its path is added as the last argument")
      .Seconds("--command-timeout", &flags->command_timeout_s,
               "Time limit of the check and of the reload (default: 60s)")
      .Switch("--once", &flags->once, "Update the file once, then exit")
      .Words("COMMAND", &flags->reload, 0, 0, "The reload command and its arguments, after --")
      .Example("sotto render --template web.mustache", "Print what the template produces now")
      .Example(
          "sotto render --template web.mustache --to /etc/nginx/conf.d/web.conf -- nginx -s reload",
          "Keep nginx up to date")
      .Run([&context, flags] {
        flags->reload.insert(flags->reload.end(), context.command().begin(),
                             context.command().end());
        const absl::StatusOr<int> exit = RunRender(context, *flags);
        return exit.ok() ? *exit : FailRender(context, exit.status());
      });
}

}  // namespace sotto::cli
