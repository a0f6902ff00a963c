#include "file_database.h"

#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <fstream>
#include <sstream>
#include <system_error>

#include "absl/strings/ascii.h"

namespace {

absl::Status CheckKey(const std::string& key) {
  if (!key.empty() && std::ranges::all_of(key, absl::ascii_isalnum)) return absl::OkStatus();
  return absl::InvalidArgumentError("a key must consist of letters and digits");
}

// A reader sees either the old file or the new one.
absl::Status ReplaceFile(const std::string& path, const std::string& text) {
  const std::string temporary = path + "." + std::to_string(gettid());
  std::ofstream file(temporary);
  file << text;
  file.close();
  if (file && std::rename(temporary.c_str(), path.c_str()) == 0) return absl::OkStatus();
  std::remove(temporary.c_str());
  return absl::UnavailableError("cannot write " + path);
}

}  // namespace

absl::StatusOr<std::string> FileDatabase::Read(const std::string& key) {
  if (absl::Status status = CheckKey(key); !status.ok()) return status;
  const std::ifstream file(directory_ / key);
  if (!file) return absl::NotFoundError("cannot read " + key);
  std::ostringstream text;
  text << file.rdbuf();
  return text.str();
}

absl::Status FileDatabase::Write(const std::string& key, const std::string& value) {
  if (absl::Status status = CheckKey(key); !status.ok()) return status;
  return ReplaceFile(directory_ / key, value);
}

absl::Status FileDatabase::WriteReport(uint64_t fencing_token) {
  std::string keys;
  std::error_code error;
  for (std::filesystem::directory_iterator file(directory_, error), end; !error && file != end;
       file.increment(error)) {
    const std::string name = file->path().filename();
    if (CheckKey(name).ok()) keys += name + "\n";
  }
  if (error) return absl::UnavailableError(directory_.string() + ": " + error.message());
  return ReplaceFile(directory_ / ("report-" + std::to_string(fencing_token)), keys);
}
