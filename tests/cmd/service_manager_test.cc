#include "cmd/service_manager.h"

#include <gtest/gtest.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cstddef>
#include <cstdlib>
#include <string>

#include "cmd/sottod/process.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

// Binds a socket to `name`, sends a notification, and returns what the socket received.
std::string ReceivedNotification(const std::string& name) {
  sockaddr_un address{.sun_family = AF_UNIX};
  name.copy(address.sun_path, sizeof(address.sun_path) - 1);
  if (name.starts_with('@')) address.sun_path[0] = '\0';
  const int fd = socket(AF_UNIX, SOCK_DGRAM, 0);
  const auto length = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + name.size());
  EXPECT_EQ(bind(fd, reinterpret_cast<const sockaddr*>(&address), length), 0);
  setenv("NOTIFY_SOCKET", name.c_str(), 1);
  EXPECT_TRUE(NotifyServiceManager("READY=1"));
  unsetenv("NOTIFY_SOCKET");
  std::string text(64, '\0');
  const ssize_t size = recv(fd, text.data(), text.size(), MSG_DONTWAIT);
  close(fd);
  return size < 0 ? "" : text.substr(0, static_cast<size_t>(size));
}

TEST(ServiceManager, NotifiesAPathOrAnAbstractSocket) {
  const TempDir dir;
  EXPECT_EQ(ReceivedNotification(dir.File("n")), "READY=1");
  EXPECT_EQ(ReceivedNotification("@sotto-notify-test-" + std::to_string(getpid())), "READY=1");
}

TEST(ServiceManager, ReportsAnUnusableSocketName) {
  const TempDir dir;
  for (const std::string& name : {std::string(), std::string("relative"), dir.File("missing"),
                                  dir.File(std::string(200, 'x'))}) {
    setenv("NOTIFY_SOCKET", name.c_str(), 1);
    EXPECT_FALSE(NotifyServiceManager("READY=1")) << name;
  }
  unsetenv("NOTIFY_SOCKET");
  EXPECT_FALSE(NotifyServiceManager("READY=1"));
}

TEST(ServiceManager, WatchdogAppliesOnlyToTheWatchedProcess) {
  for (const char* invalid : {"", "0", "-1", "soon", "18446744073709551615"}) {
    setenv("WATCHDOG_USEC", invalid, 1);
    EXPECT_FALSE(WatchdogTimeout()) << invalid;
  }
  setenv("WATCHDOG_USEC", "5000", 1);
  EXPECT_EQ(WatchdogTimeout(), std::chrono::microseconds(5000));
  setenv("WATCHDOG_PID", std::to_string(getpid()).c_str(), 1);
  EXPECT_TRUE(WatchdogTimeout());
  setenv("WATCHDOG_PID", std::to_string(getpid() + 1).c_str(), 1);
  EXPECT_FALSE(WatchdogTimeout());
  unsetenv("WATCHDOG_PID");
  unsetenv("WATCHDOG_USEC");
}

}  // namespace
}  // namespace sotto
