#include "gossip/agent/enroll/enrollment.h"

#include <algorithm>
#include <filesystem>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/enroll/enrollment_file.h"
#include "gossip/agent/enroll/host_identity.h"
#include "gossip/agent/enroll/token.h"
#include "gossip/agent/settings.h"
#include "gossip/base/error_details.h"
#include "gossip/base/file_text.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/status_record.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "store/files/file_info.h"
#include "store/files/file_rules.h"
#include "store/files/node_state.h"
#include "store/files/secret_source.h"
#include "store/files/state_directory.h"
#include "store/files/state_folder.h"
#include "store/files/typed_path.h"
#include "store/open_store.h"
#include "store/sql/store_url.h"

namespace sotto {
namespace {

absl::Status BadOption(const char* field, const char* problem) {
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kOptionsInvalid,
                    absl::StrCat(field, ": ", problem));
}

// An editor may put a byte order mark into an empty file.
bool IsBlankToken(const std::string& bytes) {
  const absl::StatusOr<WipedText> text = DecodeFileText(bytes);
  return text.ok() && absl::StripAsciiWhitespace(*text).empty();
}

// `tls.ca` alone only names the CA that an enrollment must lead to.
bool HasOwnCertificates(const AgentOptions& options) {
  const AgentConfig::Tls& tls = options.tls;
  if (!tls.cert.empty() || !tls.key.empty() || !tls.crl.empty()) return true;
  return !tls.ca.empty() && options.token.empty() &&
         !StateDirectory(StateFolderIn(options.node.state_dir)).Has(StateFile::kEnrollment);
}

// Runs first, so that bad options do not use up a token.
absl::Status CheckAgentOptions(const AgentOptions& options) {
  if (options.node.state_dir.empty()) {
    return BadOption("node.state_dir", "must name a directory for this node's keys and state");
  }
  if (LooksLikeSecret(options.node.state_dir)) return BadOption("node.state_dir", kSecretInValue);
  if (options.gossip.bind.empty()) {
    return BadOption("gossip.bind", "must have an address to listen on, such as 10.0.3.11:7950");
  }
  if (options.store.poll.millis() <= 0) return BadOption("store.poll", "must be positive");
  if (options.discovery.interval.millis() <= 0) {
    return BadOption("discovery.interval", "must be positive");
  }
  if (options.rotation.interval.millis() < 0 || options.rotation.retire_after.millis() < 0 ||
      options.rotation.frames_max < 0) {
    return BadOption("rotation", "must not have a negative value");
  }
  if (options.store.when_down != "cached" && options.store.when_down != "cached-plain" &&
      options.store.when_down != "refuse") {
    return BadOption("store.when_down", "must be \"cached\", \"cached-plain\" or \"refuse\"");
  }
  if (options.locks.granted_by != "voters" && !UsesDatabaseLocks(options)) {
    return BadOption("locks.granted_by", "must be \"voters\" or \"database\"");
  }
  if (const NodePolicy policy = PolicyOf(options); !policy.keeps_state || policy.shares_identity) {
    return BadOption(policy.signs_own_certificate ? "tls.ca_key"
                     : policy.shares_identity     ? "tls.members without {name}"
                                                  : "node.replica",
                     "works only with sotto::Server and sottod");
  }
  const bool has_own = HasOwnCertificates(options);
  if (has_own && !options.token.empty()) {
    return BadOption("token",
                     "cannot be combined with tls.cert, tls.key or tls.crl, because the token "
                     "supplies them. To rejoin with a token, keep only tls.ca");
  }
  if (has_own && (options.tls.ca.empty() || options.tls.cert.empty() || options.tls.key.empty())) {
    return BadOption("tls", "must name ca, cert and key, or be empty to join with a token");
  }
  // An enrollment supplies the names that are missing here.
  const auto or_any = [has_own](const std::string& name) {
    return name.empty() && !has_own ? "any" : name;
  };
  NodeOptions node;
  node.cluster = or_any(options.node.cluster);
  node.name = or_any(options.node.name);
  node.bind = options.gossip.bind;
  node.advertise = options.gossip.advertise;
  node.join = options.gossip.join;
  node.tags = options.node.tags;
  node.protocol = options.gossip.protocol;
  const absl::Status status = node.Validate();
  // Validate checks the certificates last, and there are none yet.
  return DetailOf(status, ErrorDetail::kTlsSetting).empty() ? status : absl::OkStatus();
}

std::string OwnStoreUrl(const AgentConfig& config) {
  return StateDirectory(config.node.state_dir).DatabaseUrl();
}

std::string PkiFile(const AgentConfig& config, const char* name) {
  return absl::StrCat(StateDirectory(config.node.state_dir).PathOf(StateFile::kPki), "/", name);
}

// The program's settings, completed with those of the cluster.
AgentConfig WithEnrollment(AgentConfig config, const Enrollment& enrollment) {
  if (config.node.cluster.empty()) config.node.cluster = enrollment.cluster;
  if (config.node.name.empty()) config.node.name = enrollment.name;
  const std::string members = config.tls.members;
  config.tls = {PkiFile(config, "ca.crt"), PkiFile(config, "node.crt"), PkiFile(config, "node.key"),
                PkiFile(config, "ca.crl")};
  config.tls.members = members;
  if (!FileExists(config.tls.crl)) config.tls.crl.clear();
  if (!enrollment.profile.empty()) config.gossip.profile = enrollment.profile;
  const Duration outage_tolerance = config.gossip.protocol.outage_tolerance;
  config.gossip.protocol = ProtocolOfProfile(config.gossip.profile);
  config.gossip.protocol.outage_tolerance = outage_tolerance;
  config.gossip.protocol.hasty = config.gossip.patience == "fast";
  if (config.store.url.empty()) config.store.url = enrollment.store_url;
  if (config.store.url.empty()) config.store.url = OwnStoreUrl(config);
  if (IsServerStore(config)) config.discovery.enabled = true;
  if (enrollment.uses_kek && config.encryption.kek.empty()) {
    config.encryption.kek = "file:" + PkiFile(config, "kek");
  }
  if (!config.gossip.join.empty()) return config;
  for (const std::string& contact : enrollment.contacts) {
    // A contact of an IP version that the node does not listen on would only cause warnings.
    const bool is_usable = std::ranges::any_of(config.gossip.bind, [&](const std::string& bound) {
      return bound.starts_with('[') == contact.starts_with('[');
    });
    const bool is_dns_name = !ParseEndpoint(contact).ok();
    if (is_usable || is_dns_name) config.gossip.join.push_back(contact);
  }
  return config;
}

Enrollment EnrollmentOf(const Joined& joined, const std::string& name, const InviteToken& token) {
  std::vector<std::string> contacts = joined.contacts;
  contacts.insert(contacts.end(), token.dns_names.begin(), token.dns_names.end());
  return {
      joined.cluster,  name,    TokenIdOf(token), joined.bundle.profile, joined.bundle.store_url,
      joined.uses_kek, contacts};
}

// Whether the issuer's offer fits this node. `trusted_ca` is a file, which is only read.
absl::Status CheckOffer(const AgentConfig& config, const Joined& offer,
                        const std::string& trusted_ca, bool accept_new_ca) {
  AgentConfig trusting = config;
  trusting.tls.ca = trusted_ca;
  const absl::Status same = CheckSameCluster(trusting, offer, accept_new_ca);
  if (ErrorCode(same) == codes::kJoinOtherCa) {
    return CodedError(same.code(), codes::kJoinOtherCa,
                      absl::StrCat("the token is for a cluster named ", offer.cluster,
                                   " whose CA this node does not know. If this node ran with the "
                                   "tls options, keep tls.ca set. If your cluster's CA was "
                                   "replaced, set AgentOptions::accept_new_ca"));
  }
  SOTTO_RETURN_IF_ERROR(same);
  if (!offer.bundle.store_url.empty() && StoreOptionsOf(config).password.empty()) {
    return CodedError(
        absl::StatusCode::kFailedPrecondition, codes::kStorePasswordMissing,
        absl::StrCat("this cluster uses the database ", RedactStoreUrl(offer.bundle.store_url),
                     ", and a token has no password. Set store.password_file and "
                     "start again with the same token"));
  }
  const absl::Status fits = CheckInstallable(config, offer);
  if (ErrorCode(fits) != codes::kJoinSettingsDiffer) return fits;
  // The attached remedy is written for the CLI.
  return CodedError(fits.code(), codes::kJoinSettingsDiffer, std::string(fits.message()));
}

// Whether a node has run in the state directory. It may have been sottod. A damaged file counts,
// so that damage does not switch off the check of the CA.
bool HasJoined(const AgentConfig& config, const absl::Status& enrollment_file) {
  if (ErrorCode(enrollment_file) != codes::kFileMissing) return true;
  const auto memory = NodeState::Read(config.node.state_dir, config.node.cluster, config.node.name);
  return memory.ok() ? memory->boot_number > 0 : ErrorCode(memory.status()) == codes::kStateCorrupt;
}

// `former` is the result of ReadEnrollment.
absl::StatusOr<Enrollment> Enroll(const AgentOptions& options, const InviteToken& token,
                                  const absl::StatusOr<Enrollment>& former) {
  const AgentConfig before = WithEnrollment(options, former.value_or(Enrollment()));
  const std::string& name = before.node.name;
  if (name.empty()) return BadOption("node.name", "must be set to join with a token");
  // After the first enrollment, the state directory has the current CA, and tls.ca may be outdated.
  const bool has_given_ca =
      !options.tls.ca.empty() && ErrorCode(former.status()) == codes::kFileMissing;
  if (has_given_ca) {
    const absl::Status readable = ReadPemSource(options.tls.ca).status();
    if (!readable.ok()) return WithContext(readable, "tls.ca");
  }
  PendingKey key(before.tls.key);
  SOTTO_RETURN_IF_ERROR(key.Open());
  const WipedText previous_key = PreviousKey(before);
  // The first request leaves the token unused.
  SOTTO_ASSIGN_OR_RETURN(
      Joined joined,
      AskWithKey(token, name, &key, {.check_only = true, .previous_key_pem = previous_key}));
  AgentConfig config = WithEnrollment(options, EnrollmentOf(joined, name, token));
  if (former.ok()) config.node.cluster = before.node.cluster;
  const bool knows_ca = has_given_ca || HasJoined(config, former.status());
  SOTTO_RETURN_IF_ERROR(CheckOffer(config, joined, has_given_ca ? options.tls.ca : config.tls.ca,
                                   options.accept_new_ca || !knows_ca));

  SOTTO_ASSIGN_OR_RETURN(joined, AskWithKey(token, name, &key,
                                            {.previous_key_pem = previous_key,
                                             .limited_group = LimitedGroupOf(config)}));
  UseAnsweringAddress(&joined);
  Enrollment enrollment = EnrollmentOf(joined, name, token);
  config = WithEnrollment(options, enrollment);
  if (!joined.revoked_pem.empty()) config.tls.crl = PkiFile(config, "ca.crl");
  SOTTO_RETURN_IF_ERROR(InstallIdentity(config, joined, key.pem()));
  SOTTO_RETURN_IF_ERROR(WriteEnrollment(config.node.state_dir, enrollment));
  key.Remove();
  return enrollment;
}

absl::Status WithNewTokenAdvice(const absl::Status& error, const std::string& reason) {
  absl::string_view message = error.message();
  absl::ConsumeSuffix(&message, ".");
  return CodedError(
      error.code(), ErrorCode(error),
      absl::StrCat(message, ". ", reason, " start with a new token from `sotto invite NAME`"));
}

// Explains why an agent that has enrolled before tried to use its token again. `read` is the result
// of ReadEnrollment.
absl::Status WithLostEnrollment(const AgentConfig& config, const absl::Status& read,
                                const absl::Status& error) {
  const bool is_missing = ErrorCode(read) == codes::kFileMissing;
  // After other errors, the token may still be valid.
  if (!absl::StartsWith(ErrorCode(error), "TOKEN_")) return error;
  if (read.ok() || (is_missing && !FileExists(PkiFile(config, "node.crt")))) return error;
  const std::string reason =
      absl::StrCat("The agent must enroll again, because ",
                   StateDirectory(config.node.state_dir).PathOf(StateFile::kEnrollment), " is ",
                   is_missing ? "missing" : "damaged or unreadable", ". Restore that file, or");
  return WithNewTokenAdvice(error, reason);
}

absl::Status NotEnrolled(const std::string& state_dir, const absl::Status& read) {
  const bool is_missing = ErrorCode(read) == codes::kFileMissing;
  const bool is_unfinished =
      read.ok() || (is_missing && FileExists(StateDirectory(state_dir).PathOf(StateFile::kPki) +
                                             "/node.key.join"));
  const char* const advice =
      is_unfinished ? " holds an unfinished enrollment. Start with the same token or a new one"
      : is_missing  ? " holds no enrollment. Start with a token from `sotto invite`"
                    : " has a damaged or unreadable enrollment file. Restore the file, or start "
                      "with a new token from `sotto invite NAME`";
  return CodedError(absl::StatusCode::kFailedPrecondition, codes::kNotEnrolled,
                    absl::StrCat("no token was given, and ", state_dir, advice));
}

// Whether a member may keep its identity after a new token has failed with `error`.
bool MayResume(const AgentConfig& config, const absl::Status& error) {
  const std::string& state_dir = config.node.state_dir;
  // A token for another cluster is a mistake that the operator must see.
  return !absl::StartsWith(ErrorCode(error), "JOIN_OTHER_") &&
         !StateDirectory(state_dir).Has(StateFile::kRejoinUnfinished) &&
         !StateDirectory(state_dir).Has(StateFile::kRevoked) && HasValidCertificate(config);
}

absl::StatusOr<Enrollment> ResumeOrEnroll(const AgentOptions& options) {
  const std::string& state_dir = options.node.state_dir;
  std::optional<InviteToken> token;
  if (!options.token.empty()) {
    const auto parsed = FindToken(options.token);
    if (!parsed.ok()) return WithContext(parsed.status(), "token");
    token = *parsed;
    SOTTO_RETURN_IF_ERROR(MakeFolders(state_dir, 0700));
  }
  const AuthorityLock one_enrollment_at_a_time(state_dir);
  if (NodeState::IsInUse(state_dir)) {
    return CodedError(absl::StatusCode::kAlreadyExists, codes::kStateInUse,
                      "another agent or sottod uses " + state_dir +
                          ". Stop it, or give each node its own node.state_dir");
  }
  absl::StatusOr<Enrollment> stored = ReadEnrollment(state_dir);
  const bool is_complete =
      stored.ok() && !StateDirectory(state_dir).Has(StateFile::kRejoinUnfinished);
  if (is_complete && !token) return stored;
  if (is_complete && TokenIdOf(*token) == stored->token_id) {
    // A crash at the end of Enroll leaves this copy of the private key behind.
    PendingKey(PkiFile(options, "node.key")).Remove();
    return stored;
  }
  if (!token) return NotEnrolled(state_dir, stored.status());
  absl::StatusOr<Enrollment> enrolled = Enroll(options, *token, stored);
  if (enrolled.ok()) return enrolled;
  if (!is_complete) return WithLostEnrollment(options, stored.status(), enrolled.status());
  if (!MayResume(WithEnrollment(options, *stored), enrolled.status())) {
    return enrolled;
  }
  if (options.log) {
    options.log(StatusRecord(LogLevel::kWarn, "token_not_used", enrolled.status()));
  }
  return stored;
}

}  // namespace

