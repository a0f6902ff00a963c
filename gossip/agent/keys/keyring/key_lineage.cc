#include "gossip/agent/keys/keyring/key_lineage.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "crypto/base64.h"
#include "crypto/hkdf.h"
#include "gossip/base/bytes.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/checked_file.h"
#include "store/files/file_rules.h"
#include "store/files/state_directory.h"

namespace sotto {
namespace {

absl::Status Damaged() {
  return CodedError(absl::StatusCode::kDataLoss, codes::kStateCorrupt,
                    "the file " + FileNameOf(StateFile::kKnownKeys) + " is damaged");
}

}  // namespace

absl::StatusOr<KekRef> HandOverSecret(const ClusterKey& key) {
  SecretBytes secret(Kek::kKeyBytes);
  SOTTO_RETURN_IF_ERROR(HkdfSha256(key.secret().view(), {},
                                   internal::BytesOf(absl::StrCat("sotto/1 pass", key.cluster())),
                                   secret.mutable_view()));
  return Kek::Create(std::move(secret), /*allow_weak=*/true);
}

absl::Status KeyLineage::Add(const ClusterKey& key, uint64_t number) {
  SOTTO_ASSIGN_OR_RETURN(KekRef secret, HandOverSecret(key));
  // A member may have sent a false secret before the key arrived.
  if (Knows(key.id()) && SecretOf(key.id())->secret() == secret->secret()) return absl::OkStatus();
  keys_[key.id()] = {std::clamp(number, kFirstNumber, kNumberMax), std::move(secret)};
  while (keys_.size() > kKeysMax) Forget(ids().back());
  return absl::OkStatus();
}

bool KeyLineage::AddSecret(KeyId id, uint64_t number, KekRef secret) {
  if (keys_.size() >= kKeysMax) return false;
  const Known known{std::clamp(number, kFirstNumber, kNumberMax), std::move(secret)};
  return keys_.try_emplace(id, known).second;
}

bool KeyLineage::SetNumber(KeyId id, uint64_t number) {
  const auto known = keys_.find(id);
  if (known == keys_.end() || known->second.number != kFirstNumber) return false;
  if (number <= kFirstNumber || number > kNumberMax) return false;
  known->second.number = number;
  return true;
}

KeyLineage::Rank KeyLineage::RankOf(KeyId id) const {
  const auto known = keys_.find(id);
  return {known == keys_.end() ? 0 : known->second.number, id};
}

uint64_t KeyLineage::highest() const {
  uint64_t highest = 0;
  for (const auto& [id, known] : keys_) highest = std::max(highest, known.number);
  return highest;
}

std::vector<KeyId> KeyLineage::ids() const {
  std::vector<KeyId> ids;
  for (const auto& [id, known] : keys_) ids.push_back(id);
  std::sort(ids.begin(), ids.end(), [this](KeyId a, KeyId b) { return RankOf(a) > RankOf(b); });
  return ids;
}

KekRef KeyLineage::NewestOf(std::span<const KeyId> ids) const {
  Rank newest;
  for (const KeyId id : ids) newest = std::max(newest, RankOf(id));
  return newest.number == 0 ? nullptr : keys_.at(newest.id).secret;
}

KekRef KeyLineage::FindSecret(const KekId& id) const {
  for (const auto& [key, known] : keys_) {
    if (known.secret->id() == id) return known.secret;
  }
  return nullptr;
}

// ---- on disk ------------------------------------------------------------------------------------

bool KeyLineage::operator==(const KeyLineage& other) const {
  return std::ranges::equal(keys_, other.keys_, [](const auto& a, const auto& b) {
    return a.first == b.first && a.second.number == b.second.number &&
           std::ranges::equal(a.second.secret->secret().view(), b.second.secret->secret().view());
  });
}

std::string KeyLineage::Format() const {
  std::string text = absl::StrCat(InfoOf(StateFile::kKnownKeys).header, "\n");
  for (const KeyId id : ids()) {
    const Known& known = keys_.at(id);
    absl::StrAppend(&text, ToString(id), " ", known.number, " ",
                    EncodeBase64(known.secret->secret().view()), "\n");
  }
  AppendChecksum(&text);
  return text;
}

absl::StatusOr<KeyLineage> KeyLineage::Parse(const std::string& text) {
  const std::vector<std::string> lines = absl::StrSplit(text, '\n');
  if (lines.size() < 3 || lines.size() > kKeysMax + 3) return Damaged();
  KeyLineage lineage;
  for (size_t i = 1; i + 2 < lines.size(); ++i) {
    const std::vector<std::string> words = absl::StrSplit(lines[i], ' ');
    const std::optional<KeyId> id = ParseKeyId(words[0]);
    Known known;
    if (words.size() != 3 || !id || !absl::SimpleAtoi(words[1], &known.number)) return Damaged();
    absl::StatusOr<SecretBytes> secret = DecodeBase64(words[2]);
    if (!secret.ok()) return Damaged();
    SOTTO_ASSIGN_OR_RETURN(known.secret, Kek::Create(*std::move(secret), /*allow_weak=*/true));
    lineage.keys_[*id] = std::move(known);
  }
  if (lineage.Format() != text) return Damaged();
  return lineage;
}

KeyLineage KeyLineage::Load(const std::string& folder, absl::Status* problem,
                            std::optional<uid_t> also_owner) {
  if (folder.empty()) return {};
  const absl::StatusOr<SecretBytes> bytes = ReadSecretFile(
      StateDirectory(folder).PathOf(StateFile::kKnownKeys), {.also_owner = also_owner});
  absl::StatusOr<KeyLineage> lineage = bytes.ok() ? Damaged() : bytes.status();
  if (bytes.ok()) {
    std::string text(bytes->view().begin(), bytes->view().end());
    lineage = Parse(text);
    WipeText(&text);
  }
  if (problem != nullptr) *problem = lineage.status();
  return lineage.ok() ? *std::move(lineage) : KeyLineage();
}

absl::Status KeyLineage::Save(const std::string& folder, const std::string& text) {
  const absl::Status written = StateDirectory(folder).WriteBytes(StateFile::kKnownKeys, text);
  if (written.ok()) return written;
  return CodedError(written.code(), codes::kStateUnwritable, std::string(written.message()));
}

}  // namespace sotto
