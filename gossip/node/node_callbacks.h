// Runs the application's callbacks, one at a time, with no lock of the node held.
//
// Ownership: shared; works that wait hold it. Errors: what a callback throws is caught, counted
// and reported. Threads: any. After Stop() nothing begins any more.
#ifndef SOTTO_GOSSIP_NODE_NODE_CALLBACKS_H_
#define SOTTO_GOSSIP_NODE_NODE_CALLBACKS_H_

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <string_view>
#include <thread>
#include <utility>

#include "gossip/base/fork_watch.h"
#include "sotto/node.h"

namespace boost::asio {
class io_context;
}

namespace sotto {

class CallbackRunner : public std::enable_shared_from_this<CallbackRunner> {
 public:
  // Has a work run later, after those before it, one at a time; neither waits nor runs it itself.
  using Poster = std::function<void(std::function<void()> work)>;

  explicit CallbackRunner(boost::asio::io_context& io);
  explicit CallbackRunner(Poster post);

  // `listener` gets the text of each exception, on the callbacks' thread. It must not throw.
  // Set it before the first callback.
  void SetExceptionListener(std::function<void(std::string_view what)> listener) {
    on_exception_ = std::move(listener);
  }

  // Has `work` run after all that was posted before. It calls the application by Run().
  void Post(std::function<void()> work);
  // Posts a call of the application itself. Whoever posts bounds how many.
  void PostCall(std::function<void()> callback);
  // Calls `callback` at once; false if nothing is called any more. Only from a posted work.
  bool Run(const void* owner, const std::function<void()>& callback);
  // One Run() can make several calls of the application. Call this between them.
  void NoteNextCallback();
  // Waits until no callback of `owner` (null: of anybody) runs; false, at once, from inside of one.
  bool AwaitIdle(const void* owner);
  // Waits for the callback that runs, too, unless this is it.
  void Stop();

  // Whether this thread runs a callback of `owner` (null: any callback).
  bool InCallback(const void* owner = nullptr) const;
  uint64_t exceptions() const { return exceptions_.load(std::memory_order_relaxed); }
  decltype(NodeStats::callback_times) times() const;
  // How long the current callback has run. Zero if there is none.
  Duration RunningFor() const;

 private:
  void ReportException(std::string_view what);

  const ForkGuard fork_;  // no callback runs in a forked child
  // Post() wakes a thread while it holds post_mutex_, so Run() must not need that one.
  std::mutex post_mutex_;
  Poster post_;  // null after Stop: it must not outlive its io_context
  mutable std::mutex mutex_;
  std::condition_variable idle_;
  bool is_stopped_ = false;
  bool running_ = false;
  const void* owner_ = nullptr;
  std::thread::id runner_;
  decltype(NodeStats::callback_times) times_;
  std::atomic<int64_t> started_ns_{0};  // of the current callback, on the steady clock
  std::atomic<uint64_t> exceptions_{0};
  std::function<void(std::string_view)> on_exception_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_NODE_CALLBACKS_H_
