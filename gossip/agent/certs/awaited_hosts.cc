#include "gossip/agent/certs/awaited_hosts.h"

#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "gossip/base/status_macros.h"
#include "store/files/state_directory.h"

namespace sotto {

// The body is the CA's fingerprint, then one name on each line.
AwaitedHosts::AwaitedHosts(const std::string& state_dir, StateFile file)
    : directory_(state_dir), file_(file) {
  const absl::StatusOr<std::string> body = directory_.Read(file_);
  if (!body.ok()) return;
  const std::vector<std::string> lines = absl::StrSplit(*body, '\n', absl::SkipEmpty());
  if (lines.empty()) return;
  ca_ = lines.front();
  names_.insert(lines.begin() + 1, lines.end());
}

absl::Status AwaitedHosts::Set(std::string ca, std::set<std::string> names) {
  if (names == names_ && (ca == ca_ || names.empty())) return absl::OkStatus();
  std::string body = ca + "\n";
  for (const std::string& name : names) absl::StrAppend(&body, name, "\n");
  SOTTO_RETURN_IF_ERROR(directory_.Write(file_, body));
  ca_ = std::move(ca);
  names_ = std::move(names);
  return absl::OkStatus();
}

absl::Status AwaitedHosts::Remove(const std::string& name) {
  std::set<std::string> names = names_;
  names.erase(name);
  return Set(ca_, std::move(names));
}

}  // namespace sotto
