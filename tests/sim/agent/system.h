// What the agent simulation replaces below the production code: randomness, disks and the
// connection to the database.
//
// The linker redirects getrandom and fsync to this file. Threads: none.
#ifndef SOTTO_TESTS_SIM_AGENT_SYSTEM_H_
#define SOTTO_TESTS_SIM_AGENT_SYSTEM_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "store/sql/database.h"
#include "store/sql/sql.h"

namespace sotto::agent_sim {

// All later keys and nonces follow from `seed`.
void SeedRandom(uint64_t seed);
// For what all runs share: `work` draws from `seed`, and leaves the numbers of the run alone.
void WithOwnRandom(uint64_t seed, const std::function<void()>& work);

// A new, empty directory, in memory if the system offers that. The caller removes it.
std::string MakeScratchDirectory();

// What one host can store and reach.
struct Storage {
  static constexpr int kUnlimited = -1;

  int writes_left = kUnlimited;  // 0: the disk is full
  bool is_database_away = false;
  bool is_database_read_only = false;
};

// While this exists, every flush of a file counts against `storage`.
class StorageScope {
 public:
  explicit StorageScope(Storage* storage);
  ~StorageScope();
  StorageScope(const StorageScope&) = delete;
  StorageScope& operator=(const StorageScope&) = delete;

 private:
  Storage* const outer_;
};

// Opens the SQLite file. If it is missing, it is created with sotto's tables.
absl::StatusOr<std::shared_ptr<SqlConnection>> OpenSqliteFile(const std::string& path);
// One host's access to such a file. `is_local`: the file is on the host's own disk.
std::shared_ptr<Database> AccessDatabase(std::shared_ptr<SqlConnection> file, Storage* storage,
                                         bool is_local);

}  // namespace sotto::agent_sim

#endif  // SOTTO_TESTS_SIM_AGENT_SYSTEM_H_
