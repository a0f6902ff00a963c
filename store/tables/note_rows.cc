#include "store/tables/note_rows.h"

#include <cstdint>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

constexpr char kFromNoteRow[] =
    " FROM ClusterKeyHistory WHERE ClusterName = ? AND At = -2 AND Id = ?";

}  // namespace

SqlStatement NoteRowQuery(std::string_view cluster, std::string_view id) {
  return {absl::StrCat("SELECT Detail", kFromNoteRow), {cluster, id}};
}

absl::StatusOr<std::string> ReadNoteRow(SqlTransaction& transaction, std::string_view cluster,
                                        std::string_view id) {
  SOTTO_ASSIGN_OR_RETURN(const SqlResult result, transaction.Run(NoteRowQuery(cluster, id)));
  const std::string* text = result.Text(0, 0);
  std::string bytes;
  return text != nullptr && absl::Base64Unescape(*text, &bytes) ? bytes : std::string();
}

absl::Status WriteNoteRow(SqlTransaction& transaction, std::string_view cluster,
                          std::string_view id, const std::string& bytes) {
  if (bytes.size() > kNoteBytesMax) {
    return CodedError(absl::StatusCode::kInternal, codes::kInternal,
                      absl::StrCat("the note ", std::string(id), " does not fit into its row"));
  }
  SOTTO_RETURN_IF_ERROR(transaction.CheckOwner());
  constexpr std::string_view kColumns[] = {"ClusterName", "At", "Id", "Action", "Detail"};
  const std::string text = absl::Base64Escape(bytes);
  return transaction.Defer(
      {SqlUpsert(transaction.dialect(), "ClusterKeyHistory", kColumns, 3),
       {cluster, int64_t{-2}, id, std::string_view("note"), std::string_view(text)}});
}

absl::Status DeleteNoteRow(SqlTransaction& transaction, std::string_view cluster,
                           std::string_view id) {
  SOTTO_RETURN_IF_ERROR(transaction.CheckOwner());
  return transaction.Defer({absl::StrCat("DELETE", kFromNoteRow), {cluster, id}});
}

}  // namespace sotto
