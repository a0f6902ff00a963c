// Tests how a node infers from the rows in its store which members share it. The store is an SQLite
// file or a server on this host.
#include "gossip/agent/keys/database/sharing_watch.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "sotto/endpoint_text.h"
#include "store/tables/local_server.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

constexpr int64_t kMinute = 60'000;
constexpr char kHere[] = "127.0.0.2:7950";
constexpr char kElsewhere[] = "203.0.113.5:7950";

class KeyCompanyTest : public testing::Test {
 protected:
  void SetUp() override { Start(); }
  // Simulates a start of this host's daemon.
  void Start() {
    sharing_ = std::make_unique<SharingWatch>(SharingWatch::Options{
        on_server_ ? DatabaseKind::kLocalServer : DatabaseKind::kFile, folder_.path(), {}, {}});
    Add("self", kHere);
    view_.members.back().is_self = true;
  }
  void StartOnServer() {
    on_server_ = true;
    view_.members.clear();
    Start();
  }

  MemberInfo& Add(const std::string& name, const std::string& address) {
    const auto claims = std::make_shared<AliveClaims>();
    claims->addresses = {*ParseEndpoint(address)};
    MemberInfo member;
    member.name = name;
    member.claims = claims;
    view_.members.push_back(member);
    return view_.members.back();
  }
  void Write(const std::string& name) {
    std::erase_if(rows_.members, [&](const KeyMember& row) { return row.name == name; });
    rows_.members.push_back({name, 1, 1, "", now_});
    std::ranges::sort(rows_.members, {}, &KeyMember::name);
  }
  StoreSharing Look(int64_t later = 0) {
    now_ += later;
    SOTTO_EXPECT_OK(sharing_->Note(view_, rows_, now_));
    return sharing_->Get();
  }

  TempDir folder_;
  bool on_server_ = false;
  int64_t now_ = 1'764'000'000'000;
  NodeView view_;
  ClusterRows rows_;
  std::unique_ptr<SharingWatch> sharing_;
};

TEST_F(KeyCompanyTest, ACopiedRowDoesNotProveSharing) {
  Add("b", kElsewhere);
  Write("b");
  EXPECT_THAT(Look().unsure, ElementsAre("b"));
  EXPECT_THAT(sharing_->GetForOrder().unsure, ElementsAre("b"));
  EXPECT_THAT(Look().apart, IsEmpty());
  const StoreSharing later = Look(4 * kMinute);
  EXPECT_THAT(later.unsure, IsEmpty());
  EXPECT_THAT(later.apart, ElementsAre("b"));
}

// Other members will contact this node, although its configuration does not name them.
TEST_F(KeyCompanyTest, ACopiedRowCountsAsAContactToWaitFor) {
  Write("self");
  EXPECT_FALSE(Look().has_contacts);
  Write("b");
  EXPECT_TRUE(Look().has_contacts);
  EXPECT_FALSE(Look().reached);
}

TEST_F(KeyCompanyTest, AHostThatNoLongerCountsIsNotWaitedFor) {
  SharingWatch sharing({DatabaseKind::kFile, folder_.path(), {"web-1"}, {}});
  Write("web-2");
  for (const std::string counted : {"", "web-1", "web-2"}) {
    const Roster::Census census{.dead = {counted}, .has_met_member = true};
    SOTTO_EXPECT_OK(sharing.Note(view_, rows_, now_, std::make_shared<Roster::Census>(census)));
    EXPECT_EQ(sharing.Get().has_contacts, !counted.empty()) << counted;
  }
}

TEST_F(KeyCompanyTest, AMemberThatUpdatesItsRowSharesTheFile) {
  Add("b", kElsewhere);
  Write("b");
  EXPECT_THAT(Look().unsure, ElementsAre("b"));
  now_ += kMinute;
  Write("b");
  EXPECT_THAT(Look().unsure, IsEmpty());
  EXPECT_THAT(Look().apart, IsEmpty());
}

TEST_F(KeyCompanyTest, OnThisMachineAFreshRowIsEnough) {
  Add("b", kHere);
  Write("b");
  EXPECT_THAT(Look().unsure, IsEmpty());
  EXPECT_THAT(Look().apart, IsEmpty());
}

