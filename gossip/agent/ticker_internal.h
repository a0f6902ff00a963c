// Calls a function on an event loop: once at the start, then periodically and on request.
//
// Threads: TickSoon from any thread. Ownership: stop the loop before destroying the ticker.
#ifndef SOTTO_GOSSIP_AGENT_TICKER_INTERNAL_H_
#define SOTTO_GOSSIP_AGENT_TICKER_INTERNAL_H_

#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <chrono>
#include <functional>
#include <utility>

namespace sotto {

class Ticker {
 public:
  Ticker(boost::asio::io_context& io, std::chrono::seconds interval, std::function<void()> tick)
      : io_(io), timer_(io), interval_(interval), tick_(std::move(tick)) {
    boost::asio::post(io_, [this] { TickAndWait(); });
  }

  void TickSoon() { boost::asio::post(io_, tick_); }

 private:
  void TickAndWait() {
    tick_();
    timer_.expires_after(interval_);
    timer_.async_wait([this](const boost::system::error_code& cancelled) {
      if (!cancelled) TickAndWait();
    });
  }

  boost::asio::io_context& io_;
  boost::asio::steady_timer timer_;
  const std::chrono::seconds interval_;
  const std::function<void()> tick_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_TICKER_INTERNAL_H_
