#include "gossip/agent/keys/database/key_row_watch.h"

#include <algorithm>
#include <string>

#include "absl/cleanup/cleanup.h"
#include "crypto/sha256.h"
#include "gossip/agent/findings/keys.h"
#include "gossip/agent/keys/database/cluster_identity.pb.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/schema.h"
#include "store/systems_rows.h"
#include "store/tables/first_key.h"
#include "store/tables/key_queries.h"
#include "store/tables/note_rows.h"
#include "store/tables/owner_rows.h"

namespace sotto {
namespace {

constexpr int64_t kBaselineDeniedPauseMs = 600'000;

// The same on all nodes that know the same evictions and leaks; 0 if there are none.
uint64_t OrdersDigest(const KeyLabels& labels) {
  if (!labels.has_orders()) return 0;
  std::string orders = std::to_string(labels.evictions);
  for (const auto& [leak, is_closed] : labels.leaks) orders += " " + std::to_string(leak.random);
  return ShortDigest(orders);
}

// The table drops the label of a removed key, so a new node needs `covered_orders` instead.
bool IsLeftKeyUnsafe(const LeftKey& key, const KeyRows& rows, const KeyLabels& labels) {
  const KeyRow* row = rows.Find(key.id);
  const auto is_later_ca_reset = [&](const KeyRow& other) {
    return other.origin() == KeyOrigin::kCaReset &&
           (row == nullptr || other.generation > row->generation);
  };
  return key.is_stolen || std::ranges::any_of(rows.keys, is_later_ca_reset) ||
         (labels.Judge(key.id) != KeyMark::kNone && key.covered_orders != OrdersDigest(labels));
}

void AddLeftKeyNote(const std::optional<LeftKey>& key, const KeyRows& rows, const KeyLedger& ledger,
                    std::vector<HealthNote>* notes) {
  if (!key || !IsLeftKeyUnsafe(*key, rows, ledger.labels())) return;
  notes->push_back(findings::kKeyLeftInRow.Note(std::string(kClusterKeyRow), ReplaceRowAdvice()));
}

struct SharedRowState {
  std::string new_baseline;  // empty if the stored one stays
  bool is_change_ignored = false;
  bool has_other_members = false;
};

// `unsafe`: the digest of a value that the operator was told to replace.
absl::StatusOr<SharedRowState> ReadSharedRowState(SqlTransaction& transaction,
                                                  const std::string& cluster, KeyId active,
                                                  std::optional<uint64_t> unsafe) {
  SOTTO_ASSIGN_OR_RETURN(const std::string note, ReadNoteRow(transaction, cluster, kSharedRowNote));
  SOTTO_ASSIGN_OR_RETURN(std::string value, ReadSharedRow(transaction));
  const absl::Cleanup wipe = [&value] { WipeText(&value); };
  stored_identity::SharedRow stored, current;
  current.set_digest(ShortDigest(value));
  current.set_active_key(ToString(active));
  const SharedRowState accepted{current.SerializeAsString()};
  if (!stored.ParseFromString(note) || stored.active_key() != current.active_key()) return accepted;
  if (stored.digest() == current.digest()) return SharedRowState();
  if (stored.digest() == unsafe) return accepted;
  SOTTO_ASSIGN_OR_RETURN(const auto holders, FindKeyHolders(transaction, value));
  if (value.empty() || !holders.empty()) return accepted;
  SOTTO_ASSIGN_OR_RETURN(const std::string other, FindClusterWithMembers(transaction, cluster));
  return SharedRowState{"", true, !other.empty()};
}

}  // namespace

absl::Status KeyRowWatch::CheckReuse(const KeyRow& active) {
  const std::string& cluster = parts_.settings.cluster;
  const auto read = [&](SqlTransaction& sql)
                        ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread) -> absl::Status {
    sql.Prefetch({NoteRowQuery(cluster, kReusedKeyNote), AllKeysQuery()});
    SOTTO_ASSIGN_OR_RETURN(const std::string reused, ReadNoteRow(sql, cluster, kReusedKeyNote));
    SOTTO_ASSIGN_OR_RETURN(auto holders, FindKeyHolders(sql, active.value));
    holders.erase(cluster);
    is_reused_ = reused == ToString(active.id) || !holders.empty();
    checked_key_ = active.id;
    return absl::OkStatus();
  };
  return parts_.database.Transact(SqlMode::kRead, read);
}

