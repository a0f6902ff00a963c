// Token-bucket rate limits and exponential backoff, in integer arithmetic only.
#ifndef SOTTO_GOSSIP_BASE_RATE_LIMIT_H_
#define SOTTO_GOSSIP_BASE_RATE_LIMIT_H_

#include <algorithm>
#include <cstdint>

#include "sotto/time.h"

namespace sotto {

struct RateLimit {
  Duration token;  // the time to refill one token
  int64_t burst = 1;

  static constexpr RateLimit PerSecond(int64_t burst, int64_t per_second) {
    return {Duration::Seconds(1) / per_second, burst};
  }
};

// A token bucket, stored as the time at which it is full again (GCRA). The limit is a parameter, so
// that many buckets can share it.
class TokenBucket {
 public:
  // Takes a token. Returns false if the bucket is empty.
  bool Take(Instant now, const RateLimit& limit) {
    if (Wait(now, limit) > Duration()) return false;
    Spend(now, limit);
    return true;
  }
  // Returns the time until a token is available, or zero if one is available now.
  Duration Wait(Instant now, const RateLimit& limit) const {
    const Duration over = std::max(full_at_, now) + limit.token - now - limit.token * limit.burst;
    return std::max(over, Duration());
  }
  // Takes a token without checking. Call Wait() first.
  void Spend(Instant now, const RateLimit& limit) {
    full_at_ = std::max(full_at_, now) + limit.token;
  }
  // Returns a token to the bucket.
  void Return(const RateLimit& limit) { full_at_ = full_at_ - limit.token; }

 private:
  Instant full_at_;
};

// The backoff after 1 + `more` failures. It starts at `first` and doubles up to `last`.
inline Duration DoublingPause(Duration first, Duration last, int more) {
  Duration pause = first;
  for (int i = 0; i < more && pause < last; ++i) pause = pause * 2;
  return std::min(pause, last);
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_RATE_LIMIT_H_
