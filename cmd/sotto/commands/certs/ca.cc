// sotto ca: shows the cluster's CA and replaces it. The daemons do the work; this command writes
// the recovery file and shows the progress.
#include <pwd.h>
#include <unistd.h>

#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <chrono>
#include <map>
#include <memory>
#include <ostream>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/keys/keys_left.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;
using Clock = std::chrono::steady_clock;

constexpr double kCallTimeoutS = 30;
constexpr double kWaitS = 300;
constexpr std::chrono::milliseconds kPoll{200};
constexpr size_t kHostsPerPoll = 200;
// A condition that only the operator can end is reported once it has lasted this long.
// That is longer than the daemon waits before it retries a failed step.
constexpr std::chrono::seconds kStuckAfter{7};

struct CaFlags {
  std::string recovery;
  std::vector<std::string> lock_out;
  bool compromised = false, restart = false;
};

struct RecoveryFile {
  std::string path;  // empty: this command has written none
  std::string fingerprint;
};

std::string Short(const std::string& fingerprint) { return fingerprint.substr(0, 8); }

std::string NewestOf(const api::CaStatus& data) {
  return data.cas.empty() ? "" : data.cas.front().fingerprint;
}

std::vector<std::string> HostsAt(const api::CaStatus& data, std::string_view step) {
  std::vector<std::string> names;
  for (const api::CaHost& host : data.hosts) {
    if (host.step == step) names.push_back(host.name);
  }
  return names;
}

std::string StepText(const api::CaHost& host) {
  static constexpr std::pair<std::string_view, const char*> kTexts[] = {
      {"renewing", "waiting for a new certificate"},
      {"storing", "has not confirmed the change yet"},
      {"needs_key", "waiting for the new CA key"},
      {"earlier_release", "runs an unsupported release"},
      {"down", "down"},
      {"locked_out", "down, locked out"},
      {"must_rejoin", "must rejoin with a token"}};
  for (const auto& [name, text] : kTexts) {
    if (name == host.step) return text;
  }
  return host.ca.empty() ? "has a certificate of an intermediate CA"
                         : "has a certificate of CA " + Short(host.ca);
}

absl::StatusOr<ApiClient> ClientOf(const Context& context) {
  SOTTO_ASSIGN_OR_RETURN(ApiClient client, context.Client());
  client.set_timeout_s(kCallTimeoutS);
  return client;
}

// ---- status -------------------------------------------------------------------------------------

void PrintStatus(const api::CaStatus& data, std::ostream& out) {
  for (const api::TrustedCa& ca : data.cas) {
    const bool is_newest = ca.fingerprint == NewestOf(data);
    out << "CA " << Short(ca.fingerprint) << "  expires " << ca.not_after.substr(0, 10)
        << (is_newest ? "  current" : "  old")
        << (is_newest && data.has_key ? ", this host has its key" : "") << '\n';
  }
  out << (data.phase == "stable"      ? "No rotation is in progress.\n"
          : data.phase == "rejoining" ? "The CA was replaced after a compromise.\n"
                                      : "A rotation is in progress.\n");
  size_t width = 0;
  for (const api::CaHost& host : data.hosts) {
    width = std::max(width, host.name.size());
  }
  for (const api::CaHost& host : data.hosts) {
    std::string name = host.name;
    name.resize(width, ' ');
    out << "  " << name << "  " << StepText(host) << '\n';
  }
  if (!data.problem.empty()) out << "This host cannot continue: " << data.problem << '\n';
}

absl::StatusOr<int> RunStatus(Context& context) {
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, ClientOf(context));
  SOTTO_ASSIGN_OR_RETURN(const auto envelope, client.Call(api::kGetCa));
  return PrintOne(context, envelope, [&](std::ostream& out) { PrintStatus(envelope.data, out); });
}

// ---- the recovery file --------------------------------------------------------------------------

// The directory that `sotto init` uses: that of the configuration, or home for the service.
std::string RecoveryDirectory(const Context& context) {
  const std::string config = context.ConfigPath();
  if (config != kDefaultConfigPath) return FolderOf(config);
  const passwd* user = getpwuid(geteuid());
  return user != nullptr ? user->pw_dir : ".";
}

