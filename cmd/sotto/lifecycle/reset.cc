// sotto reset: leaves the cluster and returns the host to its state before `init` or `join`.
#include <unistd.h>

#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <memory>
#include <ostream>
#include <string>

#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/commands/run_program.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/lifecycle/node_layout.h"
#include "cmd/sotto/lifecycle/reset_plan.h"
#include "cmd/sotto/lock/voter_guard.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/run_lock_file.h"
#include "cmd/sotto/verb.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/lease/lease_service.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "sotto/coded_error.h"
#include "store/files/state_directory.h"
#include "store/sql/store_url.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;

constexpr double kLeaveWithinS = 5;

struct Host {
  HostPlace place;
  Config config;
  HostDaemon daemon;
  bool has_node = true;
};

absl::StatusOr<Host> FindHost(const Context& context, const std::string& dir) {
  Host host;
  SOTTO_ASSIGN_OR_RETURN(host.place, DefaultPlace(context, dir));
  if (FileExists(host.place.config)) {
    const absl::StatusOr<LocalNode> node = LoadNode(host.place);
    if (absl::IsFailedPrecondition(node.status())) {
      return WithAdvice(node.status(),
                        {.fix = "Or move " + host.place.config +
                                " away. Without it, `sotto reset` clears the default locations."});
    }
    SOTTO_RETURN_IF_ERROR(node.status());
    host.config = node->loaded.config;
    host.daemon = node->daemon;
  } else {
    SOTTO_RETURN_IF_ERROR(ListDirectory(host.place.state_dir).status());
    host.has_node = HasLeftovers(host.place);
    host.config = AssumedConfig(host.place);
    host.daemon = FindDaemon(host.config);
  }
  SOTTO_RETURN_IF_ERROR(CheckTarget(context, dir, host.config.admin.socket));
  SOTTO_RETURN_IF_ERROR(CheckNoEmbedderRuns(host.config.node.state_dir, host.daemon));
  if (host.daemon.is_embedded) host.place.unit.clear();
  for (const std::string& path : {host.place.folder, host.config.node.state_dir}) {
    if (host.has_node && access(path.c_str(), W_OK) != 0 && errno != ENOENT) {
      return SystemError(codes::kFolderUnwritable, "write to " + path);
    }
  }
  return host;
}

struct ResetFlags {
  std::string dir;
  bool may_stop_locks = false;
  bool may_lose_ca = false;
};

// Whether the reset deletes the only usable CA key.
enum class CaLoss { kNone, kPossible, kOnlyMember, kForOthers };

CaLoss FindCaLoss(const Host& host) {
  if (!FileExists(CaKeyPathIn(host.config.node.state_dir))) return CaLoss::kNone;
  if (host.daemon.pid == 0) return CaLoss::kPossible;
  ApiClient client(host.config.admin.socket, 5);
  auto others = client.Call(api::kGetMemberCerts);
  if (!others.ok()) return CaLoss::kPossible;
  std::erase_if(others->data, [&](const api::MemberCertificate& row) {
    return row.member == host.config.node.name || (row.state != "alive" && row.state != "suspect");
  });
  // The agent does not warn when the only member leaves.
  if (others->data.empty()) return CaLoss::kOnlyMember;
  const auto cost =
      client.Call(api::kGetCost, api::CostRequest{.leave = true, .skip_voters = true});
  if (!cost.ok()) return CaLoss::kPossible;
  const bool is_last =
      std::ranges::contains(cost->data, std::string(codes::kNoIssuer), &api::Warning::code);
  return is_last ? CaLoss::kForOthers : CaLoss::kNone;
}

// `sotto run` writes no recovery file, but it can also run a node from `sotto init`.
bool LacksRecoveryFile(const Host& host) {
  return FileExists(host.place.folder + "/" + kRunLockFile) &&
         RecoveryFilesOf(host.place, host.config).empty();
}

absl::Status LastIssuerNeedsConsent() {
  absl::Status status =
      CodedError(absl::StatusCode::kFailedPrecondition, codes::kConfirmationNeeded,
                 "this node has the last CA key, and other members are alive; nothing was changed");
  return WithAdvice(
      status,
      {.why = "`sotto run` writes no recovery file. Without the CA key, no host can join or "
              "be evicted, and no certificate is renewed.",
       .fix = "First make another member an issuer with `sotto issuer add`.\n"
              "To continue anyway, add --yes-last-issuer."});
}

