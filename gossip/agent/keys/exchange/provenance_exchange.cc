#include "gossip/agent/keys/exchange/provenance_exchange.h"

#include <optional>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "gossip/base/status_macros.h"

namespace sotto {
namespace {

// Every stream carries the lines, so only the newest keys have one.
constexpr size_t kOriginLinesMax = 4;

}  // namespace

absl::Status ProvenanceExchange::Load(const KeyRows& rows, KeyTable& table) {
  // Members that share one database need no copy.
  if (parts_.sharing.mode() == DatabaseMode::kShared && parts_.sharing.Get().takers.empty())
    return absl::OkStatus();
  for (const KeyRow& key : rows.keys) {
    if (key.state == KeyState::kRemoved || is_stored_.contains(key.id)) continue;
    SOTTO_ASSIGN_OR_RETURN(const std::optional<KeyProvenance> stored, table.ReadProvenance(key.id));
    is_stored_[key.id] = stored.has_value();
    const MutexLock lock(mutex_);
    if (stored) known_[key.id] = *stored;
  }
  return absl::OkStatus();
}

absl::Status ProvenanceExchange::Store(const KeyRows& rows, KeyTable& table) {
  std::erase_if(is_stored_, [&](const auto& key) { return rows.FindLive(key.first) == nullptr; });
  std::map<KeyId, KeyProvenance> known;
  {
    const MutexLock lock(mutex_);
    const NodeKeys ring = parts_.keyring.ring();
    std::erase_if(known_, [&](const auto& key) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread) {
      return !is_stored_.contains(key.first) && ring.Find(key.first) == nullptr;
    });
    known = known_;
  }
  for (auto& [id, is_stored] : is_stored_) {
    if (is_stored || !known.contains(id) || !rows.moved_to.empty()) continue;
    SOTTO_RETURN_IF_ERROR(table.CopyProvenance(id, known[id]));
    is_stored = true;
  }
  return absl::OkStatus();
}

bool ProvenanceExchange::IsImported(KeyId id) const {
  const MutexLock lock(mutex_);
  const auto found = known_.find(id);
  return found != known_.end() && found->second.reason == KeyProvenance::kImport;
}

std::string ProvenanceExchange::Export() const {
  const NodeKeys ring = parts_.keyring.ring();
  const MutexLock lock(mutex_);
  std::string text;
  for (size_t i = 0; i < ring.keys.size() && i < kOriginLinesMax; ++i) {
    const auto known = known_.find(ring.keys[i].key->id());
    if (known == known_.end()) continue;
    absl::StrAppend(&text, "origin ", ToString(known->first), " ",
                    absl::Base64Escape(EncodeProvenance(known->second)), "\n");
  }
  return text;
}

bool ProvenanceExchange::Merge(std::string_view history) {
  const NodeKeys ring = parts_.keyring.ring();
  bool is_new = false;
  for (const absl::string_view line :
       absl::StrSplit(absl::string_view(history.data(), history.size()), '\n')) {
    const std::vector<absl::string_view> words = absl::StrSplit(line, ' ');
    if (words.size() != 3 || words[0] != "origin") continue;
    const std::optional<KeyId> id = ParseKeyId(std::string(words[1]));
    std::string bytes;
    if (!id || ring.Find(*id) == nullptr || !absl::Base64Unescape(words[2], &bytes)) continue;
    const std::optional<KeyProvenance> provenance = DecodeProvenance(bytes);
    const MutexLock lock(mutex_);
    if (provenance && known_.try_emplace(*id, *provenance).second) is_new = true;
  }
  return is_new;
}

}  // namespace sotto
