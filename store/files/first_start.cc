#include "store/files/first_start.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "gossip/base/descriptor.h"
#include "gossip/base/retry.h"
#include "sotto/coded_error.h"
#include "store/files/file_judge.h"

namespace sotto {
namespace {

thread_local const FirstStart* running_first_start = nullptr;

// The roster implies key-history, which implies known-keys. Those two therefore keep their own
// flush. The inventory implies all files, and the next start creates the same one if it is missing.
constexpr StateFile kFilesThatShareAFlush[] = {StateFile::kClusterId,     StateFile::kNodeState,
                                               StateFile::kRoster,        StateFile::kPeers,
                                               StateFile::kHandledEvents, StateFile::kInventory};

}  // namespace

FirstStart::FirstStart(std::string state_dir) : directory_(std::move(state_dir)) {
  if (directory_.Has(StateFile::kNodeState) || directory_.Has(StateFile::kInventory)) return;
  running_first_start = this;
}

FirstStart::~FirstStart() {
  if (running_first_start == this) running_first_start = nullptr;
}

absl::Status FirstStart::Finish(uint32_t boot_number) {
  if (running_first_start != this) return absl::OkStatus();
  // The inventory must not list a file that a power loss can still remove.
  const Descriptor directory(open(directory_.path().c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!directory.ok() || fsync(directory.get()) != 0) {
    const int error = errno;
    return WriteFailure(error, codes::kStateUnwritable,
                        directory_.path() + ": cannot flush the directory: " + ErrorText(error));
  }
  absl::Status status = directory_.TakeInventory(boot_number);
  running_first_start = nullptr;
  return status;
}

bool FirstStart::IsRunning() { return running_first_start != nullptr; }

bool FirstStart::SharesFlush(const std::string& path) {
  return IsRunning() && std::ranges::any_of(kFilesThatShareAFlush, [&path](StateFile file) {
           return running_first_start->directory_.PathOf(file) == path;
         });
}

}  // namespace sotto
