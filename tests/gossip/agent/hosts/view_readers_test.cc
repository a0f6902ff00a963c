// The parts that follow the changes of the view: their results, and the work that they save.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <memory>
#include <random>
#include <string>
#include <tuple>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "crypto/pki/authority.h"
#include "crypto/pki/removal.h"
#include "gossip/agent/diagnostics/notable_members.h"
#include "gossip/agent/hosts/roster.h"
#include "gossip/agent/keys/database/sharing_watch.h"
#include "gossip/node/view_changes.h"
#include "store/files/state_directory.h"
#include "tests/gossip/server/fake_backend.h"
#include "tests/support/seeds.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;

// A member table and a clock, with the views that a node would publish.
class ChangingTable {
 public:
  ChangingTable() { Set("self", MemberState::kAlive).is_self = true; }

  MemberInfo& Set(const std::string& name, MemberState state, uint32_t boot = 3) {
    MemberInfo& member = rows[name] = MakeMember(name, state, now);
    member.incarnation = Incarnation::Of(boot, 1);
    return member;
  }
  const NodeView& Publish() {
    auto next = std::make_shared<NodeView>();
    next->now = now;
    for (const auto& [name, member] : rows) next->members.push_back(member);
    IndexView(view_.get(), *next);
    view_ = next;
    return *view_;
  }
  int64_t UnixMs() const { return 1'800'000'000'000 + (now - Instant()).millis(); }

  std::map<std::string, MemberInfo> rows;
  std::map<std::string, int64_t> delays_s, admitted_ms;
  Instant now = Instant() + Duration::Seconds(1);

 private:
  std::shared_ptr<const NodeView> view_;
};

struct ViewReaders {
  ViewReaders(ChangingTable& changing, DatabaseKind kind)
      : table(changing), sharing({kind, directory.path(), {"h1"}, {}}) {
    Restart();
  }
  void Restart() {
    roster =
        std::make_unique<Roster>(Roster::Options{.state_dir = directory.path(),
                                                 .keep_dead_ms = 3'600'000,
                                                 .keep_left_ms = 1'800'000,
                                                 .unix_ms = [this] { return table.UnixMs(); }});
  }
  void Update(const NodeView& view) {
    const auto delays_of = [this](const std::vector<std::string>& names) {
      visited = names;
      std::map<std::string, int64_t> delays;
      for (const std::string& name : names) delays[name] = table.delays_s[name];
      return delays;
    };
    visited.clear();
    roster->Update(
        view, [this](const std::string& name) { return table.admitted_ms[name]; }, delays_of);
    SOTTO_EXPECT_OK(roster->Save(Roster::When::kIfDue));
  }
  std::string File() const { return *StateDirectory(directory.path()).Read(StateFile::kRoster); }
  auto Results(const NodeView& view) {
    const Roster::Census census = *roster->Get();
    const StoreSharing shared = sharing.Get();
    std::vector<std::string> statuses, troubled;
    for (const HostStatus& one : roster->StatusesToCompare()) {
      statuses.push_back(
          absl::StrCat(one.name, " ", one.boot, " ", int{one.kind}, " ", one.dead_ms));
    }
    for (const MemberInfo* member : notable.Troubled(view)) troubled.push_back(member->name);
    return std::tuple(File(), census.live, census.dead, census.left, census.gone, census.ephemeral,
                      census.has_met_member, statuses, roster->Awaited(), roster->Forgotten(),
                      shared.apart, shared.unsure, shared.takers, shared.programs, shared.reached,
                      sharing.WantsAnswers(table.UnixMs()), troubled,
                      notable.FindSharedAddress(view, {}));
  }

  ChangingTable& table;
  TempDir directory;
  std::unique_ptr<Roster> roster;
  SharingWatch sharing;
  NotableMembers notable;
  std::vector<std::string> visited;  // by the last update
};

// One set of readers gets the published views. The other gets copies, and so scans all members.
class ReaderComparison {
 public:
  ReaderComparison(uint64_t seed, const Credentials& ca)
      : random_(seed),
        ca_(ca),
        kind_(seed % 2 ? DatabaseKind::kFile : DatabaseKind::kLocalServer) {}

