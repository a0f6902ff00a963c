#include "gossip/agent/keys/database/access_removals.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "absl/strings/str_cat.h"
#include "crypto/pki/removal.h"
#include "crypto/secure_random.h"
#include "crypto/sha256.h"
#include "gossip/agent/keys/database/access_removals.pb.h"
#include "gossip/agent/keys/unmet.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/state_directory.h"
#include "store/tables/note_rows.h"
#include "store/tables/owner_rows.h"

namespace sotto {
namespace {

// The key history must fit into one message. The other losses follow when these are confirmed.
constexpr size_t kLostLinesBytesMax = 512;
constexpr std::chrono::seconds kMarkerProbeTimeout{2};

std::string MarkerNote(uint64_t id) { return absl::StrCat("access-", id); }

std::string LostAccessLine(uint64_t id) { return absl::StrCat("lost-access ", id, "\n"); }

// Otherwise a data load may be in progress, and no Systems row serializes the writers.
bool HasKeysAndRow(const KeyRows& rows) { return !rows.keys.empty() && rows.row_status.ok(); }

absl::Status WriteMarker(SqlTransaction& transaction, const std::string& cluster,
                         const std::string& note, bool is_lost) {
  SOTTO_ASSIGN_OR_RETURN(const uint64_t random, RandomSeed64());
  removals::Marker marker;
  marker.set_nonce(random | 1U);
  marker.set_is_lost(is_lost);
  return WriteNoteRow(transaction, cluster, note, marker.SerializeAsString());
}

}  // namespace

AccessRemovals::AccessRemovals(std::string cluster, std::string state_dir)
    : cluster_(std::move(cluster)), state_dir_(std::move(state_dir)) {
  if (state_dir_.empty()) return;
  on_disk_ = StateDirectory(state_dir_).Read(StateFile::kAccessRemovals).value_or("");
  removals::State state;
  if (!state.ParseFromString(on_disk_)) return;
  for (const removals::State::Confirmation& one : state.confirmations()) {
    confirmations_[one.id()] = {one.host(), one.marker().nonce(), one.marker().is_lost()};
  }
}

void AccessRemovals::OnRecord(const ClusterRecord& record) {
  const MutexLock lock(mutex_);
  Confirmations former = std::exchange(confirmations_, {});
  for (const Removal& removal : Removals(record)) {
    if (removal.has_store_access) {
      // A repeated eviction is no confirmation, so the earlier one stays as it is.
      for (const auto& entry : former) {
        if (entry.second.host == removal.name) confirmations_.insert(entry);
      }
      continue;
    }
    // A CA replacement signs the line again, but keeps this number.
    const uint64_t id = ShortDigest(absl::StrCat(removal.name, "@", removal.rekey));
    former[id].host = removal.name;
    confirmations_[id] = former[id];
  }
}

AccessRemovals::Confirmations AccessRemovals::Copy() const {
  const MutexLock lock(mutex_);
  return confirmations_;
}

bool AccessRemovals::IsSettled(const std::string& stamp, const Confirmations& known) const {
  const MutexLock lock(mutex_);
  return !stamp.empty() && stamp == settled_stamp_ && known == settled_;
}

absl::StatusOr<AccessRemovals::Confirmations> AccessRemovals::Compare(SqlTransaction& transaction,
                                                                      bool remembers) {
  Confirmations known = Copy(), unwritten;
  // A node with an SQLite file stores no markers. It only reports the losses that members send.
  if (state_dir_.empty() || known.empty()) return unwritten;
  SOTTO_ASSIGN_OR_RETURN(std::string stamp, ReadNoteRow(transaction, cluster_, kMarkerStampNote));
  if (IsSettled(stamp, known)) return unwritten;
  std::vector<SqlStatement> markers;
  for (const auto& [id, one] : known) markers.push_back(NoteRowQuery(cluster_, MarkerNote(id)));
  transaction.Prefetch(markers);
  for (auto& [id, one] : known) {
    SOTTO_ASSIGN_OR_RETURN(const std::string bytes,
                           ReadNoteRow(transaction, cluster_, MarkerNote(id)));
    removals::Marker marker;
    if (!marker.ParseFromString(bytes)) marker.Clear();
    if (one.nonce == 0) one.nonce = marker.nonce();
    one.is_lost = one.is_lost || marker.is_lost() || one.nonce != marker.nonce();
    if (marker.nonce() == 0 || one.is_lost != marker.is_lost()) unwritten[id] = one;
  }
  const MutexLock lock(mutex_);
  for (auto& [id, one] : confirmations_) {
    const auto read = known.find(id);
    if (read == known.end()) continue;
    one.is_lost = one.is_lost || read->second.is_lost;
    if (remembers) one.nonce = read->second.nonce;
  }
  if (remembers && unwritten.empty()) {
    settled_ = std::move(known);
    settled_stamp_ = std::move(stamp);
  }
  return unwritten;
}

absl::Status AccessRemovals::Observe(SqlTransaction& transaction, const KeyRows& rows) {
  needs_update_ = false;
  // A load may still bring the markers. Update decides if a repair comes first.
  if (!HasKeysAndRow(rows) || !rows.moved_to.empty()) return absl::OkStatus();
  SOTTO_ASSIGN_OR_RETURN(const Confirmations unwritten, Compare(transaction, /*remembers=*/true));
  needs_update_ = !unwritten.empty();
  return absl::OkStatus();
}

absl::Status AccessRemovals::Update(SqlTransaction& transaction, const KeyRows& rows) {
  if (!rows.moved_to.empty()) return absl::OkStatus();
  // The transaction may still fail, so its own markers must not be remembered.
  SOTTO_ASSIGN_OR_RETURN(const Confirmations unwritten, Compare(transaction, /*remembers=*/false));
  if (unwritten.empty() || !HasKeysAndRow(rows)) return absl::OkStatus();
  for (const auto& [id, one] : unwritten) {
    SOTTO_RETURN_IF_ERROR(WriteMarker(transaction, cluster_, MarkerNote(id), one.is_lost));
  }
  return WriteMarker(transaction, cluster_, kMarkerStampNote, /*is_lost=*/false);
}

void AccessRemovals::Probe(Database& database) {
  if (state_dir_.empty() || Copy().empty()) return;
  const auto read = [this](SqlTransaction& transaction) {
    return Compare(transaction, /*remembers=*/false).status();
  };
  database.Transact(SqlMode::kRead, read, std::chrono::steady_clock::now() + kMarkerProbeTimeout)
      .IgnoreError();
}

std::vector<std::string> AccessRemovals::Lost() const {
  const MutexLock lock(mutex_);
  std::vector<std::string> hosts;
  for (const auto& [id, one] : confirmations_) {
    if (one.is_lost) hosts.push_back(one.host);
  }
  std::ranges::sort(hosts);
  return hosts;
}

absl::Status AccessRemovals::CheckNoneLost() const {
  std::vector<std::string> hosts = Lost();
  if (state_dir_.empty() || hosts.empty()) return absl::OkStatus();
  return AdvisedError(absl::StatusCode::kFailedPrecondition, codes::kStoreExposed,
                      StoreLoginsRestored(std::move(hosts)).message);
}

std::string AccessRemovals::Export() const {
  const MutexLock lock(mutex_);
  std::string text;
  for (const auto& [id, one] : confirmations_) {
    if (one.is_lost && text.size() < kLostLinesBytesMax) text += LostAccessLine(id);
  }
  return text;
}

bool AccessRemovals::Merge(std::string_view history) {
  if (history.find("lost-access ") == std::string_view::npos) return false;
  const MutexLock lock(mutex_);
  bool is_news = false;
  for (auto& [id, one] : confirmations_) {
    if (one.is_lost || history.find(LostAccessLine(id)) == std::string_view::npos) continue;
    is_news = one.is_lost = true;
  }
  return is_news;
}

std::string AccessRemovals::Encode(const Confirmations& confirmations) {
  removals::State state;
  for (const auto& [id, one] : confirmations) {
    removals::State::Confirmation& out = *state.add_confirmations();
    out.set_id(id);
    out.set_host(one.host);
    out.mutable_marker()->set_nonce(one.nonce);
    out.mutable_marker()->set_is_lost(one.is_lost);
  }
  return state.SerializeAsString();
}

std::string AccessRemovals::EncodeLost() const {
  Confirmations lost = Copy();
  std::erase_if(lost, [](const auto& entry) { return !entry.second.is_lost; });
  return Encode(lost);
}

absl::Status AccessRemovals::Save() {
  std::string bytes = Encode(Copy());
  if (state_dir_.empty() || bytes == on_disk_) return absl::OkStatus();
  SOTTO_RETURN_IF_ERROR(StateDirectory(state_dir_).Write(StateFile::kAccessRemovals, bytes));
  on_disk_ = std::move(bytes);
  return absl::OkStatus();
}

}  // namespace sotto
