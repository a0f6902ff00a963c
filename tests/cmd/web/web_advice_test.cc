#include "cmd/web/web_advice.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "sotto/coded_error.h"

namespace sotto {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

std::string TextOf(const char* code) {
  return WebErrorText(CodedError(absl::StatusCode::kFailedPrecondition, code, "it failed"));
}

// Every code that opening a listener or reading a configuration or secret file can return.
TEST(WebAdvice, NeverNamesTheUserOrSettingsOfSottod) {
  for (const char* code :
       {"ADDRESS_IN_USE", "ADDRESS_NOT_LOCAL", "ADDRESS_NOT_PERMITTED", "DISK_FULL", "FILE_MISSING",
        "FILE_NOT_REGULAR", "FILE_TOO_LONG", "FILE_UNREADABLE", "FILE_UNWRITABLE", "FILE_WRITABLE",
        "FILE_WRONG_OWNER", "FOLDER_UNWRITABLE", "FOLDER_WRITABLE", "SECRET_EMPTY",
        "SECRET_ENCODING", "SECRET_MISSING", "SECRET_READABLE", "SECRET_SOURCE_INVALID"}) {
    const std::string text = TextOf(code);
    EXPECT_THAT(text, HasSubstr("\n  do      "));
    for (const char* word : {"sottod", "gossip.", "sotto:", "-o sotto ", "sotto config", "7950"}) {
      EXPECT_THAT(text, Not(HasSubstr(word)));
    }
  }
}

TEST(WebAdvice, NamesTheUserAndSettingsOfSottoWeb) {
  EXPECT_THAT(TextOf("FILE_UNREADABLE"), HasSubstr("chown sotto-web: PATH"));
  EXPECT_THAT(TextOf("ADDRESS_NOT_PERMITTED"), HasSubstr("bind in web.toml"));
  EXPECT_THAT(TextOf("WEB_OPEN_TO_ALL"), HasSubstr("sotto mkpasswd NAME"));
}

TEST(WebAdvice, PrintsOnlyTheMessageForAnUnknownCode) {
  EXPECT_EQ(TextOf("NO_SUCH_CODE"), "error NO_SUCH_CODE: it failed\n");
}

}  // namespace
}  // namespace sotto
