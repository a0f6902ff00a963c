#include "gossip/network/segment_watch.h"

#include <linux/sock_diag.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <utility>

#include "gossip/base/clock.h"
#include "gossip/network/uninherited.h"
#include "gossip/protocol/reply_wait.h"

namespace sotto {
namespace {

constexpr int kSmallSegmentBytes = 1'220;  // 1,280 less the IPv6 and TCP headers
constexpr int kTcpTimestampBytes = 12;
constexpr Duration kSmallPathKeptFor = Duration::Minutes(60);
constexpr std::chrono::milliseconds kSegmentCheckEvery{50};
constexpr Duration kControlAnswerWithin = Duration::Millis(300);
// After the control connection's answer, TCP gets this long to repair a random loss.
constexpr Duration kRetransmitWithin = Duration::Millis(1'500);

// The start of the kernel's tcp_info. The C libraries declare different parts of it, and
// <linux/tcp.h> conflicts with their header.
struct TcpStatistics {
  std::array<uint32_t, 4> skipped1;
  uint32_t snd_mss, rcv_mss, unacked;
  std::array<uint32_t, 23> skipped2;
  uint64_t bytes_acked, bytes_received;
  uint32_t segs_out, segs_in, notsent_bytes, min_rtt;
};
static_assert(offsetof(TcpStatistics, unacked) == offsetof(tcp_info, tcpi_unacked));
static_assert(offsetof(TcpStatistics, bytes_acked) == 120);

std::optional<TcpStatistics> ReadTcpStatistics(int fd) {
  TcpStatistics statistics{};
  socklen_t size = sizeof statistics;
  if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &statistics, &size) != 0 || size < sizeof statistics) {
    return std::nullopt;
  }
  return statistics;
}

// Input that takes memory and cannot be read is waiting for an earlier segment.
bool HasInputHole(int fd) {
  std::array<uint32_t, SK_MEMINFO_VARS> memory{};
  socklen_t size = sizeof memory;
  int readable = 0;
  return getsockopt(fd, SOL_SOCKET, SO_MEMINFO, memory.data(), &size) == 0 &&
         memory[SK_MEMINFO_RMEM_ALLOC] > 0 && ioctl(fd, SIOCINQ, &readable) == 0 && readable == 0;
}

}  // namespace

void UseSmallSegments(int fd) {
  setsockopt(fd, IPPROTO_TCP, TCP_MAXSEG, &kSmallSegmentBytes, sizeof kSmallSegmentBytes);
}

bool HasLargeOutput(int fd) {
  int bytes = 0;
  return ioctl(fd, SIOCOUTQ, &bytes) == 0 && bytes > kSmallSegmentBytes - kTcpTimestampBytes;
}

std::optional<Duration> TcpRoundTrip(int fd) {
  const std::optional<TcpStatistics> tcp = ReadTcpStatistics(fd);
  if (!tcp || tcp->min_rtt == 0 || tcp->min_rtt == UINT32_MAX) return std::nullopt;
  return Duration::Micros(tcp->min_rtt);
}

void SmallPaths::Add(Instant now, const boost::asio::ip::address& address) {
  std::erase_if(expiries_, [now](const auto& entry) { return entry.second <= now; });
  expiries_[address] = now + kSmallPathKeptFor;
}

bool SmallPaths::Contains(Instant now, const boost::asio::ip::address& address) const {
  const auto it = expiries_.find(address);
  return it != expiries_.end() && now < it->second;
}

SegmentWatch::SegmentWatch(boost::asio::ip::tcp::socket& socket, Handlers handlers)
    : socket_(socket),
      handlers_(std::move(handlers)),
      round_trip_(TcpRoundTrip(socket.native_handle()).value_or(Duration())),
      timer_(socket.get_executor()) {}

void SegmentWatch::ExpectInput(std::optional<Duration> patience) {
  patience_ = patience;
  Wake();
}

void SegmentWatch::Wake() {
  if (is_stopped_ || std::exchange(is_awake_, true)) return;
  timer_.expires_after(kSegmentCheckEvery);
  timer_.async_wait([self = shared_from_this()](const boost::system::error_code&) {
    self->is_awake_ = false;
    if (!self->is_stopped_) self->Check();
  });
}

void SegmentWatch::Stop() {
  is_stopped_ = true;
  timer_.cancel();
  CloseControl();
}

void SegmentWatch::Check() {
  const int fd = socket_.native_handle();
  const std::optional<TcpStatistics> tcp = ReadTcpStatistics(fd);
  // Some sandboxes leave the counters at zero. On Linux, the SYN counts as one byte.
  if (!tcp || tcp->bytes_acked == 0 || tcp->snd_mss <= uint32_t{kSmallSegmentBytes}) return Stop();
  const bool is_missing = (tcp->unacked > 0 && HasLargeOutput(fd)) || HasInputHole(fd);
  const bool is_waiting = is_missing || patience_;
  const Instant now = SteadyNow();
  const uint64_t progress = is_waiting ? tcp->bytes_acked + tcp->bytes_received : 0;
  if (std::exchange(progress_, progress) != progress) {
    progress_at_ = now;
    CloseControl();
  }
  if (!is_waiting) return;
  if (now >= stalls_at_) {
    has_stalled_ = true;
    handlers_.on_stalled();
    // Closing then sends a reset. A FIN would wait behind the lost segments.
    const linger reset{1, 0};
    setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
    shutdown(fd, SHUT_RDWR);
    return Stop();
  }
  const Duration patience = ReplyWait(is_missing ? kPatienceMin : *patience_, round_trip_);
  if (!control_ && now - progress_at_ >= patience) OpenControl();
  Wake();
}

void SegmentWatch::OpenControl() {
  boost::system::error_code ec;
  control_ = std::make_shared<boost::asio::ip::tcp::socket>(socket_.get_executor());
  const auto from = socket_.local_endpoint(ec);
  const auto to = socket_.remote_endpoint(ec);
  if (!ec) OpenUninherited(*control_, to.protocol(), ec);
  if (!ec) control_->bind({from.address(), 0}, ec);
  if (ec) return;
  const Instant deadline = SteadyNow() + ReplyWait(kControlAnswerWithin, round_trip_, 2);
  const auto on_closed = [self = shared_from_this(), control = control_,
                          deadline](const boost::system::error_code& error) {
    if (error || control != self->control_ || SteadyNow() > deadline) return;
    self->stalls_at_ = SteadyNow() + ReplyWait(kRetransmitWithin, self->round_trip_);
    if (self->handlers_.on_peer_alive) self->handlers_.on_peer_alive();
  };
  control_->async_connect(to, [control = control_, on_closed](boost::system::error_code error) {
    if (!error) control->shutdown(boost::asio::socket_base::shutdown_send, error);
    if (!error) control->async_wait(boost::asio::socket_base::wait_read, on_closed);
  });
}

void SegmentWatch::CloseControl() {
  boost::system::error_code ignored;
  if (control_) std::exchange(control_, nullptr)->close(ignored);
  stalls_at_ = Instant::Never();
}

}  // namespace sotto
