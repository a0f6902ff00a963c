// Tests that an idle daemon has few threads, and that no client can delay its signal handling.
#include <gmock/gmock.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>
#include <fstream>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/base/config.h"
#include "absl/strings/str_cat.h"
#include "tests/support/daemon_cluster.h"
#include "tests/support/unix_http.h"
#include "tests/support/wait.h"

namespace sotto {
namespace {

// A fake service manager that records the notifications it receives.
class Manager {
 public:
  explicit Manager(std::string path)
      : path_(std::move(path)), fd_(socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0)) {
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    path_.copy(address.sun_path, sizeof address.sun_path - 1);
    EXPECT_EQ(bind(fd_, reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
  }
  ~Manager() { close(fd_); }
  Manager(const Manager&) = delete;
  Manager& operator=(const Manager&) = delete;

  const std::string& path() const { return path_; }
  // Returns all messages received so far, one per line.
  const std::string& Heard() {
    char message[4096];
    for (ssize_t size = 0; (size = recv(fd_, message, sizeof message, MSG_DONTWAIT)) > 0;) {
      absl::StrAppend(&heard_, std::string(message, static_cast<size_t>(size)), "\n");
    }
    return heard_;
  }

 private:
  const std::string path_;
  const int fd_;
  std::string heard_;
};

class Threads : public DaemonTest {
 protected:
  std::multiset<std::string> ThreadsOf(int node) {
    std::multiset<std::string> names;
    std::error_code ended;  // a thread may exit during the scan
    const auto tasks = absl::StrCat("/proc/", lab_->process(node)->pid(), "/task");
    for (const auto& task : std::filesystem::directory_iterator(tasks, ended)) {
      std::string name;
      std::getline(std::ifstream(task.path() / "comm"), name);
      names.insert(name);
    }
    return names;
  }
};

TEST_F(Threads, AnIdleDaemonHasFour) {
  Manager manager(folder_.File("notify"));
  MakeLab({.env = {{"NOTIFY_SOCKET", manager.path()}}});
  StartNodes(3);
  std::multiset<std::string> wanted = {"sottod", "sotto-http", "sotto-keys", "sotto-protocol"};
#ifdef ABSL_HAVE_THREAD_SANITIZER
  wanted.insert("sottod");  // the sanitizer's own thread, which has the name of the program
#endif
  for (const int node : All()) {
    // Idle threads exit after 10 s.
    EXPECT_TRUE(Eventually([&] { return manager.Heard().size() > 0 && ThreadsOf(node) == wanted; },
                           Seconds(60)))
        << testing::PrintToString(ThreadsOf(node));
  }
  EXPECT_THAT(manager.Heard(), testing::HasSubstr("STATUS=3 alive"));
  // An idle daemon still notices membership changes.
  const auto since = NextEvents();
  lab_->Kill(2);
  EXPECT_TRUE(Eventually([&] { return Said("died", since).size() == 2; }, Seconds(20))) << Views();
  EXPECT_TRUE(Eventually(
      [&] { return manager.Heard().find("STATUS=2 alive") != std::string::npos; }, Seconds(10)))
      << manager.Heard();
}

// The clients send more pings to an unresponsive member than there are command threads. One request
// is never completed, and one client never reads its responses.
TEST_F(Threads, SignalsAreServedWhileClientsAreSlow) {
  MakeLab();
  StartNodes(3);
  lab_->process(1)->Signal(SIGSTOP);
  std::vector<std::unique_ptr<UnixHttp>> clients;
  const auto send = [&](const std::string& text) {
    clients.push_back(std::make_unique<UnixHttp>(lab_->File(0, "admin.sock")));
    ASSERT_TRUE(clients.back()->Send(text));
  };
  for (int i = 0; i < 6; ++i) {
    send(absl::StrCat("GET /v1/ping/", lab_->name(1), "?timeout_s=60 HTTP/1.1\r\nHost: s\r\n\r\n"));
  }
  const size_t pings = clients.size();
  send("POST /v1/tags HTTP/1.1\r\nHost: s\r\nContent-Length: 100\r\n\r\n{");
  std::string questions;
  for (int i = 0; i < 100; ++i) {
    questions += "GET /v1/events HTTP/1.1\r\nHost: s\r\n\r\n";
  }
  send(questions);
  ASSERT_TRUE(Eventually([&] { return ThreadsOf(0).count("sotto-commands") == 4; }, Seconds(10)))
      << testing::PrintToString(ThreadsOf(0));

  const auto begin = Lab::Clock::now();
  lab_->process(0)->Signal(SIGHUP);
  EXPECT_TRUE(Eventually([&] { return lab_->LogOf(0).find(" reloaded ") != std::string::npos; },
                         Seconds(10)));
  // The reload did not wait for a client: the pings and the incomplete request are still pending.
  for (size_t i = 0; i <= pings; ++i) {
    EXPECT_FALSE(clients[i]->WaitForEnd(Millis(20))) << i;
    EXPECT_EQ(clients[i]->input(), "") << i;
  }
  lab_->process(0)->Signal(SIGTERM);
  EXPECT_TRUE(Eventually([&] { return lab_->LogOf(0).find(" leaving ") != std::string::npos; },
                         Seconds(10)));
  // The daemon leaves and allows a second for responses. It does not wait for running commands.
  EXPECT_EQ(lab_->process(0)->Wait(Seconds(10)), 0);
  EXPECT_LT(Lab::Clock::now() - begin, Seconds(15));
  for (const auto& client : clients) EXPECT_TRUE(client->WaitForEnd());
  lab_->process(1)->Signal(SIGCONT);
}

}  // namespace
}  // namespace sotto
