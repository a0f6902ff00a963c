#include "gossip/server/log/outbox.h"

#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <string_view>
#include <thread>
#include <utility>

#include "gossip/base/no_sigpipe.h"
#include "gossip/base/start_thread.h"
#include "gossip/base/thread_name.h"

namespace sotto {
namespace {

// Then its thread ends, until there is something to say again.
constexpr std::chrono::seconds kIdleMax{10};

}  // namespace

struct Outbox::State {
  struct Item {
    std::string text;
    uint64_t stands_for = 1;  // texts that are lost if this one is
  };

  State(Deliver deliver_with, Options with)
      : deliver(std::move(deliver_with)), options(std::move(with)) {}

  // The text for what was lost; with the mutex held.
  void TellLoss(uint64_t* lost) {
    if (*lost == 0 || !options.loss_text) return;
    Item item{options.loss_text(*lost), std::exchange(*lost, 0)};
    bytes += item.text.size();
    items.push_back(std::move(item));
  }

  const Deliver deliver;
  const Options options;

  mutable std::mutex mutex;  // guards what follows
  std::condition_variable changed;
  std::deque<Item> items;
  size_t bytes = 0;
  uint64_t dropped = 0;  // since the last item
  uint64_t failed = 0;   // before the first item
  bool handing_over = false;
  std::thread thread;  // detaches itself when it has been idle
  bool closed = false;
};

Outbox::Outbox(Deliver deliver, Options options)
    : state_(std::make_shared<State>(std::move(deliver), std::move(options))) {}

Outbox::~Outbox() {
  std::unique_lock lock(state_->mutex);
  state_->closed = true;
  state_->changed.notify_all();
  std::thread thread = std::move(state_->thread);
  const bool may_block = !state_->items.empty() || state_->handing_over;
  lock.unlock();
  if (!thread.joinable()) return;
  if (may_block) {
    thread.detach();
  } else {
    thread.join();
  }
}

void Outbox::Put(std::string text) {
  State& state = *state_;
  std::lock_guard lock(state.mutex);
  if (!state.items.empty() && state.bytes + text.size() > state.options.bytes_max) {
    ++state.dropped;
    return;
  }
  state.TellLoss(&state.dropped);
  state.bytes += text.size();
  state.items.push_back({std::move(text), 1});
  state.changed.notify_all();
  BeginThread();
}

void Outbox::BeginThread() {
  if (state_->thread.joinable() || state_->items.empty()) return;
  // Without a thread, the text waits for the next one, or for Flush.
  StartThread(&state_->thread, [shared = state_] { Run(shared); }).IgnoreError();
}

bool Outbox::Flush(std::chrono::milliseconds limit) {
  State& state = *state_;
  std::unique_lock lock(state.mutex);
  BeginThread();
  return state.changed.wait_for(lock, limit,
                                [&state] { return state.items.empty() && !state.handing_over; });
}

uint64_t Outbox::lost() const {
  std::lock_guard lock(state_->mutex);
  return state_->dropped + state_->failed;
}

void Outbox::Run(const std::shared_ptr<State>& shared) {
  NameThread("sotto-writer");
  State& state = *shared;
  std::unique_lock lock(state.mutex);
  while (true) {
    state.changed.wait_for(lock, kIdleMax,
                           [&state] { return !state.items.empty() || state.closed; });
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
    lock.unlock();
    const bool told = failed > 0 && state.deliver(before);
    // Where the count does not get through, the text would not either.
    const bool delivered = (failed == 0 || told) && state.deliver(item.text);
    lock.lock();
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
