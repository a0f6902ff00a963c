#include "store/sql/interrupt.h"

#include <gtest/gtest.h>
#include <sys/socket.h>

#include <chrono>
#include <string>
#include <thread>

#include "absl/strings/str_replace.h"
#include "gossip/base/descriptor.h"
#include "gossip/base/socket_address.h"
#include "sotto/endpoint_text.h"
#include "store/open_store.h"
#include "tests/support/status_matchers.h"

namespace sotto {
namespace {

// Without the interrupt, this test would wait for an hour.
TEST(SqlInterruptTest, AStopEndsTheWaitForASilentServer) {
  for (const char* url :
       {"postgres://me@SERVER/app?sslmode=disable", "mysql://me@SERVER/app?ssl-mode=DISABLED"}) {
    const Endpoint any_port = *ParseIp("127.0.0.1");
    const Descriptor listener = OpenSocketFor(any_port, SOCK_STREAM);
    ASSERT_EQ(BindSocket(listener.get(), any_port), 0);
    ASSERT_EQ(listen(listener.get(), 1), 0);
    const std::string server = ToString(*LocalEndpoint(listener.get()));
    const auto database = OpenDatabase(absl::StrReplaceAll(url, {{"SERVER", server}}), {});
    SOTTO_ASSERT_OK(database);
    std::jthread client([&](const std::stop_token& stop) {
      const SqlInterruptScope scope(stop);
      EXPECT_FALSE((*database)->Connect(SqlTime::clock::now() + std::chrono::hours(1)).ok()) << url;
    });
    const Descriptor silent(accept4(listener.get(), nullptr, nullptr, SOCK_CLOEXEC));
    client.request_stop();
    client.join();
  }
}

}  // namespace
}  // namespace sotto
