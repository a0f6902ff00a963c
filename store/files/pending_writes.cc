#include "store/files/pending_writes.h"

#include <unistd.h>

#include <cerrno>
#include <charconv>
#include <csignal>
#include <filesystem>
#include <system_error>
#include <utility>
#include <vector>

#include "gossip/base/fork_watch.h"
#include "gossip/base/mutex.h"

namespace sotto {
namespace {

struct RunningWrites {
  Mutex mutex;
  std::vector<const PendingWrite*> writes ABSL_GUARDED_BY(mutex);
};

// Never destroyed, because a thread can still write while the process exits.
RunningWrites& AllRunningWrites() {
  static PerProcess<RunningWrites> all;
  return all.Get();
}

}  // namespace

PendingWrite::PendingWrite(std::string path) : path_(std::move(path)) {
  RunningWrites& all = AllRunningWrites();
  const MutexLock lock(all.mutex);
  all.writes.push_back(this);
}

PendingWrite::~PendingWrite() {
  RunningWrites& all = AllRunningWrites();
  const MutexLock lock(all.mutex);
  std::erase(all.writes, this);
}

std::optional<std::string> PendingWrite::FindOlderThan(Clock::time_point time,
                                                       const std::string& directory) {
  const std::string prefix = directory + "/";
  RunningWrites& all = AllRunningWrites();
  const MutexLock lock(all.mutex);
  for (const PendingWrite* write : all.writes) {
    if (write->start_ < time && write->path_.starts_with(prefix)) return write->path_;
  }
  return std::nullopt;
}

std::atomic<uint64_t>& FailedWrites() {
  static std::atomic<uint64_t> count{0};
  return count;
}

std::string_view TargetOfTemporaryFile(std::string_view name) {
  constexpr std::string_view kSuffix = ".new";
  if (!name.ends_with(kSuffix)) return {};
  name.remove_suffix(kSuffix.size());
  for (int numbers = 0; numbers < 2; ++numbers) {
    const size_t dot = name.find_last_not_of("0123456789");
    if (dot == std::string_view::npos || dot + 1 == name.size() || name[dot] != '.') return {};
    name = name.substr(0, dot);
  }
  return name.starts_with('.') ? name.substr(1) : std::string_view();
}

void RemoveTemporaryFiles(const std::string& directory) {
  std::error_code error;
  for (std::filesystem::directory_iterator file(directory, error), end; !error && file != end;
       file.increment(error)) {
    const std::string name = file->path().filename();
    const std::string_view target = TargetOfTemporaryFile(name);
    if (target.empty()) continue;
    pid_t writer = 0;
    std::from_chars(target.data() + target.size() + 1, name.data() + name.size(), writer);
    // In a container, each start can get the same process id.
    if (writer == getpid() || (kill(writer, 0) != 0 && errno == ESRCH))
      unlink(file->path().c_str());
  }
}

}  // namespace sotto
