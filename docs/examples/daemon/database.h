// The application's own database, which all nodes share. Any thread may call any method.
#ifndef SOTTO_DOCS_EXAMPLES_DAEMON_DATABASE_H_
#define SOTTO_DOCS_EXAMPLES_DAEMON_DATABASE_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

class Database {
 public:
  virtual ~Database() = default;

  virtual absl::StatusOr<std::string> Read(const std::string& key) = 0;
  virtual absl::Status Write(const std::string& key, const std::string& value) = 0;
  // The job that only one node may run. A node can freeze during this call and lose its lock, so a
  // report must never replace one with a higher `fencing_token`.
  virtual absl::Status WriteReport(uint64_t fencing_token) = 0;
};

#endif  // SOTTO_DOCS_EXAMPLES_DAEMON_DATABASE_H_
