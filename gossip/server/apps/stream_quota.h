// Counts the streams of each user on the application socket, so that one cannot open all of them.
//
// Ownership: the quota outlives its slots. Threads: any. Errors: none.
#ifndef SOTTO_GOSSIP_SERVER_APPS_STREAM_QUOTA_H_
#define SOTTO_GOSSIP_SERVER_APPS_STREAM_QUOTA_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <vector>

#include "gossip/base/mutex.h"
#include "sotto/health_note.h"

namespace sotto {

class StreamQuota {
 public:
  static constexpr size_t kPerUserMax = 32;
  static constexpr size_t kTotalMax = 128;  // the socket enforces it
  using Slot = std::shared_ptr<void>;

  // The stream counts until the slot is destroyed. Null if the user has no free slot.
  Slot Take(int64_t uid);
  void AddNotes(std::vector<HealthNote>* notes) const;

 private:
  mutable Mutex mutex_;
  std::map<int64_t, size_t> open_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_APPS_STREAM_QUOTA_H_
