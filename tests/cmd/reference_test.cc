// The generated reference pages are complete, and their text cannot break a Markdown table.
#include "cmd/manual/reference.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "gossip/server/codes/codes.h"

namespace sotto {
namespace {

using ::testing::HasSubstr;

TEST(Reference, EscapesMarkupOutsideCodeAndPipesEverywhere) {
  EXPECT_EQ(MarkdownCell("a | <b> *\nc `x|<y>*`"), "a \\| \\<b> \\* c `x\\|<y>*`");
}

TEST(Reference, ListsNestedCommandsAndTheDaemonsOptions) {
  const std::string page = CommandReference();
  EXPECT_THAT(page, HasSubstr("\n### sotto certs ca create\n"));
  EXPECT_THAT(page, HasSubstr("| `-o, --output "));
  EXPECT_THAT(page.substr(page.find("\n## sottod\n")), HasSubstr("| `--accept-rollback` |"));
}

TEST(Reference, ListsEveryCode) {
  const std::string page = ErrorCodeReference();
  for (const CodeInfo& info : AllCodes()) {
    EXPECT_NE(page.find("\n| `" + std::string(info.code) + "` | "), std::string::npos) << info.code;
  }
}

}  // namespace
}  // namespace sotto