  void Step() {
    for (uint64_t i = Below(3); i > 0; --i) ChangeTable(AnyName());
    if (Below(3) == 0) CallReaders(AnyName());
    table_.now += Below(30) == 0 ? Duration::Minutes(11) : Duration::Seconds(1);
    const NodeView& view = table_.Publish();
    if (Below(4) == 0) return;  // the readers miss this view
    const NodeView copy = view;
    following_.Update(view);
    scanning_.Update(copy);
    scanning_.roster->OnRecord(record_);  // discards its census
    SOTTO_EXPECT_OK(
        following_.sharing.Note(view, rows_, table_.UnixMs(), following_.roster->Get()));
    SOTTO_EXPECT_OK(scanning_.sharing.Note(copy, rows_, table_.UnixMs(), scanning_.roster->Get()));
    ASSERT_EQ(following_.Results(view), scanning_.Results(copy));
    // Both use the same rule for writing, so compare the file with the roster too.
    const RosterFile stored = ParseRoster(following_.File());
    const Roster::CensusRef census = following_.roster->Get();
    for (const auto* names : {&census->live, &census->dead, &census->left}) {
      for (const std::string& name : *names) {
        ASSERT_TRUE(stored.hosts.contains(name)) << name;
        ASSERT_EQ(stored.hosts.at(name).state == RosterFile::State::kLeft, names == &census->left);
      }
    }
  }

 private:
  uint64_t Below(uint64_t limit) { return random_() % limit; }
  std::string AnyName() { return absl::StrCat("h", Below(12)); }

  void ChangeTable(const std::string& name) {
    if (Below(8) == 0) return static_cast<void>(table_.rows.erase(name));
    const auto state = Below(2) == 0 ? MemberState::kAlive : static_cast<MemberState>(Below(5));
    MemberInfo& member = table_.Set(name, state, static_cast<uint32_t>(1 + Below(3)));
    auto claims = std::make_shared<AliveClaims>(*member.claims);
    if (Below(5) == 0) claims->findings = {"DISK_FULL"};
    if (Below(10) == 0) claims->addresses.clear();
    member.claims = claims;
    if (Below(4) == 0) table_.delays_s[name] = Below(2) == 0 ? 60 : 0;
    if (Below(4) == 0) table_.admitted_ms[name] = table_.UnixMs();
  }

  void CallReaders(const std::string& name) {
    const uint64_t choice = Below(13);
    const HostStatus status{name,
                            static_cast<uint32_t>(1 + Below(3)),
                            static_cast<HostStatus::Kind>(Below(4)),
                            table_.UnixMs(),
                            0,
                            Below(2) == 0};
    const KeyClaim claim{.takes_keys = Below(2) == 0};
    if (choice == 0) {
      record_.Merge(*SignEviction(ca_, "edge", name, table_.UnixMs()), "edge",
                    std::vector{ca_.certificate()});
    } else if (choice == 1 || choice == 2) {
      std::erase_if(rows_.members, [&](const KeyMember& row) { return row.name == name; });
      if (status.needs_key) rows_.members.push_back({name, 1, 1, "", table_.UnixMs()});
      std::ranges::sort(rows_.members, {}, &KeyMember::name);
    }
    for (ViewReaders* readers : {&following_, &scanning_}) {
      if (choice == 3) readers->Restart();
      Roster& roster = *readers->roster;
      if (choice == 0 || choice == 3) roster.OnRecord(record_);
      if (choice == 4) roster.Forget(name);
      if (choice == 5) roster.Merge(status);
      if (choice == 6) roster.AddUnverified(status);
      if (choice == 7) roster.EndWait({name});
      if (choice == 8 && table_.rows.contains(name)) roster.NoteReset(table_.rows[name]);
      if (choice == 9) roster.NoteRows({{name, status.needs_key}});
      if (choice == 10) roster.AddNewcomer({name, table_.UnixMs(), "ca"});
      if (choice == 11) readers->sharing.NoteAnswer(name, status.needs_key ? &claim : nullptr);
      if (choice == 12) readers->sharing.Forget(name);
    }
  }

  std::mt19937_64 random_;
  const Credentials& ca_;
  const DatabaseKind kind_;
  ClusterRecord record_;
  ClusterRows rows_;
  ChangingTable table_;
  ViewReaders following_{table_, kind_}, scanning_{table_, kind_};
};

