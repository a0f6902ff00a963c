#include "gossip/agent/keys/scheduling/key_thread.h"

#include <chrono>
#include <stop_token>
#include <system_error>
#include <variant>

#include "gossip/agent/keys/key_reconciler.h"
#include "gossip/base/thread_name.h"

namespace sotto {

void KeyThread::Begin(Node* node, const LogSink& log) {
  env_.SetNode(node, log);
  // Node::Start returns this as a status, like the exception of std::thread below.
  if (!waker_.ok()) throw std::system_error(std::make_error_code(std::errc::too_many_files_open));
  waker_.Resume();
  // A host that this node meets must be on disk before it can be gone again. On a database server
  // its row does that.
  const bool must_store = keys_->parts().sharing.is_kept();
  const auto on_item = [this, must_store](const WatchItem& item) {
    const Event* event = std::get_if<Event>(&item.body);
    if (event != nullptr && event->kind == EventKind::kJoined && must_store) Wake(KeyWake::kHint);
  };
  subscription_ = node->Watch(on_item, {.takes_earlier_events = false});
  thread_ = std::thread([this] { Run(); });
}

void KeyThread::Stop() {
  subscription_ = nullptr;
  waker_.Stop();
  if (thread_.joinable()) {
    keys_->parts().database.StopLookUpWaits();
    thread_.join();
  }
  NoteProgress();
}

void KeyThread::Run() {
  NameThread("sotto-keys");
  // An agent stops its commands and steps before this thread, and they share the database.
  const std::stop_callback on_stop(env_.stop_token(),
                                   [this] { keys_->parts().database.StopLookUpWaits(); });
  const KeySettings& options = keys_->settings();
  auto last = KeyWaker::Clock::now() - options.poll;  // the first step comes at once
  while (true) {
    waker_.Wait(last, options.poll, &keys_->parts().database, options.cluster);
    if (waker_.stopped()) return;
    last = KeyWaker::Clock::now();
    keys_->Step();
    NoteProgress();
  }
}

void KeyThread::NoteProgress() {
  const MutexLock lock(mutex_);
  ++progress_;
  progressed_.notify_all();
}

bool KeyThread::Await(int64_t timeout_ms, const std::function<bool()>& is_done) {
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::milliseconds(timeout_ms);
  while (true) {
    uint64_t seen = 0;
    {
      const MutexLock lock(mutex_);
      seen = progress_;
    }
    if (is_done()) return true;
    const MutexLock lock(mutex_);
    if (waker_.stopped()) return false;
    const auto has_progressed = [&]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
      return progress_ != seen;
    };
    if (!progressed_.wait_until(mutex_, deadline, has_progressed)) return false;
  }
}

void KeyThread::Wake(KeyWake wake) {
  waker_.Ring(wake);
  NoteProgress();
}

}  // namespace sotto