absl::Status CompleteOptions(AgentOptions* options) {
  if (IsBlankToken(options->token)) options->token.clear();
  SOTTO_RETURN_IF_ERROR(CheckAgentOptions(*options));
  AgentConfig& config = *options;
  std::error_code error;
  const std::string named = std::filesystem::absolute(config.node.state_dir, error).string();
  if (error) return BadOption("node.state_dir", "is relative, and there is no working directory");
  config.node.state_dir = StateFolderIn(named);
  SOTTO_RETURN_IF_ERROR(WithContext(ResolveStoreUrl(&config.store.url, &config.store.password,
                                                    !config.store.password_file.empty()),
                                    "store.url"));
  config.store.url = StoreUrlIn(config.node.state_dir, named, config.store.url);
  // These files are read again later, when the program may have changed its directory.
  const std::string here = std::filesystem::current_path(error).string();
  for (std::string* path : {&config.tls.ca, &config.tls.cert, &config.tls.key, &config.tls.crl,
                            &config.store.password_file, &config.store.ca}) {
    if (!error && !IsVariableSource(*path)) *path = JoinTypedPath(here, *path);
  }
  if (HasOwnCertificates(*options)) {
    // Applying the profile would change the timers of existing programs.
    if (options->log && config.gossip.profile != "lan" &&
        config.gossip.protocol.probe_interval == ProtocolOptions().probe_interval) {
      options->log(
          {LogLevel::kWarn,
           "profile_ignored",
           {{"message",
             "gossip.profile sets no timers without a token. Set gossip.protocol instead"}}});
    }
    if (config.store.url.empty()) config.store.url = OwnStoreUrl(config);
    if (options->log && IsServerStore(config) && !config.discovery.enabled &&
        config.gossip.join.empty()) {
      options->log({LogLevel::kWarn,
                    "discovery_disabled",
                    {{"message",
                      "this node does not look for members in its database, and has no seed nodes, "
                      "so it may stay alone. Set discovery.enabled or gossip.join"}}});
    }
    return absl::OkStatus();
  }
  const absl::Cleanup wipe = [options] { WipeText(&options->token); };
  SOTTO_ASSIGN_OR_RETURN(const Enrollment enrollment, ResumeOrEnroll(*options));
  config = WithEnrollment(config, enrollment);
  return absl::OkStatus();
}

absl::Status WithRepairAdvice(const AgentConfig& config, const absl::Status& error) {
  const std::string code = ErrorCode(error);
  // An enrollment replaces the files in pki/, but deletes only the default database.
  const bool is_certificate =
      absl::StartsWith(code, "CERT_") || !DetailOf(error, ErrorDetail::kTlsSetting).empty();
  const bool is_database = (code == codes::kDbCorrupt || code == codes::kDbNotADatabase ||
                            code == codes::kDbMissing || code == codes::kDbTableMissing) &&
                           config.store.url == OwnStoreUrl(config);
  if (!is_certificate && !is_database) return error;
  return WithNewTokenAdvice(error, "To replace the agent's certificates and keys,");
}

}  // namespace sotto
