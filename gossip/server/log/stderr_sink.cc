#include "gossip/server/log/stderr_sink.h"

#include <memory>
#include <type_traits>
#include <utility>

#include "gossip/base/fork_watch.h"
#include "gossip/server/log/log.h"

namespace sotto {

static_assert(sizeof(StderrSink) <= 2 * sizeof(void*) &&
                  std::is_nothrow_copy_constructible_v<StderrSink>,
              "SinkMark needs this");

struct StderrSink::Shared {
  ~Shared() {
    if (fork.InChild()) NeverDestroy(std::move(log));
  }

  ForkGuard fork;
  std::unique_ptr<DaemonLog> log;
};

StderrSink::StderrSink() : shared_(std::make_shared<Shared>()) {
  DaemonLog::Options options;
  options.shape = ChooseShape(LogFormat::kAuto, /*to_file=*/false);
  shared_->log = *DaemonLog::Open(std::move(options));  // only a file can fail to open
}

void StderrSink::operator()(const LogRecord& record) const {
  if (!shared_->fork.InChild()) shared_->log->Write(record);
}

}  // namespace sotto
