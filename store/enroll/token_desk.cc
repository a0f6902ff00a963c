#include "store/enroll/token_desk.h"

#include <algorithm>
#include <chrono>
#include <memory>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/clock.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/endpoint_text.h"
#include "gossip/base/status_macros.h"
#include "gossip/node/spread_record.h"
#include "store/certificates/ephemeral_members.h"
#include "store/certificates/issuer.h"
#include "store/certificates/issuer_list.h"
#include "store/enroll/admission_entries.h"
#include "store/enroll/group_tokens.h"
#include "store/enroll/preshared_token.h"
#include "store/enroll/replacement.h"
#include "store/files/file_rules.h"

namespace sotto {
namespace {

constexpr std::chrono::milliseconds kConfirmWithin{1'500};

absl::Status Invalid(const std::string& message) {
  return CodedError(absl::StatusCode::kInvalidArgument, "INVITATION_INVALID", message);
}

// This node's first address, those of the other live issuers, then its other addresses.
std::vector<Endpoint> IssuerAddresses(const Node& node) {
  const std::shared_ptr<const NodeView> view = node.View();
  std::vector<Endpoint> addresses = view->advertised;
  if (addresses.empty()) return addresses;
  std::set<std::string> issuers;
  for (const IssuerEntry& issuer : Issuers(node.Trust()->record())) issuers.insert(issuer.name);
  for (const MemberInfo& member : view->members) {
    if (member.is_self || member.state != MemberState::kAlive) continue;
    if (!issuers.contains(member.name) || member.claims->addresses.empty()) continue;
    addresses.insert(addresses.begin() + 1, member.claims->addresses.front());
  }
  return addresses;
}

// A token that has only its addresses.
absl::StatusOr<InviteToken> AddressedToken(const Node& node, const InviteParams& params) {
  InviteToken token;
  if (params.addresses.empty()) {
    token.addresses = params.group.empty() ? node.View()->advertised : IssuerAddresses(node);
    token.addresses.resize(std::min(token.addresses.size(), kTokenAddressesMax));
    if (token.addresses.empty()) return Invalid("this node has no advertised address");
  }
  if (params.addresses.size() > kTokenAddressesMax) {
    return Invalid(absl::StrCat("a token holds at most ", kTokenAddressesMax, " addresses"));
  }
  for (const std::string& text : params.addresses) {
    const absl::StatusOr<Endpoint> address = ParseEndpoint(text);
    if (address.ok() ? IsUnroutable(*address) : !IsTokenDnsName(text)) {
      return Invalid(
          "each address of a token must be a DNS name or a host's IP address, with a port");
    }
    if (address.ok()) {
      token.addresses.push_back(*address);
    } else {
      token.dns_names.push_back(text);
    }
  }
  return token;
}

// The issuers that have not stored this node's record. This node is among them if it has not.
absl::StatusOr<UnconfirmedIssuers> ConfirmRecord(Node& node, const std::string& lines) {
  SOTTO_ASSIGN_OR_RETURN(const RecordSpread spread, SpreadRecord(node, lines, kConfirmWithin));
  std::set<std::string> issuers;
  for (const IssuerEntry& issuer : Issuers(node.Trust()->record())) issuers.insert(issuer.name);
  const std::shared_ptr<const NodeView> view = node.View();
  for (const MemberInfo& member : view->members) {
    if (member.state == MemberState::kForgotten) issuers.erase(member.name);
  }
  for (const std::string& name : spread.stored) issuers.erase(name);
  return UnconfirmedIssuers(issuers.begin(), issuers.end());
}

}  // namespace

absl::StatusOr<InviteToken> TokenDesk::Create(Node& node, const InviteParams& params) {
  SOTTO_ASSIGN_OR_RETURN(const Issuer issuer, Issuer::Require(state_dir_, node.Tls().ca_pem));
  SOTTO_ASSIGN_OR_RETURN(InviteToken token, AddressedToken(node, params));
  if (params.group.empty()) {
    if (params.ephemeral_s != 0) return Invalid("only a group token can admit ephemeral hosts");
    const int64_t created_ms =
        std::max(UnixMillis(), EarliestAdmissionMs(node.Trust()->record(), params.name));
    SOTTO_ASSIGN_OR_RETURN(InviteToken own,
                           invitations_.Add(params, token.addresses, UnixSeconds(), created_ms));
    own.dns_names = std::move(token.dns_names);
    return own;
  }
  SOTTO_ASSIGN_OR_RETURN(const std::string line, CreateGroupToken(node, issuer, params, &token));
  SOTTO_RETURN_IF_ERROR(node.MergeRecord(line));
  absl::Status status = Reconcile(node);
  // An issuer that does not confirm gets the token at its next TLS connection.
  if (status.ok()) status = ConfirmRecord(node, line).status();
  if (status.ok()) status = node.View()->record_status;
  if (status.ok()) return token;
  // The record cannot drop the entry, and nobody will ever have this token.
  const auto revocation = GroupTokenRevocation(*node.Trust(), issuer, TokenIdOf(token));
  if (revocation.ok()) PublishLines(node, *revocation).IgnoreError();
  return status;
}

absl::StatusOr<std::vector<TokenInfo>> TokenDesk::List(Node& node) {
  SOTTO_RETURN_IF_ERROR(Issuer::Require(state_dir_, node.Tls().ca_pem).status());
  SOTTO_RETURN_IF_ERROR(Reconcile(node));
  SOTTO_ASSIGN_OR_RETURN(std::vector<TokenInfo> tokens, invitations_.List(UnixSeconds()));
  DescribeGroupTokens(node.Trust()->record(), &tokens);
  return tokens;
}

absl::StatusOr<UnconfirmedIssuers> TokenDesk::Revoke(Node& node, const std::string& id) {
  SOTTO_RETURN_IF_ERROR(Issuer::Require(state_dir_, node.Tls().ca_pem).status());
  SOTTO_RETURN_IF_ERROR(Reconcile(node));
  SOTTO_ASSIGN_OR_RETURN(const bool is_known, invitations_.End(id, UnixSeconds()));
  if (!is_known) {
    return CodedError(absl::StatusCode::kNotFound, "TOKEN_UNKNOWN",
                      "this issuer has no token with that id; `sotto invite --list` shows the ids");
  }
  SOTTO_RETURN_IF_ERROR(Reconcile(node));
  const std::string line = node.Trust()->record().LineOf(kGroupTokenKind, id);
  return line.empty() ? UnconfirmedIssuers() : ConfirmRecord(node, line);
}

absl::StatusOr<size_t> TokenDesk::RevokeAll(Node& node) {
  SOTTO_RETURN_IF_ERROR(Reconcile(node));
  SOTTO_ASSIGN_OR_RETURN(const size_t ended, invitations_.EndAll(UnixSeconds()));
  SOTTO_RETURN_IF_ERROR(Reconcile(node));
  return ended;
}

absl::Status TokenDesk::Reconcile(Node& node) {
  const std::lock_guard lock(reconcile_mutex_);
  const absl::StatusOr<Issuer> issuer = Issuer::OpenTrusted(state_dir_, node.Tls().ca_pem);
  if (issuer.ok()) SOTTO_RETURN_IF_ERROR(CopyGroupTokens(node, *issuer, state_dir_, invitations_));
  const TrustStoreRef trust = node.Trust();
  SOTTO_ASSIGN_OR_RETURN(const std::vector<RecordEntry> missing,
                         invitations_.Reconcile(trust->record(), UnixSeconds()));
  if (!issuer.ok()) return absl::OkStatus();
  SOTTO_ASSIGN_OR_RETURN(const std::string updates,
                         GroupTokenUpdates(*trust, *issuer, invitations_));
  if (!updates.empty()) SOTTO_RETURN_IF_ERROR(PublishLines(node, updates));
  // These tokens are revoked on disk. The entries only protect against a restore of that file, and
  // the next call tries again.
  std::string lines;
  for (const RecordEntry& entry : missing) {
    lines += issuer->SignEntry(trust->cluster(), entry).value_or("");
  }
  // The connection carries the record.
  if (!lines.empty() && node.MergeRecord(lines).ok()) node.SeekKeys();
  return absl::OkStatus();
}

absl::StatusOr<PemPair> TokenDesk::GroupHostKey(Node& node, const std::string& id) {
  if (node.Trust()->record().Find(kGroupTokenKind, id) == nullptr) return PemPair();
  SOTTO_ASSIGN_OR_RETURN(auto copies, invitations_.GroupCopies());
  if (copies[id].host_key.empty()) {
    SOTTO_RETURN_IF_ERROR(Reconcile(node));
    SOTTO_ASSIGN_OR_RETURN(copies, invitations_.GroupCopies());
  }
  const std::string& text = copies[id].host_key;
  const size_t split = std::min(text.find("-----BEGIN CERTIFICATE"), text.size());
  PemPair pair{text.substr(split), text.substr(0, split)};
  for (auto& [other, copy] : copies) WipeText(&copy.host_key);
  if (!pair.key_pem.empty() && pair.certificate_pem.empty()) {
    SOTTO_ASSIGN_OR_RETURN(pair.certificate_pem, CertificateForHostKey(pair.key_pem));
  }
  return pair;
}

}  // namespace sotto
