// Finds a path that drops large TCP segments without an ICMP error (decision 0060). The dialer then
// connects again with small segments, which limits both directions.
//
// Ownership: pending operations share the watch until Stop(). Threads: the executor's.
// Errors: without the kernel's statistics or a control connection, the watch reports nothing.
#ifndef SOTTO_GOSSIP_NETWORK_SEGMENT_WATCH_H_
#define SOTTO_GOSSIP_NETWORK_SEGMENT_WATCH_H_

#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/steady_timer.hpp>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>

#include "sotto/time.h"

namespace sotto {

// Makes the packets fit a path of 1,280 bytes. Call it before connecting.
void UseSmallSegments(int fd);
// Whether more than one small segment is unacknowledged. It also works after the peer has closed.
bool HasLargeOutput(int fd);
// The shortest round trip that the kernel has timed on this connection.
std::optional<Duration> TcpRoundTrip(int fd);

// The addresses to which large segments have stalled within the last hour.
class SmallPaths {
 public:
  void Add(Instant now, const boost::asio::ip::address& address);
  bool Contains(Instant now, const boost::asio::ip::address& address) const;

 private:
  std::map<boost::asio::ip::address, Instant> expiries_;
};

// When a connection makes no progress, the watch opens an empty control connection to the same
// port. Only a running, reachable peer closes that at once. If the first connection still makes no
// progress, its segments are too large.
class SegmentWatch : public std::enable_shared_from_this<SegmentWatch> {
 public:
  static constexpr Duration kPatienceMin = Duration::Millis(100);

  struct Handlers {
    std::function<void()> on_stalled;       // the watch then shuts the socket down
    std::function<void()> on_peer_alive{};  // the control connection was answered; may be null
  };

  // `socket` is connected, and must exist until Stop().
  SegmentWatch(boost::asio::ip::tcp::socket& socket, Handlers handlers);

  // The peer should send something within `patience`. Without that, the watch acts only on
  // segments that the kernel knows to be missing.
  void ExpectInput(std::optional<Duration> patience);
  // Call it after a write. An idle connection has no timer.
  void Wake();
  void Stop();
  bool has_stalled() const { return has_stalled_; }

 private:
  void Check();
  void OpenControl();
  void CloseControl();

  boost::asio::ip::tcp::socket& socket_;
  const Handlers handlers_;
  const Duration round_trip_;
  boost::asio::steady_timer timer_;
  std::shared_ptr<boost::asio::ip::tcp::socket> control_;  // one for each period without progress
  std::optional<Duration> patience_;
  uint64_t progress_ = 0;  // bytes acknowledged and received
  Instant progress_at_;
  Instant stalls_at_ = Instant::Never();
  bool is_awake_ = false;
  bool is_stopped_ = false;
  bool has_stalled_ = false;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NETWORK_SEGMENT_WATCH_H_
