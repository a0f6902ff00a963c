// Contacts whose host name has several addresses. Real nodes, with a fake resolver.
#include <dlfcn.h>
#include <gtest/gtest.h>
#include <netdb.h>

#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "tests/gossip/node_fixture.h"

namespace {

std::mutex records_mutex;
std::vector<std::string> records;  // of peers.test, as "IP:PORT"

void SetRecords(std::vector<std::string> addresses) {
  const std::lock_guard lock(records_mutex);
  records = std::move(addresses);
}

}  // namespace

// Replaces the C library's function in this test program.
// NOLINTNEXTLINE(readability-identifier-naming,readability-inconsistent-declaration-parameter-name)
extern "C" int getaddrinfo(const char* name, const char* service, const addrinfo* hints,
                           addrinfo** result) {
  const auto real = reinterpret_cast<decltype(&getaddrinfo)>(dlsym(RTLD_NEXT, "getaddrinfo"));
  if (name == nullptr || std::string_view(name) != "peers.test") {
    return real(name, service, hints, result);
  }
  const std::lock_guard lock(records_mutex);
  for (const std::string& record : records) {
    const size_t colon = record.find(':');
    const int error =
        real(record.substr(0, colon).c_str(), record.substr(colon + 1).c_str(), hints, result);
    if (error != 0) return error;
    while (*result != nullptr) result = &(*result)->ai_next;
  }
  return records.empty() ? EAI_NONAME : 0;
}

namespace sotto {
namespace {

TEST_F(NodeTest, EveryAddressOfANameIsTried) {
  const auto a = Start(Options("a"));
  const auto b = Start(Options("b"));
  const auto c = Start(Options("c"));
  const auto other_key = Start(Options("other-key", 16));
  const std::string closed = Address(*Start(Options("gone")));
  SetRecords({Address(*a), closed, Address(*other_key), Address(*b), Address(*c)});
  EXPECT_EQ(a->Join({"peers.test:1"}, seconds(60)).value_or(0), 1);
  EXPECT_TRUE(Eventually([&] { return Alive(*a) == 3 && Alive(*b) == 3 && Alive(*c) == 3; }));
}

TEST_F(NodeTest, ANameThatLeadsOnlyToThisNodeIsResolvedAgain) {
  const auto a = Start(Options("a"));
  const auto b = Start(Options("b"));
  SetRecords({Address(*a)});
  EXPECT_FALSE(a->Join({"peers.test:1"}, seconds(60)).ok());
  EXPECT_TRUE(a->View()->contacts.at(0).is_self);
  SetRecords({Address(*a), Address(*b)});
  EXPECT_TRUE(Eventually([&] { return Alive(*b) == 2 && !a->View()->contacts.at(0).is_self; }));
}

}  // namespace
}  // namespace sotto
