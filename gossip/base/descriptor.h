// A file descriptor that is closed with its holder.
#ifndef SOTTO_GOSSIP_BASE_DESCRIPTOR_H_
#define SOTTO_GOSSIP_BASE_DESCRIPTOR_H_

#include <unistd.h>

#include <utility>

namespace sotto {

class Descriptor {
 public:
  explicit Descriptor(int fd = -1) : fd_(fd) {}
  ~Descriptor() {
    if (fd_ >= 0) close(fd_);
  }
  Descriptor(Descriptor&& other) noexcept : fd_(std::exchange(other.fd_, -1)) {}
  Descriptor& operator=(Descriptor&& other) noexcept {
    std::swap(fd_, other.fd_);
    return *this;
  }
  int get() const { return fd_; }
  bool ok() const { return fd_ >= 0; }
  // Closes early, for the error that only close reports.
  int Close() { return close(std::exchange(fd_, -1)); }

 private:
  int fd_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_DESCRIPTOR_H_
