// Tests the token's text format: valid tokens round-trip, and damaged pastes are rejected.
#include "gossip/agent/enroll/token.h"

#include <gtest/gtest.h>

#include <cctype>
#include <string>
#include <utility>
#include <vector>

#include "sotto/endpoint_text.h"
#include "tests/support/status_matchers.h"

namespace sotto {
namespace {

constexpr std::string_view kLetters = "abcdefghijklmnopqrstuvwxyz234567";

InviteToken TokenAt(const std::vector<std::string>& addresses) {
  InviteToken token;
  for (size_t i = 0; i < token.secret.size(); ++i) {
    token.secret[i] = static_cast<uint8_t>(0xf1 + 29 * i);
    token.host_key[i] = static_cast<uint8_t>(0x80 + 83 * i);
  }
  for (const std::string& address : addresses) token.addresses.push_back(*ParseEndpoint(address));
  return token;
}

std::vector<InviteToken> Tokens() {
  return {TokenAt({"10.0.3.11:7950"}),
          TokenAt({"[2001:db8::1]:65535"}),
          TokenAt({"10.0.3.11:7950", "[fe80::1]:1"}),
          TokenAt({"[::1]:256", "255.255.255.255:255"}),
          TokenAt({"10.0.3.11:7950", "192.168.1.1:80", "172.16.0.1:7950"}),
          TokenAt({"[2001:db8::1]:1", "[2001:db8::2]:2", "[2001:db8::3]:3"})};
}

TEST(TokenTest, RoundTrips) {
  for (const InviteToken& token : Tokens()) {
    const std::string text = ToString(token);
    EXPECT_TRUE(text.starts_with("sotto1-")) << text;
    EXPECT_EQ(text.find_first_not_of(kLetters, kTokenPrefix.size()), std::string::npos) << text;
    EXPECT_THAT(ParseToken(text), IsOkAndHolds(token)) << text;
  }
}

TEST(TokenTest, AcceptsUpperCaseAndSurroundingWhitespace) {
  const InviteToken token = Tokens()[2];
  const std::string text = ToString(token);
  std::string capitals = text;
  for (char& c : capitals) c = static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
  for (const std::string& pasted :
       {capitals, " " + text, text + " ", text + "\n", "\r\n\t " + text + " \r\n"}) {
    EXPECT_THAT(ParseToken(pasted), IsOkAndHolds(token)) << pasted;
  }
}

TEST(TokenTest, ATruncatedTokenIsIncomplete) {
  for (const InviteToken& token : Tokens()) {
    const std::string text = ToString(token);
    for (size_t size = 0; size < text.size(); ++size) {
      EXPECT_THAT(ParseToken(text.substr(0, size)),
                  HasCode(size < kTokenPrefix.size() ? "TOKEN_INVALID" : "TOKEN_INCOMPLETE"))
          << size;
    }
  }
}

TEST(TokenTest, ASingleCharacterErrorIsDetected) {
  for (const InviteToken& token : Tokens()) {
    const std::string text = ToString(token);
    const auto expect_incomplete = [](const std::string& damaged) {
      EXPECT_THAT(ParseToken(damaged), HasCode("TOKEN_INCOMPLETE")) << damaged;
    };
    for (size_t i = kTokenPrefix.size(); i <= text.size(); ++i) {
      for (const char letter : kLetters) {
        expect_incomplete(text.substr(0, i) + letter + text.substr(i));
        if (i == text.size() || letter == text[i]) continue;
        expect_incomplete(text.substr(0, i) + letter + text.substr(i + 1));
      }
      if (i == text.size()) continue;
      expect_incomplete(text.substr(0, i) + text.substr(i + 1));
      for (const char stranger : {'1', '0', '-', '=', ' ', '\n', '\0', '\xc3'}) {
        expect_incomplete(text.substr(0, i) + stranger + text.substr(i));
      }
      if (i + 1 == text.size() || text[i] == text[i + 1]) continue;
      std::string swapped = text;
      std::swap(swapped[i], swapped[i + 1]);
      expect_incomplete(swapped);
    }
  }
}

TEST(TokenTest, OtherStringsAreRejected) {
  const std::string text = ToString(Tokens().front());
  for (const std::string& word :
       {std::string(), std::string("gw-2"), std::string("10.0.3.11:7950"), std::string("sotto1"),
        "sotto2-" + text.substr(kTokenPrefix.size()), text.substr(1), "x" + text, "'" + text + "'",
        std::string(100'000, 's')}) {
    EXPECT_THAT(ParseToken(word), HasCode("TOKEN_INVALID")) << word.substr(0, 100);
  }
  EXPECT_THAT(ParseToken("sotto1-" + std::string(100'000, 'a')), HasCode("TOKEN_INCOMPLETE"));
}

TEST(TokenTest, HasOneToThreeAddresses) {
  EXPECT_THAT(ParseToken(ToString(TokenAt({}))), HasCode("TOKEN_INCOMPLETE"));
  EXPECT_THAT(
      ParseToken(ToString(TokenAt({"10.0.0.1:1", "10.0.0.2:1", "10.0.0.3:1", "10.0.0.4:1"}))),
      HasCode("TOKEN_INCOMPLETE"));
}

}  // namespace
}  // namespace sotto
