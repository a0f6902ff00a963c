#include "gossip/agent/enroll/group_tokens.h"

#include <unistd.h>

#include <algorithm>
#include <map>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "crypto/pki/ca_rotation.h"
#include "crypto/pki/ca_secret.h"
#include "crypto/pki/guest_channel.h"
#include "crypto/pki/limited_groups.h"
#include "crypto/secure_random.h"
#include "gossip/agent/certs/ephemeral_members.h"
#include "gossip/agent/certs/issuer_list.h"
#include "gossip/agent/enroll/invite.pb.h"
#include "gossip/base/clock.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

// An entry's version is its expiry times kRevisions plus its revision. A full record therefore
// drops the token that expires first, and a revocation wins over every other change.
constexpr int64_t kRevisions = 1'024;
constexpr int64_t kRevokedRevision = kRevisions - 1;
// 2200-01-01. Every issuer must choose the same expiry for a pre-shared token, because an entry
// with a later expiry would override a revocation.
constexpr int64_t kPresharedEndsUnixS = 7'258'118'400;

RecordEntry EntryOf(const invite::GroupToken& token) {
  const int64_t revision = token.revoked()
                               ? kRevokedRevision
                               : std::min<int64_t>(token.revision(), kRevokedRevision - 1);
  return {std::string(kGroupTokenKind), TokenIdOfHash(token.secret_hash()),
          token.ends_unix_s() * kRevisions + revision, token.SerializeAsString()};
}

std::vector<invite::GroupToken> TokensIn(const ClusterRecord& record) {
  std::vector<invite::GroupToken> tokens;
  for (const RecordEntry& entry : record.Entries(kGroupTokenKind)) {
    invite::GroupToken token;
    if (token.ParseFromString(entry.value) && IsValidClusterName(token.group()) &&
        TokenIdOfHash(token.secret_hash()) == entry.subject &&
        token.ends_unix_s() == entry.version / kRevisions) {
      tokens.push_back(std::move(token));
    }
  }
  return tokens;
}

absl::StatusOr<std::string> KeyIdOf(const Issuer& issuer) {
  SOTTO_ASSIGN_OR_RETURN(const CertificateRef ca,
                         Certificate::FromPem(issuer.authority().certificate_pem));
  return CaKeyId(*ca);
}

absl::Status SetHostKey(const Issuer& issuer, const std::string& host_key,
                        invite::GroupToken* token) {
  SOTTO_ASSIGN_OR_RETURN(*token->mutable_ca(), KeyIdOf(issuer));
  SOTTO_ASSIGN_OR_RETURN(
      *token->mutable_encrypted_host_key(),
      EncryptUnderCa(issuer.authority().key_pem, token->secret_hash(), host_key));
  return absl::OkStatus();
}

void MarkRevoked(invite::GroupToken* token) {
  token->set_revoked(true);
  token->clear_encrypted_host_key();  // so that the line fits into one query
  token->clear_ca();
  token->clear_revision();  // so that only their times decide between two revocations
}

// The value is the encoded size. The record prefers the longer encoding, and then the earlier time.
enum class RevocationTime : uint8_t { kProvisional = 7, kFinal = 8 };

void SetRevocationTime(RevocationTime kind, int64_t unix_ms, invite::GroupToken* token) {
  const uint64_t inverted = ~static_cast<uint64_t>(unix_ms);
  std::string bytes;
  for (int i = static_cast<int>(kind) - 1; i >= 0; --i) {
    bytes += static_cast<char>(inverted >> (8 * i));
  }
  token->set_inverted_revocation_time(bytes);
}

std::optional<int64_t> RevocationTimeOf(RevocationTime kind, const invite::GroupToken& token) {
  const std::string& bytes = token.inverted_revocation_time();
  if (!token.revoked() || bytes.size() != static_cast<size_t>(kind)) return std::nullopt;
  uint64_t unix_ms = 0;
  for (const char byte : bytes) unix_ms = (unix_ms << 8) | static_cast<uint8_t>(~byte);
  return static_cast<int64_t>(unix_ms);
}

std::map<std::string, int64_t> RevocationTimesIn(RevocationTime kind, const ClusterRecord& record) {
  std::map<std::string, int64_t> times;
  for (const invite::GroupToken& token : TokensIn(record)) {
    const std::optional<int64_t> unix_ms = RevocationTimeOf(kind, token);
    if (unix_ms) times[TokenIdOfHash(token.secret_hash())] = *unix_ms;
  }
  return times;
}

