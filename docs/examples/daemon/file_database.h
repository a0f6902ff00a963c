// A directory with one file per key. On one machine, it replaces a database server.
#ifndef SOTTO_DOCS_EXAMPLES_DAEMON_FILE_DATABASE_H_
#define SOTTO_DOCS_EXAMPLES_DAEMON_FILE_DATABASE_H_

#include <cstdint>
#include <filesystem>
#include <string>
#include <utility>

#include "database.h"

class FileDatabase : public Database {
 public:
  explicit FileDatabase(std::filesystem::path directory) : directory_(std::move(directory)) {}

  // A key consists of letters and digits.
  absl::StatusOr<std::string> Read(const std::string& key) override;
  absl::Status Write(const std::string& key, const std::string& value) override;
  // Lists the keys in the file report-TOKEN. The file with the highest token is the current report.
  absl::Status WriteReport(uint64_t fencing_token) override;

 private:
  const std::filesystem::path directory_;
};

#endif  // SOTTO_DOCS_EXAMPLES_DAEMON_FILE_DATABASE_H_
