#include "store/cluster_key.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "crypto/base64.h"
#include "crypto/kek/envelope.h"
#include "crypto/secure_random.h"
#include "gossip/base/socket_address.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "sotto/secret_bytes.h"
#include "store/files/file_rules.h"
#include "store/files/secret_text.h"

namespace sotto {
namespace {

constexpr size_t kMintedKeyBytes = 32;
constexpr uint64_t kFirstGeneration = 1;

bool IsMissingRow(const absl::Status& status) { return ErrorCode(status) == codes::kRowMissing; }

struct RowValue {
  std::string row;
  std::string value;
};

// The row that counts for this cluster.
absl::StatusOr<RowValue> ReadRow(SystemsTable& table, std::string_view cluster) {
  const std::string own_row = ClusterKeyRowOf(cluster);
  for (const std::string& row : {own_row, std::string(kClusterKeyRow)}) {
    absl::StatusOr<std::string> value = table.Get(row);
    if (value.ok()) return RowValue{row, *std::move(value)};
    if (!IsMissingRow(value.status())) return value.status();
  }
  return CodedError(absl::StatusCode::kNotFound, codes::kKeyMissing,
                    absl::StrCat(table.DisplayUrl(),
                                 ": no cluster key found: the Systems table has no row named ",
                                 own_row, " or ", std::string(kClusterKeyRow),
                                 ". Import the cluster key with `sotto keys import --from FILE`"));
}

absl::StatusOr<StoredKey> ParseRow(SystemsTable& table, RowValue row, std::string_view cluster,
                                   const KeyPolicy& policy) {
  absl::StatusOr<ClusterKeyRef> key = ParseClusterKey(row.value, cluster, policy);
  const std::optional<KekId> kek = WrappingKekOf(row.value);
  WipeText(&row.value);
  if (!key.ok()) {
    return WithContext(key.status(), absl::StrCat(table.DisplayUrl(), ", row ", row.row));
  }
  return StoredKey{*std::move(key), std::move(row.row), false, kek};
}

std::optional<KekId> WrappingKek(const KeyPolicy& policy) {
  return policy.keks == nullptr ? std::nullopt : std::optional(policy.keks->active()->id());
}

absl::StatusOr<ClusterKeyRef> ParsePlain(std::string_view value, std::string_view cluster,
                                         const KeyPolicy& policy) {
  SOTTO_ASSIGN_OR_RETURN(SecretBytes bytes,
                         DecodeKeyBase64(value, {.allow_hex_looking = policy.allow_hex_looking}));
  return ClusterKey::Create(std::move(bytes), cluster, kFirstGeneration, policy.allow_weak);
}

absl::StatusOr<ClusterKeyRef> ParseWrapped(std::string_view value, std::string_view cluster,
                                           const KeyPolicy& policy) {
  SOTTO_ASSIGN_OR_RETURN(ClusterKeyRef key, UnwrapKey(value, cluster, policy.keks.get(),
                                                      {.allow_weak = policy.allow_weak}));
  if (key->generation() >= policy.generation_seen) return key;
  return CodedError(
      absl::StatusCode::kFailedPrecondition, codes::kKeyRollback,
      absl::StrCat("the key ", ToString(key->id()), " is generation ", key->generation(),
                   ", but this node has already used generation ", policy.generation_seen,
                   ". The database or the stored key was probably restored from an old backup"));
}

// The key of a row whatever the policy says of it; null if it does not open.
ClusterKeyRef HeldKey(std::string_view value, std::string_view cluster, const KeyPolicy& policy) {
  const KeyPolicy any{
      .allow_weak = true, .allow_hex_looking = true, .keks = policy.keks, .accept_plain = true};
  const absl::StatusOr<ClusterKeyRef> held = ParseClusterKey(value, cluster, any);
  return held.ok() ? *held : nullptr;
}

// `key` with the generation that it has to have beside what the row held: its own where it is the
// same key, the next one where it replaces another. A lower one would be a rollback to the nodes.
absl::StatusOr<ClusterKeyRef> NumberedBeside(const ClusterKeyRef& key, const ClusterKeyRef& held) {
  if (held == nullptr) return key;
  const bool same = held->secret() == key->secret();
  return WithGeneration(
      key, std::max(key->generation(), held->generation() + (same ? uint64_t{0} : uint64_t{1})));
}

// "10.0.0.1" of "10.0.0.1:7950", "::1" of "[::1]:7950".
std::string HostOf(std::string_view address) {
  std::string_view host = address;
  if (host.starts_with('[')) {
    host = host.substr(1, host.find(']') - 1);
  } else if (std::count(host.begin(), host.end(), ':') == 1) {
    host = host.substr(0, host.find(':'));
  }
  return absl::AsciiStrToLower(absl::string_view(host.data(), host.size()));
}

bool IsLocalInterface(const Endpoint& ip) {
  return std::ranges::any_of(
      ListInterfaces().value_or(std::vector<InterfaceEntry>()),
      [&ip](const InterfaceEntry& entry) { return entry.ip && entry.ip->ip == ip.ip; });
}

}  // namespace

std::optional<KekId> WrappingKekOf(std::string_view value) {
  if (!IsWrappedKey(value)) return std::nullopt;
  const absl::StatusOr<WrappedKey> wrapped = ParseWrappedKey(value);
  return wrapped.ok() ? std::optional(wrapped->kek) : std::nullopt;
}

absl::StatusOr<std::string> KeyRowText(const ClusterKey& key, const KeyPolicy& policy) {
  if (policy.keks != nullptr) return WrapKey(key, *policy.keks->active());
  return EncodeBase64(key.secret().view());
}

absl::StatusOr<ClusterKeyRef> DrawClusterKey(std::string_view cluster, uint64_t generation) {
  SecretBytes bytes(kMintedKeyBytes);
  SOTTO_RETURN_IF_ERROR(FillRandom(bytes.mutable_view()));
  return ClusterKey::Create(std::move(bytes), cluster, generation);
}

absl::StatusOr<ClusterKeyRef> WithGeneration(const ClusterKeyRef& key, uint64_t generation) {
  if (key->generation() == generation) return key;
  return ClusterKey::Create(key->secret().Clone(), key->cluster(), generation, /*allow_weak=*/true);
}

std::string ClusterKeyRowOf(std::string_view cluster) {
  return absl::StrCat(std::string(kClusterKeyRow), ":", std::string(cluster));
}

absl::StatusOr<ClusterKeyRef> ParseClusterKey(std::string_view value, std::string_view cluster,
                                              const KeyPolicy& policy) {
  if (IsWrappedKey(value)) return ParseWrapped(value, cluster, policy);
  SOTTO_ASSIGN_OR_RETURN(ClusterKeyRef key, ParsePlain(value, cluster, policy));
  if (policy.keks == nullptr || policy.accept_plain) return key;
  return CodedError(
      absl::StatusCode::kFailedPrecondition, codes::kKeyPlainRefused,
      absl::StrCat(
          "the key ", ToString(key->id()),
          " is stored unencrypted, but this node has a key-encryption key. The node rejects it, "
          "because anyone with write access to the database could have put it there"));
}

absl::StatusOr<ClusterKeyRef> ParseClusterKeyText(std::string_view text, std::string_view cluster,
                                                  const KeyPolicy& policy) {
  SOTTO_ASSIGN_OR_RETURN(const SecretBytes meant,
                         MeantSecret({reinterpret_cast<const uint8_t*>(text.data()), text.size()},
                                     SecretForm::kBase64));
  KeyPolicy by_hand = policy;
  by_hand.accept_plain = true;
  return ParseClusterKey({reinterpret_cast<const char*>(meant.view().data()), meant.size()},
                         cluster, by_hand);
}

absl::StatusOr<StoredKey> LoadClusterKey(SystemsTable& table, std::string_view cluster,
                                         const KeyPolicy& policy) {
  SOTTO_ASSIGN_OR_RETURN(RowValue row, ReadRow(table, cluster));
  return ParseRow(table, std::move(row), cluster, policy);
}

absl::StatusOr<StoredKey> LoadOrCreateClusterKey(SystemsTable& table, std::string_view cluster,
                                                 const KeyPolicy& policy) {
  absl::StatusOr<StoredKey> found = LoadClusterKey(table, cluster, policy);
  if (!policy.may_create || ErrorCode(found.status()) != codes::kKeyMissing) return found;
  SOTTO_ASSIGN_OR_RETURN(const ClusterKeyRef drawn, DrawClusterKey(cluster, kFirstGeneration));
  SOTTO_ASSIGN_OR_RETURN(std::string minted, KeyRowText(*drawn, policy));
  SOTTO_ASSIGN_OR_RETURN(const std::string row,
                         table.RowForKey(cluster, kClusterKeyRow, minted, policy.is_sole_reader));
  absl::StatusOr<std::string> held = table.InsertIfAbsent(row, minted);
  const bool created = held.ok() && *held == minted;
  WipeText(&minted);
  if (!held.ok()) return held.status();
  // What the table holds counts, not what we drew: another process may have been first.
  SOTTO_ASSIGN_OR_RETURN(StoredKey stored,
                         ParseRow(table, {row, *std::move(held)}, cluster, policy));
  stored.created = created;
  return stored;
}

absl::StatusOr<StoredKey> ImportClusterKey(SystemsTable& table, const ClusterKeyRef& key,
                                           const KeyPolicy& policy, bool replace) {
  const std::optional<KekId> kek = WrappingKek(policy);
  absl::StatusOr<RowValue> present = ReadRow(table, key->cluster());
  if (!present.ok() && ErrorCode(present.status()) != codes::kKeyMissing) return present.status();
  const std::string row = present.ok() ? present->row : std::string(kClusterKeyRow);
  std::optional<std::string> before;
  ClusterKeyRef held;
  if (present.ok()) {
    before = std::move(present->value);
    held = HeldKey(*before, key->cluster(), policy);
  }
  const auto wipe_before = absl::MakeCleanup([&before] {
    if (before.has_value()) WipeText(&*before);
  });
  const bool same = held != nullptr && held->secret() == key->secret();
  if (same && WrappingKekOf(*before) == kek) return StoredKey{held, row, false, kek};
  if (before.has_value() && !same && !replace) {
    return CodedError(absl::StatusCode::kAlreadyExists, codes::kKeyExists,
                      absl::StrCat(table.DisplayUrl(), ", row ", row, " already contains ",
                                   held != nullptr ? absl::StrCat("the key ", ToString(held->id()))
                                                   : "a different value",
                                   "; the key to import is ", ToString(key->id())));
  }
  SOTTO_ASSIGN_OR_RETURN(const ClusterKeyRef written, NumberedBeside(key, held));
  SOTTO_ASSIGN_OR_RETURN(std::string wanted, KeyRowText(*written, policy));
  const auto wipe_wanted = absl::MakeCleanup([&wanted] { WipeText(&wanted); });
  SOTTO_ASSIGN_OR_RETURN(const std::string target,
                         table.RowForKey(key->cluster(), row, wanted, policy.is_sole_reader));
  SOTTO_RETURN_IF_ERROR(target == row ? table.Replace(row, before, wanted)
                                      : table.Replace(target, std::nullopt, wanted));
  return StoredKey{written, target, true, kek};
}

absl::StatusOr<std::string> GenerateKeyText(size_t key_bytes) {
  if (key_bytes != 16 && key_bytes != 24 && key_bytes != 32) {
    return CodedError(absl::StatusCode::kInvalidArgument, codes::kKeyBadLength,
                      absl::StrCat("the key is ", key_bytes, " bytes long; expected 16, 24 or 32"));
  }
  SecretBytes bytes(key_bytes);
  SOTTO_RETURN_IF_ERROR(FillRandom(bytes.mutable_view()));
  return EncodeBase64(bytes.view());
}

bool IsOutsideThisMachine(std::string_view contact, std::span<const std::string> bind) {
  const std::string host = HostOf(contact);
  if (host == "localhost" || host.ends_with(".localhost")) return false;
  for (const std::string& own : bind) {
    if (HostOf(own) == host) return false;
  }
  const std::optional<Endpoint> ip = ParseIp(host);
  return !ip.has_value() || !(IsLoopback(*ip) || IsLocalInterface(*ip));
}

}  // namespace sotto
