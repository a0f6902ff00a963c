// A node and the program and machine around it: a log sink that blocks, descriptors that a child
// would inherit, a suspended machine, contacts that do not answer.
#include <arpa/inet.h>
#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <filesystem>
#include <fstream>
#include <future>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "gossip/node/clock_watch.h"
#include "gossip/node/log_queue.h"
#include "tests/gossip/node_fixture.h"

namespace sotto {
namespace {

// A TCP socket of the test's own on loopback, bound to a port of the kernel's choice.
class OwnSocket {
 public:
  OwnSocket() : fd_(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
    address_.sin_family = AF_INET;
    address_.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof(address_);
    EXPECT_EQ(bind(fd_, Raw(), size), 0);
    EXPECT_EQ(getsockname(fd_, Raw(), &size), 0);
  }
  ~OwnSocket() { close(fd_); }
  int fd() const { return fd_; }
  std::string text() const { return "127.0.0.1:" + std::to_string(ntohs(address_.sin_port)); }
  void Connect(const Endpoint& to) {
    sockaddr_in there = address_;
    there.sin_port = htons(to.port);
    EXPECT_EQ(connect(fd_, reinterpret_cast<sockaddr*>(&there), sizeof(there)), 0);
  }

 private:
  sockaddr* Raw() { return reinterpret_cast<sockaddr*>(&address_); }
  int fd_;
  sockaddr_in address_{};
};

std::set<int> OpenDescriptors() {
  std::set<int> fds;
  for (const auto& entry : std::filesystem::directory_iterator("/proc/self/fd")) {
    fds.insert(std::stoi(entry.path().filename()));
  }
  return fds;
}

class NodeHostTest : public NodeTest {};

TEST_F(NodeHostTest, ALogSinkThatBlocksHoldsUpNeitherTheNodeNorItsWatchers) {
  std::promise<void> release;
  const std::shared_future<void> released = release.get_future().share();
  std::atomic<int> calls{0};
  NodeOptions options = Options("a");
  options.log = [&](const LogRecord&) {
    ++calls;
    released.wait();
  };
  auto a = Start(std::move(options));
  std::atomic<int> items{0};
  const auto watch = a->Watch([&](const WatchItem&) { ++items; });
  options = Options("b");
  options.join = {Address(*a)};
  auto b = Start(std::move(options));
  ASSERT_TRUE(Eventually([&] { return Alive(*a) == 2 && Alive(*b) == 2 && calls == 1; }));
  const uint64_t probes = b->Stats().protocol.probes;
  ASSERT_TRUE(Eventually([&] { return b->Stats().protocol.probes > probes + 3; }));
  EXPECT_EQ(StateOf(*b, "a"), MemberState::kAlive);
  EXPECT_TRUE(a->IsResponsive(seconds(5)));
  EXPECT_GE(items, 2);
  EXPECT_EQ(calls, 1);
  release.set_value();
}

TEST(LogQueue, KeepsTheOrderAndCountsWhatFindsNoRoom) {
  boost::asio::io_context io;  // runs only where the test lets it
  std::vector<LogRecord> told;
  const auto queue = std::make_shared<LogQueue>([&](const LogRecord& r) { told.push_back(r); },
                                                std::make_shared<CallbackRunner>(io));
  const auto write = [&](size_t count) {
    for (size_t i = 0; i < count; ++i) queue->Write({LogLevel::kInfo, "e", {}});
  };
  write(LogQueue::kRecordsMax + 9);  // one place is kept for the word about the lost
  io.run();
  ASSERT_EQ(told.size(), LogQueue::kRecordsMax);
  EXPECT_EQ(FormatRecord(told.back()), "log_records_lost count=10");
  io.restart();
  write(3);
  queue->Finish(seconds(10));  // nobody runs the loop any longer
  EXPECT_EQ(told.size(), LogQueue::kRecordsMax + 3);
  write(1);
  io.run();
  EXPECT_EQ(told.size(), LogQueue::kRecordsMax + 3);
}

TEST_F(NodeHostTest, WhoHangsUpWhileItWaitsCostsNoHandshake) {
  boost::asio::io_context io;
  const auto work = boost::asio::make_work_guard(io);
  std::thread loop([&] { io.run(); });
  NodeOptions options = Options("a");
  options.io = &io;
  auto a = Start(std::move(options));
  const Endpoint address = a->View()->bound.front();
  std::promise<void> blocked, release;
  boost::asio::post(io, [&] {
    blocked.set_value();
    release.get_future().wait();
  });
  blocked.get_future().wait();
  for (int i = 0; i < 20; ++i) OwnSocket().Connect(address);
  release.set_value();
  options = Options("b");
  options.join = {Address(*a)};
  options.protocol.probe_interval = Duration::Minutes(10);  // a probe could connect and hang up
  auto b = Start(std::move(options));
  EXPECT_TRUE(Eventually([&] { return Alive(*a) == 2 && Alive(*b) == 2; }));
  EXPECT_TRUE(Eventually([&] { return a->Stats().tls_accepted == b->Stats().tls_dialed; }));
  b.reset();
  a.reset();
  io.stop();
  loop.join();
}

TEST_F(NodeHostTest, NoChildInheritsADescriptor) {
  std::set<int> others = OpenDescriptors();
  OwnSocket silent, guest;
  ASSERT_EQ(listen(silent.fd(), 1), 0);
  others.insert({silent.fd(), guest.fd()});
  NodeOptions options = Options("a");
  options.join = {silent.text()};  // dialled, and never answered
  options.log = [](const LogRecord&) {};
  auto a = Start(std::move(options));
  guest.Connect(a->View()->bound.front());  // accepted, and never shakes hands
  ASSERT_TRUE(
      Eventually([&] { return a->Stats().tls_accepted == 1 && a->Stats().tls_dialed == 1; }));
  size_t checked = 0;
  for (const int fd : OpenDescriptors()) {
    const int flags = fcntl(fd, F_GETFD);
    if (others.contains(fd) || flags < 0) continue;
    ++checked;
    EXPECT_TRUE(flags & FD_CLOEXEC)
        << fd << ": " << std::filesystem::read_symlink("/proc/self/fd/" + std::to_string(fd));
  }
  EXPECT_GE(checked, 4u);  // UDP, TCP, the dialled and the accepted
}

TEST_F(NodeHostTest, AViewTellsWhatBecameOfEachContact) {
  auto a = Start(Options("a"));
  OwnSocket closed;  // bound, and does not listen
  NodeOptions options = Options("b");
  options.join = {Address(*a), closed.text()};
  auto b = Start(std::move(options));
  ASSERT_TRUE(Eventually([&] {
    const auto view = b->View();
    return view->contacts[0].answered && !view->contacts[1].failure.ok();
  }));
  const ContactInfo refused = b->View()->contacts[1];
  EXPECT_EQ(refused.address, closed.text());
  EXPECT_TRUE(refused.configured);
  EXPECT_FALSE(refused.answered);
  EXPECT_EQ(ErrorCode(refused.failure), "DIAL_FAILED");
  EXPECT_TRUE(b->View()->contacts[0].failure.ok());
}

TEST(ClockWatch, TellsASuspendedMachineFromAClockThatWasSet) {
  constexpr int64_t kSecond = 1'000'000'000;
  ClockReading now{1'700'000'000 * kSecond, 500 * kSecond, 800 * kSecond};
  ClockWatch watch(now);
  const auto pass = [&](int64_t realtime, int64_t monotonic, int64_t boottime) {
    now.realtime += realtime, now.monotonic += monotonic, now.boottime += boottime;
  };
  pass(kSecond, kSecond, kSecond + 20'000'000);  // 20 ms between two readings
  EXPECT_EQ(watch.TakeSuspended(now), Duration());
  EXPECT_EQ(watch.TakeJump(now), Duration());
  pass(61 * kSecond, kSecond, 61 * kSecond);  // asleep for a minute
  EXPECT_EQ(watch.TakeSuspended(now), Duration::Seconds(60));
  EXPECT_EQ(watch.TakeJump(now), Duration::Seconds(60));
  pass(-3'599 * kSecond, kSecond, kSecond);  // set back by an hour
  EXPECT_EQ(watch.TakeSuspended(now), Duration());
  EXPECT_EQ(watch.TakeJump(now), Duration::Seconds(-3'600));
}

// As `ps -T` shows them.
TEST_F(NodeTest, ItsThreadsHaveNames) {
  NodeOptions options = Options("a");
  options.log = [](const LogRecord&) {};
  const auto node = Start(std::move(options));
  const auto names = [] {
    std::multiset<std::string> found;
    for (const auto& task : std::filesystem::directory_iterator("/proc/self/task")) {
      std::string name;
      std::getline(std::ifstream(task.path() / "comm"), name);
      found.insert(name);
    }
    return found;
  };
  for (const std::string name : {"sotto-protocol", "sotto-callbacks", "sotto-log"}) {
    EXPECT_TRUE(Eventually([&] { return names().count(name) == 1; })) << name;
  }
}

}  // namespace
}  // namespace sotto
