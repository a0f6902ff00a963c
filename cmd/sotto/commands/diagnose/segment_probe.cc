#include "cmd/sotto/commands/diagnose/segment_probe.h"

#include <linux/sockios.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <boost/asio/ip/tcp.hpp>
#include <cerrno>
#include <string>
#include <string_view>

#include "gossip/base/descriptor.h"
#include "gossip/network/udp_transport.h"

namespace sotto::cli {
namespace {

// Announces a handshake record of 16 KiB. The peer waits for the rest, and so rejects nothing.
constexpr std::string_view kTlsRecordHeader("\x16\x03\x01\x40\x00", 5);
constexpr size_t kSegmentProbeBytes = 10'000;  // more than a jumbo frame
// The kernel has no event for an acknowledgement.
constexpr std::chrono::milliseconds kAcknowledgementPoll{10};

FullSegments SendAndAwaitAck(int fd, std::string_view bytes, std::chrono::milliseconds timeout) {
  if (send(fd, bytes.data(), bytes.size(), MSG_NOSIGNAL) != std::ssize(bytes)) {
    return FullSegments::kUntested;
  }
  for (auto left = timeout; left.count() > 0; left -= kAcknowledgementPoll) {
    pollfd closed{fd, POLLIN, 0};
    const int events = poll(&closed, 1, static_cast<int>(kAcknowledgementPoll.count()));
    int unacknowledged = 0;
    if (ioctl(fd, SIOCOUTQ, &unacknowledged) != 0) return FullSegments::kUntested;
    if (unacknowledged == 0) return FullSegments::kArrive;
    if (events != 0) return FullSegments::kUntested;
  }
  return FullSegments::kLost;
}

FullSegments ProbeSegmentsOnce(const Endpoint& to, std::chrono::milliseconds timeout) {
  const boost::asio::ip::tcp::endpoint address = ToTcp(to);
  const Descriptor stream(
      socket(address.protocol().family(), SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  if (!stream.ok()) return FullSegments::kUntested;
  const int result = connect(stream.get(), address.data(), static_cast<socklen_t>(address.size()));
  if (result != 0 && errno != EINPROGRESS) return FullSegments::kUntested;
  pollfd connected{stream.get(), POLLOUT, 0};
  if (poll(&connected, 1, static_cast<int>(timeout.count())) != 1 ||
      SendAndAwaitAck(stream.get(), kTlsRecordHeader, timeout) != FullSegments::kArrive) {
    return FullSegments::kUntested;
  }
  return SendAndAwaitAck(stream.get(), std::string(kSegmentProbeBytes, '\0'), timeout);
}

}  // namespace

FullSegments ProbeFullSegments(const Endpoint& to, std::chrono::milliseconds timeout) {
  // Random packet loss can stall one connection too.
  const FullSegments first = ProbeSegmentsOnce(to, timeout);
  if (first != FullSegments::kLost) return first;
  const FullSegments second = ProbeSegmentsOnce(to, timeout);
  return second == FullSegments::kUntested ? FullSegments::kUnconfirmed : second;
}

}  // namespace sotto::cli
