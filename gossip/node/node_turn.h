// Whose turn it is to touch a node: an Asio executor whose handlers each hold one mutex.
//
// A node's work is ordered by a strand. A strand alone has no door for a caller who must not wait
// for a thread to run its io_context, because there may be none (the embedder has not begun, or is
// the one thread of it itself). Holding the mutex is as good as being on the strand, and every
// thread can.
//
// Asio copies an executor some ten times for each operation, and any_io_executor allocates for
// every copy of one that is larger than a shared_ptr: so this is no more than that.
//
// Threads: any. The mutex is recursive: a handler may run another inline.
#ifndef SOTTO_GOSSIP_NODE_NODE_TURN_H_
#define SOTTO_GOSSIP_NODE_NODE_TURN_H_

#include <boost/asio/execution/blocking.hpp>
#include <boost/asio/execution/context.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/require.hpp>
#include <boost/asio/strand.hpp>
#include <memory>
#include <mutex>
#include <utility>

#include "gossip/base/fork_watch.h"
#include "gossip/node/after_turn.h"

namespace sotto {

using Turn = std::shared_ptr<std::recursive_mutex>;

// What all copies of one node's executor share.
struct TurnStrand {
  boost::asio::strand<boost::asio::io_context::executor_type> strand;
  Turn turn;
  ForkGuard fork{};
};

// It counts no outstanding work: until a node stops, its sockets and timers keep the io_context
// running.
template <typename Blocking = boost::asio::execution::blocking_t::possibly_t>
class TurnExecutor {
  using Never = boost::asio::execution::blocking_t::never_t;
  using Possibly = boost::asio::execution::blocking_t::possibly_t;

 public:
  TurnExecutor(boost::asio::io_context& io, Turn turn)
      : shared_(std::make_shared<const TurnStrand>(
            TurnStrand{boost::asio::make_strand(io), std::move(turn)})) {}
  explicit TurnExecutor(std::shared_ptr<const TurnStrand> shared) noexcept
      : shared_(std::move(shared)) {}

  boost::asio::io_context& query(boost::asio::execution::context_t) const noexcept {
    return shared_->strand.query(boost::asio::execution::context);
  }
  static constexpr boost::asio::execution::blocking_t query(
      boost::asio::execution::blocking_t) noexcept {
    return Blocking();
  }
  TurnExecutor<Never> require(Never) const { return TurnExecutor<Never>(shared_); }
  TurnExecutor<Possibly> require(Possibly) const { return TurnExecutor<Possibly>(shared_); }

  template <typename Function>
  void execute(Function function) const {
    boost::asio::require(shared_->strand, Blocking())
        .execute(
            [turn = shared_->turn, fork = shared_->fork, function = std::move(function)]() mutable {
              // A forked child may run the embedder's io_context.
              if (fork.InChild()) return NeverDestroy(std::move(function));
              AfterTurn after;
              const std::lock_guard lock(*turn);
              // Moved out, so that what it owns goes while the turn is held.
              Function run(std::move(function));
              std::move(run)();
            });
  }

  friend bool operator==(const TurnExecutor&, const TurnExecutor&) noexcept = default;

 private:
  std::shared_ptr<const TurnStrand> shared_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_NODE_TURN_H_
