// The sessions that were logged out before they expired, and the file that keeps them across
// restarts. An entry is a cookie without its signature, so the file contains no secret.
// Threads: none. The file functions block on the disk.
#ifndef SOTTO_CMD_WEB_LOGOUTS_H_
#define SOTTO_CMD_WEB_LOGOUTS_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"

namespace sotto {

// A `claim` is "USER.EXPIRY.ID". Text of another form is ignored.
class Logouts {
 public:
  // From this many logouts on, all of the user's sessions older than these count as logged out.
  static constexpr size_t kPerUserMax = 1'000;

  // Also drops the entries that have expired.
  void Add(std::string_view claim, int64_t now_unix_s);
  bool Contains(std::string_view claim) const;

  // Adds the entries of a file. A missing file has none. The codes of ReadPlainFile.
  absl::Status Load(const std::string& path, int64_t now_unix_s);
  // Adds one entry to a file. The codes of ReadPlainFile and AtomicWrite.
  static absl::Status Append(const std::string& path, std::string_view claim, int64_t now_unix_s);

 private:
  using Entry = std::pair<int64_t, std::string>;  // expiry and claim

  void Insert(std::string_view claim);
  void DropExpired(int64_t now_unix_s);

  std::map<std::string, std::set<Entry>> by_user_;
};

}  // namespace sotto

#endif  // SOTTO_CMD_WEB_LOGOUTS_H_
