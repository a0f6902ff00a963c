// The hosts that a CA replacement waits for, stored in a file of the state directory.
//
// The member table drops a host that is down for days. This list keeps it until it has moved to the
// new CA or is forgotten. Threads: one call at a time; the calls block on the disk.
#ifndef SOTTO_STORE_CERTIFICATES_AWAITED_HOSTS_H_
#define SOTTO_STORE_CERTIFICATES_AWAITED_HOSTS_H_

#include <set>
#include <string>

#include "absl/status/status.h"

namespace sotto {

class AwaitedHosts {
 public:
  // A missing or damaged file is an empty list.
  explicit AwaitedHosts(std::string path);
  // STATE_CORRUPT if the file was damaged at the start and still is. Any thread can call it.
  absl::Status CheckFile() const;

  // The fingerprint of the new CA that the list belongs to.
  const std::string& ca() const { return ca_; }
  const std::set<std::string>& names() const { return names_; }

  // Both write the file if the list changes. Codes of WriteCheckedFile.
  absl::Status Set(std::string ca, std::set<std::string> names);
  absl::Status Remove(const std::string& name);

 private:
  const std::string path_;
  bool was_damaged_ = false;  // constant after the constructor
  std::string ca_;
  std::set<std::string> names_;
};

}  // namespace sotto

#endif  // SOTTO_STORE_CERTIFICATES_AWAITED_HOSTS_H_
