// Tests the redaction of debug bundles, which leave the host.
#include "cmd/sotto/commands/diagnose/redact.h"

#include "gtest/gtest.h"

namespace sotto::cli {
namespace {

TEST(Redact, RemovesTokensKeysAndPasswords) {
  const char* const secrets[] = {
      "sotto1-54usnsw6czfwytpunkefbbsr2axl25qpruloheuzjxdja2nymdlqi7yaaaavej3jjtozu",
      "q83vEjRWeJCrze8SNFZ4kA==", "q83vEjRWeJCrze8SNFZ4kKvN7xI0VniQq83vEjRWeJA=",
      "q83vEjRWeJCrze8SNFZ4kKvN7xI0VniQ",
      "-----BEGIN PRIVATE KEY-----\nMIGHAgEAMB\n-----END PRIVATE KEY-----"};
  for (const char* const secret : secrets) {
    const Redacted redacted = Redact(std::string("before \"") + secret + "\" after");
    EXPECT_EQ(redacted.text, "before \"[redacted]\" after") << secret;
    EXPECT_EQ(redacted.count, 1u) << secret;
    // The secret also appears in a JSON log and in a command-line argument.
    EXPECT_EQ(Redact(std::string("a\\n") + secret).text, "a\\n[redacted]") << secret;
    EXPECT_EQ(Redact(std::string("--key=") + secret + "\\n").text, "--key=[redacted]\\n") << secret;
  }
  EXPECT_EQ(Redact("postgresql://app:pa55@db:5432/x").text,
            "postgresql://app:[redacted]@db:5432/x");
}

TEST(Redact, LeavesOtherTextUnchanged) {
  for (const char* const text :
       {"", "member=gw-1 key=9f3c-21aa", "sha256 890e6567bb98054c598af35267809df7d03dbad2f4fbb917",
        "0123456789abcdef0123456789abcdef", "-----BEGIN CERTIFICATE-----\nMIIB\n",
        "http://127.0.0.1:7980/a", "unix:/run/sotto/admin.sock", "://", "-----BEGIN "}) {
    EXPECT_EQ(Redact(text).text, text);
  }
}

// Quadratic time would exceed the time limit of this test.
TEST(Redact, HandlesLargeTexts) {
  for (const char* const piece : {"word ", "-----BEGIN ", "://a"}) {
    std::string text;
    while (text.size() < size_t{2} << 20) text += piece;
    EXPECT_TRUE(Redact(text + " xsotto1-abc").text == text + " x[redacted]") << piece;
  }
}

TEST(Redact, RemovesTheOutputOfHandlers) {
  EXPECT_EQ(WithoutHandlerOutput(R"({"code":"X","stderr":"a \"b\" stderr=c\\","count":2})"),
            R"({"code":"X","stderr":"[redacted]","count":2})");
  EXPECT_EQ(WithoutHandlerOutput("warn handler_failed stderr=\"a b\" count=2\n\ninfo ready\n"),
            "warn handler_failed stderr=[redacted]\n\ninfo ready\n");
  EXPECT_EQ(WithoutHandlerOutput("{\"stderr\":\"cut\\"), "{\"stderr\":\"[redacted]");
}

TEST(Redact, RedactsAnUnterminatedPemBlockToTheEndOfTheText) {
  EXPECT_EQ(Redact("a -----BEGIN PRIVATE KEY-----\nMIGH").text, "a [redacted]");
  EXPECT_EQ(Redact("a -----BEGIN PRIVATE KEY-----\nMIGH\n-----END").text, "a [redacted]");
}

}  // namespace
}  // namespace sotto::cli
