#include "cmd/sotto/commands/setup/join_host.h"

#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <ostream>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "cmd/sotto/commands/keys/store_target.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/commands/setup/host_daemon.h"
#include "cmd/sotto/commands/setup/host_repeat.h"
#include "cmd/sotto/commands/setup/host_setup.h"
#include "cmd/sotto/commands/setup/rejoin.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/lock/voter_guard.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/enroll/host_identity.h"
#include "gossip/agent/enroll/host_store.h"
#include "gossip/agent/enroll/join_client.h"
#include "gossip/agent/enroll/token.h"
#include "gossip/base/poller.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "gossip/server/config/address.h"
#include "gossip/server/config/automatic_bind.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "store/files/file_rules.h"
#include "store/files/node_state.h"
#include "store/files/state_directory.h"

namespace sotto::cli {
namespace {

constexpr std::chrono::seconds kMeetWithin{30};

absl::Status NeedsPassword(const std::string& url) {
  return WithAdvice(
      CodedError(absl::StatusCode::kFailedPrecondition, codes::kStorePasswordMissing,
                 "this cluster uses the database " + url + ", which needs a password"),
      {.state = "This host is not configured yet. The token is still valid for it.",
       .fix = "Run the same command with --password-file FILE (mode 0600)."});
}

absl::Status NeedsStoreUrl() {
  absl::Status status =
      CodedError(absl::StatusCode::kFailedPrecondition, codes::kJoinSettingsDiffer,
                 "--password-file is given, but the issuer names no database server");
  return WithAdvice(
      status, {.why = "The issuer uses SQLite, or reaches its database at a loopback address or "
                      "socket. It cannot know whether that URL works on this host.",
               .state = "This host is not configured yet. The token was not used.",
               .fix = "To use the cluster's database, add --store URL.\n"
                      "To keep the key in an SQLite file, omit --password-file."});
}

// Completes the settings of the options with the issuer's answer.
FirstConfig WithAnswer(FirstConfig first, const Joined& joined) {
  DefaultConfigParams& params = first.params;
  params.has_crl = !joined.revoked_pem.empty();
  if (joined.uses_kek) params.kek = "file:" + params.folder + "/kek";
  params.cluster = joined.cluster;
  if (first.bind.empty()) first.bind = AutomaticBind(LookAtThisHost(), joined.own);
  // A seed of an IP version that the node does not listen on would only cause warnings.
  const auto is_ipv6 = [](const std::string& address) { return address.starts_with('['); };
  for (const std::string& contact : joined.contacts) {
    const bool is_usable =
        is_ipv6(contact) != IsV4(joined.found_at) ||
        std::any_of(first.bind.begin(), first.bind.end(),
                    [&](const std::string& bound) { return is_ipv6(bound) == is_ipv6(contact); });
    if (is_usable) params.join.push_back(contact);
  }
  params.store_url = joined.bundle.store_url;
  if (params.store_url.empty()) params.password_file.clear();
  if (!joined.bundle.profile.empty()) params.profile = joined.bundle.profile;
  return first;
}

// The token's DNS names still lead to the cluster after all its addresses have changed. A token can
// hold an invalid or repeated name, which the configuration would refuse.
void AddDnsContacts(const InviteToken& token, std::vector<std::string>* contacts) {
  for (const std::string& name : token.dns_names) {
    const absl::StatusOr<ConfigAddress> address = ParseConfigAddress(name, kDefaultPort);
    if (address.ok() && std::ranges::count(*contacts, ToString(*address)) == 0) {
      contacts->push_back(ToString(*address));
    }
  }
}

absl::StatusOr<Config> ConfigOf(const FirstConfig& first, const HostPlace& place) {
  ConfigResult checked = LoadConfigText(FirstConfigText(first), place.config);
  if (!checked.ok()) return checked.status();
  return std::move(checked.config);
}

// The configuration is written last, because it marks the host as set up.
absl::Status WriteHost(const HostPlace& place, const SetupRequest& request,
                       const FirstConfig& first, const Joined& joined, const std::string& key_pem) {
  if (!joined.bundle.store_url.empty() && first.params.password_file.empty() &&
      request.store_url.empty()) {
    return NeedsPassword(joined.bundle.store_url);
  }
  SOTTO_ASSIGN_OR_RETURN(const Config config, ConfigOf(first, place));
  SOTTO_RETURN_IF_ERROR(InstallIdentity(config, joined, key_pem));
  if (!request.options.no_start) SOTTO_RETURN_IF_ERROR(CheckFirstConfig(first, place.config));
  SOTTO_RETURN_IF_ERROR(RecordSetup(config, request));
  return WriteFirstConfig(first, place.config, /*create_store=*/false);
}

// A node has run here, and only its configuration is gone. Its keys are replaced only by those of
// the same cluster.
absl::Status CheckFormerNode(const HostPlace& place, const JoinHostFlags& flags,
                             const FirstConfig& first, const Joined& offer) {
  SOTTO_ASSIGN_OR_RETURN(const Config config, ConfigOf(WithAnswer(first, offer), place));
  SOTTO_RETURN_IF_ERROR(CheckInstallable(config, offer));
  return CheckSameCluster(config, offer, flags.new_ca);
}

absl::Status CheckWantedCluster(const std::string& wanted, const Joined& offer) {
  if (wanted.empty() || wanted == offer.cluster) return absl::OkStatus();
  const absl::Status status =
      CodedError(absl::StatusCode::kFailedPrecondition, codes::kJoinOtherCluster,
                 "the issuer at " + ToString(offer.found_at) + " belongs to cluster " +
                     offer.cluster + ", not " + wanted + ". This node was not set up");
  return WithAdvice(
      status,
      {.why = "The cluster name or the issuer's address is wrong.",
       .fix = "Correct --cluster (SOTTO_CLUSTER), --issuers (SOTTO_ISSUERS) or the token."});
}

// The node's key may have been revoked, so a new key is tried first. The node's key helps only if
// it has used this token before.
absl::StatusOr<Joined> Ask(const InviteToken& token, const HostPlace& place,
                           const std::string& name, PendingKey* key, bool check_only) {
  const JoinOptions options{.check_only = check_only};
  absl::StatusOr<Joined> joined = AskWithKey(token, name, key, options);
  const std::string code = ErrorCode(joined.status());
  if ((code != codes::kTokenUsedUp && code != codes::kNameTaken) ||
      !FileExists(place.Pki("node.key"))) {
    return joined;
  }
  SOTTO_ASSIGN_OR_RETURN(std::string node_key, KeyOnDisk(place));
  const absl::Cleanup wipe = [&node_key] { WipeText(&node_key); };
  absl::StatusOr<Joined> repeated = AskToJoin(token, name, node_key, kIssuerTimeout, options);
  if (!repeated.ok()) return joined;
  SOTTO_RETURN_IF_ERROR(key->Replace(node_key));
  return repeated;
}

// The checks that need the issuer's answer, and must not use up the token.
absl::Status CheckOffer(const HostPlace& place, const JoinHostFlags& flags,
                        const FirstConfig& first, const StorePassword& password, Joined offer) {
  WipeJoinBundle(&offer);
  SOTTO_RETURN_IF_ERROR(CheckWantedCluster(flags.cluster, offer));
  // A refusal must leave no copy of the password. A successful join installs it again.
  const absl::Cleanup remove_copy = [&password, existed = FileExists(password.path())] {
    if (!existed) std::remove(password.path().c_str());
  };
  if (!flags.store_url.empty()) {
    offer.bundle.store_url = flags.store_url;
    SOTTO_RETURN_IF_ERROR(password.Install());
    SOTTO_ASSIGN_OR_RETURN(Config config, ConfigOf(WithAnswer(first, offer), place));
    config.store.ca = ConfiguredStoreCa(place.config, flags.store_url);
    SOTTO_RETURN_IF_ERROR(CheckClusterUsesStore(config, offer));
  }
  if (offer.bundle.store_url.empty() && !flags.password_file.empty() && !flags.may_drop_password) {
    return NeedsStoreUrl();
  }
  if (!StateDirectory(place.state_dir).Has(StateFile::kNodeState)) return absl::OkStatus();
  return CheckFormerNode(place, flags, first, offer);
}

absl::StatusOr<JoinedHost> Join(Context& context, const InviteToken& token,
                                const JoinHostFlags& flags) {
  SOTTO_ASSIGN_OR_RETURN(const HostPlace place, PlaceFor(flags.dir));
  SOTTO_ASSIGN_OR_RETURN(const std::string name, OwnName(flags.name));
  const AuthorityLock one_join_at_a_time(place.folder);
  SOTTO_RETURN_IF_ERROR(PlaceFor(flags.dir).status());  // another join may have held the lock
  SOTTO_RETURN_IF_ERROR(CheckNoEmbedderRuns(place.state_dir));
  if (NodeState::IsInUse(place.state_dir)) {
    return WithAdvice(CodedError(absl::StatusCode::kAlreadyExists, codes::kStateInUse,
                                 "a running sottod uses " + place.state_dir),
                      {.fix = "Stop sottod, then run the same command again."});
  }
  // Bad options must not use up the token.
  SOTTO_ASSIGN_OR_RETURN(FirstConfig first, SettingsOf(flags, place));
  SOTTO_RETURN_IF_ERROR(CheckBind(first, flags.no_start));
  StorePassword password;
  SOTTO_RETURN_IF_ERROR(password.Read(flags, place));
  first.params.name = name;
  first.params.password_file = password.path();
  PendingKey key(place.Pki("node.key"));
  SOTTO_RETURN_IF_ERROR(key.Open());
  const bool has_run = StateDirectory(place.state_dir).Has(StateFile::kNodeState);
  if (has_run || !flags.cluster.empty() || !flags.store_url.empty() ||
      !flags.password_file.empty()) {
    SOTTO_ASSIGN_OR_RETURN(Joined offer, Ask(token, place, name, &key, /*check_only=*/true));
    SOTTO_RETURN_IF_ERROR(CheckOffer(place, flags, first, password, std::move(offer)));
  }
  SOTTO_ASSIGN_OR_RETURN(Joined joined, Ask(token, place, name, &key, /*check_only=*/false));
  // This request may have reached a different issuer than the check did.
  if (absl::Status status = CheckWantedCluster(flags.cluster, joined); !status.ok()) {
    WipeJoinBundle(&joined);
    return status;
  }
  UseAnsweringAddress(&joined);
  // With a URL in the answer, the host reads the key from that database, and writes none to it.
  if (!flags.store_url.empty()) joined.bundle.store_url = flags.store_url;
  first = WithAnswer(std::move(first), joined);
  AddDnsContacts(token, &first.params.join);
  const bool uses_password = !first.params.password_file.empty();
  if (!uses_password && !flags.password_file.empty()) {
    context.Note(
        "--password-file is not used: the issuer's database is an SQLite file or a server on its "
        "loopback address or socket. This host keeps the cluster key in its own SQLite file.");
  }
  absl::Status written = uses_password ? password.Install() : absl::OkStatus();
  const SetupRequest request{ToString(token), flags, flags.store_url};
  if (written.ok()) written = WriteHost(place, request, first, joined, key.pem());
  WipeJoinBundle(&joined);
  SOTTO_RETURN_IF_ERROR(written);
  if (!flags.no_start && !place.IsEmbedded()) SOTTO_RETURN_IF_ERROR(StartHost(context, place));
  key.Remove();
  JoinedHost host{place, name, std::move(joined)};
  if (flags.bind.empty()) host.address_choice = AddressChoiceText(first.bind, place);
  return host;
}

// Waits until this node has met another member and no known view differs from its own, then returns
// the live members. Waiting for all views would take about one second per member.
absl::StatusOr<std::vector<std::string>> Meet(Context& context, const JoinedHost& host) {
  if (!host.place.socket.empty()) context.flags().target = "unix:" + host.place.socket;
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client());
  for (const Poller poller(kMeetWithin, std::chrono::milliseconds(100)); !poller.IsOver();
       poller.Wait()) {
    const auto status = client.Call(api::kGetStatus);
    const auto members = client.Call(api::kGetMembers);
    if (status.ok() && members.ok()) {
      std::vector<std::string> alive;
      for (const api::Member& member : members->data) {
        if (member.state == "alive") {
          alive.push_back(member.name);
        }
      }
      const api::Views& views = status->data.views;
      const uint64_t agree = views.agree;
      if (alive.size() > 1 && agree > 0 && agree == views.known) return alive;
    }
  }
  std::string advice =
      "Open the gossip port (default: 7950) for UDP and TCP, then run `sotto status`.";
  if (host.is_repeat) {
    advice +=
        " If the host missed a key or CA change, use --rejoin with a group token or a new token "
        "for its name.";
  }
  return WithAdvice(CodedError(absl::StatusCode::kUnavailable, codes::kJoinUnanswered,
                               "sottod is running, but it has not reached any other member yet"),
                    {.fix = advice});
}

std::string DoneLine(const JoinedHost& host) {
  const std::string where = host.joined.cluster + " as " + host.name;
  if (host.has_left) {
    return "This host joined cluster " + where + " and later left it. Nothing was changed. " +
           StartInstruction(host.place, "To bring the node back, run: ");
  }
  if (host.is_repeat) {
    return "This host has already joined cluster " + where +
           (host.is_changed ? ". Started sottod." : ". Nothing was changed.") +
           " It keeps its certificate and private key.";
  }
  return (host.is_rejoin ? "Rejoined cluster " : "Joined cluster ") + where + " through " +
         ToString(host.joined.found_at) + ".";
}

}  // namespace

