#include "store/sql/server_list.h"

#include <gtest/gtest.h>

#include <chrono>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "sotto/coded_error.h"
#include "tests/support/status_matchers.h"

namespace sotto {
namespace {

using std::chrono::seconds;
using std::chrono::steady_clock;

// Servers at ports of loopback, and what is asked of them. A successful connection is null.
class Servers : public testing::Test {
 protected:
  enum class Kind { kPrimary, kStandby, kGone, kWrongPassword };

  std::string Connect(const std::string& url) {
    const auto parsed = ParseStoreUrl(url);
    EXPECT_THAT(parsed, IsOk()) << url;
    const auto made = list_.Connect(
        *parsed, steady_clock::now() + seconds(8),
        [this](const ServerPlace& place, std::string_view attrs,
               const PlaceDeadlines& until) -> absl::StatusOr<std::unique_ptr<SqlConnection>> {
          shares_.push_back(until.login - steady_clock::now());
          deadlines_.push_back(until);
          last_port_ = place.port;
          if (const absl::Status status = Answer(place, attrs); !status.ok()) return status;
          return std::unique_ptr<SqlConnection>();
        });
    if (made.ok()) return absl::StrCat("taken ", last_port_);
    return ErrorCode(made.status()) + " " + std::string(made.status().message());
  }

  absl::Status Answer(const ServerPlace& place, std::string_view attrs) {
    const Kind kind = kinds_[place.port];
    const std::string name = absl::StrCat(place.port);
    const bool wants_primary = attrs == "read-write" || attrs == "primary";
    if (kind == Kind::kGone) return CodedError(absl::StatusCode::kUnavailable, "DB_REFUSED", name);
    if (kind == Kind::kWrongPassword) {
      return CodedError(absl::StatusCode::kUnauthenticated, "DB_AUTH_FAILED", name);
    }
    const bool fits = attrs == "any" || wants_primary == (kind == Kind::kPrimary);
    return fits ? absl::OkStatus()
                : CodedError(absl::StatusCode::kPermissionDenied, "DB_READ_ONLY", name);
  }

  ServerList list_;
  uint16_t last_port_ = 0;
  std::map<uint16_t, Kind> kinds_;
  std::vector<SqlTime::duration> shares_;
  std::vector<PlaceDeadlines> deadlines_;
};

constexpr char kTwo[] = "postgres://me@127.0.0.1:1,127.0.0.1:2/app?sslmode=disable";

TEST_F(Servers, TheOneThatTakesWritesIsTaken) {
  kinds_ = {{1, Kind::kStandby}, {2, Kind::kPrimary}};
  EXPECT_EQ(Connect(kTwo), "taken 2");
  kinds_ = {{1, Kind::kPrimary}, {2, Kind::kStandby}};
  EXPECT_EQ(Connect(kTwo), "taken 1");
  kinds_ = {{1, Kind::kGone}, {2, Kind::kPrimary}};
  EXPECT_EQ(Connect(kTwo), "taken 2");
  // Better one to read from than none.
  kinds_ = {{1, Kind::kGone}, {2, Kind::kStandby}};
  EXPECT_EQ(Connect(kTwo), "taken 2");
  kinds_ = {{1, Kind::kGone}, {2, Kind::kGone}};
  EXPECT_EQ(Connect(kTwo), "DB_REFUSED 1");
}

TEST_F(Servers, ARejectedLoginIsReportedOnlyIfNoServerIsWritable) {
  kinds_ = {{1, Kind::kWrongPassword}, {2, Kind::kPrimary}};
  EXPECT_EQ(Connect(kTwo), "taken 2");
  for (const Kind other : {Kind::kStandby, Kind::kGone}) {
    kinds_ = {{1, other}, {2, Kind::kWrongPassword}};
    EXPECT_EQ(Connect(kTwo), "DB_AUTH_FAILED 2");
  }
}

TEST_F(Servers, AServerThatRefusedAWriteIsTriedLast) {
  kinds_ = {{1, Kind::kPrimary}, {2, Kind::kPrimary}};
  for (const char* expected : {"taken 1", "taken 2", "taken 1"}) {
    EXPECT_EQ(Connect(kTwo), expected);
    EXPECT_EQ(list_.AvoidLast(), 1U);
  }
  kinds_ = {{1, Kind::kStandby}, {2, Kind::kGone}};
  EXPECT_EQ(Connect(kTwo), "taken 1");
  EXPECT_EQ(list_.AvoidLast(), 0U);
}

TEST_F(Servers, TheUrlMayWishForOthers) {
  const std::string url = std::string(kTwo) + "&target_session_attrs=";
  kinds_ = {{1, Kind::kPrimary}, {2, Kind::kStandby}};
  EXPECT_EQ(Connect(url + "any"), "taken 1");
  EXPECT_EQ(Connect(url + "standby"), "taken 2");
  EXPECT_EQ(Connect(url + "prefer-standby"), "taken 2");
  kinds_ = {{1, Kind::kStandby}, {2, Kind::kGone}};
  EXPECT_EQ(Connect(url + "read-write"), "DB_READ_ONLY 1");
  kinds_ = {{1, Kind::kPrimary}, {2, Kind::kGone}};
  EXPECT_EQ(Connect(url + "prefer-standby"), "taken 1");
}

TEST_F(Servers, ASilentOneLeavesTimeForTheOthers) {
  kinds_ = {{1, Kind::kGone}, {2, Kind::kGone}};
  Connect(kTwo);
  ASSERT_EQ(shares_.size(), 2u);
  EXPECT_LT(shares_[0], seconds(4));
  shares_.clear();
  Connect(std::string(kTwo) + "&connect_timeout=1");
  EXPECT_LE(shares_[0], seconds(1));
}

// A repeated host gives the same places as a name with two addresses.
TEST_F(Servers, TheAddressesOfAMysqlHostUseOneShare) {
  kinds_ = {{1, Kind::kGone}, {2, Kind::kGone}};
  Connect("mysql://me@127.0.0.1:1,127.0.0.1:1/app");
  ASSERT_EQ(shares_.size(), 2u);
  EXPECT_GT(shares_[0], seconds(6));
  shares_.clear();
  Connect("mysql://me@127.0.0.1:1,127.0.0.1:1,127.0.0.1:2/app");
  ASSERT_EQ(shares_.size(), 3u);
  EXPECT_GT(shares_[0], seconds(2));
  EXPECT_LT(shares_[1], seconds(3));
}

TEST_F(Servers, AMysqlAddressLeavesTimeForTheNextOneUntilItHasConnected) {
  kinds_ = {{1, Kind::kGone}, {2, Kind::kGone}};
  Connect("mysql://me@127.0.0.1:1,127.0.0.1:1/app");
  ASSERT_EQ(deadlines_.size(), 2u);
  EXPECT_GT(deadlines_[0].login - deadlines_[0].tcp, seconds(3));
  EXPECT_EQ(deadlines_[1].tcp, deadlines_[1].login);
  deadlines_.clear();
  Connect("postgres://me@127.0.0.1:1,127.0.0.1:1/app?sslmode=disable");
  EXPECT_EQ(deadlines_.at(0).tcp, deadlines_.at(0).login);
}

}  // namespace
}  // namespace sotto
