// Passwords, tokens and sessions of sotto-web.
#include <string>

#include "cmd/web/accounts.h"
#include "cmd/web/login_limit.h"
#include "cmd/web/sessions.h"
#include "tests/support/read_file.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

constexpr int64_t kNow = 1'800'000'000;

TEST(Accounts, APasswordIsVerifiedAgainstASaltedHash) {
  const auto hash = HashPassword("correct horse");
  SOTTO_ASSERT_OK(hash);
  EXPECT_TRUE(IsPasswordHash(*hash));
  EXPECT_TRUE(CheckPassword("correct horse", *hash));
  EXPECT_FALSE(CheckPassword("correct hors", *hash));
  EXPECT_FALSE(CheckPassword("", *hash));
  const auto again = HashPassword("correct horse");
  SOTTO_ASSERT_OK(again);
  EXPECT_NE(*hash, *again) << "two who chose the same must not show it";
}

// As written by htpasswd -B and by Python's bcrypt.
TEST(Accounts, HashesFromOtherToolsAreAccepted) {
  EXPECT_TRUE(CheckPassword("U*U", "$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW"));
  EXPECT_TRUE(IsPasswordHash("$2y$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW"));
  EXPECT_FALSE(IsPasswordHash("{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="));
  EXPECT_FALSE(IsPasswordHash("correct horse"));
}

TEST(Accounts, AMalformedHashIsRejected) {
  const std::string rest = "CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW";
  for (const std::string& hash : {"$2b$99$" + rest, "$2b$03$" + rest, "$2b$0x$" + rest,
                                  "$2b$05C" + rest, "$2b$05$!" + rest.substr(1)}) {
    EXPECT_FALSE(IsPasswordHash(hash)) << hash;
  }
}

TEST(Accounts, ALoginUsesTheFirst72Bytes) {
  const auto hash = HashPassword(std::string(72, 'a'));
  SOTTO_ASSERT_OK(hash);
  EXPECT_TRUE(CheckLogin(std::string(600, 'a'), *hash, 12));
  EXPECT_FALSE(CheckLogin(std::string(71, 'a'), *hash, 12));
  EXPECT_FALSE(CheckLogin("", "", 4)) << "an unknown user";
}

TEST(LoginLimit, EquivalentAddressesCountAsOneClient) {
  const auto client = LoginLimit::ClientOf;
  ASSERT_TRUE(client("10.0.0.1") && client("2001:db8::1"));
  for (const char* same : {"10.0.0.1:5000", "1.2.3.4, 10.0.0.1", "::ffff:10.0.0.1"}) {
    EXPECT_EQ(client(same), client("10.0.0.1")) << same;
  }
  EXPECT_EQ(client("[2001:DB8::2]:443"), client("2001:db8::1"));
  EXPECT_NE(client("2001:db8:0:1::1"), client("2001:db8::1"));
  EXPECT_NE(client("10.0.0.2"), client("10.0.0.1"));
  for (const char* junk : {"", "unknown", "[", "10.0.0.1,"}) EXPECT_FALSE(client(junk)) << junk;
}

