#include "store/tables/store_copy.h"

#include <algorithm>
#include <chrono>
#include <optional>
#include <span>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/cluster_key.h"
#include "store/key_row_choice.h"
#include "store/open_store.h"
#include "store/schema.h"
#include "store/tables/key_rows.h"
#include "store/tables/lease_rows.h"
#include "store/tables/note_rows.h"
#include "store/tables/owner_rows.h"
#include "store/tables/systems_key.h"

namespace sotto {
namespace {

using absl::StatusCode;

constexpr size_t kMovedToBytesMax = 512;  // the column's
constexpr std::string_view kAction = "store copy";
constexpr std::string_view kSourcePrefix = "from ";  // of the detail in the target's history
constexpr std::string_view kMoveColumns[] = {"ClusterName", "MovedTo", "MovedAt", "Actor"};

// What one store holds of the cluster.
struct Holding {
  ClusterRows rows;
  std::vector<SqlRow> history;  // At, Id, Actor, Action, Generation, KeyId, Detail; oldest first
  size_t events = 0;
  bool history_cut = false;
};

absl::StatusOr<Holding> ReadHolding(SqlTransaction& transaction, const std::string& cluster,
                                    bool lock) {
  Holding out;
  SOTTO_ASSIGN_OR_RETURN(out.rows, ReadKeyRows(transaction, cluster, lock));
  constexpr char kSelect[] =
      "SELECT At, Id, Actor, Action, Generation, KeyId, Detail FROM ClusterKeyHistory WHERE "
      "ClusterName = ? AND ";
  SOTTO_ASSIGN_OR_RETURN(
      SqlResult result, transaction.Run(absl::StrCat(kSelect, "At >= 0 ORDER BY At DESC, Id LIMIT ",
                                                     kCopiedEventsMax + 1),
                                        {cluster}));
  out.history_cut = result.rows.size() > kCopiedEventsMax;
  if (out.history_cut) result.rows.pop_back();
  out.history = std::move(result.rows);
  result.rows.clear();
  out.events = out.history.size();
  // The rows of order_rows.h and note_rows.h are not events, so they are never cut.
  SOTTO_ASSIGN_OR_RETURN(const SqlResult notes,
                         transaction.Run(absl::StrCat(kSelect, "At < 0"), {cluster}));
  out.history.insert(out.history.end(), notes.rows.begin(), notes.rows.end());
  return out;
}

std::string Spelled(const SqlValue& value) {
  if (const auto* number = std::get_if<int64_t>(&value)) return absl::StrCat("n", *number);
  if (const auto* text = std::get_if<std::string>(&value)) return absl::StrCat("t", *text);
  return std::holds_alternative<std::monostate>(value) ? "-" : "?";
}

// Rows of a history in one order, whatever the database's collation makes of theirs.
std::vector<std::string> Spelled(const std::vector<SqlRow>& history) {
  std::vector<std::string> out;
  for (const SqlRow& row : history) {
    std::string line;
    for (const SqlValue& value : row) {
      const std::string text = Spelled(value);
      absl::StrAppend(&line, text.size(), ":", text);
    }
    out.push_back(std::move(line));
  }
  std::sort(out.begin(), out.end());
  return out;
}

// The first table in which the two differ; empty if none.
std::string DifferenceOf(const Holding& a, const Holding& b) {
  if (!b.rows.row_status.ok() || a.rows.value != b.rows.value) return "Systems";
  if (!b.rows.malformed.empty() || a.rows.keys != b.rows.keys) return "ClusterKeys";
  if (a.rows.members != b.rows.members) return "ClusterMembers";
  return Spelled(a.history) == Spelled(b.history) ? "" : "ClusterKeyHistory";
}

class Copy {
 public:
  Copy(Database& source, Database& target, const StoreCopyParams& params)
      : source_(source), target_(target), params_(params) {}

  absl::StatusOr<StoreCopyReport> Run();

 private:
  enum class Found : uint8_t { kNothing, kUnfinished, kFinished };

