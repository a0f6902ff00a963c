// The SELECTs of key_rows.h, and the batches that fetch them in one round trip.
#ifndef SOTTO_STORE_TABLES_KEY_QUERIES_H_
#define SOTTO_STORE_TABLES_KEY_QUERIES_H_

#include <cstdint>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "store/sql/transaction.h"
#include "store/tables/key_rows.h"

namespace sotto {

// Newest first.
SqlStatement KeysQuery(std::string_view cluster);
// The keys of every cluster.
SqlStatement AllKeysQuery();
// The same for the rows that were written before this Unix time.
SqlStatement EarlierKeysQuery(int64_t before_ms);
// All member rows, or the page that `query` selects.
SqlStatement MemberPageQuery(std::string_view cluster, const MemberQuery& query);
std::vector<SqlStatement> MemberNameQueries(std::string_view cluster, const MemberQuery& query);
SqlStatement MovedToQuery(std::string_view cluster);
// One Systems row of another program.
SqlStatement ForeignRowQuery();
// Other clusters with the same active key.
SqlStatement SameKeyQuery(std::string_view cluster);

// Fetches what ReadKeyRowsWith needs, and the notes that a node checks with every read.
absl::Status PrefetchKeyRows(SqlTransaction& transaction, std::string_view cluster,
                             const MemberQuery& members, bool lock);
// Fetches what ReadKeysOnly needs.
void PrefetchKeysOnly(SqlTransaction& transaction, std::string_view cluster);

}  // namespace sotto

#endif  // SOTTO_STORE_TABLES_KEY_QUERIES_H_
