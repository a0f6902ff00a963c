#include "store/systems_table.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "crypto/kek/envelope.h"
#include "gossip/base/check.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/key_row_choice.h"
#include "store/sql/sql_internal.h"

namespace sotto {
namespace {

using internal::DbError;

absl::Status CheckSizes(std::string_view name, std::string_view value) {
  if (name.empty() || name.size() > SystemsTable::kNameBytesMax) {
    return CodedError(absl::StatusCode::kInvalidArgument, codes::kRowNameInvalid,
                      absl::StrCat("the name of the database row is ", name.size(),
                                   " bytes long; expected 1 to ", SystemsTable::kNameBytesMax));
  }
  if (value.size() > SystemsTable::kValueBytesMax) {
    return CodedError(absl::StatusCode::kInvalidArgument, codes::kKeyTooLong,
                      absl::StrCat("the value to store in the database is ", value.size(),
                                   " bytes long; the limit is ", SystemsTable::kValueBytesMax));
  }
  return absl::OkStatus();
}

bool IsMissing(const absl::Status& status) { return ErrorCode(status) == codes::kRowMissing; }

}  // namespace

Database& SystemsTable::database() const {
  SOTTO_CHECK(database_ != nullptr);
  return *database_;
}

std::string SystemsTable::DisplayUrl() const { return database().display_url(); }

absl::StatusOr<std::string> SystemsTable::Get(std::string_view name) {
  SOTTO_RETURN_IF_ERROR(CheckSizes(name, {}));
  return TransactForValue(database(), SqlMode::kRead, [&](SqlTransaction& transaction) {
    return ReadSystemsRow(transaction, name);
  });
}

absl::StatusOr<std::string> SystemsTable::InsertIfAbsent(std::string_view name,
                                                         std::string_view value) {
  SOTTO_RETURN_IF_ERROR(CheckSizes(name, value));
  std::string held;
  const auto read_or_add = [&](SqlTransaction& transaction) -> absl::Status {
    absl::StatusOr<std::string> found = ReadSystemsRow(transaction, name);
    if (!found.ok() && !IsMissing(found.status())) return found.status();
    if (!found.ok()) SOTTO_RETURN_IF_ERROR(AddSystemsRow(transaction, name, value));
    WipeText(&held);
    held = found.ok() ? *std::move(found) : std::string(value);
    return absl::OkStatus();
  };
  const absl::Status status = database().Transact(SqlMode::kWrite, read_or_add);
  if (status.ok()) return held;
  WipeText(&held);
  return status;
}

absl::Status SystemsTable::Replace(std::string_view name,
                                   const std::optional<std::string>& expected,
                                   std::string_view value) {
  SOTTO_RETURN_IF_ERROR(CheckSizes(name, value));
  return database().Transact(SqlMode::kWrite, [&](SqlTransaction& transaction) -> absl::Status {
    absl::StatusOr<std::string> held = ReadSystemsRow(transaction, name, RowLock::kForUpdate);
    const bool is_absent = IsMissing(held.status());
    if (!held.ok() && !is_absent) return held.status();
    const bool fits = is_absent ? !expected.has_value() : expected == *held;
    const bool is_done = !is_absent && transaction.may_have_committed() && *held == value;
    if (held.ok()) WipeText(&*held);
    if (is_done) return absl::OkStatus();
    if (!fits) {
      return DbError(
          absl::StatusCode::kAborted, codes::kRowChanged, transaction.where(),
          absl::StrCat("the row ", std::string(name), " was changed by another process"));
    }
    return is_absent ? AddSystemsRow(transaction, name, value)
                     : SetSystemsRow(transaction, name, value);
  });
}

absl::StatusOr<std::string> SystemsTable::RowForKey(std::string_view cluster, std::string_view row,
                                                    std::string_view value, bool is_sole_reader) {
  if (database_ == nullptr || !IsWrappedKey(value)) return std::string(row);
  return TransactForValue(*database_, SqlMode::kRead, [&](SqlTransaction& transaction) {
    return ChooseKeyRow(transaction, cluster, row, value, is_sole_reader);
  });
}

}  // namespace sotto
