// A file descriptor that is closed with its holder.
#ifndef SOTTO_GOSSIP_BASE_DESCRIPTOR_H_
#define SOTTO_GOSSIP_BASE_DESCRIPTOR_H_

#include <fcntl.h>
#include <unistd.h>

#include <array>
#include <utility>

namespace sotto {

class Descriptor {
 public:
  explicit Descriptor(int fd = -1) : fd_(fd) {}
  ~Descriptor() { Reset(); }
  Descriptor(Descriptor&& other) noexcept : fd_(std::exchange(other.fd_, -1)) {}
  Descriptor& operator=(Descriptor&& other) noexcept {
    std::swap(fd_, other.fd_);
    return *this;
  }
  int get() const { return fd_; }
  bool ok() const { return fd_ >= 0; }
  // Closes early, for the error that only close reports.
  int Close() { return close(std::exchange(fd_, -1)); }
  // Closes the descriptor if it is open.
  void Reset() {
    if (ok()) Close();
  }

 private:
  int fd_;
};

// Both ends are close-on-exec.
struct Pipe {
  Descriptor read, write;

  // Returns false with errno set.
  bool Open() {
    std::array<int, 2> ends{};
    if (pipe2(ends.data(), O_CLOEXEC) != 0) return false;
    read = Descriptor(ends[0]);
    write = Descriptor(ends[1]);
    return true;
  }
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_DESCRIPTOR_H_
