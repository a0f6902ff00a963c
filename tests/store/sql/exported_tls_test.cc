// This program exports its symbols, as a dynamically linked cc_test does.
#include <dlfcn.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "crypto/tls_library_internal.h"
#include "gossip/base/error_details.h"
#include "store/sql/libmariadb.h"
#include "store/sql/libpq.h"

namespace sotto {
namespace {

TEST(ExportedTlsTest, OnlyBoringSslKeepsAClientFromLoading) {
  if (dlsym(RTLD_DEFAULT, "SSL_new") != reinterpret_cast<void*>(&SSL_new)) {
    GTEST_SKIP() << "this TLS library hides its symbols";
  }
  for (const absl::Status& status : {LoadOnce<Libpq>().status(), LoadOnce<Libmariadb>().status()}) {
    ASSERT_EQ(status.ok(), !internal::kIsBoringSsl) << status;
    if (status.ok()) continue;
    EXPECT_TRUE(HasOwnAdvice(status));
    EXPECT_THAT(status.ToString(), testing::HasSubstr("linkstatic = True"));
  }
}

}  // namespace
}  // namespace sotto
