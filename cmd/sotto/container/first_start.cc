#include "cmd/sotto/container/first_start.h"

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <memory>
#include <optional>
#include <ostream>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_join.h"
#include "cmd/sotto/commands/keys/store_target.h"
#include "cmd/sotto/commands/setup/host_setup.h"
#include "cmd/sotto/commands/setup/init.h"
#include "cmd/sotto/commands/setup/join_host.h"
#include "cmd/sotto/commands/setup/token_text.h"
#include "cmd/sotto/container/retry_log.h"
#include "cmd/sotto/output/text.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/enroll/bootstrap.h"
#include "gossip/base/error_advice.h"
#include "gossip/base/retry.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/config/automatic_bind.h"
#include "gossip/server/config/own_address.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "sotto/member.h"
#include "store/files/file_info.h"
#include "store/files/file_rules.h"

namespace sotto::cli {
namespace {

// Whether the same request can succeed later without an operator.
bool IsWorthRetrying(const absl::Status& status, const InviteToken& token) {
  if (IsRetryable(status, RetryWithin::kCommand)) return true;
  // The name is free again when the node's predecessor is dead or forgotten.
  return token.is_for_group && ErrorCode(status) == codes::kNameTaken;
}

// A failed attempt to join leaves only a private key. Anything else may belong to a cluster.
bool HasNoState(const HostPlace& place) {
  std::error_code error;
  const bool is_empty = !std::filesystem::exists(place.state_dir, error) ||
                        std::filesystem::is_empty(place.state_dir, error);
  return is_empty && !error && !FileExists(place.Pki("ca.crt")) && !FileExists(place.config);
}

// A container with several networks must listen where the other issuers look for it. Returns
// nothing if that is the default, or if no address in --issuers belongs to this host.
std::vector<std::string> BindForIssuers(const std::vector<std::string>& issuers) {
  const HostView view = LookAtThisHost();
  const std::vector<std::string> usual = AutomaticBind(view, std::nullopt);
  std::vector<std::string> chosen;
  for (const std::string& issuer : issuers) {
    const absl::StatusOr<ConfigAddress> address = ParseConfigAddress(issuer, kDefaultPort);
    if (!address.ok()) continue;
    const std::optional<Endpoint> literal = ParseIp(address->host);
    for (const Endpoint& ip : literal ? std::vector{*literal} : view.look_up(address->host)) {
      if (IsLoopback(ip) || FindLocal(view, ip) == nullptr) continue;
      std::vector<std::string> bind = AutomaticBind(view, ip);
      if (bind == usual) return {};
      if (chosen.empty()) chosen = std::move(bind);
    }
  }
  return chosen;
}

absl::StatusOr<std::unique_ptr<WaitingIssuer>> StartWaiting(Context& context, const RunFlags& flags,
                                                            const HostPlace& place,
                                                            const ClusterAccess& access) {
  const HostOptions& host = flags.host;
  WaitingIssuer::Options options{
      flags.cluster,  host.name,     {},
      access.issuers, access.tokens, [place] { return HasNoState(place); }};
  SOTTO_ASSIGN_OR_RETURN(options.name, OwnName(host.name));
  SOTTO_ASSIGN_OR_RETURN(const FirstConfig first, SettingsOf(host, place));
  const HostView view = LookAtThisHost();
  ConfigResult loaded;
  loaded.config.gossip.bind = first.bind.empty() ? AutomaticBind(view, std::nullopt) : first.bind;
  ChooseAddresses(&loaded, view);
  if (!loaded.ok()) return loaded.status();
  for (const std::string& address : loaded.config.gossip.bind) {
    SOTTO_ASSIGN_OR_RETURN(options.addresses.emplace_back(), ParseEndpoint(address));
  }
  context.Note("Listening on " + absl::StrJoin(loaded.config.gossip.bind, " and ") + ".");
  return WaitingIssuer::Start(std::move(options));
}

absl::StatusOr<InviteToken> TokenToJoinWith(Context& context, const RunFlags& flags,
                                            const ClusterAccess& access) {
  if (!access.tokens.empty()) return WithAddresses(access.tokens.front().token(), access.issuers);
  const char* const variable = std::getenv("SOTTO_TOKEN");
  if (flags.token_file.empty() && (variable == nullptr || *variable == '\0')) {
    return UsageError(flags.host.dir + " holds no node, and no join secret or token is given",
                      "Mount the node's volume, or set SOTTO_ISSUER_SECRET, SOTTO_MEMBER_SECRET "
                      "or SOTTO_TOKEN. See `sotto run --help`.");
  }
  SOTTO_ASSIGN_OR_RETURN(const std::optional<InviteToken> token,
                         ReadToken(context, {}, flags.token_file));
  if (!token) return absl::InternalError("no token was read");
  return access.issuers.empty() ? *token : WithAddresses(*token, access.issuers);
}

// The pages of these codes give advice for tokens from `sotto invite`.
absl::Status WithSecretAdvice(const absl::Status& status) {
  const std::string code = ErrorCode(status);
  if (code == codes::kTokenEnded) {
    return WithAdvice(
        status,
        {.why = "The join secret was revoked, by `sotto invite --revoke`, `--revoke-all` or "
                "`sotto evict`.",
         .fix =
             "Give a new join secret to the issuers and restart them. Then give it to this node."});
  }
  if (code != codes::kJoinUnreachable) return status;
  // An issuer closes the connection without a reason if it does not know the secret.
  const absl::Status unreachable =
      CodedError(status.code(), code,
                 std::string(status.message()) +
                     ". If an issuer is running there, check that it has the same join secret");
  return WithAdvice(
      unreachable,
      {.why = "The issuers are down, unreachable, or have another join secret.",
       .fix = "Compare the secret with the issuers' secret. Check --issuers and the firewall."});
}

// An invalid name must fail before this node can be chosen as the founder.
absl::Status CheckNames(const RunFlags& flags, const ClusterAccess& access) {
  if (access.is_issuer() && flags.cluster.empty()) {
    return UsageError("an issuer needs the cluster's name", "Set --cluster or SOTTO_CLUSTER.");
  }
  if (!flags.cluster.empty()) SOTTO_RETURN_IF_ERROR(CheckClusterName(flags.cluster));
  SOTTO_ASSIGN_OR_RETURN(const std::string name, OwnName(flags.host.name));
  if (IsValidMemberName(name)) return CheckIssuedName(name);
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kMemberNameInvalid,
                    "the value of --name or SOTTO_NAME is not a valid node name");
}

// If the file `creating-cluster` does not exist, the CA key means that a node has run here and has
// lost its configuration.
void WarnOfLostConfig(Context& context, const HostPlace& place) {
  if (!FileExists(CaKeyPathIn(place.state_dir))) return;
  context.err() << Escape(
                       "warning: " + place.config +
                       " is missing, but the directory holds a node's state and the CA key. Do not "
                       "delete it. The node joins again if another issuer answers. Otherwise "
                       "restore the file: see \"Repair a node\" in docs/containers.md.")
                << std::endl;
}

// Returns false if the node was told to create the cluster instead.
absl::StatusOr<bool> JoinOrAwaitBootstrap(Context& context, const RunFlags& flags,
                                          const HostPlace& place, const ClusterAccess& access) {
  SOTTO_ASSIGN_OR_RETURN(const InviteToken token, TokenToJoinWith(context, flags, access));
  std::unique_ptr<WaitingIssuer> waiting;
  if (access.is_issuer()) {
    SOTTO_ASSIGN_OR_RETURN(waiting, StartWaiting(context, flags, place, access));
  }
  RetryLog retries(context);
  while (true) {
    absl::Status status = JoinNewHost(context, token, flags.host, flags.cluster);
    if (status.ok()) {
      context.Note("Joined the cluster.");
      return true;
    }
    if (FileExists(place.config) && ErrorCode(status) == codes::kHostSetUp) {
      context.Note("Another command, such as `sotto restore`, has set the node up.");
      return true;
    }
    if (!access.tokens.empty()) status = WithSecretAdvice(status);
    if (!IsWorthRetrying(status, token)) return status;
    if (flags.bootstrap && ErrorCode(status) == codes::kClusterNotCreated) {
      const absl::Status asked = TryBootstrap(access.tokens.front(), access.issuers).status();
      if (!asked.ok()) status = asked;
    }
    SOTTO_ASSIGN_OR_RETURN(const std::chrono::milliseconds pause, retries.Failed(status));
    if (waiting == nullptr) {
      std::this_thread::sleep_for(pause);
    } else if (waiting->AwaitRequest(pause) && HasNoState(place)) {
      return false;
    }
  }
}

// The other issuers may have created a cluster while an interrupted founder was down.
absl::Status AwaitOtherIssuersEmpty(Context& context, const std::string& cluster,
                                    const HostPlace& place, const ClusterAccess& access) {
  RetryLog retries(context);
  while (true) {
    absl::Status status = CheckOtherIssuersEmpty(access.tokens.front(), access.issuers, cluster);
    if (status.ok()) return status;
    if (!absl::IsUnavailable(status)) {
      return WithAdvice(status, {.fix = "Delete " + place.folder + " and start the node again."});
    }
    SOTTO_ASSIGN_OR_RETURN(const std::chrono::milliseconds pause, retries.Failed(status));
    std::this_thread::sleep_for(pause);
  }
}

}  // namespace

