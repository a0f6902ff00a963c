#include "gossip/agent/enroll/token_desk.h"

#include <algorithm>
#include <chrono>
#include <memory>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "crypto/pki/admission_entries.h"
#include "gossip/agent/certs/ephemeral_members.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/certs/issuer_list.h"
#include "gossip/agent/enroll/bootstrap.h"
#include "gossip/agent/enroll/former_group.h"
#include "gossip/agent/enroll/group_tokens.h"
#include "gossip/agent/enroll/last_admission.h"
#include "gossip/agent/enroll/name_reuse.h"
#include "gossip/agent/enroll/preshared_token.h"
#include "gossip/agent/enroll/replacement.h"
#include "gossip/agent/enroll/revocation_dating.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "gossip/node/spread_record.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "store/files/file_info.h"

namespace sotto {
namespace {

constexpr std::chrono::milliseconds kIssuersConfirmWithin{1'500};
constexpr std::chrono::milliseconds kRecordFetchPause{500};
constexpr int kRevocationRoundsMax = 2;

absl::Status InvalidToken(const std::string& message) {
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kInvitationInvalid, message);
}

// This node's first address, those of the other live issuers, then its other addresses.
std::vector<Endpoint> IssuerAddresses(const AgentEnv& env) {
  const std::shared_ptr<const NodeView> view = env.View();
  std::vector<Endpoint> addresses = view->advertised;
  if (addresses.empty()) return addresses;
  std::set<std::string> issuers;
  const TrustStoreRef trust = env.Trust();
  for (const IssuerEntry& issuer : Issuers(trust->record())) issuers.insert(issuer.name);
  for (const MemberInfo& member : view->members) {
    if (member.is_self || member.state != MemberState::kAlive) continue;
    if (!issuers.contains(member.name) || member.claims->addresses.empty()) continue;
    addresses.insert(addresses.begin() + 1, member.claims->addresses.front());
  }
  return addresses;
}

// A token that has only its addresses.
absl::StatusOr<InviteToken> AddressedToken(const AgentEnv& env, const InviteParams& params) {
  InviteToken token;
  if (params.addresses.empty()) {
    token.addresses = params.group.empty() ? env.View()->advertised : IssuerAddresses(env);
    token.addresses.resize(std::min(token.addresses.size(), kTokenAddressesMax));
    if (token.addresses.empty()) return InvalidToken("this node has no advertised address");
  }
  if (params.addresses.size() > kTokenAddressesMax) {
    return InvalidToken(absl::StrCat("a token holds at most ", kTokenAddressesMax, " addresses"));
  }
  for (const std::string& text : params.addresses) {
    const absl::StatusOr<Endpoint> address = ParseEndpoint(text);
    if (address.ok() ? IsUnroutable(*address) : !IsTokenDnsName(text)) {
      return InvalidToken(
          "each address of a token must be a DNS name or a host's IP address, with a port");
    }
  }
  return params.addresses.empty() ? token : WithAddresses(token, params.addresses);
}

// The issuers that have not stored this node's record. This node is among them if it has not.
absl::StatusOr<UnconfirmedIssuers> ConfirmRecord(AgentEnv& env, const std::string& lines) {
  SOTTO_ASSIGN_OR_RETURN(RecordSpread spread, env.SpreadRecord(lines, kIssuersConfirmWithin));
  // Members fetch the lines that do not fit a query, and can confirm them only to a later one.
  if (!spread.differing.empty() && env.Sleep(kRecordFetchPause)) {
    SOTTO_ASSIGN_OR_RETURN(spread, env.SpreadRecord(lines, kIssuersConfirmWithin));
  }
  std::set<std::string> issuers;
  for (const IssuerEntry& issuer : PossibleIssuers(env.Trust()->record())) {
    issuers.insert(issuer.name);
  }
  const std::shared_ptr<const NodeView> view = env.View();
  for (const MemberInfo& member : view->members) {
    if (member.state == MemberState::kForgotten) issuers.erase(member.name);
  }
  for (const std::string& name : spread.stored) issuers.erase(name);
  return UnconfirmedIssuers(issuers.begin(), issuers.end());
}

std::vector<Invitations::GroupHost> GroupMembers(const AgentEnv& env) {
  if (env.Trust()->record().Entries(kGroupTokenKind).empty()) return {};
  const std::map<std::string, CertificateRef> certificates = env.MemberCertificates();
  const std::shared_ptr<const NodeView> view = env.View();
  std::vector<Invitations::GroupHost> hosts;
  for (const MemberInfo& member : view->members) {
    const auto used = certificates.find(member.name);
    if (member.state == MemberState::kForgotten || used == certificates.end()) continue;
    const Certificate& certificate = *used->second;
    GroupMark mark = GroupMarkOf(certificate);
    if (mark.group.empty()) continue;
    hosts.push_back(
        {std::move(mark.token),
         {member.name, KeyHashOf(certificate.PublicKeyDer()), AdmittedMs(certificate)}});
  }
  return hosts;
}

}  // namespace

absl::StatusOr<InviteToken> TokenDesk::Create(const InviteParams& params,
                                              const std::string& rule_line) {
  SOTTO_RETURN_IF_ERROR(CheckMayAdmit());
  SOTTO_ASSIGN_OR_RETURN(const Issuer issuer, Issuer::Require(state_dir_, env_.Tls().ca_pem));
  SOTTO_ASSIGN_OR_RETURN(InviteToken token, AddressedToken(env_, params));
  SOTTO_RETURN_IF_ERROR(CheckHostGroup(params, env_.Trust()->record()));
  if (params.group.empty()) {
    if (params.ephemeral_s != 0)
      return InvalidToken("only a group token can admit ephemeral hosts");
    const NameReport report = AskLastAdmission(env_, state_dir_, params.name);
    const int64_t created_ms =
        std::max(env_.UnixMs(), EarliestAdmissionMs(env_.Trust()->record(), params.name));
    SOTTO_ASSIGN_OR_RETURN(InviteToken own, invitations_.Add(params, token.addresses, env_.UnixS(),
                                                             created_ms, report));
    own.dns_names = std::move(token.dns_names);
    return own;
  }
  SOTTO_ASSIGN_OR_RETURN(const std::string line,
                         CreateGroupToken(*env_.Trust(), OwnNameIn(*env_.View()), issuer, params,
                                          env_.UnixMs(), &token));
  SOTTO_RETURN_IF_ERROR(env_.MergeRecord(rule_line + line));
  absl::Status status = Reconcile();
  // An issuer that does not confirm gets the token at its next TLS connection.
  if (status.ok()) status = ConfirmRecord(env_, rule_line + line).status();
  if (status.ok()) status = env_.View()->record_status;
  if (status.ok()) return token;
  // The record cannot drop the entry, and nobody will ever have this token.
  const auto revocation = GroupTokenRevocation(*env_.Trust(), issuer, TokenIdOf(token));
  if (revocation.ok()) PublishLines(env_, *revocation).IgnoreError();
  return status;
}

absl::StatusOr<std::vector<TokenInfo>> TokenDesk::List() {
  SOTTO_RETURN_IF_ERROR(Issuer::Require(state_dir_, env_.Tls().ca_pem).status());
  SOTTO_RETURN_IF_ERROR(Reconcile());
  SOTTO_ASSIGN_OR_RETURN(std::vector<TokenInfo> tokens, invitations_.List(env_.UnixS()));
  DescribeGroupTokens(env_.Trust()->record(), &tokens);
  return tokens;
}

absl::StatusOr<UnconfirmedIssuers> TokenDesk::Revoke(const std::string& id) {
  SOTTO_RETURN_IF_ERROR(Issuer::Require(state_dir_, env_.Tls().ca_pem).status());
  SOTTO_RETURN_IF_ERROR(Reconcile());
  SOTTO_ASSIGN_OR_RETURN(const bool is_known, invitations_.End(id, env_.UnixS()));
  if (!is_known) {
    return AdvisedError(
        absl::StatusCode::kNotFound, codes::kTokenUnknown,
        "this issuer has no token with that id; `sotto invite --list` shows the ids");
  }
  SOTTO_RETURN_IF_ERROR(Reconcile());
  DateRevocations(env_, state_dir_, invitations_).IgnoreError();
  const std::string line = env_.Trust()->record().LineOf(kGroupTokenKind, id);
  return line.empty() ? UnconfirmedIssuers() : ConfirmRecord(env_, line);
}

absl::StatusOr<size_t> TokenDesk::RevokeAll() {
  SOTTO_RETURN_IF_ERROR(Reconcile());
  SOTTO_ASSIGN_OR_RETURN(const size_t ended, invitations_.EndAll(env_.UnixS()));
  SOTTO_RETURN_IF_ERROR(Reconcile());
  return ended;
}

absl::StatusOr<RevokeAllOutcome> TokenDesk::RevokeAllAndConfirm() {
  RevokeAllOutcome outcome;
  SOTTO_ASSIGN_OR_RETURN(outcome.tokens, RevokeAll());
  SOTTO_RETURN_IF_ERROR(Issuer::Require(state_dir_, env_.Tls().ca_pem).status());
  // Another issuer may have group tokens that this node lacks. Comparing the records fetches them.
  for (int round = 0; round < kRevocationRoundsMax; ++round) {
    DateRevocations(env_, state_dir_, invitations_).IgnoreError();
    SOTTO_ASSIGN_OR_RETURN(outcome.unconfirmed, ConfirmRecord(env_, ""));
    SOTTO_ASSIGN_OR_RETURN(const size_t fetched, RevokeAll());
    if (fetched == 0) return outcome;
    outcome.tokens += fetched;
  }
  DateRevocations(env_, state_dir_, invitations_).IgnoreError();
  SOTTO_ASSIGN_OR_RETURN(outcome.unconfirmed, ConfirmRecord(env_, ""));
  return outcome;
}

absl::Status TokenDesk::RevokeLocal() {
  const int64_t now = env_.UnixS();
  SOTTO_ASSIGN_OR_RETURN(const std::vector<TokenInfo> tokens, invitations_.List(now));
  for (const TokenInfo& token : tokens) {
    if (!token.group.empty() || token.expires_unix_s <= now) continue;
    SOTTO_RETURN_IF_ERROR(invitations_.End(token.id, now).status());
  }
  return absl::OkStatus();
}

absl::Status TokenDesk::Reconcile() {
  const MutexLock lock(reconcile_mutex_);
  const absl::StatusOr<Issuer> issuer = Issuer::OpenTrusted(state_dir_, env_.Tls().ca_pem);
  if (issuer.ok()) {
    SOTTO_RETURN_IF_ERROR(CopyGroupTokens(env_.Trust()->record(), GroupMembers(env_), env_.UnixS(),
                                          *issuer, state_dir_, invitations_));
  }
  const TrustStoreRef trust = env_.Trust();
  SOTTO_ASSIGN_OR_RETURN(const std::vector<RecordEntry> missing,
                         invitations_.Reconcile(trust->record(), env_.UnixS()));
  if (!issuer.ok()) return absl::OkStatus();
  SOTTO_ASSIGN_OR_RETURN(const std::string updates,
                         GroupTokenUpdates(*trust, *issuer, env_.UnixMs(), invitations_));
  if (!updates.empty()) SOTTO_RETURN_IF_ERROR(PublishLines(env_, updates));
  // These tokens are revoked on disk. The entries only protect against a restore of that file, and
  // the next call tries again.
  std::string lines;
  for (const RecordEntry& entry : missing) {
    lines += issuer->SignEntry(trust->cluster(), entry).value_or("");
  }
  // The connection carries the record.
  if (!lines.empty() && env_.MergeRecord(lines).ok()) env_.SyncSoon({});
  return absl::OkStatus();
}

std::string TokenDesk::CaKeyStamp() const { return FileStamp(CaKeyPathIn(state_dir_)); }

std::string TokenDesk::ReconcileInputs() const {
  const TrustStoreRef trust = env_.Trust();
  // An issuer copies the group tokens, and notes the members that joined with them.
  const std::string ca_key = trust->record().Entries(kGroupTokenKind).empty() ? "" : CaKeyStamp();
  const std::string file = invitations_.Stamp();
  if (file.empty() && ca_key.empty()) return "no tokens";
  return absl::StrCat(trust->record().Digest(), " ", ca_key.empty() ? 0 : env_.View()->set_hash.low,
                      " ", ca_key, " ", file);
}

absl::StatusOr<RevokedTokens> TokenDesk::RevokeTokensOf(const std::string& name) {
  SOTTO_RETURN_IF_ERROR(Reconcile());
  return invitations_.RevokedFor(name);
}

absl::StatusOr<PemPair> TokenDesk::HostKey(const std::string& id) {
  if (id.empty()) return invitations_.HostKey();
  if (env_.Trust()->record().Find(kGroupTokenKind, id) == nullptr) return PemPair();
  SOTTO_ASSIGN_OR_RETURN(auto copies, invitations_.GroupCopies());
  if (copies[id].host_key.empty()) {
    SOTTO_RETURN_IF_ERROR(Reconcile());
    SOTTO_ASSIGN_OR_RETURN(copies, invitations_.GroupCopies());
  }
  const std::string& text = copies[id].host_key;
  const size_t split = std::min(text.find("-----BEGIN CERTIFICATE"), text.size());
  PemPair pair{text.substr(split), text.substr(0, split)};
  if (!pair.key_pem.empty() && pair.certificate_pem.empty()) {
    SOTTO_ASSIGN_OR_RETURN(pair.certificate_pem, CertificateForHostKey(pair.key_pem));
  }
  return pair;
}

}  // namespace sotto
