// Logs the exceptions of a node's callbacks at a limited rate.
//
// Ownership: a value. Threads: one at a time. Errors: none.
#ifndef SOTTO_GOSSIP_NODE_EXCEPTION_LOG_H_
#define SOTTO_GOSSIP_NODE_EXCEPTION_LOG_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "gossip/base/clock.h"
#include "gossip/base/rate_limit.h"
#include "sotto/log.h"

namespace sotto {

class ExceptionLog {
 public:
  explicit ExceptionLog(LogSink log) : log_(std::move(log)) {}

  void operator()(std::string_view what) {
    ++total_;
    if (!bucket_.Take(SteadyNow(), kLimit)) return;
    log_({LogLevel::kError,
          "callback_threw",
          {{"exception", std::string(what.substr(0, kTextBytesMax))},
           {"total", std::to_string(total_)}}});
  }

 private:
  static constexpr RateLimit kLimit{Duration::Seconds(10), /*burst=*/5};
  static constexpr size_t kTextBytesMax = 1'024;

  LogSink log_;
  TokenBucket bucket_;
  uint64_t total_ = 0;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_EXCEPTION_LOG_H_
