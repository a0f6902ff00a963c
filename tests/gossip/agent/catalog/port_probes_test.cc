// How often the probes connect to a real port, in virtual time.
#include "gossip/agent/catalog/port_probes.h"

#include <gtest/gtest.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>

#include <string>

#include "sotto/endpoint_text.h"

namespace sotto {
namespace {

class PortProbesTest : public ::testing::Test {
 protected:
  void SetUp() override {
    sockaddr_in address{.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t size = sizeof address;
    ASSERT_EQ(bind(listener_.get(), reinterpret_cast<sockaddr*>(&address), size), 0);
    ASSERT_EQ(listen(listener_.get(), 8), 0);
    ASSERT_EQ(getsockname(listener_.get(), reinterpret_cast<sockaddr*>(&address), &size), 0);
    target_ = ParseIp("127.0.0.1").value_or(Endpoint());
    target_.port = ntohs(address.sin_port);
    probes_.SetTargets({target_}, now_);
  }

  void Pass(int seconds) {
    now_ = now_ + Duration::Seconds(seconds);
    probes_.Advance(now_);
  }

  // Returns the number of connections. The server sends `text` to each, after `delay_s`.
  int Serve(int rounds, const std::string& text, int delay_s = 0) {
    int connections = 0;
    for (int round = 0; round < rounds; ++round) {
      Pass(2);
      const Descriptor client(accept4(listener_.get(), nullptr, nullptr, SOCK_CLOEXEC));
      if (!client.ok()) continue;
      ++connections;
      pollfd end{client.get(), POLLRDHUP, 0};
      EXPECT_EQ(poll(&end, 1, 10'000), 1) << "the probe keeps the server waiting for a request";
      if (delay_s > 0) Pass(delay_s);
      send(client.get(), text.data(), text.size(), MSG_NOSIGNAL);
      shutdown(client.get(), SHUT_WR);
      Pass(0);
    }
    return connections;
  }

  Descriptor listener_{socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0)};
  Endpoint target_;
  Instant now_;
  PortProbes probes_;
};

TEST_F(PortProbesTest, APortWithoutAGreetingIsProbedInEveryRound) {
  for (const char* reply : {"", "HTTP/1.1 400 Bad request", "\x15\x03\x03"}) {
    EXPECT_EQ(Serve(10, reply), 10) << reply;
  }
  EXPECT_EQ(Serve(10, std::string("\0\0\0\4\0\0\0\0\0", 9)), 10) << "HTTP/2";
  EXPECT_TRUE(probes_.accepts().at(target_));
  listener_ = Descriptor();
  Pass(2);
  EXPECT_FALSE(probes_.accepts().at(target_));
}

TEST_F(PortProbesTest, APortWithAGreetingGetsTenConnectionsInAnHour) {
  EXPECT_EQ(Serve(1'800, "hello"), 10);
  EXPECT_TRUE(probes_.accepts().at(target_));
  listener_ = Descriptor();
  Pass(3'600);
  EXPECT_FALSE(probes_.accepts().at(target_));
}

TEST_F(PortProbesTest, ASlowGreetingCounts) { EXPECT_LE(Serve(300, "hello", 10), 10); }

TEST_F(PortProbesTest, TheWaitForAGreetingDoesNotHideALostPort) {
  Pass(2);
  const Descriptor silent(accept4(listener_.get(), nullptr, nullptr, SOCK_CLOEXEC));
  ASSERT_TRUE(silent.ok());
  EXPECT_TRUE(probes_.accepts().at(target_));
  listener_ = Descriptor();
  Pass(2);
  EXPECT_FALSE(probes_.accepts().at(target_));
}

TEST_F(PortProbesTest, ANewOutageIsProbedDespiteThePause) {
  Serve(100, "hello");
  probes_.SetTargets({}, now_);
  listener_ = Descriptor();
  probes_.SetTargets({target_}, now_);
  Pass(0);
  EXPECT_FALSE(probes_.accepts().at(target_));
}

TEST_F(PortProbesTest, AFlappingMemberDoesNotResetThePause) {
  int connections = 0;
  for (int flap = 0; flap < 1000; ++flap) {
    probes_.SetTargets({target_}, now_);
    connections += Serve(2, "hello");
    EXPECT_TRUE(probes_.accepts().at(target_));
    probes_.SetTargets({}, now_);
    Pass(30);
  }
  EXPECT_LE(connections, 50);
  now_ = now_ + PortProbes::kGreetingMemory;
  probes_.SetTargets({target_}, now_);
  EXPECT_EQ(Serve(3, "hello"), 2);
}

}  // namespace
}  // namespace sotto
