#include "gossip/node/node_callbacks.h"

#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/strand.hpp>
#include <exception>
#include <utility>

#include "gossip/base/clock.h"

namespace sotto {

namespace asio = boost::asio;

CallbackRunner::CallbackRunner(asio::io_context& io)
    : post_([strand = asio::make_strand(io)](std::function<void()> work) {
        asio::post(strand, std::move(work));
      }) {}

CallbackRunner::CallbackRunner(Poster post) : post_(std::move(post)) {}

void CallbackRunner::Post(std::function<void()> work) {
  const std::lock_guard lock(post_mutex_);
  if (post_) post_(std::move(work));
}

void CallbackRunner::PostCall(std::function<void()> callback) {
  Post([self = shared_from_this(), callback = std::move(callback)] {
    self->Run(nullptr, callback);
  });
}

bool CallbackRunner::Run(const void* owner, const std::function<void()>& callback) {
  if (fork_.InChild()) return false;
  const Instant started = SteadyNow();
  {
    const std::lock_guard lock(mutex_);
    if (is_stopped_) return false;
    running_ = true;
    owner_ = owner;
    runner_ = std::this_thread::get_id();
    started_ns_.store(started.nanos(), std::memory_order_relaxed);
  }
  try {
    callback();
  } catch (const std::exception& error) {
    ReportException(error.what());
  } catch (...) {
    ReportException("the exception is no std::exception");
  }
  const Duration took = SteadyNow() - started;
  const std::lock_guard lock(mutex_);
  running_ = false;
  times_.Add(took);
  idle_.notify_all();
  return true;
}

void CallbackRunner::ReportException(std::string_view what) {
  exceptions_.fetch_add(1, std::memory_order_relaxed);
  if (on_exception_) on_exception_(what);
}

void CallbackRunner::NoteNextCallback() {
  started_ns_.store(CoarseSteadyNanos(), std::memory_order_relaxed);
}

decltype(NodeStats::callback_times) CallbackRunner::times() const {
  const std::lock_guard lock(mutex_);
  return times_;
}

Duration CallbackRunner::RunningFor() const {
  const std::lock_guard lock(mutex_);
  if (!running_) return {};
  return Duration::Nanos(SteadyNanos() - started_ns_.load(std::memory_order_relaxed));
}

bool CallbackRunner::AwaitIdle(const void* owner) {
  std::unique_lock lock(mutex_);
  const auto mine = [&] { return running_ && (owner == nullptr || owner == owner_); };
  idle_.wait(lock, [&] { return !mine() || runner_ == std::this_thread::get_id(); });
  return !mine();
}

void CallbackRunner::Stop() {
  {
    const std::scoped_lock lock(post_mutex_, mutex_);
    post_ = nullptr;
    is_stopped_ = true;
  }
  AwaitIdle(nullptr);
}

bool CallbackRunner::InCallback(const void* owner) const {
  const std::lock_guard lock(mutex_);
  return running_ && runner_ == std::this_thread::get_id() && (owner == nullptr || owner == owner_);
}

}  // namespace sotto
