#include "gossip/base/file_text.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <string_view>

namespace sotto {
namespace {

using namespace std::string_view_literals;

std::string TextOrError(std::string_view bytes) {
  const absl::StatusOr<std::string> text = DecodeFileText(bytes);
  return text.ok() ? *text : "error: " + std::string(text.status().message());
}

TEST(DecodeFileText, EachMarkSelectsItsEncoding) {
  for (const std::string_view bytes :
       {"\xef\xbb\xbfz\xc3\xb6\xe2\x82\xac\xf0\x9f\x98\x80"sv,
        "\xff\xfez\0\xf6\0\xac\x20\x3d\xd8\0\xde"sv, "\xfe\xff\0z\0\xf6\x20\xac\xd8\x3d\xde\0"sv}) {
    EXPECT_EQ(TextOrError(bytes), "zö€😀");
  }
  for (const std::string_view bytes : {""sv, "\xef\xbb\xbf"sv, "\xff\xfe"sv, "\xfe\xff"sv}) {
    EXPECT_EQ(TextOrError(bytes), "");
  }
}

TEST(DecodeFileText, Utf16MayEndWithALineEndOfOneByte) {
  EXPECT_EQ(TextOrError("\xff\xfez\0\n"sv), "z");
}

TEST(DecodeFileText, AFileWithoutAMarkKeepsItsBytes) {
  for (const std::string_view bytes : {"h\xfcnter2"sv, "\x30\x82\0\x01\0\0"sv, "z\r\n"sv}) {
    EXPECT_EQ(TextOrError(bytes), bytes);
  }
}

TEST(DecodeFileText, Utf16WithoutAMarkIsNamed) {
  for (const std::string_view bytes : {"y\0z\0\n\0"sv, "\0y\0z\0\n"sv, "y\0z\0\n"sv}) {
    EXPECT_THAT(TextOrError(bytes), ::testing::HasSubstr("UTF-16 without a byte-order mark"));
  }
}

TEST(DecodeFileText, DamagedUtf16IsNeverRepaired) {
  for (const std::string_view bytes :
       {"\xff\xfez\0y"sv, "\xff\xfez\0\x3d\xd8"sv, "\xff\xfe\x3d\xd8z\0"sv, "\xff\xfe\0\xdez\0"sv,
        "\xff\xfe\0\0z\0\0\0"sv}) {
    EXPECT_THAT(TextOrError(bytes), ::testing::HasSubstr("is damaged or in UTF-32"));
  }
}

}  // namespace
}  // namespace sotto
