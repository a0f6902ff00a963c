#include "gossip/base/fork_watch.h"

#include <sys/mman.h>
#include <unistd.h>

#include <atomic>
#include <new>

#include "gossip/base/coded_error.h"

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
  if (madvise(page, size, MADV_WIPEONFORK) != 0) {
    munmap(page, size);
    return nullptr;
  }
  return new (page) std::atomic<uint64_t>(0);
}

}  // namespace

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