absl::Status CheckParams(const InviteParams& params) {
  if (DecodeGroup(params.group).requires_rule) {
    return AdvisedError(absl::StatusCode::kInvalidArgument, codes::kInvitationInvalid,
                        absl::StrCat("group names that end in ", std::string(kLimitedGroupSuffix),
                                     " are reserved. Choose another name"));
  }
  if (IsValidClusterName(params.group) && params.name.empty() && params.valid_s >= 1 &&
      params.valid_s <= kGroupTokenValidMaxS && params.ephemeral_s >= 0 &&
      params.ephemeral_s <= kEphemeralMaxS) {
    return absl::OkStatus();
  }
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kInvitationInvalid,
                    "a group token needs a group name of 1 to 40 characters from A-Z a-z 0-9 . _ - "
                    "and no node name. It is valid for at most 36500d, and ephemeral hosts are "
                    "forgotten after at most 1d");
}

// A full record drops its lowest entry. That must be neither the new token nor a valid one.
absl::Status CheckRoom(const ClusterRecord& record, int64_t ends_unix_s, int64_t now_unix_s) {
  const std::vector<RecordEntry> entries = record.Entries(kGroupTokenKind);
  if (entries.size() < ClusterRecord::kEntriesPerKindMax) return absl::OkStatus();
  const RecordEntry& first = *std::ranges::min_element(entries, {}, &RecordEntry::version);
  const int64_t first_ends_s = first.version / kRevisions;
  const bool is_over = first_ends_s <= now_unix_s || first.version % kRevisions == kRevokedRevision;
  if (is_over && first_ends_s < ends_unix_s) return absl::OkStatus();
  return CodedError(
      absl::StatusCode::kResourceExhausted, codes::kInvitationsFull,
      absl::StrCat("the cluster has ", entries.size(), " unexpired group tokens. Revoke ",
                   first.subject, ", which expires first, and create a token that outlasts it"));
}

}  // namespace

absl::StatusOr<std::string> CreateGroupToken(const TrustStore& trust, const std::string& creator,
                                             const Issuer& issuer, const InviteParams& params,
                                             int64_t now_unix_ms, InviteToken* token) {
  SOTTO_RETURN_IF_ERROR(CheckParams(params));
  const int64_t now_s = now_unix_ms / 1'000;
  SOTTO_RETURN_IF_ERROR(CheckRoom(trust.record(), now_s + params.valid_s, now_s));
  // Hosts check only the key of this certificate. Ed25519 keeps the entry within its size limit.
  SOTTO_ASSIGN_OR_RETURN(const PemPair pair,
                         CreateAuthority("guests", SigningKeyKind::kEd25519, now_s));
  const WipedText host_key = pair.key_pem + pair.certificate_pem;
  token->is_for_group = true;
  SOTTO_ASSIGN_OR_RETURN(token->host_key, HostKeyOf(pair));
  SOTTO_RETURN_IF_ERROR(FillRandom(token->secret));
  invite::GroupToken entry;
  entry.set_secret_hash(SecretHashOf(*token));
  const bool is_limited = !params.allow.empty() || HasGroupRule(trust.record(), params.group);
  entry.set_group(EncodeGroup({params.group, is_limited}));
  entry.set_created_unix_ms(now_unix_ms);
  entry.set_ends_unix_s(now_s + params.valid_s);
  entry.set_ephemeral_s(params.ephemeral_s);
  entry.set_created_by(creator);
  entry.set_address(token->dns_names.empty() ? ToString(token->addresses.front())
                                             : token->dns_names.front());
  SOTTO_RETURN_IF_ERROR(SetHostKey(issuer, host_key, &entry));
  return issuer.SignEntry(trust.cluster(), EntryOf(entry));
}

absl::StatusOr<std::string> PresharedTokenLine(const Issuer& issuer,
                                               const CertificateIdentity& self,
                                               const PresharedToken& token) {
  invite::GroupToken entry;
  entry.set_secret_hash(SecretHashOf(token.token()));
  entry.set_group(token.mark().group);
  entry.set_created_unix_ms(UnixMillis());
  entry.set_ends_unix_s(kPresharedEndsUnixS);
  entry.set_ephemeral_s(token.mark().ephemeral_s);
  entry.set_created_by(self.name);
  entry.set_preshared(true);
  entry.set_for_issuers(token.role() == JoinRole::kIssuer);
  SOTTO_RETURN_IF_ERROR(SetHostKey(issuer, token.host_key().key_pem, &entry));
  return issuer.SignEntry(self.cluster, EntryOf(entry));
}

std::optional<JoinRole> PresharedRoleOf(const ClusterRecord& record, const std::string& id) {
  const RecordEntry* entry = record.Find(kGroupTokenKind, id);
  invite::GroupToken token;
  if (entry == nullptr || !token.ParseFromString(entry->value) || !token.preshared()) {
    return std::nullopt;
  }
  return token.for_issuers() ? JoinRole::kIssuer : JoinRole::kMember;
}