std::string IssuerWarning(const Host& host, CaLoss loss) {
  return std::string(loss == CaLoss::kPossible ? "This host may be" : "This host is") +
         " the last issuer, and the reset deletes its CA key. Without an issuer, no host can join "
         "and no certificate is renewed. To keep the cluster, first make another member an issuer "
         "with `sotto issuer add`" +
         (LacksRecoveryFile(host) ? "." : ", or make sure that you have the recovery file.");
}

// The exit of PID 1 kills this command before it deletes a file. The node then keeps its identity,
// so it must keep its CA key too.
bool EndsWithDaemon(const Host& host) { return host.daemon.pid == 1; }

// Without an answer from sottod, the result assumes that the cluster still counts the node.
api::Left AnnounceDeparture(const Host& host) {
  if (host.daemon.pid != 0) {
    const ApiClient client(host.config.admin.socket, 4 * kLeaveWithinS);
    const auto left =
        client.Call(api::kPostLeave, {.timeout_s = kLeaveWithinS, .reset = !EndsWithDaemon(host)});
    if (left.ok()) return left->data;
  }
  const StateDirectory state(host.config.node.state_dir);
  return {.forgotten = !state.Has(StateFile::kPeers) && host.config.gossip.join.empty(),
          .keeps_row = state.Has(StateFile::kNodeState)};
}

void NoteLeftovers(Context& context, const Config& config, const api::Left& left) {
  const Config::Node& node = config.node;
  const std::string forget = "Run `sotto forget " + node.name + "` on a member.";
  if (!left.forgotten) {
    context.err() << Escape(
                         "warning: not every member confirmed the reset, so key and CA changes may "
                         "wait for this host. " +
                         forget)
                  << '\n';
  }
  if (left.keeps_row && !SqlitePath(config.store.url).ok()) {
    context.err()
        << Escape(
               "warning: the database may still have this host's member row, because sottod was "
               "stopped or could not delete it. " +
               forget +
               " If no member is left, run: DELETE FROM ClusterMembers WHERE ClusterName = '" +
               node.cluster + "' AND Name = '" + node.name + "'")
        << '\n';
  }
}

absl::StatusOr<api::Left> StopNode(const Host& host) {
  const std::string& unit = host.place.unit;
  if (!unit.empty() && RunProgram({"systemctl", "disable", "--quiet", unit}) != 0 &&
      RunProgram({"systemctl", "is-enabled", "--quiet", unit}) == 0) {
    return WithAdvice(
        CodedError(absl::StatusCode::kPermissionDenied, codes::kStateInUse,
                   "cannot disable the service " + unit + ", and nothing was changed"),
        {.fix = "Run the command with sudo."});
  }
  const Config::Node& node = host.config.node;
  const api::Left left = AnnounceDeparture(host);
  HostDaemon daemon = host.daemon;
  if (daemon.unit.empty()) daemon.unit = unit;
  if (!StopDaemon(host.config, daemon).ok()) {
    return WithAdvice(CodedError(absl::StatusCode::kAlreadyExists, codes::kStateInUse,
                                 "cannot stop the sottod that uses " + node.state_dir +
                                     ", so the reset is incomplete"),
                      {.fix = "Stop sottod, then run the same command again."});
  }
  if (!unit.empty()) RunProgram({"systemctl", "reset-failed", unit}, "/dev/null");
  return left;
}

absl::Status Apply(const ResetPlan& plan, const HostPlace& place) {
  const auto rename_files = [&](bool config) -> absl::Status {
    for (const ResetPlan::Kept& kept : plan.kept) {
      if (kept.renamed_from.empty() || (kept.renamed_from == place.config) != config) continue;
      if (std::rename(kept.renamed_from.c_str(), kept.path.c_str()) != 0) {
        return SystemError(codes::kFileUnwritable, "rename " + kept.renamed_from);
      }
    }
    return absl::OkStatus();
  };
  SOTTO_RETURN_IF_ERROR(rename_files(/*config=*/false));
  for (const std::string& path : plan.deleted) {
    std::error_code error;
    std::filesystem::remove_all(path, error);
    errno = error.value();
    if (error) return SystemError(codes::kFileUnwritable, "delete " + path);
  }
  // The configuration goes last, so that an interrupted reset can be repeated.
  SOTTO_RETURN_IF_ERROR(rename_files(/*config=*/true));
  for (const char* name : {"/pki", "/state", "/conf.d"}) rmdir((place.folder + name).c_str());
  return absl::OkStatus();
}

