#include "gossip/agent/diagnostics/disk_check.h"

#include <sys/statvfs.h>
#include <unistd.h>

#include <chrono>

#include "absl/strings/str_cat.h"
#include "gossip/agent/findings/host.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/files/pending_writes.h"

namespace sotto {
namespace {

constexpr Duration kDiskCheckInterval = Duration::Seconds(15);
constexpr size_t kTestFileBytes = 16 * 1024;  // about one SQLite transaction

bool LooksWritable(const std::string& directory) {
  struct statvfs disk{};
  return access(directory.c_str(), W_OK) == 0 && statvfs(directory.c_str(), &disk) == 0 &&
         (disk.f_blocks == 0 || disk.f_bavail * disk.f_frsize >= kTestFileBytes) &&
         (disk.f_files == 0 || disk.f_favail > 0);
}

// The file is named like a temporary file, so the next start deletes it after a crash.
absl::Status WriteTestFile(const std::string& directory) {
  const std::string path = absl::StrCat(directory, "/.write-test.", getpid(), ".0.new");
  absl::Status status = AtomicWrite(path, std::string(kTestFileBytes, 'x'), 0600);
  unlink(path.c_str());
  return status;
}

}  // namespace

absl::Status DiskCheck::LastResult() const {
  const MutexLock lock(mutex_);
  return result_;
}

bool DiskCheck::HasFailure() const {
  return FailedWrites() != failed_writes_ || !LastResult().ok();
}

bool DiskCheck::IsDue() { return HasFailure() || env_.Now() >= next_check_; }

bool DiskCheck::Step() {
  next_check_ = env_.Now() + kDiskCheckInterval;
  if (!HasFailure() && LooksWritable(directory_)) return false;
  failed_writes_ = FailedWrites();
  const absl::Status result = WriteTestFile(directory_);
  if (result.ok() && !LastResult().ok()) on_repaired_();
  const MutexLock lock(mutex_);
  result_ = result;
  return false;
}

void DiskCheck::AddNotes(std::vector<HealthNote>* notes) const {
  const absl::Status result = LastResult();
  if (const auto path = PendingWrite::FindOlderThan(
          PendingWrite::Clock::now() - std::chrono::seconds(10), directory_)) {
    notes->push_back(findings::kWriteHangs.Note(*path));
  } else if (ErrorCode(result) == codes::kDiskFull) {
    notes->push_back(findings::kDiskFull.Note(directory_));
  } else if (!result.ok()) {
    notes->push_back(findings::kStateUnwritable.Note(result.message()));
  }
}

}  // namespace sotto