absl::Status JoinNewHost(Context& context, const InviteToken& token, const HostOptions& options,
                         const std::string& cluster) {
  JoinHostFlags flags{options, /*new_ca=*/false, cluster};
  flags.may_drop_password = true;  // `sotto run` has no --store
  return Join(context, token, flags).status();
}

int RunJoinHost(Context& context, const InviteToken& token, const JoinHostFlags& flags) {
  std::signal(SIGPIPE, SIG_IGN);  // the peer may disconnect during a write
  const std::string config = ExistingConfig(context, flags);
  if (config.empty()) IgnoreOtherConfig(context, flags);
  const absl::StatusOr<JoinedHost> host =
      config.empty() ? Join(context, token, flags) : Rejoin(context, config, token, flags);
  if (!host.ok()) return context.Fail(host.status());
  const bool is_stopped = flags.no_start || host->has_left ||
                          (host->place.IsEmbedded() && !NodeState::IsInUse(host->place.state_dir));
  const absl::StatusOr<std::vector<std::string>> members =
      is_stopped ? std::vector<std::string>() : Meet(context, *host);
  if (!members.ok()) return context.Fail(members.status());
  const Joined& joined = host->joined;
  if (!is_stopped && !joined.lock_voters.empty()) {
    if (const auto client = context.Client(); client.ok()) AwaitRestoredVote(context, *client);
  }
  boost::json::value found_at;
  if (!host->is_repeat) found_at = ToString(joined.found_at);
  const boost::json::value envelope = LocalEnvelope(
      "sotto.joined/1", {{"cluster", joined.cluster},
                         {"node", host->name},
                         {"found_at", found_at},
                         {"changed", host->is_changed},
                         {"rejoined", host->is_rejoin},
                         {"left", host->has_left},
                         {"members", boost::json::array(members->begin(), members->end())}});
  return PrintOne(context, envelope, [&](std::ostream& out) {
    if (flags.no_start && context.flags().quiet) return;
    out << Escape(DoneLine(*host));
    if (is_stopped && !host->is_repeat) {
      out << ' ' << Escape(StartInstruction(host->place, "Start the node with: "));
    }
    out << '\n' << (is_stopped ? EmbeddingHint(host->place) : "") << host->address_choice;
    if (is_stopped) return;
    out << "Members:";
    for (const std::string& member : *members) out << ' ' << member;
    out << '\n';
  });
}

}  // namespace sotto::cli