int Print(Context& context, const Host& host, const ResetPlan& plan) {
  json::array kept;
  for (const ResetPlan::Kept& one : plan.kept) {
    kept.push_back({{"path", one.path}, {"reason", one.reason}});
  }
  const std::string& name = host.config.node.name;
  const json::object data{{"node", name.empty() ? json::value(nullptr) : json::value(name)},
                          {"deleted", json::array(plan.deleted.begin(), plan.deleted.end())},
                          {"kept", kept},
                          {"changed", host.has_node}};
  return PrintOne(context, LocalEnvelope("sotto.reset/1", data), [&](std::ostream& out) {
    if (!host.has_node) {
      out << Escape("Nothing to reset: " + host.place.folder + " has no node.") << '\n';
      return;
    }
    out << Escape("Removed the node" + (name.empty() ? "" : " " + name))
        << ". This host is ready for `sotto init`, `sotto join` or `sotto restore`.\n";
    if (host.daemon.is_embedded)
      out << "To embed the node again, add --no-start to that command.\n";
    for (const ResetPlan::Kept& one : plan.kept) {
      out << Escape("Kept " + one.path + ": " + one.reason + ".") << '\n';
    }
  });
}

absl::StatusOr<int> RunReset(Context& context, const ResetFlags& flags) {
  SOTTO_ASSIGN_OR_RETURN(const Host host, FindHost(context, flags.dir));
  if (!host.has_node) return Print(context, host, {});
  const Config::Node& node = host.config.node;
  const CaLoss loss = FindCaLoss(host);
  // Scripts pass --yes for every host, so it does not count as consent.
  if (loss == CaLoss::kForOthers && context.flags().yes && !flags.may_lose_ca &&
      LacksRecoveryFile(host)) {
    return context.Fail(LastIssuerNeedsConsent());
  }
  if (loss != CaLoss::kNone) context.err() << "warning: " << IssuerWarning(host, loss) << '\n';
  if (EndsWithDaemon(host)) {
    context.err() << "warning: sottod is PID 1, so the container will end before any file is "
                     "deleted. To finish the reset, run this command again in a one-off container "
                     "with the same volume. Then run `sotto forget NAME` on a member.\n";
  }
  if (IsStoredLockVoter(node.state_dir, node.name)) {
    const absl::Status allowed = CheckVoterLoss(
        context, VoterLoss::kReset, flags.may_stop_locks,
        [&] { return SurveyVoters(context, ApiClient(host.config.admin.socket, 2), node.name); });
    if (!allowed.ok()) return context.Fail(allowed);
  }
  const std::string who =
      node.name.empty() ? "The node" : node.name + " of cluster " + node.cluster;
  if (!context.Confirm(who + " will leave, and its keys, state and configuration in " +
                       host.place.folder + " and " + node.state_dir +
                       " will be deleted. Continue?")) {
    return context.Fail(context.NotConfirmed());
  }
  // `sotto run` keeps its container running while this lock is held.
  const AuthorityLock one_command_at_a_time(host.place.folder);
  SOTTO_ASSIGN_OR_RETURN(const api::Left left, StopNode(host));
  // The kernel is about to kill this process, and could do that between two deletions.
  if (EndsWithDaemon(host)) return kExitPartial;
  const absl::StatusOr<ResetPlan> plan = PlanReset(host.place, host.config);
  const absl::Status applied = plan.ok() ? Apply(*plan, host.place) : plan.status();
  if (!applied.ok()) {
    Complaint complaint = ComplaintOf(applied);
    complaint.exit = kExitPartial;
    return context.Fail(complaint.Add("state", "sottod is stopped, and the reset is incomplete.")
                            .Add("do", "Fix the cause, then run the same command again."));
  }
  const int exit = Print(context, host, *plan);
  if (!node.name.empty()) NoteLeftovers(context, host.config, left);
  return exit;
}

}  // namespace

void AddReset(Verb& root) {
  const auto flags = std::make_shared<ResetFlags>();
  Verb verb =
      root.Sub("reset", "Leave the cluster and delete this node's keys, state and configuration");
  verb.Details(
          "The host returns to its state before `sotto init` or `sotto join`, and the service is "
          "disabled. Your handlers and settings, the recovery file, a key-encryption key and a "
          "shared database are kept. The command warns if this host is the last issuer.")
      .Text("--dir", &flags->dir, "DIR", "Reset the node that was set up with --dir DIR")
      .Switch("--yes-last-issuer", &flags->may_lose_ca,
              "With --yes, delete the last CA key of a running cluster from `sotto run`")
      .Example("sotto reset", "Decommission this host, as root")
      .Example("sotto reset --dir a --yes", "Remove a test node without a confirmation prompt")
      .RunWith(RunReset, flags);
  AddStopLocksFlag(verb, &flags->may_stop_locks);
}

}  // namespace sotto::cli