TEST(ViewReadersTest, FollowingTheChangesGivesTheResultsOfAScan) {
  const PemPair pem = *CreateAuthority("edge", SigningKeyKind::kP256, 1'800'000'000);
  const CredentialsRef ca = *Credentials::FromPem(pem.certificate_pem, pem.key_pem);
  const SeedRange seeds = SeedsFromEnvironment(4);
  for (uint64_t seed = seeds.first; seed < seeds.end(); ++seed) {
    ReaderComparison comparison(seed, *ca);
    for (int step = 0; step < 200; ++step) {
      ASSERT_NO_FATAL_FAILURE(comparison.Step()) << "seed " << seed << ", step " << step;
    }
  }
}

class RosterCostTest : public testing::Test {
 protected:
  void Start(size_t hosts) {
    for (size_t i = 0; i < hosts; ++i) table_.Set(absl::StrFormat("h%04d", i), MemberState::kAlive);
    RunFor(Duration::Seconds(1));
  }
  void RunFor(Duration time) {
    table_.now += time;
    readers_.Update(table_.Publish());
  }
  bool IsLeaveStored() {
    return ParseRoster(readers_.File()).hosts.at("h0001").state == RosterFile::State::kLeft;
  }
  void Leave() {
    table_.Set("h0001", MemberState::kLeft);
    RunFor(Duration::Seconds(1));
  }

  ChangingTable table_;
  ViewReaders readers_{table_, DatabaseKind::kFile};
};

TEST_F(RosterCostTest, AnUpdateVisitsOnlyChangedAndDownHosts) {
  Start(100);
  const Roster::CensusRef census = readers_.roster->Get();
  RunFor(Duration::Seconds(1));
  EXPECT_THAT(readers_.visited, IsEmpty());
  EXPECT_EQ(readers_.roster->Get(), census);
  Leave();
  EXPECT_THAT(readers_.visited, ElementsAre("h0001"));
  const Roster::CensusRef after = readers_.roster->Get();
  RunFor(Duration::Seconds(1));
  EXPECT_EQ(readers_.roster->Get(), after);
}

TEST_F(RosterCostTest, ASmallRosterStoresALeaveAtOnce) {
  Start(Roster::kPromptHostsMax);
  Leave();
  EXPECT_TRUE(IsLeaveStored());
}

TEST_F(RosterCostTest, ALargeRosterStoresALeaveWithinAMinuteOrAtTheStop) {
  Start(Roster::kPromptHostsMax + 1);
  Leave();
  table_.Set("h0002", MemberState::kLeft);
  RunFor(Duration::Seconds(59));
  EXPECT_FALSE(IsLeaveStored());
  EXPECT_FALSE(readers_.roster->IsSaveDue(table_.now));
  EXPECT_TRUE(readers_.roster->IsSaveDue(table_.now + Duration::Seconds(1)));
  RunFor(Duration::Seconds(1));
  EXPECT_TRUE(IsLeaveStored());

  table_.Set("h0003", MemberState::kLeft);
  RunFor(Duration::Seconds(1));
  EXPECT_THAT(readers_.File(), Not(HasSubstr("h0003 1 ")));
  SOTTO_EXPECT_OK(readers_.roster->Save());
  EXPECT_THAT(readers_.File(), HasSubstr("h0003 1 "));
}

TEST_F(RosterCostTest, ALargeRosterStoresNewHostsReturnsDeathsAndTombstonesAtOnce) {
  Start(Roster::kPromptHostsMax + 2);
  table_.Set("new", MemberState::kAlive);
  RunFor(Duration::Seconds(1));
  EXPECT_TRUE(ParseRoster(readers_.File()).hosts.contains("new"));
  Leave();
  table_.Set("h0001", MemberState::kAlive, 4);
  RunFor(Duration::Seconds(1));
  EXPECT_EQ(ParseRoster(readers_.File()).hosts.at("h0001").boot, 4U);
  table_.Set("h0002", MemberState::kDead);
  RunFor(Duration::Seconds(1));
  EXPECT_TRUE(ParseRoster(readers_.File()).hosts.at("h0002").was_declared_dead);
  table_.Set("h0002", MemberState::kForgotten);
  RunFor(Duration::Seconds(1));
  EXPECT_TRUE(ParseRoster(readers_.File()).tombstones.contains("h0002"));
}

}  // namespace
}  // namespace sotto
