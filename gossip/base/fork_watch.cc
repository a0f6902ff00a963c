#include "gossip/base/fork_watch.h"

#include <fcntl.h>
#include <pthread.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <atomic>
#include <map>
#include <mutex>
#include <new>
#include <optional>

#include "gossip/base/descriptor.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

// A child inherits this counter, and increments it in its first call after the fork.
std::atomic<uint64_t> last_number{0};

// Allocates a number that the kernel zeroes in a forked child. Returns null if that is unsupported.
std::atomic<uint64_t>* MakeWiped() {
  const auto size = static_cast<size_t>(sysconf(_SC_PAGESIZE));
  void* const page =
      mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (page == MAP_FAILED) return nullptr;
  // An emulator that accepts invalid advice ignores valid advice too.
  if (madvise(page, size, -1) == 0 || madvise(page, size, MADV_WIPEONFORK) != 0) {
    munmap(page, size);
    return nullptr;
  }
  static auto* const number = new (page) std::atomic<uint64_t>(0);
  // Success does not prove that the page will be wiped.
  const auto wipe = [] { number->store(0, std::memory_order_relaxed); };
  return pthread_atfork(nullptr, nullptr, wipe) == 0 ? number : nullptr;
}

using InodeId = std::pair<dev_t, ino_t>;

std::optional<InodeId> InodeOf(int fd) {
  struct stat info{};
  if (fstat(fd, &info) != 0) return std::nullopt;
  return InodeId(info.st_dev, info.st_ino);
}

std::mutex parent_only_mutex;                   // fork() holds it
std::map<int, InodeId>* parent_only = nullptr;  // by descriptor; never destroyed

// The numbers stay in use, because inherited objects still refer to them.
void ReplaceParentOnly() {
  const Descriptor unused(socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  for (auto& [fd, inode] : *parent_only) {
    if (InodeOf(fd) == std::exchange(inode, {}) && unused.ok()) dup3(unused.get(), fd, O_CLOEXEC);
  }
  parent_only_mutex.unlock();
}

}  // namespace

void MarkParentOnly(int fd) {
  static std::once_flag once;
  std::call_once(once, [] {
    parent_only = new std::map<int, InodeId>();
    pthread_atfork([] { parent_only_mutex.lock(); }, [] { parent_only_mutex.unlock(); },
                   ReplaceParentOnly);
  });
  const std::lock_guard lock(parent_only_mutex);
  if (const std::optional<InodeId> inode = InodeOf(fd)) (*parent_only)[fd] = *inode;
}

void ForgetParentOnly(int fd) {
  const std::lock_guard lock(parent_only_mutex);
  if (parent_only != nullptr) parent_only->erase(fd);
}

uint64_t ProcessNumber() {
  static std::atomic<uint64_t>* const wiped = MakeWiped();
  if (wiped == nullptr) return static_cast<uint64_t>(getpid());
  const uint64_t number = wiped->load(std::memory_order_relaxed);
  if (number != 0) return number;
  uint64_t expected = 0;
  const uint64_t drawn = ++last_number;
  return wiped->compare_exchange_strong(expected, drawn) ? drawn : expected;
}

absl::Status ForkGuard::Error() {
  return CodedError(absl::StatusCode::kFailedPrecondition, codes::kNodeNotReady,
                    "this process inherited the node through fork(), and only the parent can use "
                    "it; start another node in this process");
}

}  // namespace sotto
