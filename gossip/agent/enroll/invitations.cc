#include "gossip/agent/enroll/invitations.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "crypto/pki/admission_entries.h"
#include "crypto/pki/guest_channel.h"
#include "crypto/pki/limited_groups.h"
#include "crypto/secure_random.h"
#include "crypto/sha256.h"
#include "gossip/agent/enroll/invite.pb.h"
#include "gossip/base/bytes.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/file_info.h"
#include "store/files/file_rules.h"
#include "store/files/state_directory.h"

namespace sotto {
namespace {

// The certificate that the issuer presents to joining hosts effectively never expires.
constexpr int64_t kHostKeyValidS = 100 * 365 * 86'400LL;
// An expired token is kept this long, so that it is reported as expired instead of unknown.
constexpr int64_t kRememberedS = 30 * 86'400;
// Above this size, all expired tokens are dropped. Valid tokens alone stay far below kBookBytesMax,
// even when fully used.
constexpr size_t kLongBookBytes = size_t{4} << 20;
constexpr size_t kBookBytesMax = size_t{64} << 20;
constexpr size_t kHashBytes = 32;

// The file ends with the book's hash. A truncated book could otherwise parse, and lose some uses.
bool DecodeBook(std::string_view file, invite::InvitationBook* book) {
  const std::string_view bytes = file.substr(0, file.size() - std::min(file.size(), kHashBytes));
  return file.substr(bytes.size()) == Sha256Bytes(bytes) &&
         book->ParseFromArray(bytes.data(), static_cast<int>(bytes.size()));
}

WipedText EncodeBook(const invite::InvitationBook& book) {
  WipedText bytes = book.SerializeAsString();
  bytes += Sha256Bytes(bytes);
  return bytes;
}

// Returns an empty book if there is no file.
absl::StatusOr<invite::InvitationBook> ReadBook(const StateDirectory& directory) {
  const std::string path = directory.PathOf(StateFile::kInvitations);
  invite::InvitationBook book;
  const absl::StatusOr<SecretBytes> read = ReadSecretFile(path, {.bytes_max = kBookBytesMax});
  if (ErrorCode(read.status()) == codes::kFileMissing) return book;
  SOTTO_RETURN_IF_ERROR(read.status());
  const std::string_view file(reinterpret_cast<const char*>(read->view().data()), read->size());
  if (!DecodeBook(file, &book)) {
    return AdvisedError(absl::StatusCode::kFailedPrecondition, codes::kInvitationsCorrupt,
                        path +
                            " is corrupt, so this node accepts no join token. Delete the file "
                            "and create new tokens with `sotto invite`");
  }
  return book;
}

absl::Status WriteBook(const StateDirectory& directory, const invite::InvitationBook& book) {
  return directory.WriteBytes(StateFile::kInvitations, EncodeBook(book));
}

void DropOld(invite::InvitationBook* book, int64_t now_unix_s) {
  const int64_t remembered = book->ByteSizeLong() > kLongBookBytes ? 0 : kRememberedS;
  auto* all = book->mutable_invitations();
  all->erase(std::remove_if(all->begin(), all->end(),
                            [&](const invite::Invitation& one) {
                              return one.group().empty() &&
                                     one.ends_unix_s() + remembered < now_unix_s;
                            }),
             all->end());
}

// If the clock went back, restarts the lifetime of tokens that are now dated in the future, so that
// the jump is not added to it. Returns true if the book changed.
bool FollowClock(invite::InvitationBook* book, int64_t now_unix_s) {
  bool has_changed = false;
  for (invite::Invitation& one : *book->mutable_invitations()) {
    const int64_t back = one.created_unix_s() - now_unix_s;
    if (back <= 0 || !one.group().empty()) continue;
    one.set_created_unix_s(now_unix_s);
    one.set_ends_unix_s(one.ends_unix_s() - back);
    has_changed = true;
  }
  return has_changed;
}

absl::Status AddHostKey(invite::InvitationBook* book, int64_t now_unix_s) {
  if (!book->host_key().empty()) return absl::OkStatus();
  // Any self-signed certificate works, because joining hosts check only its key.
  SOTTO_ASSIGN_OR_RETURN(
      PemPair pair, CreateAuthority("guests", SigningKeyKind::kP256, now_unix_s, kHostKeyValidS));
  book->set_host_certificate(std::move(pair.certificate_pem));
  book->set_host_key(std::move(pair.key_pem));
  return absl::OkStatus();
}

absl::Status TokenRefused(std::string_view code, std::string_view message) {
  return CodedError(absl::StatusCode::kPermissionDenied, code, message);
}

invite::Invitation::Guest* FindGuest(invite::Invitation* invitation,
                                     const Invitations::Guest& guest) {
  for (invite::Invitation::Guest& one : *invitation->mutable_guests()) {
    if (one.name() == guest.name && one.key_hash() == guest.key_hash) return &one;
  }
  return nullptr;
}

bool IsOpen(const invite::Invitation& invitation, int64_t now_unix_s) {
  return invitation.revoked_ends_unix_s() == 0 && invitation.ends_unix_s() > now_unix_s;
}

bool IsUsedUp(const invite::Invitation& invitation) {
  return invitation.group().empty() &&
         static_cast<uint32_t>(invitation.guests_size()) >= invitation.uses();
}

// Whether the two share their hosts' names: they are one token, or tokens of one group.
bool ShareNames(const invite::Invitation& a, const invite::Invitation& b) {
  return &a == &b ||
         (!a.group().empty() && DecodeGroup(a.group()).name == DecodeGroup(b.group()).name);
}

// Returns false if the token was already expired or revoked.
bool Revoke(invite::Invitation* invitation, const std::string& evicted, int64_t now_unix_s) {
  if (!IsOpen(*invitation, now_unix_s)) return false;
  invitation->set_revoked_ends_unix_s(invitation->ends_unix_s());
  invitation->set_revoked_for(evicted);
  invitation->set_ends_unix_s(now_unix_s);
  return true;
}

int64_t CreatedMs(const invite::Invitation& invitation) {
  return std::max(invitation.created_unix_ms(), invitation.created_unix_s() * 1'000);
}

// Returns whether the invitation changed.
bool ApplyRecord(const ClusterRecord& record, invite::Invitation* invitation, int64_t now_unix_s) {
  const int64_t created_ms = CreatedMs(*invitation);
  bool changed = false;
  if (const RecordEntry* entry = FindRevokedToken(record, invitation->secret_hash())) {
    changed = Revoke(invitation, entry->value, now_unix_s);
  }
  if (!invitation->name().empty() && created_ms <= EvictedUntilMs(record, invitation->name())) {
    changed = Revoke(invitation, invitation->name(), now_unix_s) || changed;
  }
  for (invite::Invitation::Guest& guest : *invitation->mutable_guests()) {
    const int64_t admitted_ms =
        guest.admitted_unix_ms() > 0 ? guest.admitted_unix_ms() : created_ms;
    if (admitted_ms > record.evictions().UntilMs(guest.name())) continue;
    // The host cannot repeat its request any more, and it still counts against the token's limit.
    changed = changed || !guest.key_hash().empty();
    guest.clear_key_hash();
    if (admitted_ms > EvictedUntilMs(record, guest.name())) continue;
    Revoke(invitation, guest.name(), now_unix_s);
    guest.set_evicted_name(guest.name());
    guest.clear_name();
    changed = true;
  }
  return changed;
}

// Finds the invitation for `secret`, and checks that it admits the guest.
absl::StatusOr<invite::Invitation*> Find(invite::InvitationBook* book, std::string_view secret,
                                         const Invitations::Guest& guest, int64_t now_unix_s) {
  const std::string hash = Sha256Bytes(secret);
  // Compare hashes, so that the timing reveals nothing about the secret.
  auto* all = book->mutable_invitations();
  const auto found = std::find_if(all->begin(), all->end(),
                                  [&](const auto& one) { return one.secret_hash() == hash; });
  if (found == all->end()) {
    return TokenRefused(codes::kTokenUnknown, "the inviting host does not recognize this token");
  }
  if (found->revoked_ends_unix_s() != 0)
    return TokenRefused(codes::kTokenEnded, "the token was revoked");
  if (now_unix_s >= found->ends_unix_s()) {
    return TokenRefused(codes::kTokenEnded,
                        absl::StrCat("the token expired ", (now_unix_s - found->ends_unix_s()) / 60,
                                     " minutes ago"));
  }
  if (!found->name().empty() && found->name() != guest.name) {
    return TokenRefused(
        codes::kTokenOtherName,
        absl::StrCat("the token was issued for ", found->name(), ", not for ", guest.name));
  }
  if (FindGuest(&*found, guest) != nullptr) return &*found;
  if (IsUsedUp(*found)) {
    return TokenRefused(codes::kTokenUsedUp, absl::StrCat("the token is valid for ", found->uses(),
                                                          found->uses() == 1 ? " host" : " hosts",
                                                          " and has been used up"));
  }
  const bool is_taken = std::any_of(all->begin(), all->end(), [&](const auto& one) {
    return std::any_of(one.guests().begin(), one.guests().end(), [&](const auto& other) {
      return other.name() == guest.name && other.key_hash() != guest.key_hash;
    });
  });
  if (is_taken && found->name().empty() && !guest.reuses_name) {
    return TokenRefused(codes::kNameTaken,
                        absl::StrCat("another host has already joined as ", guest.name));
  }
  return &*found;
}

// Drops the earlier hosts of this name. They still count against a token's limit.
void ReleaseName(invite::InvitationBook* book, const invite::Invitation& token,
                 const std::string& name) {
  for (invite::Invitation& one : *book->mutable_invitations()) {
    if (!ShareNames(one, token)) continue;
    for (int i = one.guests_size() - 1; i >= 0; --i) {
      if (one.guests(i).name() != name) continue;
      if (one.group().empty()) {
        one.mutable_guests(i)->Clear();
      } else {
        one.mutable_guests()->DeleteSubrange(i, 1);
      }
    }
  }
}

void SetGuest(const Invitations::Guest& guest, invite::Invitation::Guest* stored) {
  stored->set_admitted_unix_ms(guest.admitted_ms);
  stored->set_name(guest.name);
  stored->set_key_hash(guest.key_hash);
}

GroupMark MarkOfToken(const invite::Invitation& token) {
  if (token.group().empty()) return {};
  const MemberGroup group = DecodeGroup(token.group());
  return {group.name, TokenIdOfHash(token.secret_hash()), token.ephemeral_s(), group.requires_rule};
}

// Returns the copies by token id.
std::map<std::string, invite::Invitation*> AddCopies(
    invite::InvitationBook* book, const std::vector<invite::GroupToken>& tokens,
    const std::function<std::string(const invite::GroupToken&)>& decrypt, int64_t now_unix_s) {
  std::set<std::string> hashes;
  for (const invite::GroupToken& token : tokens) hashes.insert(token.secret_hash());
  std::map<std::string, invite::Invitation*> copies;
  for (int i = book->invitations_size() - 1; i >= 0; --i) {
    invite::Invitation* one = book->mutable_invitations(i);
    if (one->group().empty()) continue;
    if (hashes.contains(one->secret_hash())) {
      copies[TokenIdOfHash(one->secret_hash())] = one;
    } else {
      book->mutable_invitations()->DeleteSubrange(i, 1);
    }
  }
  for (const invite::GroupToken& token : tokens) {
    invite::Invitation*& copy = copies[TokenIdOfHash(token.secret_hash())];
    if (copy == nullptr) {
      copy = book->add_invitations();
      copy->set_secret_hash(token.secret_hash());
      copy->set_group(token.group());
      copy->set_created_unix_s(token.created_unix_ms() / 1'000);
      copy->set_created_unix_ms(token.created_unix_ms());
      copy->set_ends_unix_s(token.ends_unix_s());
      copy->set_ephemeral_s(token.ephemeral_s());
    }
    if (copy->host_key().empty()) copy->set_host_key(decrypt(token));
    // Also if this host's clock says that the token has expired.
    if (token.revoked()) Revoke(copy, "", std::min(now_unix_s, token.ends_unix_s() - 1));
  }
  return copies;
}

void NoteGroupHosts(invite::InvitationBook* book,
                    const std::map<std::string, invite::Invitation*>& copies,
                    const std::vector<Invitations::GroupHost>& members) {
  std::map<std::string, int64_t> admitted_ms;
  for (const auto& [id, copy] : copies) {
    for (const invite::Invitation::Guest& guest : copy->guests()) {
      admitted_ms[guest.name()] = std::max(admitted_ms[guest.name()], guest.admitted_unix_ms());
    }
  }
  for (const auto& [id, guest] : members) {
    const auto copy = copies.find(id);
    if (copy == copies.end() || admitted_ms[guest.name] >= guest.admitted_ms) continue;
    if (admitted_ms[guest.name] > 0) ReleaseName(book, *copy->second, guest.name);
    SetGuest(guest, copy->second->add_guests());
  }
}

// Drops the oldest guests that are not members, and returns their names.
std::vector<std::string> DropOldGroupHosts(invite::InvitationBook* book,
                                           const std::map<std::string, invite::Invitation*>& copies,
                                           const std::vector<Invitations::GroupHost>& members) {
  size_t count = 0;
  for (const auto& [id, copy] : copies) count += static_cast<size_t>(copy->guests_size());
  if (count <= Invitations::kGroupHostsMax) return {};
  std::set<std::string> kept;
  for (const Invitations::GroupHost& member : members) kept.insert(member.guest.name);
  std::multimap<int64_t, std::pair<const invite::Invitation*, std::string>> by_age;
  for (const auto& [id, copy] : copies) {
    for (const invite::Invitation::Guest& guest : copy->guests()) {
      if (kept.contains(guest.name())) continue;
      by_age.insert({guest.admitted_unix_ms(), {copy, guest.name()}});
    }
  }
  std::vector<std::string> names;
  for (const auto& [admitted_ms, host] : by_age) {
    if (count-- <= Invitations::kGroupHostsMax) break;
    ReleaseName(book, *host.first, host.second);
    names.push_back(host.second);
  }
  return names;
}

// Whether the book shows that the evicted hosts of this name did not join with `token`. A group
// token lists only a name's last host, so an earlier host may have used any older group token.
bool EvictedHostsUsedOtherTokens(const invite::InvitationBook& book,
                                 const invite::Invitation& token, const std::string& name) {
  bool is_known = false;
  for (const invite::Invitation& one : book.invitations()) {
    for (const invite::Invitation::Guest& guest : one.guests()) {
      if (guest.evicted_name() != name) continue;
      if (!token.group().empty() && CreatedMs(token) <= guest.admitted_unix_ms()) return false;
      is_known = true;
    }
  }
  return is_known;
}

std::string StateOf(const invite::Invitation& invitation, int64_t now_unix_s) {
  if (invitation.revoked_ends_unix_s() != 0) return "revoked";
  if (!IsOpen(invitation, now_unix_s)) return "expired";
  return IsUsedUp(invitation) ? "used_up" : "valid";
}

TokenInfo TokenInfoOf(const invite::Invitation& one, int64_t now_unix_s) {
  TokenInfo token;
  token.id = TokenIdOfHash(one.secret_hash());
  token.group = DecodeGroup(one.group()).name;
  token.name = one.name();
  token.state = StateOf(one, now_unix_s);
  token.created_unix_s = one.created_unix_s();
  token.expires_unix_s = std::max(one.ends_unix_s(), one.revoked_ends_unix_s());
  token.ephemeral_s = one.ephemeral_s();
  token.uses = one.uses();
  token.hosts = static_cast<size_t>(one.guests_size());
  return token;
}

}  // namespace

Invitations::Invitations(std::string state_dir) : directory_(std::move(state_dir)) {}

std::optional<Invitations::Restored> Invitations::Restore(std::string_view file,
                                                          int64_t now_unix_s) {
  invite::InvitationBook book;
  if (!DecodeBook(file, &book)) return std::nullopt;
  Restored restored;
  for (invite::Invitation& one : *book.mutable_invitations()) {
    const TokenInfo token = TokenInfoOf(one, now_unix_s);
    if (token.state == "valid") {
      (one.group().empty() ? restored.revoked : restored.group_tokens).push_back(token);
    }
    // Also if it has expired, because this host's clock may be ahead.
    if (one.group().empty()) Revoke(&one, "", one.ends_unix_s() - 1);
  }
  restored.file = EncodeBook(book);
  return restored;
}

absl::StatusOr<InviteToken> Invitations::Add(const InviteParams& params,
                                             std::vector<Endpoint> addresses, int64_t now_unix_s,
                                             int64_t created_unix_ms, const NameReport& report) {
  if (params.uses < 1 || params.uses > kUsesMax || params.valid_s < 1 ||
      (addresses.empty() && params.addresses.empty()) ||
      (!params.name.empty() && !IsValidMemberName(params.name))) {
    return CodedError(absl::StatusCode::kInvalidArgument, codes::kInvitationInvalid,
                      absl::StrCat("cannot create the join token: it needs 1 to ", kUsesMax,
                                   " hosts, a positive lifetime, a valid node name or none, and an "
                                   "advertised address on this node"));
  }
  const MutexLock lock(mutex_);
  SOTTO_ASSIGN_OR_RETURN(invite::InvitationBook book, ReadBook(directory_));
  FollowClock(&book, now_unix_s);
  DropOld(&book, now_unix_s);
  const auto open = std::count_if(
      book.invitations().begin(), book.invitations().end(),
      [&](const auto& one) { return one.group().empty() && IsOpen(one, now_unix_s); });
  if (static_cast<size_t>(open) >= kOpenMax) {
    return CodedError(absl::StatusCode::kResourceExhausted, codes::kInvitationsFull,
                      absl::StrCat("this node already has ", open, " unexpired tokens"));
  }
  SOTTO_RETURN_IF_ERROR(AddHostKey(&book, now_unix_s));
  InviteToken token;
  SOTTO_RETURN_IF_ERROR(FillRandom(token.secret));
  SOTTO_ASSIGN_OR_RETURN(token.host_key, HostKeyOf({book.host_certificate(), book.host_key()}));
  addresses.resize(std::min(addresses.size(), kTokenAddressesMax));
  token.addresses = std::move(addresses);
  invite::Invitation* made = book.add_invitations();
  made->set_secret_hash(SecretHashOf(token));
  made->set_created_unix_s(now_unix_s);
  made->set_created_unix_ms(created_unix_ms);
  made->set_ends_unix_s(now_unix_s + params.valid_s);
  made->set_uses(params.uses);
  made->set_name(params.name);
  if (report.certificate != nullptr) made->set_former_certificate(report.certificate->der());
  made->set_is_name_remembered(report.is_remembered);
  made->set_states_host_group(params.host_group.has_value());
  made->set_host_group(params.host_group.value_or(""));
  SOTTO_RETURN_IF_ERROR(WriteBook(directory_, book));
  return token;
}

absl::StatusOr<size_t> Invitations::EndAll(int64_t now_unix_s) {
  const MutexLock lock(mutex_);
  SOTTO_ASSIGN_OR_RETURN(invite::InvitationBook book, ReadBook(directory_));
  size_t ended = 0;
  for (invite::Invitation& one : *book.mutable_invitations()) {
    if (Revoke(&one, "", now_unix_s)) ++ended;
  }
  if (ended > 0) SOTTO_RETURN_IF_ERROR(WriteBook(directory_, book));
  return ended;
}

absl::StatusOr<bool> Invitations::End(std::string_view id, int64_t now_unix_s) {
  const MutexLock lock(mutex_);
  SOTTO_ASSIGN_OR_RETURN(invite::InvitationBook book, ReadBook(directory_));
  for (invite::Invitation& one : *book.mutable_invitations()) {
    if (TokenIdOfHash(one.secret_hash()) != id) continue;
    // Also if it has expired, because this host's clock may be ahead.
    if (Revoke(&one, "", std::min(now_unix_s, one.ends_unix_s() - 1))) {
      SOTTO_RETURN_IF_ERROR(WriteBook(directory_, book));
    }
    return true;
  }
  return false;
}

absl::StatusOr<std::vector<TokenInfo>> Invitations::List(int64_t now_unix_s) {
  const MutexLock lock(mutex_);
  SOTTO_ASSIGN_OR_RETURN(const invite::InvitationBook book, ReadBook(directory_));
  std::vector<TokenInfo> tokens;
  for (const invite::Invitation& one : book.invitations()) {
    tokens.push_back(TokenInfoOf(one, now_unix_s));
  }
  std::ranges::stable_sort(tokens, {}, &TokenInfo::created_unix_s);
  return tokens;
}

absl::StatusOr<std::vector<RecordEntry>> Invitations::Reconcile(const ClusterRecord& record,
                                                                int64_t now_unix_s) {
  const MutexLock lock(mutex_);
  SOTTO_ASSIGN_OR_RETURN(invite::InvitationBook book, ReadBook(directory_));
  bool changed = false;
  std::vector<RecordEntry> missing;
  for (invite::Invitation& one : *book.mutable_invitations()) {
    changed = ApplyRecord(record, &one, now_unix_s) || changed;
    if (one.revoked_ends_unix_s() <= now_unix_s || !one.group().empty()) continue;
    if (FindRevokedToken(record, one.secret_hash()) != nullptr) continue;
    missing.push_back(
        RevokedTokenEntry(one.secret_hash(), one.revoked_ends_unix_s(), one.revoked_for()));
  }
  if (changed) SOTTO_RETURN_IF_ERROR(WriteBook(directory_, book));
  return missing;
}

absl::StatusOr<RevokedTokens> Invitations::RevokedFor(const std::string& name) {
  const MutexLock lock(mutex_);
  SOTTO_ASSIGN_OR_RETURN(const invite::InvitationBook book, ReadBook(directory_));
  RevokedTokens revoked;
  std::set<std::string> admitted;
  for (const invite::Invitation& one : book.invitations()) {
    const bool is_revoked = one.revoked_for() == name;
    const bool was_used =
        std::any_of(one.guests().begin(), one.guests().end(),
                    [&](const auto& guest) { return guest.evicted_name() == name; });
    if (is_revoked) ++revoked.tokens;
    if (!is_revoked && !was_used) continue;
    for (const invite::Invitation::Guest& guest : one.guests()) {
      if (!guest.name().empty() && guest.name() != name) admitted.insert(guest.name());
    }
  }
  revoked.admitted.assign(admitted.begin(), admitted.end());
  return revoked;
}

absl::StatusOr<Invitations::Grant> Invitations::Inspect(std::string_view secret, Guest guest,
                                                        int64_t now_unix_s) {
  const MutexLock lock(mutex_);
  SOTTO_ASSIGN_OR_RETURN(invite::InvitationBook book, ReadBook(directory_));
  if (FollowClock(&book, now_unix_s)) SOTTO_RETURN_IF_ERROR(WriteBook(directory_, book));
  guest.reuses_name = true;
  SOTTO_ASSIGN_OR_RETURN(const invite::Invitation* found, Find(&book, secret, guest, now_unix_s));
  Grant grant;
  grant.mark = MarkOfToken(*found);
  grant.is_for_name = !found->name().empty();
  grant.is_revocable_elsewhere =
      grant.is_for_name || !found->group().empty() || found->guests_size() > 0;
  grant.created_unix_ms = CreatedMs(*found);
  if (const std::string& der = found->former_certificate(); !der.empty()) {
    grant.report.certificate = Certificate::FromDer(internal::BytesOf(der)).value_or(nullptr);
  }
  grant.report.is_remembered = found->is_name_remembered();
  if (found->states_host_group()) grant.host_group = found->host_group();
  grant.knows_evicted_host = EvictedHostsUsedOtherTokens(book, *found, guest.name);
  for (const invite::Invitation& one : book.invitations()) {
    if (!ShareNames(one, *found)) continue;
    for (const invite::Invitation::Guest& former : one.guests()) {
      if (former.name() != guest.name || former.key_hash().empty()) continue;
      grant.former = Guest{former.name(), former.key_hash(), former.admitted_unix_ms()};
    }
  }
  return grant;
}

absl::StatusOr<bool> Invitations::Check(std::string_view secret, const Guest& guest,
                                        int64_t now_unix_s) {
  const MutexLock lock(mutex_);
  SOTTO_ASSIGN_OR_RETURN(invite::InvitationBook book, ReadBook(directory_));
  if (FollowClock(&book, now_unix_s)) SOTTO_RETURN_IF_ERROR(WriteBook(directory_, book));
  SOTTO_ASSIGN_OR_RETURN(const invite::Invitation* found, Find(&book, secret, guest, now_unix_s));
  return !found->name().empty();
}

absl::Status Invitations::Use(std::string_view secret, const Guest& guest, int64_t now_unix_s) {
  const MutexLock lock(mutex_);
  SOTTO_ASSIGN_OR_RETURN(invite::InvitationBook book, ReadBook(directory_));
  FollowClock(&book, now_unix_s);
  SOTTO_ASSIGN_OR_RETURN(invite::Invitation * found, Find(&book, secret, guest, now_unix_s));
  invite::Invitation::Guest* same = FindGuest(found, guest);
  if (same != nullptr && same->admitted_unix_ms() == guest.admitted_ms) return absl::OkStatus();
  if (same == nullptr && guest.reuses_name) ReleaseName(&book, *found, guest.name);
  SetGuest(guest, same == nullptr ? found->add_guests() : same);
  return WriteBook(directory_, book);
}

absl::StatusOr<PemPair> Invitations::HostKey() {
  const MutexLock lock(mutex_);
  SOTTO_ASSIGN_OR_RETURN(const invite::InvitationBook book, ReadBook(directory_));
  return PemPair{book.host_certificate(), book.host_key()};
}

absl::StatusOr<std::vector<std::string>> Invitations::CopyGroupTokens(
    const std::vector<invite::GroupToken>& tokens,
    const std::function<std::string(const invite::GroupToken&)>& decrypt,
    const std::vector<GroupHost>& members, int64_t now_unix_s) {
  const MutexLock lock(mutex_);
  SOTTO_ASSIGN_OR_RETURN(invite::InvitationBook book, ReadBook(directory_));
  const WipedText before = book.SerializeAsString();
  const auto copies = AddCopies(&book, tokens, decrypt, now_unix_s);
  NoteGroupHosts(&book, copies, members);
  std::vector<std::string> dropped = DropOldGroupHosts(&book, copies, members);
  const WipedText after = book.SerializeAsString();
  if (before != after) SOTTO_RETURN_IF_ERROR(WriteBook(directory_, book));
  return dropped;
}

absl::StatusOr<std::map<std::string, Invitations::GroupCopy>> Invitations::GroupCopies() {
  const MutexLock lock(mutex_);
  SOTTO_ASSIGN_OR_RETURN(const invite::InvitationBook book, ReadBook(directory_));
  std::map<std::string, GroupCopy> copies;
  for (const invite::Invitation& one : book.invitations()) {
    if (one.group().empty()) continue;
    GroupCopy& copy = copies[TokenIdOfHash(one.secret_hash())];
    copy = {one.revoked_ends_unix_s() != 0, one.host_key()};
    for (const invite::Invitation::Guest& guest : one.guests()) {
      copy.last_admitted_ms = std::max(copy.last_admitted_ms, guest.admitted_unix_ms());
    }
  }
  return copies;
}

absl::StatusOr<GroupMark> Invitations::LastMarkOf(const std::string& name,
                                                  const std::vector<CertificateRef>& known,
                                                  int64_t* admitted_ms) {
  GroupMark mark;
  int64_t newest_ms = -1;
  for (const CertificateRef& certificate : known) {
    if (certificate == nullptr || AdmittedMs(*certificate) <= newest_ms) continue;
    newest_ms = AdmittedMs(*certificate);
    mark = GroupMarkOf(*certificate);
  }
  const MutexLock lock(mutex_);
  SOTTO_ASSIGN_OR_RETURN(const invite::InvitationBook book, ReadBook(directory_));
  for (const invite::Invitation& one : book.invitations()) {
    if (one.group().empty()) continue;
    for (const invite::Invitation::Guest& guest : one.guests()) {
      const bool has_name = guest.name() == name || guest.evicted_name() == name;
      if (!has_name || guest.admitted_unix_ms() <= newest_ms) continue;
      newest_ms = guest.admitted_unix_ms();
      mark = MarkOfToken(one);
    }
  }
  if (admitted_ms != nullptr) *admitted_ms = newest_ms;
  return mark;
}

std::string Invitations::Stamp() const {
  return FileStamp(directory_.PathOf(StateFile::kInvitations));
}

}  // namespace sotto