absl::Status KeyRowWatch::CheckSharedRow(const KeyRows& rows) {
  const std::string& cluster = parts_.settings.cluster;
  const int64_t now_ms = parts_.env.SteadyMs(), poll_ms = parts_.settings.poll.count();
  if (now_ms < next_check_ms_) return absl::OkStatus();
  next_check_ms_ = now_ms + poll_ms / 2;
  const KeyLabels labels = parts_.ledger.labels();
  const KeyPolicy policy = parts_.keyring.policy();
  LeftKeySearch left;
  const auto read = [&](SqlTransaction& sql) -> absl::StatusOr<SharedRowState> {
    sql.Prefetch({NoteRowQuery(cluster, kSharedRowNote), NoteRowQuery(cluster, kLeftKeyNote),
                  SystemsRowQuery(sql.dialect(), kClusterKeyRow)});
    SOTTO_ASSIGN_OR_RETURN(left, FindLeftKey(sql, cluster, rows, policy));
    std::optional<uint64_t> unsafe;
    if (left.recorded && IsLeftKeyUnsafe(*left.recorded, rows, labels))
      unsafe = left.recorded->digest;
    return ReadSharedRowState(sql, cluster, rows.active()->id, unsafe);
  };
  SOTTO_ASSIGN_OR_RETURN(const SharedRowState state,
                         TransactForValue(parts_.database, SqlMode::kRead, read));
  left_key_ = left.found;
  if (left_key_ && labels.has_orders() && labels.Judge(left_key_->id) == KeyMark::kNone)
    left_key_->covered_orders = OrdersDigest(labels);
  const bool is_left_key_new = left_key_ && left_key_ != left.recorded;
  if (!state.is_change_ignored) {
    report_change_at_ms_.reset();
  } else if (!report_change_at_ms_) {
    // The other cluster takes the key at its next poll.
    report_change_at_ms_ = now_ms + (state.has_other_members ? 2 * poll_ms : 0);
  }
  if ((state.new_baseline.empty() && !is_left_key_new) || now_ms < next_write_ms_)
    return absl::OkStatus();
  const auto write = [&](SqlTransaction& sql)
                         ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread) -> absl::Status {
    if (is_left_key_new) SOTTO_RETURN_IF_ERROR(RecordLeftKey(sql, cluster, *left_key_));
    if (state.new_baseline.empty()) return absl::OkStatus();
    return WriteNoteRow(sql, cluster, kSharedRowNote, state.new_baseline);
  };
  absl::Status status = parts_.database.Transact(SqlMode::kLocked, write);
  if (IsNotAllowed(status)) next_write_ms_ = now_ms + kBaselineDeniedPauseMs;
  return status;
}

std::vector<HealthNote> KeyRowWatch::Observe(const KeyRows& rows) {
  std::vector<HealthNote> notes;
  const KeyRow* active = rows.active();
  if (active == nullptr) return notes;
  // The next step repeats a check that fails.
  if (checked_key_ != active->id) {
    next_check_ms_ = 0;
    CheckReuse(*active).IgnoreError();
  }
  // KEY_OF_TWO_CLUSTERS covers a cluster that still uses the key.
  if (is_reused_ && checked_key_ == active->id && rows.same_key.empty()) {
    notes.push_back(findings::kKeyReused.Note(rows.row));
  }
  if (rows.row == kClusterKeyRow) return notes;
  // A missing row can mean that a data load is in progress.
  if (rows.row_status.ok() && rows.moved_to.empty()) CheckSharedRow(rows).IgnoreError();
  const std::string shared(kClusterKeyRow);
  notes.push_back(findings::kKeyRowIgnored.Note(rows.row, shared));
  AddLeftKeyNote(left_key_, rows, parts_.ledger, &notes);
  absl::Status change;
  if (report_change_at_ms_ && parts_.env.SteadyMs() >= *report_change_at_ms_) {
    notes.push_back(findings::kKeyChanged.Note(shared, rows.row));
    change =
        CodedError(absl::StatusCode::kFailedPrecondition, codes::kKeyChanged, notes.back().text);
  }
  change_log_.Report(parts_.env, "key_row_ignored", change, LogLevel::kWarn);
  return notes;
}

void KeyRowWatch::Refresh(const KeyRows& rows, std::vector<HealthNote>* notes) const {
  if (rows.row == kClusterKeyRow) return;
  const std::string& cluster = parts_.settings.cluster;
  const KeyPolicy policy = parts_.keyring.policy();
  const auto read = [&](SqlTransaction& sql) {
    sql.Prefetch(
        {NoteRowQuery(cluster, kLeftKeyNote), SystemsRowQuery(sql.dialect(), kClusterKeyRow)});
    return FindLeftKey(sql, cluster, rows, policy);
  };
  const absl::StatusOr<LeftKeySearch> left =
      TransactForValue(parts_.database, SqlMode::kRead, read);
  if (!left.ok()) return;
  std::erase_if(*notes,
                [](const HealthNote& note) { return note.code == codes::kKeyNotDestroyed; });
  AddLeftKeyNote(left->found, rows, parts_.ledger, notes);
}

}  // namespace sotto