absl::Status SetUpNode(Context& context, RunFlags flags, const ClusterAccess& access) {
  if (access.is_issuer() && flags.host.bind.empty())
    flags.host.bind = BindForIssuers(access.issuers);
  SOTTO_ASSIGN_OR_RETURN(const HostPlace place, PlaceFor(flags.host.dir));
  const std::string marker = place.folder + kCreatingMarker;
  if (!FileExists(marker)) WarnOfLostConfig(context, place);
  SOTTO_RETURN_IF_ERROR(CheckNames(flags, access));
  if (access.is_issuer() && FileExists(marker)) {
    SOTTO_RETURN_IF_ERROR(AwaitOtherIssuersEmpty(context, flags.cluster, place, access));
  } else {
    SOTTO_ASSIGN_OR_RETURN(const bool has_joined,
                           JoinOrAwaitBootstrap(context, flags, place, access));
    if (has_joined) return absl::OkStatus();
    SOTTO_RETURN_IF_ERROR(AtomicWrite(marker, "", 0600));
  }
  // With the token's mark, evicting this node revokes the issuer secret, as for the other issuers.
  SOTTO_RETURN_IF_ERROR(
      CreateCluster(context, flags.host, flags.cluster, access.tokens.front().mark()));
  context.Note("Created the new cluster " + flags.cluster + ", because no issuer had any state.");
  return absl::OkStatus();
}

}  // namespace sotto::cli