// Never overwrites a file: the old recovery file is needed until the rotation has finished.
// Wipes `answer->recovery`.
absl::StatusOr<RecoveryFile> WriteRecovery(const Context& context, api::CaRecovery* answer,
                                           const std::string& cluster, const std::string& path) {
  RecoveryFile file{path, answer->fingerprint};
  if (path.empty()) {
    file.path =
        RecoveryDirectory(context) + "/" + cluster + "-" + Short(file.fingerprint) + ".recovery";
  }
  std::string& text = answer->recovery;
  const absl::Cleanup wipe = [&text] { WipeText(&text); };
  const absl::Status written = AtomicCreate(file.path, text, 0600);
  if (written.ok()) return file;
  const absl::StatusOr<SecretBytes> there =
      ReadSecretFile(file.path, {.also_owner = FolderOwner(FolderOf(file.path))});
  if (there.ok() && std::ranges::equal(text, there->view())) return file;
  return WithAdvice(WithContext(written, "the recovery file"),
                    {.fix = "name a new file in a writable directory with --recovery FILE"});
}

absl::StatusOr<RecoveryFile> ExportRecovery(const Context& context, const ApiClient& client,
                                            const std::string& path) {
  SOTTO_ASSIGN_OR_RETURN(const auto status, client.Call(api::kGetCa));
  SOTTO_ASSIGN_OR_RETURN(auto answer, client.Call(api::kPostCaRecovery));
  return WriteRecovery(context, &answer.data, status.data.cluster, path);
}

std::string RecoveryLine(const std::string& path) {
  return "The recovery file " + path + " contains the CA key. Move it off this host.";
}

absl::StatusOr<int> RunExport(Context& context, const CaFlags& flags) {
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, ClientOf(context));
  if (flags.recovery == "-") {
    SOTTO_ASSIGN_OR_RETURN(auto answer, client.Call(api::kPostCaRecovery));
    context.out() << answer.data.recovery << std::flush;
    WipeText(&answer.data.recovery);
    return kExitOk;
  }
  SOTTO_ASSIGN_OR_RETURN(const auto file, ExportRecovery(context, client, flags.recovery));
  return PrintDone(context,
                   LocalEnvelope("sotto.ca_export/1",
                                 {{"fingerprint", file.fingerprint}, {"recovery", file.path}}),
                   RecoveryLine(file.path));
}

// ---- rotate -------------------------------------------------------------------------------------

// Starts a replacement, or joins the one that is in progress.
absl::StatusOr<RecoveryFile> Begin(Context& context, const ApiClient& client,
                                   const CaFlags& flags) {
  SOTTO_ASSIGN_OR_RETURN(const auto status, client.Call(api::kGetCa));
  const api::CaStatus& data = status.data;
  api::RotateCaRequest order{.lock_out = flags.lock_out};
  if (flags.compromised && data.phase == "rejoining" && !flags.restart) {
    return WithAdvice(CodedError(absl::StatusCode::kFailedPrecondition, codes::kCaRotationRefused,
                                 "this host has already replaced the CA, and hosts are rejoining"),
                      {.fix = "see sotto ca status. If the new CA was stolen too, add --restart"});
  }
  const bool is_open = data.phase == "rotating" || data.phase == "retiring";
  if (flags.compromised ? data.phase == "resetting" : is_open && !flags.restart) {
    context.Note("Continuing the rotation that is in progress.");
    SOTTO_RETURN_IF_ERROR(client.Call(api::kPostCaRotate, order).status());
    return RecoveryFile();
  }
  SOTTO_ASSIGN_OR_RETURN(auto prepared,
                         client.Call(api::kPostCaPrepare, {.compromised = flags.compromised}));
  SOTTO_ASSIGN_OR_RETURN(const RecoveryFile file,
                         WriteRecovery(context, &prepared.data, data.cluster, flags.recovery));
  order.fingerprint = file.fingerprint;
  const absl::Status started = client.Call(api::kPostCaRotate, order).status();
  if (started.ok()) {
    context.Note("Created CA " + Short(file.fingerprint) + " and its recovery file " + file.path);
    return file;
  }
  // Without an answer, the daemon may have started the rotation.
  const std::string code = ErrorCode(started);
  if (!code.starts_with("DAEMON_") && code != codes::kApiBadAnswer) unlink(file.path.c_str());
  return started;
}

