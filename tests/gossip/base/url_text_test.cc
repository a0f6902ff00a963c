#include "gossip/base/url_text.h"

#include <gtest/gtest.h>

namespace sotto {
namespace {

TEST(PercentDecode, DecodesAnyByteAndRejectsMalformedEscapes) {
  EXPECT_EQ(PercentDecode(""), "");
  EXPECT_EQ(PercentDecode("gw-1%2Fa%20b%c3%A9%25"), "gw-1/a b\xc3\xa9%");
  EXPECT_EQ(PercentDecode("a%00b"), std::string("a\0b", 3));
  for (const char* bad : {"%", "a%", "a%2", "%zz", "%2g", "%+1", "%-1", "% 1", "%0x1"}) {
    EXPECT_EQ(PercentDecode(bad), std::nullopt) << bad;
  }
}

TEST(IsLoopbackHost, RecognizesEverySpellingOfLoopback) {
  for (const char* host : {"127.0.0.1", "127.9.8.7", "::1", "0:0::1", "::ffff:127.0.0.1",
                           "localhost", "LocalHost", "db.localhost"}) {
    EXPECT_TRUE(IsLoopbackHost(host)) << host;
  }
  for (const char* host : {"", "10.0.0.1", "128.0.0.1", "::", "::2", "localhost.evil",
                           "notlocalhost", "127.0.0.1.evil", "127.0.0.1%lo", "::ffff:10.0.0.1"}) {
    EXPECT_FALSE(IsLoopbackHost(host)) << host;
  }
}

}  // namespace
}  // namespace sotto
