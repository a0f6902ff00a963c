#include "gossip/server/log/outbox.h"

#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <condition_variable>
#include <deque>
#include <string_view>
#include <thread>
#include <utility>

#include "gossip/base/mutex.h"
#include "gossip/base/no_sigpipe.h"
#include "gossip/base/start_thread.h"
#include "gossip/base/thread_name.h"

namespace sotto {
namespace {

// Then its thread ends, until there is something to say again.
constexpr std::chrono::seconds kIdleMax{10};

}  // namespace

struct Outbox::State : std::enable_shared_from_this<State> {
  struct Item {
    std::string text;
    uint64_t stands_for = 1;  // texts that are lost if this one is
  };

  State(Deliver deliver_with, Options with)
      : deliver(std::move(deliver_with)), options(std::move(with)) {}

  // The text for what was lost.
  void TellLoss(uint64_t* lost) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex) {
    if (*lost == 0 || !options.loss_text) return;
    Item item{options.loss_text(*lost), std::exchange(*lost, 0)};
    bytes += item.text.size();
    items.push_back(std::move(item));
  }

  void BeginThread() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex) {
    if (thread.joinable() || items.empty()) return;
    // Without a thread, the text waits for the next one, or for Flush.
    StartThread(&thread, [shared = shared_from_this()] { Run(shared); }).IgnoreError();
  }

  bool IsDone() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex) {
    return items.empty() && !handing_over;
  }

  const Deliver deliver;
  const Options options;

  mutable Mutex mutex;
  std::condition_variable_any changed;
  std::deque<Item> items ABSL_GUARDED_BY(mutex);
  size_t bytes ABSL_GUARDED_BY(mutex) = 0;
  uint64_t dropped ABSL_GUARDED_BY(mutex) = 0;  // since the last item
  uint64_t failed ABSL_GUARDED_BY(mutex) = 0;   // before the first item
  bool handing_over ABSL_GUARDED_BY(mutex) = false;
  std::thread thread ABSL_GUARDED_BY(mutex);  // detaches itself when it has been idle
  bool closed ABSL_GUARDED_BY(mutex) = false;
};

Outbox::Outbox(Deliver deliver, Options options)
    : state_(std::make_shared<State>(std::move(deliver), std::move(options))) {}

Outbox::~Outbox() {
  std::thread thread;
  {
    const MutexLock lock(state_->mutex);
    state_->closed = true;
    state_->changed.notify_all();
    thread = std::move(state_->thread);
    if (thread.joinable() && !state_->IsDone()) thread.detach();  // it may block
  }
  if (thread.joinable()) thread.join();
}

void Outbox::Put(std::string text) {
  State& state = *state_;
  const MutexLock lock(state.mutex);
  if (!state.items.empty() && state.bytes + text.size() > state.options.bytes_max) {
    ++state.dropped;
    return;
  }
  state.TellLoss(&state.dropped);
  state.bytes += text.size();
  state.items.push_back({std::move(text), 1});
  state.changed.notify_all();
  state.BeginThread();
}

bool Outbox::Flush(std::chrono::milliseconds limit) {
  State& state = *state_;
  const MutexLock lock(state.mutex);
  state.BeginThread();
  return state.changed.wait_for(
      state.mutex, limit,
      [&state]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(state.mutex) { return state.IsDone(); });
}

uint64_t Outbox::lost() const {
  const MutexLock lock(state_->mutex);
  return state_->dropped + state_->failed;
}

void Outbox::Run(const std::shared_ptr<State>& shared) {
  NameThread("sotto-writer");
  State& state = *shared;
  const MutexLock lock(state.mutex);
  while (true) {
    state.changed.wait_for(state.mutex, kIdleMax,
                           [&state]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(state.mutex) {
                             return !state.items.empty() || state.closed;
                           });
    if (state.items.empty()) {
      if (state.thread.joinable()) state.thread.detach();
      return;
    }
    State::Item item = std::move(state.items.front());
    state.items.pop_front();
    state.bytes -= item.text.size();
    const uint64_t failed = state.options.loss_text ? state.failed : 0;
    const std::string before = failed > 0 ? state.options.loss_text(failed) : "";
    state.handing_over = true;
    state.mutex.unlock();
    const bool told = failed > 0 && state.deliver(before);
    // Where the count does not get through, the text would not either.
    const bool delivered = (failed == 0 || told) && state.deliver(item.text);
    state.mutex.lock();
    state.handing_over = false;
    if (told) state.failed -= failed;
    if (!delivered) state.failed += item.stands_for;
    if (state.items.empty()) state.TellLoss(&state.dropped);
    state.changed.notify_all();
  }
}

namespace {

class LineWriter {
 public:
  LineWriter(int fd, bool owns) : fd_(fd), owns_(owns) {}
  ~LineWriter() {
    if (owns_) close(fd_);
  }
  LineWriter(const LineWriter&) = delete;
  LineWriter& operator=(const LineWriter&) = delete;

  bool Write(const std::string& text) {
    // A full disk may have taken half of the line before.
    std::string line = torn_ ? "\n" : "";
    line += text;
    line += '\n';
    std::string_view rest = line;
    const NoSigpipe no_sigpipe;
    while (!rest.empty()) {
      const ssize_t written = write(fd_, rest.data(), rest.size());
      if (written > 0) {
        rest.remove_prefix(static_cast<size_t>(written));
        torn_ = !rest.empty();
      } else if (written < 0 && errno == EAGAIN) {
        pollfd wanted{fd_, POLLOUT, 0};
        poll(&wanted, 1, -1);
      } else if (written == 0 || errno != EINTR) {
        return false;
      }
    }
    return true;
  }

 private:
  const int fd_;
  const bool owns_;
  bool torn_ = false;
};

}  // namespace

Outbox::Deliver LinesTo(int fd, bool owns) {
  return [writer = std::make_shared<LineWriter>(fd, owns)](const std::string& text) {
    return writer->Write(text);
  };
}

}  // namespace sotto