// Whether only the operator can bring the rotation further.
bool IsStuck(const api::CaStatus& data) {
  if (!data.problem.empty() || !HostsAt(data, "earlier_release").empty()) {
    return true;
  }
  if (data.phase == "resetting") return false;
  return !HostsAt(data, "down").empty() && HostsAt(data, "renewing").empty() &&
         HostsAt(data, "storing").empty() && HostsAt(data, "needs_key").empty();
}

bool IsFinished(const api::CaStatus& data) {
  return data.phase == "stable" || data.phase == "rejoining";
}

// The status once the rotation has finished or is stuck, or at the timeout.
absl::StatusOr<api::Response<api::CaStatus>> WatchCa(Context& context, const ApiClient& client) {
  const auto deadline = Clock::now() + std::chrono::duration<double>(context.TimeoutOr(kWaitS));
  Clock::time_point moving = Clock::now();
  std::map<std::string, std::string> shown;
  while (true) {
    auto envelope = client.Call(api::kGetCa);
    if (!envelope.ok()) {
      return WithAdvice(
          envelope.status(),
          {.state = "the daemon continues the rotation when it runs; see sotto ca status"});
    }
    const api::CaStatus& data = envelope->data;
    for (const api::CaHost& host : data.hosts) {
      const std::string name = host.name, text = StepText(host);
      const bool is_brief = host.step == "storing";
      if (data.phase == "resetting" || data.phase == "rejoining" || is_brief) continue;
      if (std::exchange(shown[name], text) != text) context.Note(name + ": " + text);
    }
    if (!IsStuck(data)) moving = Clock::now();
    if (IsFinished(data) || Clock::now() > deadline || Clock::now() > moving + kStuckAfter) {
      return envelope;
    }
    // Each response lists every host, so a large cluster is polled less often.
    std::this_thread::sleep_for(kPoll * (1 + data.hosts.size() / kHostsPerPoll));
  }
}

Complaint Unfinished(const api::CaStatus& data) {
  std::vector<std::string> waits;
  for (const api::CaHost& host : data.hosts) {
    if (host.step == "done" || host.step == "locked_out") continue;
    waits.push_back(host.name + " (" + StepText(host) + ")");
  }
  Complaint complaint{kExitPartial,
                      data.problem.empty() ? codes::kCaRotationPending : codes::kCaRotationFailed,
                      "the CA rotation has not finished"};
  complaint.Add("why", !data.problem.empty() ? data.problem
                       : waits.empty()       ? "no issuer has retired the old CA yet"
                                             : "it waits for " + JoinWords(waits));
  complaint.Add("state", "the daemons continue without this command; see sotto ca status");
  const std::vector<std::string> down = HostsAt(data, "down");
  if (!data.problem.empty()) return complaint.Add("do", "fix the cause on this host");
  if (!down.empty()) {
    complaint.Add("do", "start " + JoinWords(down) + ", or: sotto ca rotate" +
                            RepeatFlag("--yes-lock-out", down));
  }
  if (down.size() < waits.size()) complaint.Add("do", "run sotto doctor on the live hosts above");
  if (!data.has_key) {
    complaint.Add("do", "if the new CA's key is lost, on an issuer: sotto ca rotate --restart");
  }
  return complaint;
}

void PrintAfterCompromise(const api::CaStatus& data, std::ostream& out) {
  out << "This host has a new CA and a new cluster key. It rejects the old ones and all tokens.\n";
  const std::vector<std::string> hosts = HostsAt(data, "must_rejoin");
  if (data.shared_store) {
    out << "The thief can read the new cluster key in the shared database. Change the database "
           "password,\nblock the stolen host there, and then run: sotto keys rotate --now "
           "--yes-lock-out NAME\n";
  }
  if (data.kek) out << "The thief has the KEK. Replace it: sotto kek --help\n";
  if (hosts.empty()) return;
  out << "These hosts still trust the old CA: " << JoinWords(hosts) << ".\n"
      << "  For each host that you trust: sotto invite NAME here, and there: sotto join TOKEN "
         "--new-ca\n"
      << "  For a stolen host: sotto evict NAME\n";
}

