// Tracks whether a voter's disk writes succeed, and how long they take.
//
// Ownership: the Voter owns it. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_LEASE_DISK_HEALTH_H_
#define SOTTO_GOSSIP_PROTOCOL_LEASE_DISK_HEALTH_H_

#include "sotto/time.h"

namespace sotto::lease {

class DiskHealth {
 public:
  explicit DiskHealth(Instant now) : ended_(now) {}

  void OnWriteStarted(Instant now) { started_ = now; }
  void OnWriteEnded(Instant now, bool ok) {
    last_write_ = ok ? now - started_ : Duration::Max();
    started_ = Instant::Never();
    ended_ = now;
  }

  bool IsStalled(Instant now) const { return is_writing() && now - started_ > kSlowWrite; }
  bool IsHealthy(Instant now) const { return !IsStalled(now) && last_write_ <= kSlowWrite; }
  // Duration::Max() if it failed.
  Duration last_write() const { return last_write_; }
  // An idle disk can fill up or stall, and only a write reveals that.
  bool NeedsTestWrite(Instant now) const {
    return now - ended_ >= (IsHealthy(now) ? kTestInterval : kSlowWrite);
  }

 private:
  static constexpr Duration kSlowWrite = Duration::Seconds(1);  // half of the shortest TTL
  static constexpr Duration kTestInterval = Duration::Seconds(20);

  bool is_writing() const { return started_ != Instant::Never(); }

  Instant started_ = Instant::Never();
  Instant ended_;
  Duration last_write_;
};

}  // namespace sotto::lease

#endif  // SOTTO_GOSSIP_PROTOCOL_LEASE_DISK_HEALTH_H_
