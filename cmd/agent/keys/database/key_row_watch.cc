#include "cmd/agent/keys/database/key_row_watch.h"

#include <string>

#include "absl/cleanup/cleanup.h"
#include "cmd/agent/findings/keys.h"
#include "cmd/agent/keys/database/cluster_identity.pb.h"
#include "crypto/sha256.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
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

struct SharedRowState {
  std::string new_baseline;  // empty if the stored one stays
  bool is_change_ignored = false;
  bool has_other_members = false;
};

absl::StatusOr<SharedRowState> ReadSharedRowState(SqlTransaction& transaction,
                                                  const std::string& cluster, KeyId active) {
  transaction.Prefetch({NoteRowQuery(cluster, kSharedRowNote),
                        SystemsRowQuery(transaction.dialect(), kClusterKeyRow)});
  SOTTO_ASSIGN_OR_RETURN(const std::string note, ReadNoteRow(transaction, cluster, kSharedRowNote));
  SOTTO_ASSIGN_OR_RETURN(std::string value, ReadSharedRow(transaction));
  const absl::Cleanup wipe = [&value] { WipeText(&value); };
  stored_identity::SharedRow stored, current;
  current.set_digest(ShortDigest(value));
  current.set_active_key(ToString(active));
  const SharedRowState accepted{current.SerializeAsString()};
  if (!stored.ParseFromString(note) || stored.active_key() != current.active_key()) return accepted;
  if (stored.digest() == current.digest()) return SharedRowState();
  SOTTO_ASSIGN_OR_RETURN(const auto holders, FindKeyHolders(transaction, value));
  if (value.empty() || !holders.empty()) return accepted;
  SOTTO_ASSIGN_OR_RETURN(const std::string other, FindClusterWithMembers(transaction, cluster));
  return SharedRowState{"", true, !other.empty()};
}

}  // namespace

absl::Status KeyRowWatch::CheckReuse(const KeyRow& active) {
  const std::string& cluster = parts_.settings.cluster;
  return parts_.database.Transact(SqlMode::kRead, [&](SqlTransaction& sql) -> absl::Status {
    sql.Prefetch({NoteRowQuery(cluster, kReusedKeyNote), AllKeysQuery()});
    SOTTO_ASSIGN_OR_RETURN(const std::string reused, ReadNoteRow(sql, cluster, kReusedKeyNote));
    SOTTO_ASSIGN_OR_RETURN(auto holders, FindKeyHolders(sql, active.value));
    holders.erase(cluster);
    is_reused_ = reused == ToString(active.id) || !holders.empty();
    checked_key_ = active.id;
    return absl::OkStatus();
  });
}

absl::Status KeyRowWatch::CheckSharedRow(KeyId active) {
  const std::string& cluster = parts_.settings.cluster;
  const int64_t now_ms = parts_.env.SteadyMs(), poll_ms = parts_.settings.poll.count();
  if (now_ms < next_check_ms_) return absl::OkStatus();
  next_check_ms_ = now_ms + poll_ms / 2;
  const auto read = [&](SqlTransaction& sql) { return ReadSharedRowState(sql, cluster, active); };
  SOTTO_ASSIGN_OR_RETURN(const SharedRowState state,
                         TransactForValue(parts_.database, SqlMode::kRead, read));
  if (!state.is_change_ignored) {
    report_change_at_ms_.reset();
  } else if (!report_change_at_ms_) {
    // The other cluster takes the key at its next poll.
    report_change_at_ms_ = now_ms + (state.has_other_members ? 2 * poll_ms : 0);
  }
  if (state.new_baseline.empty() || now_ms < next_write_ms_) return absl::OkStatus();
  absl::Status status = parts_.database.Transact(SqlMode::kLocked, [&](SqlTransaction& sql) {
    return WriteNoteRow(sql, cluster, kSharedRowNote, state.new_baseline);
  });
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
  if (rows.row_status.ok() && rows.moved_to.empty()) CheckSharedRow(active->id).IgnoreError();
  const std::string shared(kClusterKeyRow);
  notes.push_back(findings::kKeyRowIgnored.Note(rows.row, shared));
  absl::Status change;
  if (report_change_at_ms_ && parts_.env.SteadyMs() >= *report_change_at_ms_) {
    notes.push_back(findings::kKeyChanged.Note(shared, rows.row));
    change =
        CodedError(absl::StatusCode::kFailedPrecondition, codes::kKeyChanged, notes.back().text);
  }
  change_log_.Report(parts_.env, "key_row_ignored", change, LogLevel::kWarn);
  return notes;
}

}  // namespace sotto
