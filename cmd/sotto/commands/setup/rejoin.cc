#include "cmd/sotto/commands/setup/rejoin.h"

#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <string_view>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_join.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/commands/setup/host_daemon.h"
#include "cmd/sotto/commands/setup/host_repeat.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/lock/voter_guard.h"
#include "cmd/sotto/output/text.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/lease/lease_service.h"
#include "gossip/base/poller.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "gossip/server/config/config.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "store/files/file_rules.h"
#include "store/files/peer_book.h"
#include "store/files/secret_source.h"
#include "store/files/state_directory.h"

namespace sotto::cli {
namespace {

constexpr double kSeedsContactedWithinS = 4;

template <typename Rows>
bool ListsCode(const Rows& rows, std::string_view code) {
  return std::ranges::any_of(rows, [code](const auto& row) { return row.code == code; });
}

// A node that has just started cannot know yet.
bool MayHavePeerWithOtherSecrets(const api::Status& status) {
  if (status.up_s < kSeedsContactedWithinS) return true;
  if (ListsCode(status.notes, codes::kKeySplit)) return true;
  return ListsCode(status.notes, codes::kPeersRefused) &&
         (ListsCode(status.refusals, codes::kCertUntrusted) ||
          ListsCode(status.refusals, codes::kKeyMismatch));
}

bool ReachesMemberOverTls(const api::ApiClient& client, bool needs_issuer,
                          std::chrono::steady_clock::time_point end) {
  const auto members = client.Call(api::kGetMemberCerts);
  return members.ok() && std::ranges::any_of(members->data, [&](const api::MemberCertificate& row) {
           const bool is_issuer = row.ca_key == "yes";
           if (row.state != "alive" || (needs_issuer && !is_issuer)) return false;
           if (row.self) return is_issuer;
           if (std::chrono::steady_clock::now() >= end) return false;
           // A host that was just evicted still lists the others as alive.
           const auto ping = client.Call(api::kGetPing, {.name = row.member, .timeout_s = 5});
           return ping.ok() && ping->data.tcp_s.has_value();
         });
}

// Whether the running sottod is an issuer, or reaches one over TLS.
bool ReachesIssuer(const Config& config) {
  return ReachesMemberOverTls(api::ApiClient(config.admin.socket, 8), /*needs_issuer=*/true,
                              std::chrono::steady_clock::time_point::max());
}

// Waits until the running sottod reaches a member over TLS. Hosts that are locked out together
// reach each other, so only an issuer counts while a peer has another CA or cluster key.
// Returns false after `within`, or if the node was evicted.
bool AwaitMembership(const Config& config, std::chrono::seconds within) {
  const api::ApiClient client(config.admin.socket, 8);
  const auto end = std::chrono::steady_clock::now() + within;
  for (const Poller poller(within, std::chrono::milliseconds(250)); !poller.IsOver();
       poller.Wait()) {
    if (const auto status = client.Call(api::kGetStatus); status.ok()) {
      if (ListsCode(status->data.notes, codes::kEvicted)) return false;
      const bool needs_issuer = MayHavePeerWithOtherSecrets(status->data);
      if (ReachesMemberOverTls(client, needs_issuer, end)) return true;
    }
  }
  return false;
}

absl::Status AlreadySetUp(const ConfiguredHost& host, const std::string& why) {
  const std::string& name = host.config.node.name;
  absl::Status status = CodedError(absl::StatusCode::kAlreadyExists, codes::kHostSetUp,
                                   "this host is already configured as " + name + " in " +
                                       host.place.config + ", and nothing was changed");
  const std::vector<std::string> steps = {
      "Check the node: " + ToolFor(host.place) + " status",
      "To rejoin, use a new token from `sotto invite " + name + "` on an issuer.",
      "To start over: sotto reset --config " + ShellQuote(host.place.config),
      "To run another node on this host, add --dir DIR."};
  return WithAdvice(status, {.why = why, .fix = absl::StrJoin(steps, "\n")});
}

// Scripts expect HOST_SET_UP for a token that is meant for new hosts.
absl::Status Explain(const ConfiguredHost& host, const absl::Status& refusal) {
  const std::string code = ErrorCode(refusal);
  const bool is_for_a_new_host = code == codes::kTokenUsedUp || code == codes::kNameTaken;
  if (!is_for_a_new_host && !host.daemon.has_peers) return refusal;
  return AlreadySetUp(host, "The token cannot be used to rejoin: " +
                                std::string(refusal.message()) + " (" + code + ").");
}

// A lost state directory gets the owner that sottod runs as.
absl::Status MakeStateDirectory(const ConfiguredHost& host) {
  const std::string& path = host.config.node.state_dir;
  if (FileExists(path)) return absl::OkStatus();
  SOTTO_RETURN_IF_ERROR(MakeFolders(path, 0700));
  struct stat owner{};
  const passwd* service = host.place.is_service ? getpwnam("sotto") : nullptr;
  if (service != nullptr) {
    owner.st_uid = service->pw_uid;
    owner.st_gid = service->pw_gid;
  } else if (stat(host.config.tls.key.c_str(), &owner) != 0) {
    return absl::OkStatus();
  }
  if (geteuid() != 0 || owner.st_uid == 0) return absl::OkStatus();
  if (lchown(path.c_str(), owner.st_uid, owner.st_gid) == 0) return absl::OkStatus();
  return CodedError(absl::StatusCode::kPermissionDenied, codes::kFolderUnwritable,
                    "cannot set the owner of " + path);
}

bool KnowsIssuerAddress(const ConfiguredHost& host, const InviteToken& token) {
  std::vector<std::string> known;
  if (host.daemon.pid == 0) known = host.config.gossip.join;
  if (host.daemon.has_peers) {
    const auto members = ApiClient(host.config.admin.socket, 2).Call(api::kGetMembers);
    for (const api::Member& member : members.ok() ? members->data : std::vector<api::Member>()) {
      if (member.state != "alive") continue;
      known.insert(known.end(), member.addresses.begin(), member.addresses.end());
    }
  }
  std::vector<std::string> issuer = token.dns_names;
  for (const Endpoint& address : token.addresses) issuer.push_back(ToString(address));
  return std::find_first_of(known.begin(), known.end(), issuer.begin(), issuer.end()) !=
         known.end();
}

// A token does not name its CA. But a refusal comes from the token's issuer, so the token is for
// this cluster if a member has the issuer's address.
bool IsOfOwnCluster(const ConfiguredHost& host, const InviteToken& token,
                    const absl::Status& refusal) {
  const std::string code = ErrorCode(refusal);
  if (code != codes::kNameTaken && code != codes::kTokenUsedUp && code != codes::kTokenEnded &&
      code != codes::kTokenUnknown) {
    return false;
  }
  // The members report only IP addresses.
  const bool knows_name =
      std::ranges::find_first_of(token.dns_names, host.config.gossip.join) != token.dns_names.end();
  return knows_name || KnowsIssuerAddress(host, token);
}

// Everything that can refuse the rejoin, before the daemon stops and the token is used. `refusal`
// gets the issuer's own answer.
absl::StatusOr<Joined> Check(const ConfiguredHost& host, const InviteToken& token,
                             const JoinHostFlags& flags, PendingKey* key,
                             const std::string& previous_key, absl::Status* refusal) {
  absl::StatusOr<Joined> offer = AskWithKey(token, host.config.node.name, key,
                                            {.check_only = true, .previous_key_pem = previous_key});
  *refusal = offer.status();
  absl::Status status = offer.ok() ? CheckSameCluster(host.config, *offer, flags.new_ca)
                                   : Explain(host, offer.status());
  if (status.ok()) status = MakeStateDirectory(host);
  if (status.ok()) status = CheckInstallable(host.config, *offer);
  if (status.ok()) return offer;
  const bool is_unused = offer.ok() || absl::IsPermissionDenied(offer.status());
  if (is_unused && key->is_new()) key->Remove();
  return status;
}

absl::StatusOr<Joined> StopAndAsk(Context& context, const ConfiguredHost& host,
                                  const InviteToken& token, PendingKey* key,
                                  const std::string& previous_key) {
  HostDaemon daemon = host.daemon;
  daemon.unit = host.place.unit;
  if (daemon.pid != 0) context.Note("Stopping sottod.");
  SOTTO_RETURN_IF_ERROR(StopDaemon(host.config, daemon));
  absl::StatusOr<Joined> joined =
      AskWithKey(token, host.config.node.name, key,
                 {.previous_key_pem = previous_key, .limited_group = LimitedGroupOf(host.config)});
  if (joined.ok() || daemon.pid == 0) return joined;
  const bool is_back = StartHost(context, host.place).ok();
  return WithAdvice(
      joined.status(),
      {.state = is_back ? "sottod was restarted with its former files." : "sottod is stopped."});
}

void NoteUnusedSettings(Context& context, const ConfiguredHost& host, const SetupRequest& request,
                        const Joined& joined) {
  if (!joined.revoked_pem.empty() && host.config.tls.crl.empty()) {
    context.Note("The cluster uses a revocation list, but sync.tls.crl is not set on this host.");
  }
  for (const std::string& difference : Differences(host, request)) {
    context.Note(difference + " A rejoin keeps the configuration, so the option has no effect.");
  }
}

// Whether the host needs a new certificate and key, even though it has joined before.
bool NeedsRejoin(const ConfiguredHost& host) {
  const Config& config = host.config;
  for (const std::string& path : {config.tls.key, config.tls.cert, config.tls.ca}) {
    if (!IsVariableSource(path) && !FileExists(path)) return true;
  }
  if (StateDirectory(config.node.state_dir).Has(StateFile::kRejoinUnfinished)) return true;
  if (host.daemon.pid == 0 || host.daemon.has_peers) return false;
  const auto status = ApiClient(config.admin.socket, 2).Call(api::kGetStatus);
  if (!status.ok()) return false;
  return ListsCode(status->data.notes, codes::kEvicted) ||
         ListsCode(status->data.notes, codes::kKeyMismatch);
}

// Whether the host can take part in its cluster with the files that it has.
bool IsMember(const ConfiguredHost& host) {
  if (NeedsRejoin(host)) return false;
  return host.daemon.has_peers ||
         (!StateDirectory(host.config.node.state_dir).Has(StateFile::kRevoked) &&
          HasValidCertificate(host.config));
}

// Hosts that are locked out together still see each other, so the issuer must be among the peers.
bool IsWorkingMember(const ConfiguredHost& host, const InviteToken& token, const Joined& offer) {
  return host.daemon.has_peers && !NeedsRejoin(host) && KnowsIssuerAddress(host, token) &&
         HasValidCertificate(host.config, &offer);
}

// Whether an earlier join with the same group token is still in effect, although the issuer does
// not admit the host again.
bool IsStillJoined(const ConfiguredHost& host, const JoinHostFlags& flags,
                   const absl::Status& refusal) {
  const bool is_name_taken = ErrorCode(refusal) == codes::kNameTaken;
  if (!host.daemon.has_peers) {
    // A join deletes the roster, so the node has not run since then.
    return is_name_taken && !StateDirectory(host.config.node.state_dir).Has(StateFile::kRoster);
  }
  // After a CA theft, the host may still see an issuer of the stolen CA.
  if (refusal.ok() || (flags.new_ca && !is_name_taken)) return false;
  return ReachesIssuer(host.config);
}

// A host that must rejoin cannot reach the voters, so the issuer reports their states.
absl::Status CheckVoteLoss(Context& context, const ConfiguredHost& host, const JoinHostFlags& flags,
                           const Joined& offer,
                           const std::function<absl::StatusOr<Joined>()>& ask_issuer) {
  const Config::Node& node = host.config.node;
  if (!IsStoredLockVoter(node.state_dir, node.name)) return absl::OkStatus();
  // After a CA theft, every host must rejoin at once, whatever happens to the locks.
  const bool is_urgent = flags.new_ca && !HasValidCertificate(host.config, &offer);
  bool is_first = true;
  return CheckVoterLoss(context, VoterLoss::kRejoin, flags.may_stop_locks || is_urgent, [&] {
    if (offer.lock_voters.empty()) {
      return SurveyVoters(context, ApiClient(host.config.admin.socket, 2), node.name);
    }
    if (std::exchange(is_first, false)) return VoterSurvey{{node.name, offer.lock_voters}};
    return VoterSurvey{{node.name, ask_issuer().value_or(Joined()).lock_voters}};
  });
}

bool HasLeft(const ConfiguredHost& host) {
  const Config::Node& node = host.config.node;
  if (StateDirectory(node.state_dir).Has(StateFile::kLeft)) return true;
  // Release 0.1.1 records a leave only in the peers file.
  return host.daemon.pid == 0 && !host.config.gossip.rejoin_after_leave &&
         PeerBook(node.state_dir, node.cluster, node.name).left();
}

absl::StatusOr<JoinedHost> Repeat(Context& context, const ConfiguredHost& host,
                                  const SetupRequest& request) {
  const std::vector<std::string> differences = Differences(host, request);
  if (!differences.empty()) return SetUpDifferently(host, differences);
  JoinedHost same{host.place, host.config.node.name, {}};
  same.joined.cluster = host.config.node.cluster;
  same.is_repeat = true;
  same.has_left = HasLeft(host);
  same.is_changed = false;
  if (same.has_left) return same;
  SOTTO_ASSIGN_OR_RETURN(same.is_changed, Resume(context, host, request.options));
  PendingKey(host.config.tls.key).Remove();  // left by a join whose start failed
  return same;
}

bool IsIssuerUnavailable(const absl::Status& answer) {
  const std::string code = ErrorCode(answer);
  return code == codes::kJoinUnreachable || code == codes::kJoinBusy ||
         code == codes::kIssuerNotSynced;
}

// The issuer's own advice is meant for a new host.
absl::Status NameReserved(const absl::Status& refusal, const std::string& name) {
  absl::Status status =
      CodedError(refusal.code(), codes::kNameTaken, "the issuer reserves the name " + name);
  return WithAdvice(
      status, {.why = "This host did not stop cleanly, or another host has taken its name.",
               .fix = "If no other host has the name, rejoin with a token from `sotto invite " +
                      name + "` on an issuer."});
}

// A boot script may always pass --rejoin. `failure` is therefore only a warning on a host that
// proves to work with its present files.
absl::StatusOr<JoinedHost> RepeatIfWorking(Context& context, const ConfiguredHost& host,
                                           const SetupRequest& request,
                                           const absl::Status& failure) {
  SOTTO_ASSIGN_OR_RETURN(JoinedHost same, Repeat(context, host, request));
  if (!same.is_changed && host.daemon.pid == 0) return failure;
  if (!AwaitMembership(host.config, std::chrono::seconds(host.daemon.has_peers ? 8 : 30))) {
    return WithAdvice(
        failure,
        {.state = "sottod runs with its former files, but could not confirm its membership."});
  }
  context.err() << "warning: nothing was renewed: " << Escape(std::string(failure.message()))
                << " (" << ErrorCode(failure)
                << "). This host works with its present certificate and keys.\n";
  return same;
}

absl::Status InstallAndWipe(const Config& config, const PendingKey& key, Joined* joined) {
  UseAnsweringAddress(joined);
  const absl::Status installed = InstallIdentity(config, *joined, key.pem());
  WipeJoinBundle(joined);
  if (installed.ok()) return absl::OkStatus();
  return WithAdvice(installed, {.state = "sottod is stopped, and the rejoin is incomplete.",
                                .fix = "Fix the cause, then run the same command again."});
}

}  // namespace

std::string ExistingConfig(const Context& context, const JoinHostFlags& flags) {
  const std::string path = flags.dir.empty() ? context.ConfigPath() : flags.dir + "/sottod.toml";
  return FileExists(path) ? NormalPath(path) : "";
}

absl::StatusOr<JoinedHost> Rejoin(Context& context, const std::string& config_path,
                                  const InviteToken& token, const JoinHostFlags& flags) {
  const AuthorityLock one_join_at_a_time(FolderOf(config_path));
  SOTTO_ASSIGN_OR_RETURN(const ConfiguredHost host, FindConfiguredHost(config_path));
  const Config& config = host.config;
  const SetupRequest request{ToString(token), flags, flags.store_url};
  const bool is_forced = flags.rejoin || flags.new_ca;
  const bool reuses_name = is_forced && token.is_for_group;
  const bool has_used_token =
      WasSetUpBy(config, request) && (HasLeft(host) ? IsMember(host) : !NeedsRejoin(host));
  if (has_used_token && !reuses_name) return Repeat(context, host, request);
  if (!flags.name.empty() && flags.name != config.node.name) {
    return AlreadySetUp(host,
                        "A host keeps its name when it rejoins, but --name is " + flags.name + ".");
  }
  PendingKey key(config.tls.key);
  SOTTO_RETURN_IF_ERROR(key.Open());
  // Without its former key, the issuer treats the host like a new one that asks for the name.
  std::string previous_key = reuses_name ? std::string() : PreviousKey(config);
  const absl::Cleanup wipe_key = [&previous_key] { WipeText(&previous_key); };
  absl::Status refusal;
  absl::StatusOr<Joined> offer = Check(host, token, flags, &key, previous_key, &refusal);
  if (has_used_token && IsStillJoined(host, flags, refusal)) return Repeat(context, host, request);
  const bool may_keep_files = has_used_token && !flags.new_ca;
  if (may_keep_files && IsIssuerUnavailable(refusal)) {
    return RepeatIfWorking(context, host, request, refusal);
  }
  if (may_keep_files && ErrorCode(refusal) == codes::kNameTaken) {
    return RepeatIfWorking(context, host, request, NameReserved(refusal, config.node.name));
  }
  if (!is_forced && IsOfOwnCluster(host, token, refusal) && IsMember(host)) {
    context.Note(
        "The token was not used. To get a new certificate, use --rejoin with a new token from "
        "`sotto invite " +
        config.node.name + "`.");
    return Repeat(context, host, request);
  }
  SOTTO_ASSIGN_OR_RETURN(Joined joined, std::move(offer));
  WipeJoinBundle(&joined);
  if (!flags.rejoin && IsWorkingMember(host, token, joined)) {
    key.Remove();
    context.err() << "warning: the token was not used, because this host is a working member. It "
                     "keeps its private key and certificate. To replace them, add --rejoin.\n";
    return Repeat(context, host, request);
  }
  absl::Status allowed = CheckNoEmbedderRuns(config.node.state_dir, host.daemon);
  if (allowed.ok()) {
    allowed = CheckVoteLoss(context, host, flags, joined, [&] {
      return AskWithKey(token, config.node.name, &key,
                        {.check_only = true, .previous_key_pem = previous_key});
    });
  }
  if (!allowed.ok() && key.is_new()) key.Remove();
  if (may_keep_files && ErrorCode(allowed) == codes::kConfirmationNeeded) {
    return RepeatIfWorking(context, host, request, allowed);
  }
  SOTTO_RETURN_IF_ERROR(allowed);
  SOTTO_ASSIGN_OR_RETURN(joined, StopAndAsk(context, host, token, &key, previous_key));
  SOTTO_RETURN_IF_ERROR(InstallAndWipe(config, key, &joined));
  NoteUnusedSettings(context, host, request, joined);
  SOTTO_RETURN_IF_ERROR(RecordSetup(config, request));
  if (!flags.no_start && !host.daemon.is_embedded) {
    SOTTO_RETURN_IF_ERROR(StartHost(context, host.place));
  }
  key.Remove();
  return JoinedHost{host.place, config.node.name, std::move(joined), /*is_rejoin=*/true};
}

}  // namespace sotto::cli
