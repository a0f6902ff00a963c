// Tests that a database client library is loaded once, or reported as missing.
#include "store/sql/client_library.h"

#include <gtest/gtest.h>

#include <set>
#include <string>
#include <thread>
#include <vector>

#include "sotto/coded_error.h"
#include "store/sql/libmariadb.h"
#include "store/sql/libpq.h"
#include "tests/support/status_matchers.h"

namespace sotto {
namespace {

using testing::HasSubstr;

template <typename Client>
class ClientLibraryOf : public testing::Test {};
using Clients = testing::Types<Libpq, Libmariadb>;
TYPED_TEST_SUITE(ClientLibraryOf, Clients);

TYPED_TEST(ClientLibraryOf, AMissingLibraryIsAnErrorThatSaysWhatToInstall) {
  const TypeParam client("libnobody-has-this.so.5");
  EXPECT_THAT(client.status(), HasCode("DB_CLIENT_MISSING"));
  EXPECT_THAT(client.status().message(), HasSubstr("libnobody-has-this.so.5: cannot open"));
  EXPECT_THAT(client.status().message(), HasSubstr("apt install lib"));
}

TYPED_TEST(ClientLibraryOf, ALibraryWithoutTheFunctionsIsRefusedBeforeOneIsCalled) {
  const TypeParam client("libc.so.6");
  EXPECT_THAT(client.status(), HasCode("DB_CLIENT_MISSING"));
  EXPECT_THAT(client.status().message(), HasSubstr("undefined symbol"));
}

TYPED_TEST(ClientLibraryOf, ManyThreadsGetTheSameOne) {
  std::vector<const TypeParam*> found(8);
  std::vector<std::thread> threads;
  for (const TypeParam*& client : found) {
    threads.emplace_back([&client] { client = LoadOnce<TypeParam>().value_or(nullptr); });
  }
  for (std::thread& thread : threads) thread.join();
  const std::set<const TypeParam*> different(found.begin(), found.end());
  ASSERT_EQ(different.size(), 1u);
  ASSERT_NE(*different.begin(), nullptr);
  SOTTO_EXPECT_OK((*different.begin())->status());
}

}  // namespace
}  // namespace sotto