TEST(LoginLimit, AllowsFiveFailuresAndThenOneInTenSeconds) {
  LoginLimit limit;
  const Instant now = Instant::FromNanos(1'000'000'000);
  for (int i = 0; i < 5; ++i) {
    EXPECT_TRUE(limit.MayTry("a", now));
    limit.CountFailure("a", now);
  }
  EXPECT_FALSE(limit.MayTry("a", now + Duration::Seconds(9)));
  EXPECT_TRUE(limit.MayTry("a", now + Duration::Seconds(10)));
  EXPECT_TRUE(limit.MayTry("b", now));
}

TEST(Logouts, NoneIsLostWhenAUserHasTooMany) {
  Logouts logouts;
  const auto claim = [](size_t i) {
    return "61." + std::to_string(kNow + 1 + static_cast<int64_t>(i)) + ".00";
  };
  for (size_t i = 0; i < Logouts::kPerUserMax + 10; ++i) logouts.Add(claim(i), kNow);
  for (size_t i = 0; i < Logouts::kPerUserMax + 10; ++i) EXPECT_TRUE(logouts.Contains(claim(i)));
  EXPECT_FALSE(logouts.Contains(claim(Logouts::kPerUserMax + 10)));
  EXPECT_FALSE(logouts.Contains("62" + claim(0).substr(2))) << "another user";
}

TEST(Logouts, TheFileKeepsThemUntilTheyExpire) {
  const TempDir folder;
  SOTTO_ASSERT_OK(Logouts::Append(folder.File("l"), "61.100.00", 50));
  SOTTO_ASSERT_OK(Logouts::Append(folder.File("l"), "61.300.00", 50));
  SOTTO_ASSERT_OK(Logouts::Append(folder.File("l"), "62.300.00", 200));
  EXPECT_EQ(ReadFile(folder.File("l")), "61.300.00\n62.300.00\n");
}

TEST(Accounts, PasswordsThatBcryptWouldTruncateAreRejected) {
  EXPECT_THAT(HashPassword(""), HasCode("PASSWORD_INVALID"));
  EXPECT_THAT(HashPassword(std::string(73, 'a')), HasCode("PASSWORD_INVALID"));
  EXPECT_THAT(HashPassword(std::string("a\0b", 3)), HasCode("PASSWORD_INVALID"));
  const auto hash = HashPassword("a");
  SOTTO_ASSERT_OK(hash);
  EXPECT_FALSE(CheckPassword(std::string("a\0b", 3), *hash));
}

TEST(Accounts, ATokenIsVerifiedAgainstItsHash) {
  const auto token = DrawPassword(43);
  SOTTO_ASSERT_OK(token);
  const std::string hash = HashToken(*token);
  EXPECT_TRUE(IsTokenHash(hash));
  EXPECT_FALSE(IsTokenHash(*token));
  EXPECT_TRUE(CheckToken(*token, hash));
  EXPECT_FALSE(CheckToken(*token + "x", hash));
  EXPECT_FALSE(CheckToken(hash, hash));
}

class SessionsTest : public ::testing::Test {
 protected:
  SessionsTest() {
    const auto cookie = sessions_.Begin("älice", "hash", kNow);
    if (cookie.ok()) cookie_ = *cookie;
  }
  static SecretBytes Secret(uint8_t fill) {
    SecretBytes secret(32);
    for (uint8_t& byte : secret.mutable_view()) byte = fill;
    return secret;
  }
  Sessions sessions_{Secret(7), std::chrono::hours(12)};
  std::string cookie_;
};

TEST_F(SessionsTest, ACookieIsValidUntilItExpiresOrThePasswordChanges) {
  EXPECT_EQ(Sessions::Read(cookie_)->user, "älice");
  EXPECT_TRUE(sessions_.Check(cookie_, "hash", kNow));
  EXPECT_TRUE(sessions_.Check(cookie_, "hash", kNow + 12 * 3'600 - 1));
  EXPECT_FALSE(sessions_.Check(cookie_, "hash", kNow + 12 * 3'600));
  EXPECT_FALSE(sessions_.Check(cookie_, "another hash", kNow));
  const Sessions restarted(Secret(7), std::chrono::hours(12));
  EXPECT_TRUE(restarted.Check(cookie_, "hash", kNow));
  const Sessions other(Secret(8), std::chrono::hours(12));
  EXPECT_FALSE(other.Check(cookie_, "hash", kNow));
}

TEST_F(SessionsTest, ModifiedCookiesAreRejected) {
  for (size_t i = 0; i < cookie_.size(); ++i) {
    std::string changed = cookie_;
    changed[i] = changed[i] == '1' ? '2' : '1';
    EXPECT_FALSE(sessions_.Check(changed, "hash", kNow)) << i;
  }
  for (const char* const junk : {"", ".", "...", "a.b.c.d", "61.99999999999999999999.00.00"}) {
    EXPECT_FALSE(sessions_.Check(junk, "hash", kNow)) << junk;
  }
}

TEST_F(SessionsTest, ALogoutEndsTheSession) {
  sessions_.End(cookie_, kNow);
  EXPECT_FALSE(sessions_.Check(cookie_, "hash", kNow));
}

TEST(CookieSecret, IsCreatedOnceAndReadableOnlyByItsOwner) {
  const TempDir folder;
  const auto made = LoadCookieSecret(folder.File("secret"));
  SOTTO_ASSERT_OK(made);
  EXPECT_EQ(std::filesystem::status(folder.File("secret")).permissions(),
            std::filesystem::perms::owner_read | std::filesystem::perms::owner_write);
  const auto again = LoadCookieSecret(folder.File("secret"));
  SOTTO_ASSERT_OK(again);
  EXPECT_TRUE(std::equal(made->view().begin(), made->view().end(), again->view().begin()));
  std::filesystem::permissions(folder.File("secret"), std::filesystem::perms(0644));
  EXPECT_THAT(LoadCookieSecret(folder.File("secret")), HasCode("SECRET_READABLE"));
}

}  // namespace
}  // namespace sotto