  void Say(int step) const {
    if (params_.progress) params_.progress(step);
  }
  absl::Status CheckSource(const ClusterRows& rows) const;
  absl::StatusOr<Found> LookAtTarget(const Holding& from, const ClusterRows& held) const;
  absl::Status Refused(std::string_view what) const;
  absl::Status ReadAndWrite(SqlTransaction& source);
  absl::Status Write(SqlTransaction& target, const Holding& from);
  absl::Status WriteRows(SqlTransaction& target, const Holding& from) const;
  absl::Status WriteHistory(SqlTransaction& target, const std::vector<SqlRow>& history) const;
  absl::Status Clear(SqlTransaction& target) const;
  void KeepSourceOpen() const;
  absl::Status Compare(const Holding& from);
  absl::Status Point(SqlTransaction& transaction, const std::string& to, bool anew) const;
  absl::Status Note(SqlTransaction& transaction, const std::string& detail) const;
  absl::Status Finish();

  Database& source_;
  Database& target_;
  const StoreCopyParams& params_;
  StoreCopyReport report_;
  SqlTransaction* source_transaction_ = nullptr;  // valid during ReadAndWrite
  mutable SqlTime next_ping_;
  KeyEvent event_;  // for both histories
  Found found_ = Found::kNothing;
};

absl::Status Copy::CheckSource(const ClusterRows& rows) const {
  const std::string& url = source_.display_url();
  const bool is_ours = rows.moved_to == target_.display_url();
  if (!is_ours) SOTTO_RETURN_IF_ERROR(WithContext(CheckNotMoved(rows), url));
  if (!rows.row_status.ok()) return rows.row_status;
  return WithContext(CheckWellFormed(rows), url);
}

absl::Status Copy::Refused(std::string_view what) const {
  return CodedError(StatusCode::kAlreadyExists, codes::kStoreNotEmpty,
                    absl::StrCat(target_.display_url(), " already contains ", std::string(what),
                                 " for cluster ", params_.cluster, "; nothing was written"));
}

absl::StatusOr<Copy::Found> Copy::LookAtTarget(const Holding& from, const ClusterRows& held) const {
  const bool points_back = held.moved_to == source_.display_url();
  if (!held.moved_to.empty() && !points_back) {
    return Refused(absl::StrCat("keys that were copied to ", held.moved_to));
  }
  if (points_back) {
    // What is newer there was not made by a copy of this source.
    if (held.newest() <= from.rows.newest()) return Found::kUnfinished;
    return Refused(absl::StrCat("the newer generation ", held.newest()));
  }
  const bool own_row = held.row_status.ok() && held.row == ClusterKeyRowOf(params_.cluster);
  if (!held.malformed.empty()) return Refused("unreadable rows");
  // Without any row of the cluster, the row of all clusters is somebody else's.
  if (held.keys.empty() && held.members.empty() && !own_row) {
    const bool same_row = held.row_status.ok() && held.value == from.rows.value;
    if (from.rows.moved_to.empty() || !same_row) return Found::kNothing;
  }
  if (from.rows.moved_to.empty()) return Refused("keys");
  // It has moved already, and lives on there.
  for (const KeyRow& key : from.rows.keys) {
    const KeyRow* there = held.Find(key.generation);
    if (there == nullptr || there->id != key.id) {
      return Refused(absl::StrCat("keys that differ from the source (generation ", key.generation,
                                  " with fingerprint ", ToString(key.id), " is missing)"));
    }
  }
  return Found::kFinished;
}

absl::Status Copy::Clear(SqlTransaction& target) const {
  for (const std::string table : {"ClusterKeys", "ClusterMembers", "ClusterKeyHistory"}) {
    SOTTO_RETURN_IF_ERROR(
        target.Run(absl::StrCat("DELETE FROM ", table, " WHERE ClusterName = ?"), {params_.cluster})
            .status());
  }
  return absl::OkStatus();
}

// `anew`: nobody else may have pointed anywhere at the same moment.
absl::Status Copy::Point(SqlTransaction& transaction, const std::string& to, bool anew) const {
  const SqlParam values[] = {params_.cluster, to, params_.now_ms, params_.actor};
  const std::string sql =
      anew ? "INSERT INTO ClusterMoves (ClusterName, MovedTo, MovedAt, Actor) VALUES (?, ?, ?, ?)"
           : SqlUpsert(transaction.dialect(), "ClusterMoves", kMoveColumns, 1);
  const absl::Status status = transaction.Run(sql, values).status();
  if (ErrorCode(status) != codes::kDbDuplicate) return status;
  return CodedError(
      StatusCode::kAborted, codes::kDbConflict,
      absl::StrCat(transaction.where(), ": another `sotto store copy` started at the same time"));
}

absl::Status Copy::WriteHistory(SqlTransaction& target, const std::vector<SqlRow>& history) const {
  for (const SqlRow& row : history) {
    KeepSourceOpen();
    std::vector<SqlParam> values = {std::string_view(params_.cluster)};
    for (const SqlValue& value : row) {
      if (const auto* number = std::get_if<int64_t>(&value)) {
        values.emplace_back(*number);
      } else if (const auto* text = std::get_if<std::string>(&value)) {
        values.emplace_back(std::string_view(*text));
      } else {
        values.emplace_back();
      }
    }
    SOTTO_RETURN_IF_ERROR(
        target
            .Run("INSERT INTO ClusterKeyHistory (ClusterName, At, Id, Actor, Action, Generation, "
                 "KeyId, Detail) VALUES (?, ?, ?, ?, ?, ?, ?, ?)",
                 values)
            .status());
  }
  return absl::OkStatus();
}

absl::Status Copy::WriteRows(SqlTransaction& target, const Holding& from) const {
  for (const KeyRow& key : from.rows.keys) {
    SOTTO_RETURN_IF_ERROR(InsertKeyRow(target, params_.cluster, key));
  }
  for (const KeyMember& member : from.rows.members) {
    KeepSourceOpen();
    SOTTO_RETURN_IF_ERROR(WriteKeyMember(target, params_.cluster, member));
  }
  return WriteHistory(target, from.history);
}

absl::Status Copy::Write(SqlTransaction& target, const Holding& from) {
  KeepSourceOpen();
  SOTTO_ASSIGN_OR_RETURN(ClusterRows held, ReadKeyRows(target, params_.cluster, /*lock=*/true));
  SOTTO_ASSIGN_OR_RETURN(found_, LookAtTarget(from, held));
  const std::string own_row = ClusterKeyRowOf(params_.cluster);
  report_.row = held.row_status.ok() || held.row == own_row ? held.row : from.rows.row;
  if (found_ == Found::kFinished) return absl::OkStatus();
  if (found_ == Found::kNothing) {
    SOTTO_RETURN_IF_ERROR(Point(target, source_.display_url(), /*anew=*/true));
  }
  SOTTO_RETURN_IF_ERROR(Clear(target));
  SOTTO_RETURN_IF_ERROR(WriteRows(target, from));
  SystemsKeyWrite write{params_.cluster, from.rows.value, params_.actor, params_.now_ms,
                        UnknownKeyRule::kKeep};
  for (const KeyRow& key : from.rows.keys) write.known.insert(key.id);
  const auto write_to = [&](const std::string& row) -> absl::Status {
    SOTTO_ASSIGN_OR_RETURN(
        held.row, ChooseKeyRow(target, params_.cluster, row, write.value, params_.is_sole_reader));
    report_.row = held.row;
    const KeyPolicy policy{.generation_seen = from.rows.newest(),
                           .is_sole_reader = params_.is_sole_reader};
    return WriteSystemsKey(target, held, policy, write);
  };
  if (!held.row_status.ok()) {
    // A row of the wrong shape is not ours to overwrite.
    if (ErrorCode(held.row_status) != codes::kKeyMissing) return held.row_status;
    return write_to(report_.row);
  }
  const bool needs_own_row = from.rows.has_own_row_marker && held.row != own_row;
  if (held.value == from.rows.value && !needs_own_row) return absl::OkStatus();
  if (found_ == Found::kUnfinished && (held.row == own_row || held.row == from.rows.row)) {
    const absl::Status status = write_to(held.row);
    if (ErrorCode(status) != codes::kRowChanged) return status;
  }
  // The row of all clusters holds another one's key; our own wins over it.
  return write_to(own_row);
}

// The source's server ends a silent transaction, and writing the target can take long.
void Copy::KeepSourceOpen() const {
  const SqlTime now = std::chrono::steady_clock::now();
  if (now < next_ping_) return;
  next_ping_ = now + std::chrono::seconds(1);
  source_transaction_->Run("SELECT 1").IgnoreError();  // its next statement reports the failure
}

absl::Status Copy::Compare(const Holding& from) {
  const auto read = [&](SqlTransaction& target) {
    return ReadHolding(target, params_.cluster, /*lock=*/false);
  };
  SOTTO_ASSIGN_OR_RETURN(const Holding back,
                         TransactForValue(target_, SqlMode::kRead, read, params_.deadline));
  const std::string table = DifferenceOf(from, back);
  if (table.empty()) return absl::OkStatus();
  return CodedError(
      StatusCode::kDataLoss, codes::kStoreCopyDiffers,
      absl::StrCat(target_.display_url(), ": the data read back from table ", table,
                   " differs from what was written; the source database is unchanged"));
}

absl::Status Copy::Note(SqlTransaction& transaction, const std::string& detail) const {
  KeyEvent event = event_;
  event.detail = detail;
  return InsertKeyEvent(transaction, params_.cluster, event);
}

absl::Status Copy::ReadAndWrite(SqlTransaction& source) {
  source_transaction_ = &source;
  Say(1);
  SOTTO_ASSIGN_OR_RETURN(const Holding from, ReadHolding(source, params_.cluster, /*lock=*/true));
  SOTTO_RETURN_IF_ERROR(CheckSource(from.rows));
  if (const KeyRow* active = from.rows.active()) {
    event_.generation = active->generation;
    event_.id = active->id;
  }
  report_.keys = from.rows.keys.size();
  report_.members = from.rows.members.size();
  report_.events = from.events;
  report_.history_cut = from.history_cut;
  report_.has_locks = std::ranges::any_of(
      from.history, [](const SqlRow& row) { return IsLockServerRow(row[0], row[1]); });
  Say(2);
  SOTTO_RETURN_IF_ERROR(target_.Transact(
      SqlMode::kWrite, [&](SqlTransaction& target) { return Write(target, from); },
      params_.deadline));
  report_.copied = found_ != Found::kFinished;
  if (!report_.copied) return absl::OkStatus();
  Say(3);
  SOTTO_RETURN_IF_ERROR(Compare(from));
  Say(4);
  if (!from.rows.moved_to.empty()) return absl::OkStatus();
  SOTTO_RETURN_IF_ERROR(Point(source, target_.display_url(), /*anew=*/true));
  return Note(source, absl::StrCat("to ", target_.display_url()));
}

absl::Status Copy::Finish() {
  Say(5);
  return target_.Transact(
      SqlMode::kLocked,
      [&](SqlTransaction& target) -> absl::Status {
        SOTTO_ASSIGN_OR_RETURN(
            const SqlResult gone,
            target.Run("DELETE FROM ClusterMoves WHERE ClusterName = ? AND MovedTo = ?",
                       {params_.cluster, source_.display_url()}));
        if (gone.changed == 0) return absl::OkStatus();
        // That note describes the source's Systems table.
        SOTTO_RETURN_IF_ERROR(DeleteNoteRow(target, params_.cluster, kSharedRowNote));
        return Note(target, std::string(kSourcePrefix) + source_.display_url());
      },
      params_.deadline);
}

absl::StatusOr<StoreCopyReport> Copy::Run() {
  for (const Database* database : {&source_, &target_}) {
    if (database->display_url().size() <= kMovedToBytesMax) continue;
    return CodedError(StatusCode::kInvalidArgument, codes::kStoreUrlInvalid,
                      absl::StrCat("the database URL is ", database->display_url().size(),
                                   " bytes long; the limit is ", kMovedToBytesMax));
  }
  if (source_.display_url() == target_.display_url()) {
    return CodedError(StatusCode::kInvalidArgument, codes::kStoreSame,
                      absl::StrCat(source_.display_url(), " is both the source and the target"));
  }
  event_ = {params_.now_ms, params_.actor, std::string(kAction), "", 0, {}};
  SOTTO_RETURN_IF_ERROR(CheckStore(source_, /*create=*/false));
  SOTTO_RETURN_IF_ERROR(EnsureSchema(source_, params_.deadline));
  SOTTO_RETURN_IF_ERROR(CheckStore(target_, /*create=*/true));
  SOTTO_RETURN_IF_ERROR(EnsureSchema(target_, params_.deadline));
  SOTTO_RETURN_IF_ERROR(source_.Transact(
      SqlMode::kLocked, [&](SqlTransaction& source) { return ReadAndWrite(source); },
      params_.deadline));
  SOTTO_RETURN_IF_ERROR(Finish());
  return report_;
}

}  // namespace

absl::StatusOr<StoreCopyReport> CopyStore(Database& source, Database& target,
                                          const StoreCopyParams& params) {
  return Copy(source, target, params).Run();
}

std::optional<std::string> CopySourceOf(std::string_view action, std::string_view detail) {
  if (action != kAction || !detail.starts_with(kSourcePrefix)) return std::nullopt;
  return std::string(detail.substr(kSourcePrefix.size()));
}

}  // namespace sotto
