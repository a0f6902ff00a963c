// The sink of StderrLog(): it formats records, and queues them for standard error.
//
// Ownership: copies share one queue. The last copy waits briefly for the queued lines.
// Threads: safe, and it never blocks. In a forked child, it drops the records. Errors: none.
#ifndef SOTTO_GOSSIP_SERVER_LOG_STDERR_SINK_H_
#define SOTTO_GOSSIP_SERVER_LOG_STDERR_SINK_H_

#include <memory>

#include "gossip/server/log/sink_mark.h"
#include "sotto/log.h"

namespace sotto {

class StderrSink : public SinkMark {
 public:
  StderrSink();
  void operator()(const LogRecord& record) const;

 private:
  struct Shared;
  std::shared_ptr<Shared> shared_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_LOG_STDERR_SINK_H_
