// Measures how long a KeyWaker waits.
#ifndef SOTTO_TESTS_GOSSIP_AGENT_KEYS_KEY_WAKER_FIXTURE_H_
#define SOTTO_TESTS_GOSSIP_AGENT_KEYS_KEY_WAKER_FIXTURE_H_

#include <chrono>
#include <cstdint>
#include <thread>

#include "gossip/agent/keys/scheduling/key_waker.h"

namespace sotto {

inline std::chrono::milliseconds PaceOf(KeyWake wake) {
  return std::chrono::milliseconds(static_cast<int64_t>(wake));
}

// A wait that would last an hour ends only because somebody rang.
class Waiting {
 public:
  // The wait counts as having begun `elapsed` ago.
  explicit Waiting(KeyWaker* bell, Database* database = nullptr,
                   std::chrono::milliseconds elapsed = {})
      : waker_(bell), begun_(KeyWaker::Clock::now() - elapsed) {
    thread_ = std::thread([this, database] {
      waker_->Wait(begun_, std::chrono::hours(1), database, "edge");
      ended_ = KeyWaker::Clock::now();
    });
  }
  // How long it was, once it has ended.
  std::chrono::milliseconds Took() {
    thread_.join();
    return std::chrono::duration_cast<std::chrono::milliseconds>(ended_ - begun_);
  }

 private:
  KeyWaker* const waker_;
  const KeyWaker::Clock::time_point begun_;
  KeyWaker::Clock::time_point ended_;
  std::thread thread_;
};

}  // namespace sotto

#endif  // SOTTO_TESTS_GOSSIP_AGENT_KEYS_KEY_WAKER_FIXTURE_H_
