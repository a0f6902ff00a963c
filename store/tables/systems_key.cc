#include "store/tables/systems_key.h"

#include <algorithm>
#include <optional>
#include <string>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "crypto/kek/envelope.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/key_row_choice.h"
#include "store/systems_rows.h"

namespace sotto {
namespace {

struct UnimportedKey {
  KeyId id;  // zero if this node lacks the KEK
  bool is_usable = false;
};

std::optional<UnimportedKey> FindUnimportedKey(std::string_view text, const KeyRows& rows,
                                               KeyPolicy policy, const SystemsKeyWrite& write) {
  if (text == write.value) return std::nullopt;
  const KeyPolicy lenient{
      .allow_weak = true, .allow_hex_looking = true, .keks = policy.keks, .accept_plain = true};
  const absl::StatusOr<ClusterKeyRef> key = ParseClusterKey(text, write.cluster, lenient);
  if (!key.ok()) {
    if (ErrorCode(key.status()) != codes::kKekMissing) return std::nullopt;
    const absl::StatusOr<WrappedKey> wrapped = ParseWrappedKey(text);
    const bool is_new =
        wrapped.ok() &&
        wrapped->generation > std::max({rows.newest(), policy.generation_seen, uint64_t{1}});
    return is_new ? std::optional(UnimportedKey{}) : std::nullopt;
  }
  const KeyId id = (*key)->id();
  if (rows.Find(id) != nullptr || write.known.contains(id)) return std::nullopt;
  const absl::StatusOr<ClusterKeyRef> next = ParseClusterKey(write.value, write.cluster, lenient);
  if (next.ok() && (*next)->secret() == (*key)->secret()) return std::nullopt;
  policy.generation_seen = rows.newest() + 1;  // an encrypted key needs a new generation
  return UnimportedKey{id, ParseClusterKey(text, write.cluster, policy).ok()};
}

}  // namespace

absl::Status WriteSystemsKey(SqlTransaction& transaction, const KeyRows& rows,
                             const KeyPolicy& policy, const SystemsKeyWrite& write) {
  // A missing row was not locked, so it may exist by now.
  absl::StatusOr<std::string> text = ReadSystemsRow(transaction, rows.row, RowLock::kForUpdate);
  const absl::Cleanup wipe = [&text] {
    if (text.ok()) WipeText(&*text);
  };
  const std::string code = ErrorCode(text.status());
  const bool is_missing = code == codes::kRowMissing;
  const bool is_malformed = code == codes::kKeyRowType || code == codes::kKeyTooLong;
  if (!is_missing && !is_malformed) SOTTO_RETURN_IF_ERROR(text.status());
  const std::optional<UnimportedKey> unknown =
      text.ok() ? FindUnimportedKey(*text, rows, policy, write) : std::nullopt;
  if (unknown && (write.rule == UnknownKeyRule::kKeep ||
                  (write.rule == UnknownKeyRule::kKeepIfUsable && unknown->is_usable))) {
    return CodedError(
        absl::StatusCode::kAborted, codes::kRowChanged,
        absl::StrCat(transaction.where(), ": the row ", rows.row,
                     " contains a manually written key, which sotto does not overwrite"));
  }
  SOTTO_ASSIGN_OR_RETURN(const std::string row,
                         ChooseKeyRow(transaction, write.cluster, rows.row, write.value,
                                      policy.is_sole_reader, /*has_tables=*/true));
  if (is_missing || row != rows.row) return AddSystemsRow(transaction, row, write.value);
  SOTTO_RETURN_IF_ERROR(SetSystemsRow(transaction, row, write.value));
  if (!unknown) return absl::OkStatus();
  return InsertKeyEvent(transaction, write.cluster,
                        {write.now_ms, std::string(write.actor), "remove",
                         "an unused key in the row " + row + " was overwritten", 0, unknown->id});
}

}  // namespace sotto