// The cluster's only database server runs on this host, which reaches it as localhost. The others
// use the host's address. No operator command on this host may be blocked.
TEST_F(KeyCompanyTest, ALocalServerCanBeSharedByAllMembers) {
  Write("b");
  StartOnServer();
  const KeyClaim well;
  KeyClaim cut_off;
  cut_off.trouble = "DB_UNREACHABLE";
  Add("b", kElsewhere);
  EXPECT_THAT(Look().unsure, ElementsAre("b")) << "the schedule can wait a minute";
  EXPECT_THAT(sharing_->GetForOrder().unsure, IsEmpty()) << "an operator need not";
  EXPECT_EQ(sharing_->GetForOrder().kind, DatabaseKind::kLocalServer) << "alone it may act, too";
  now_ += kMinute;
  Write("b");
  EXPECT_THAT(Look().unsure, IsEmpty());
  // b loses its connection to the server, and this daemon restarts meanwhile.
  sharing_->NoteAnswer("b", &well);
  EXPECT_THAT(Look(10 * kMinute).apart, IsEmpty());
  StartOnServer();
  Add("b", kElsewhere);
  EXPECT_THAT(Look().apart, IsEmpty());
  EXPECT_TRUE(sharing_->WantsAnswers(now_));
  sharing_->NoteAnswer("b", &cut_off);
  EXPECT_THAT(Look().apart, IsEmpty());
  EXPECT_FALSE(sharing_->WantsAnswers(now_)) << "not at each look";
  // A program that embeds sotto has no row, and blocks nothing after it is gone.
  Add("w", kElsewhere);
  sharing_->NoteAnswer("w", nullptr);
  EXPECT_THAT(Look().apart, IsEmpty());
  view_.members.back().state = MemberState::kDead;
  EXPECT_THAT(Look().apart, IsEmpty());
}

TEST_F(KeyCompanyTest, AMemberThatHasNotAnsweredIsAskedAgainWithBackoff) {
  Add("b", kElsewhere);
  Write("b");
  EXPECT_THAT(Look().unsure, ElementsAre("b"));
  int asked = 0;
  for (int second = 0; second < 60; ++second, now_ += 1'000) asked += sharing_->WantsAnswers(now_);
  EXPECT_GE(asked, 4);
  EXPECT_LE(asked, 7) << "ever more rarely";
  const KeyClaim well;
  sharing_->NoteAnswer("b", &well);
  now_ += 5 * kMinute;
  EXPECT_FALSE(sharing_->WantsAnswers(now_));
}

// Each host has its own server, and this host's database may be a copy of another's.
TEST_F(KeyCompanyTest, DetectsASeparateServerOnEachHost) {
  Write("b");
  StartOnServer();
  const KeyClaim well;
  Add("b", kElsewhere);
  Add("c", kElsewhere);
  Look();
  EXPECT_TRUE(sharing_->WantsAnswers(now_));
  sharing_->NoteAnswer("b", &well);
  sharing_->NoteAnswer("c", &well);
  EXPECT_THAT(Look().apart, ElementsAre("c"));
  EXPECT_FALSE(sharing_->WantsAnswers(now_));
  EXPECT_THAT(Look(4 * kMinute).apart, ElementsAre("b", "c"));
  // All other members die, and then this daemon restarts.
  for (MemberInfo& member : view_.members) member.state = MemberState::kDead;
  EXPECT_THAT(Look().apart, ElementsAre("b", "c"));
  StartOnServer();
  EXPECT_THAT(Look().apart, ElementsAre("b", "c"));
  EXPECT_TRUE(sharing_->Forget("b"));
  EXPECT_THAT(Look().apart, ElementsAre("c"));
}

// Other nodes must not refresh a copied row, because a refresh would look like proof of sharing.
TEST_F(KeyCompanyTest, OnAServerARowIsRefreshedOnlyAfterItsMemberWroteIt) {
  Write("b");
  StartOnServer();
  Add("b", kHere);
  const auto may_record = [&] { return sharing_->MayRecord(*rows_.FindMember("b")); };
  Look();
  EXPECT_FALSE(may_record());
  Look(4 * kMinute);
  EXPECT_FALSE(may_record()) << "stale";
  Write("b");
  Look();
  EXPECT_TRUE(may_record());
}

TEST(IsLocalServer, DependsOnlyOnTheUrl) {
  for (const char* url :
       {"postgres://u@localhost/db?sslmode=disable", "postgres://u@127.0.0.1:5433/db",
        "postgres://u@/db?host=/run/postgresql", "mysql://u@localhost/db",
        "mysql://u@/db?socket=/run/mysqld/mysqld.sock", "postgres://u@[::1]/db"}) {
    EXPECT_TRUE(IsLocalServer(url)) << url;
  }
  for (const char* url : {"sqlite:/var/lib/sotto/sotto.db", "postgres://u@db.internal/db",
                          "postgres://u@localhost,db.internal/db", "mysql://u@203.0.113.5/db"}) {
    EXPECT_FALSE(IsLocalServer(url)) << url;
  }
}

}  // namespace
}  // namespace sotto
