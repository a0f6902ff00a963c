// A node rejects the recorded datagrams of a member that has left, also after it has forgotten it.
#include <gtest/gtest.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ip/udp.hpp>
#include <cstdint>
#include <ctime>
#include <string>
#include <utility>
#include <vector>

#include "tests/gossip/node_fixture.h"

namespace {

// The nodes' clocks are ahead of the real ones by `offset_s`. A node's own thread applies a step,
// so that the node never reads one clock before the step and another after it.
std::atomic<time_t> offset_s{0}, pending_step_s{0};
std::atomic<int> timers_set{0};
thread_local bool has_real_time = false;

}  // namespace

// These two replace the C library's functions in this test program.
// NOLINTNEXTLINE(readability-identifier-naming,readability-inconsistent-declaration-parameter-name)
extern "C" int clock_gettime(clockid_t clock, timespec* result) noexcept {
  if (syscall(SYS_clock_gettime, clock, result) != 0) return -1;
  if (!has_real_time) result->tv_sec += offset_s;
  return 0;
}

// Wakes the event loop every millisecond, so that it notices a step.
// NOLINTNEXTLINE(readability-identifier-naming,readability-inconsistent-declaration-parameter-name)
extern "C" int timerfd_settime(int fd, int, const itimerspec*, itimerspec* old) noexcept {
  offset_s += pending_step_s.exchange(0);
  ++timers_set;
  const itimerspec soon{{0, 0}, {0, 1'000'000}};
  return static_cast<int>(syscall(SYS_timerfd_settime, fd, 0, &soon, old));
}

namespace sotto {
namespace {

using boost::asio::ip::tcp;
using boost::asio::ip::udp;

// The address that the receiver advertises. It records datagrams, and refuses TCP.
class Recorder {
 public:
  Recorder() {
    for (boost::system::error_code taken = boost::asio::error::address_in_use; taken;) {
      reserved_ = tcp::socket(io_, tcp::endpoint(boost::asio::ip::address_v4::loopback(), 0));
      socket_.bind(Loopback(reserved_.local_endpoint().port()), taken);
    }
  }

  std::string address() const {
    return "127.0.0.1:" + std::to_string(socket_.local_endpoint().port());
  }
  // Forwards the datagrams that have arrived, and adds them to `recording`.
  void Forward(const Node& to, std::vector<std::string>* recording) {
    std::array<char, 2048> buffer{};
    while (socket_.available() > 0) {
      recording->emplace_back(buffer.data(), socket_.receive(boost::asio::buffer(buffer)));
      Send(to, recording->back());
    }
  }
  void Send(const Node& to, const std::string& datagram) {
    socket_.send_to(boost::asio::buffer(datagram), Loopback(to.View()->bound.front().port));
  }

 private:
  static udp::endpoint Loopback(uint16_t port) {
    return {boost::asio::ip::address_v4::loopback(), port};
  }

  boost::asio::io_context io_;
  tcp::socket reserved_{io_};
  udp::socket socket_{io_, udp::v4()};
};

class NodeReplayTest : public NodeTest {
 protected:
  NodeOptions OptionsForAMonth(const std::string& name) const {
    IssueRequest request;
    request.identity = {kCluster, CertificateRole::kNode, name};
    request.not_before_unix_s = now_ - 300;
    request.not_after_unix_s = now_ + 30 * 86'400;
    const PemPair pair = IssueCertificate(authority_, request).value();
    NodeOptions options = Options(name);
    options.tls.cert_pem = pair.certificate_pem;
    options.tls.key_pem = pair.key_pem;
    return options;
  }

  // The node runs its due timers after each step.
  static void Advance(int steps, std::chrono::seconds step) {
    for (int i = 0; i < steps; ++i) {
      pending_step_s = step.count();
      ASSERT_TRUE(Eventually([] { return pending_step_s == 0; }));
      const int before = timers_set;
      ASSERT_TRUE(Eventually([&] { return timers_set > before + 3; }));
    }
  }
};

TEST_F(NodeReplayTest, RecordedDatagramsAreRejectedAlsoAfterTheSendersRowExpires) {
  has_real_time = true;
  Recorder recorder;
  std::atomic<int> deliveries{0};
  NodeOptions options = OptionsForAMonth("receiver");
  options.advertise = {recorder.address()};
  options.on_datagram = [&](const ReceivedMessage& message) {
    if (message.from == "sender" && message.payload == "once") ++deliveries;
  };
  const auto receiver = Start(std::move(options));
  options = OptionsForAMonth("sender");
  options.join = {Address(*receiver)};
  auto sender = Start(std::move(options));

  std::vector<std::string> recording, unused;
  ASSERT_TRUE(Eventually([&] {
    recorder.Forward(*receiver, &recording);
    return Alive(*sender) == 2 && receiver->Stats().hellos_received > 0;
  }));
  ASSERT_TRUE(sender->SendDatagram("receiver", "once").ok());
  ASSERT_TRUE(Eventually([&] {
    recorder.Forward(*receiver, &recording);
    return deliveries == 1;
  }));
  sender->Leave(milliseconds(0)).IgnoreError();
  ASSERT_TRUE(Eventually([&] {
    recorder.Forward(*receiver, &unused);
    return StateOf(*receiver, "sender") == MemberState::kLeft;
  }));
  sender.reset();

  const auto replay = [&] {
    const uint64_t before = receiver->Stats().udp_bytes_received;
    uint64_t sent = 0;
    for (const std::string& datagram : recording) {
      recorder.Send(*receiver, datagram);
      sent += datagram.size();
    }
    ASSERT_TRUE(Eventually([&] { return receiver->Stats().udp_bytes_received >= before + sent; }));
  };
  Advance(47, std::chrono::hours(1));
  const uint64_t accepted = receiver->Stats().frames_received;
  replay();
  EXPECT_EQ(receiver->Stats().frames_received, accepted);
  EXPECT_EQ(deliveries, 1);

  Advance(30, std::chrono::minutes(4));
  replay();
  // The recorded hello shows that the row was gone: it introduces the sender again.
  ASSERT_TRUE(Eventually([&] {
    const auto view = receiver->View();
    return std::ranges::any_of(view->members, [](const MemberInfo& member) {
      return member.name == "sender" && member.state != MemberState::kLeft;
    });
  }));
  EXPECT_GT(receiver->Stats().drops[static_cast<size_t>(DropReason::kReplayOld)], 0u);
  EXPECT_EQ(receiver->Stats().frames_received, accepted);
  EXPECT_EQ(deliveries, 1);
}

}  // namespace
}  // namespace sotto