int PrintFinished(Context& context, api::Response<api::CaStatus> envelope, const CaFlags& flags,
                  const RecoveryFile& file) {
  const api::CaStatus& data = envelope.data;
  envelope.json.at("data").as_object()["recovery"] =
      file.path.empty() ? json::value() : json::value(file.path);
  return PrintOne(context, envelope, [&](std::ostream& out) {
    if (flags.compromised) {
      PrintAfterCompromise(data, out);
    } else {
      out << "CA " << Short(NewestOf(data)) << " has replaced the old CA on all live members.\n";
    }
    for (const std::string& name : flags.lock_out) {
      const std::vector<std::string> done = HostsAt(data, "done");
      if (std::find(done.begin(), done.end(), name) != done.end()) continue;
      out << name << " is locked out. To bring it back: sotto invite " << name << '\n';
    }
    out << (file.path.empty() ? "If you have no recovery file of this CA, run: sotto ca export"
                              : RecoveryLine(file.path))
        << "\nOlder recovery files no longer work.\n";
  });
}

absl::StatusOr<int> RunRotate(Context& context, const CaFlags& flags) {
  if (flags.compromised && !flags.lock_out.empty()) {
    return context.Fail(
        Complaint{kExitUsage, codes::kUsage,
                  "--compromised locks out every other host, so it does not take --yes-lock-out"});
  }
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, ClientOf(context));
  if (flags.compromised &&
      !context.Confirm("This host will treat every other host as dead until it rejoins, and will "
                       "run its event handlers for them. Continue?")) {
    return context.Fail(context.NotConfirmed());
  }
  absl::StatusOr<RecoveryFile> file = Begin(context, client, flags);
  if (!file.ok()) return file.status();
  SOTTO_ASSIGN_OR_RETURN(const auto envelope, WatchCa(context, client));
  const api::CaStatus& data = envelope.data;
  if (!file->path.empty() && file->fingerprint != NewestOf(data) && data.phase != "resetting") {
    context.Note("Another rotation has won, so " + file->path + " is obsolete and was removed.");
    unlink(file->path.c_str());
    file->path.clear();
  }
  if (!IsFinished(data)) return context.Fail(Unfinished(data));
  if (file->path.empty() && (!file->fingerprint.empty() || !flags.recovery.empty())) {
    file = ExportRecovery(context, client, flags.recovery);
    if (!file.ok()) return WithAdvice(file.status(), {.state = "the CA was replaced"});
  }
  const int exit = PrintFinished(context, envelope, flags, *file);
  if (flags.compromised) WarnOfLeftKey(context, client);
  return exit;
}

}  // namespace

void AddCa(Verb& root) {
  Context& context = root.context();
  const auto flags = std::make_shared<CaFlags>();
  const std::string recovery_help =
      "The recovery file to create (default: CLUSTER-ID.recovery, in the directory of the --config "
      "file, or else in your "
      "home directory)";
  Verb ca = root.Sub("ca", "Show or replace the cluster's CA");
  ca.Example("sotto ca", "The same as sotto ca status").Run([&context] {
    return RunStatus(context);
  });
  ca.Sub("status", "Show the trusted CAs and each host's progress in a rotation")
      .Example("sotto ca status", "Show which hosts a rotation waits for")
      .Run([&context] { return RunStatus(context); });
  ca.Sub("rotate", "Replace the CA and every member's certificate")
      .Text("--recovery", &flags->recovery, "FILE", recovery_help)
      .List("--yes-lock-out", &flags->lock_out, "NAME",
            "Do not wait for the host NAME if it is down. It must then rejoin with a token")
      .Switch("--restart", &flags->restart,
              "Start again with another new CA instead of continuing the CA rotation in progress")
      .Switch("--compromised", &flags->compromised,
              "The CA key was stolen: replace the CA and the cluster key on this host. Every other "
              "host must then rejoin")
      .Example("sotto ca rotate", "On an issuer: replace the CA without downtime")
      .Example("sotto ca rotate --yes-lock-out gw-3", "Finish without a host that stays down")
      .Example("sotto ca rotate --compromised", "After a theft; every other host then rejoins")
      .Run([&context, flags] { return RunRotate(context, *flags); });
  ca.Sub("export", "Write a recovery file with the CA key of this issuer")
      .Text("--recovery", &flags->recovery, "FILE", recovery_help)
      .Example("sotto ca export --recovery edge.recovery", "Replace a lost or obsolete file")
      .Example("sotto ca export --recovery -", "Write the file to standard output")
      .RunWith(RunExport, flags);
}

}  // namespace sotto::cli