absl::Status CopyGroupTokens(const ClusterRecord& record,
                             const std::vector<Invitations::GroupHost>& members, int64_t now_unix_s,
                             const Issuer& issuer, const std::string& state_dir,
                             Invitations& invitations) {
  const std::vector<invite::GroupToken> tokens = TokensIn(record);
  const auto decrypt = [&issuer](const invite::GroupToken& token) {
    const absl::StatusOr<SecretBytes> key =
        DecryptUnderCa(issuer.authority().key_pem, token.secret_hash(), token.encrypted_host_key());
    return key.ok() ? std::string(key->view().begin(), key->view().end()) : std::string();
  };
  SOTTO_ASSIGN_OR_RETURN(const std::vector<std::string> dropped,
                         invitations.CopyGroupTokens(tokens, decrypt, members, now_unix_s));
  for (const std::string& name : dropped) {
    const CertificateRef issued = issuer.LastIssued(name);
    if (issued == nullptr || GroupMarkOf(*issued).ephemeral_s == 0) continue;
    unlink(absl::StrCat(AuthorityFolderIn(state_dir), "/", name, ".crt").c_str());
  }
  return absl::OkStatus();
}

absl::StatusOr<std::string> GroupTokenUpdates(const TrustStore& trust, const Issuer& issuer,
                                              int64_t now_unix_ms, Invitations& invitations) {
  std::vector<invite::GroupToken> tokens = TokensIn(trust.record());
  if (tokens.empty()) return "";
  SOTTO_ASSIGN_OR_RETURN(auto copies, invitations.GroupCopies());
  SOTTO_ASSIGN_OR_RETURN(const std::string own_ca, KeyIdOf(issuer));
  // An issuer that still has the old CA must not undo the work of one that has the new CA.
  const bool has_newest_ca = own_ca == CaKeyId(*NewestCa(trust));
  std::string lines;
  for (invite::GroupToken& token : tokens) {
    const Invitations::GroupCopy& copy = copies[TokenIdOfHash(token.secret_hash())];
    if (token.revoked()) continue;
    if (copy.is_revoked) {
      MarkRevoked(&token);
      SetRevocationTime(RevocationTime::kProvisional, now_unix_ms, &token);
    } else if (has_newest_ca && token.ca() != own_ca && !copy.host_key.empty()) {
      SOTTO_RETURN_IF_ERROR(SetHostKey(issuer, copy.host_key, &token));
      token.set_revision(token.revision() + 1);
    } else {
      continue;
    }
    SOTTO_ASSIGN_OR_RETURN(const std::string line,
                           issuer.SignEntry(trust.cluster(), EntryOf(token)));
    lines += line;
  }
  return lines;
}

absl::StatusOr<std::string> GroupTokenRevocation(const TrustStore& trust, const Issuer& issuer,
                                                 const std::string& id) {
  for (invite::GroupToken& token : TokensIn(trust.record())) {
    if (TokenIdOfHash(token.secret_hash()) != id) continue;
    MarkRevoked(&token);
    return issuer.SignEntry(trust.cluster(), EntryOf(token));
  }
  return "";
}

std::map<std::string, int64_t> TokenRevocationTimes(const ClusterRecord& record) {
  return RevocationTimesIn(RevocationTime::kFinal, record);
}

std::map<std::string, int64_t> ProvisionalRevocationTimes(const ClusterRecord& record) {
  return RevocationTimesIn(RevocationTime::kProvisional, record);
}

absl::StatusOr<std::string> FinalRevocations(const TrustStore& trust, const Issuer& issuer,
                                             const std::map<std::string, int64_t>& times) {
  std::string lines;
  for (invite::GroupToken& token : TokensIn(trust.record())) {
    const auto time = times.find(TokenIdOfHash(token.secret_hash()));
    if (time == times.end() || !RevocationTimeOf(RevocationTime::kProvisional, token)) continue;
    SetRevocationTime(RevocationTime::kFinal, time->second, &token);
    SOTTO_ASSIGN_OR_RETURN(const std::string line,
                           issuer.SignEntry(trust.cluster(), EntryOf(token)));
    lines += line;
  }
  return lines;
}

bool HasTokenOfGroup(const ClusterRecord& record, const std::string& group) {
  return std::ranges::any_of(TokensIn(record), [&](const invite::GroupToken& token) {
    return DecodeGroup(token.group()).name == group;
  });
}

int64_t LongestEphemeralDelay(const ClusterRecord& record) {
  int64_t longest_s = 0;
  for (const invite::GroupToken& token : TokensIn(record)) {
    longest_s = std::max<int64_t>(longest_s, token.ephemeral_s());
  }
  return longest_s;
}

void DescribeGroupTokens(const ClusterRecord& record, std::vector<TokenInfo>* tokens) {
  for (TokenInfo& token : *tokens) {
    const RecordEntry* entry = record.Find(kGroupTokenKind, token.id);
    invite::GroupToken stored;
    if (entry == nullptr || !stored.ParseFromString(entry->value)) continue;
    token.created_by = stored.created_by();
    token.address = stored.address();
  }
}

}  // namespace sotto
