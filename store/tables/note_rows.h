// Small named values that a cluster keeps in its database.
//
// A note is a row of ClusterKeyHistory with At = -2. The history skips such rows, and an
// existing database needs no new table and no new grant. `sotto store copy` copies them.
// Threads: as the transaction. Errors: as sql.h.
#ifndef SOTTO_STORE_TABLES_NOTE_ROWS_H_
#define SOTTO_STORE_TABLES_NOTE_ROWS_H_

#include <cstddef>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "store/sql/database.h"

namespace sotto {

// The column holds 1,024 characters of base64.
inline constexpr size_t kNoteBytesMax = 768;

// Empty if the row is missing or damaged. An `id` has at most 32 characters.
absl::StatusOr<std::string> ReadNoteRow(SqlTransaction& transaction, std::string_view cluster,
                                        std::string_view id);
// The statement of ReadNoteRow, for SqlTransaction::Prefetch.
SqlStatement NoteRowQuery(std::string_view cluster, std::string_view id);
// Adds or replaces the note. INTERNAL: `bytes` is longer than kNoteBytesMax.
absl::Status WriteNoteRow(SqlTransaction& transaction, std::string_view cluster,
                          std::string_view id, const std::string& bytes);
absl::Status DeleteNoteRow(SqlTransaction& transaction, std::string_view cluster,
                           std::string_view id);

}  // namespace sotto

#endif  // SOTTO_STORE_TABLES_NOTE_ROWS_H_
