// Key management on one node of a cluster with thousands of members.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_format.h"
#include "gossip/agent/hosts/member_support.h"
#include "gossip/agent/hosts/name_cursor.h"
#include "gossip/agent/keys/key_operations.h"
#include "gossip/agent/keys/key_reconciler.h"
#include "gossip/agent/keys/keyring/key_cache_keeper.h"
#include "gossip/base/clock.h"
#include "gossip/node/ask_and_wait.h"
#include "gossip/protocol/events/answer_pace.h"
#include "store/open_store.h"
#include "store/sql/sqlite_sql.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::SizeIs;

constexpr char kCluster[] = "edge";
constexpr size_t kLarge = 9'000;

// The names have the maximum length, so that the state files exceed a megabyte.
std::string NameOf(size_t rank) { return absl::StrFormat("%0128d", rank); }

// Counts the rows that an SQLite connection returns.
class CountingConnection final : public SqlConnection {
 public:
  CountingConnection(std::unique_ptr<SqlConnection> inner, size_t* rows)
      : inner_(std::move(inner)), rows_(*rows) {}

  SqlDialect dialect() const override { return inner_->dialect(); }
  bool IsUsable() override { return inner_->IsUsable(); }
  absl::Status Begin(SqlMode mode, SqlTime end) override { return inner_->Begin(mode, end); }
  absl::Status Commit(SqlTime end) override { return inner_->Commit(end); }
  absl::Status Rollback(SqlTime end) override { return inner_->Rollback(end); }
  absl::StatusOr<SqlResult> Run(std::string_view sql, std::span<const SqlParam> params,
                                SqlTime end) override {
    absl::StatusOr<SqlResult> result = inner_->Run(sql, params, end);
    if (result.ok()) rows_ += result->rows.size();
    return result;
  }

 private:
  const std::unique_ptr<SqlConnection> inner_;
  size_t& rows_;
};

class CountingDriver final : public SqlDriver {
 public:
  CountingDriver(std::string path, size_t* rows)
      : inner_(MakeSqliteDriver(std::move(path), std::nullopt, "")), rows_(rows) {}

  SqlDialect dialect() const override { return inner_->dialect(); }
  const std::string& display_url() const override { return inner_->display_url(); }
  absl::StatusOr<std::unique_ptr<SqlConnection>> Connect(bool may_create, SqlTime end) override {
    return std::make_unique<CountingConnection>(inner_->Connect(may_create, end).value(), rows_);
  }

 private:
  const std::unique_ptr<SqlDriver> inner_;
  size_t* const rows_;
};

// On a server, every member has a row.
class LargeCluster final : public NodeEnv, public KeyScheduler {
 public:
  LargeCluster(size_t members, size_t own_rank, DatabaseKind store = DatabaseKind::kFile,
               std::shared_ptr<KeyCacheKeeper> cache = nullptr)
      : NodeEnv(nullptr, nullptr) {
    const auto claims =
        std::make_shared<const AliveClaims>(AliveClaims{.capabilities = kRequiredCapabilities});
    for (size_t rank = 0; rank < members; ++rank) {
      MemberInfo& member = view_->members.emplace_back();
      member.name = NameOf(rank);
      member.claims = claims;
      member.is_self = rank == own_rank;
    }
    view_->now = Instant() + Duration::Minutes(600);
    const std::string url = "sqlite://" + dir.File("keys.db");
    SOTTO_EXPECT_OK(ImportClusterKey(*OpenSystemsTable(url, {.create = true}).value(),
                                     *DrawClusterKey(kCluster, 1), {}, false));
    database_ = OpenDatabase(url).value();
    SOTTO_EXPECT_OK(OpenKeyTable(database_, kCluster));  // creates the schema
    table_ = std::make_shared<KeyTable>(database_, kCluster, [this] { return now_ms; });
    KeyOptions options{{.cluster = kCluster, .node = NameOf(own_rank)}};
    options.sharing.kind = store;
    options.sharing.state_dir = dir.path();
    const auto agent =
        std::make_shared<LocalKeyring>(LocalKeyring::Options{kCluster, options.node}, NodeKeys());
    SOTTO_EXPECT_OK(table_->Adopt({}, "test"));
    SOTTO_EXPECT_OK(agent->Look(*table_).status);
    if (store != DatabaseKind::kFile) {
      view_->leader = NameOf(0);
      WriteRows(1, 1);
    }
    options.database = std::make_shared<Database>(
        std::make_unique<CountingDriver>(dir.File("keys.db"), &rows_read_), std::chrono::minutes(1),
        false);
    options.keyring = agent;
    options.cache = std::move(cache);
    keys = std::make_unique<KeyReconciler>(options, this, &roster, this);
    keys->Step();
  }

  ClusterRows Rows() const { return table_->Read().value(); }
  KeyTable& table() { return *table_; }
  KeyId Prepare() {
    return keys->parts().driver.Prepare(*table_, {nullptr, true, "test"}).value().id;
  }
  // The members from `first` to before `end` answer that they hold the key, and then a step runs.
  void Hold(KeyId key, size_t first, size_t end) {
    const std::string claim = FormatKeyClaim({.held = 2,
                                              .sealing = 1,
                                              .held_id = key,
                                              .sealing_id = Rows().keys[0].id,
                                              .takes_keys = true});
    for (size_t rank = first; rank < end; ++rank)
      keys->parts().survey.OnAnswer(last_query, NameOf(rank), claim);
    keys->parts().survey.OnEnd(last_query);
    keys->Step();
  }
  // Rotates the key, and returns the old one.
  KeyRow Rotate() {
    Hold(Prepare(), 0, view_->members.size());
    now_ms += 31'000;  // the activation is no longer announced
    keys->Step();      // records that this node uses the new key
    keys->parts().survey.OnEnd(last_query);
    return Rows().keys[0];
  }
  bool IsOldKeyRemoved() const { return Rows().keys[0].state == KeyState::kRemoved; }
  void Receive(const std::string& payload) {
    keys->gossip().AnswersLater({NameOf(0), std::string(kKeysQueryName), payload});
  }
  // Every live member writes its row.
  void WriteRows(uint64_t held, uint64_t sealing) {
    SOTTO_EXPECT_OK(database_->Transact(
        SqlMode::kLocked,
        [&](SqlTransaction& transaction) {
          absl::Status status;
          for (const MemberInfo& member : view_->members) {
            if (member.state != MemberState::kAlive) continue;
            status.Update(
                WriteKeyMember(transaction, kCluster, {member.name, held, sealing, "", now_ms}));
          }
          return status;
        },
        std::chrono::steady_clock::now() + std::chrono::minutes(1)));
  }
  void Sql(const std::string& sql) {
    SOTTO_EXPECT_OK(database_->Transact(SqlMode::kLocked, [&](SqlTransaction& transaction) {
      return transaction.Run(sql).status();
    }));
  }
  // Polls for a minute, and returns how many rows the node has read.
  size_t RunAMinute() {
    rows_read_ = 0;
    for (int poll = 0; poll < 6; ++poll) {
      now_ms += 10'000;
      keys->parts().survey.OnEnd(last_query);
      keys->Step();
    }
    return rows_read_;
  }
  void Join() {
    MemberInfo member = view_->members.back();
    member.name = NameOf(view_->members.size());
    view_->members.push_back(member);
  }
  void Leave(size_t rank) { view_->members[rank].state = MemberState::kLeft; }
  void Rejoin(size_t rank) { view_->members[rank].since = view_->now; }

  int64_t UnixMs() const override { return now_ms; }
  Instant Now() const override { return Instant() + Duration::Millis(now_ms); }
  bool Await(int64_t, const std::function<bool()>& is_done) override { return is_done(); }
  void Wake(KeyWake wake) override { last_wake = wake; }
  void Log(const LogRecord&) override {}
  std::shared_ptr<const NodeView> View() const override {
    if (on_view) on_view();
    return view_;
  }
  std::vector<Refusal> Refusals() const override { return {}; }
  FrameCounts CountFrames() const override { return {}; }
  std::map<std::string, CertificateRef> MemberCertificates() const override { return {}; }
  std::map<std::string, int64_t> EphemeralDelaysOf(const std::vector<std::string>&) const override {
    return {};
  }
  absl::Status RefreshKeys() override {
    if (on_refresh) on_refresh();
    keys->gossip().Keys();
    return absl::OkStatus();
  }
  void SyncSoon(std::string_view member) override { sought.emplace_back(member); }
  absl::Status StartQuery(const QueryParams& params, const QueryReplyCallback&,
                          const QueryEndCallback&) override {
    if (params.name != kKeysQueryName) return absl::OkStatus();  // the survey numbers only its own
    last_payload = params.payload;
    ++last_query;
    return absl::OkStatus();
  }
  void Answer(const QueryId&, std::string_view) override { ++answers; }

  TempDir dir;
  int64_t now_ms = 1'764'000'000'000;
  uint64_t last_query = 0;
  std::string last_payload;
  int answers = 0;
  std::function<void()> on_refresh;
  std::function<void()> on_view;
  std::vector<std::string> sought;
  KeyWake last_wake = KeyWake::kNow;
  Roster roster{{.state_dir = dir.path(), .unix_ms = [this] { return now_ms; }}};
  std::unique_ptr<KeyReconciler> keys;

 private:
  const std::shared_ptr<NodeView> view_ = std::make_shared<NodeView>();
  size_t rows_read_ = 0;
  std::shared_ptr<Database> database_;
  std::shared_ptr<KeyTable> table_;
};

TEST(NameCursorTest, FindsNamesInAnyOrderWhileFoundOnesAreErased) {
  std::vector<std::string> order = {"a", "b", "b", "c", "d", "e"};
  do {
    std::set<std::string> names = {"b", "c", "d"};
    NameCursor cursor(names);
    for (const std::string& name : order) {
      const auto found = cursor.Find(name);
      ASSERT_TRUE(found == names.find(name)) << name;
      if (name == "c") names.erase(found);
    }
  } while (std::next_permutation(order.begin(), order.end()));
}

TEST(KeysAtScale, EveryHostIsRememberedAcrossARestart) {
  const LargeCluster cluster(kLarge, 0);
  const Roster roster({cluster.dir.path()});
  SOTTO_EXPECT_OK(roster.damage());
  EXPECT_EQ(roster.Down().size(), kLarge - 1);
  EXPECT_EQ(KeyApart(cluster.dir.path()).names().size(), kLarge - 1);
}

TEST(KeysAtScale, AKeysAgeWaitsForTheNextStepButAMarkDoesNot) {
  LargeCluster cluster(32, 0);
  const KeyId key = cluster.Rows().keys[0].id;
  cluster.keys->gossip().MergeHistory("age " + ToString(key) + " 86400000\n");
  EXPECT_EQ(cluster.last_wake, KeyWake::kHint);
  KeyMarks marks;
  marks.Raise({key, KeyMark::kExposed, 1});
  cluster.keys->gossip().MergeHistory(marks.Text());
  EXPECT_EQ(cluster.last_wake, KeyWake::kAsked);
}

TEST(KeysAtScale, ARotationWaitsForTheLastMember) {
  LargeCluster cluster(kLarge, 0);
  const KeyId key = cluster.Prepare();
  cluster.now_ms += 61'000;
  cluster.keys->Step();
  EXPECT_THAT(std::string(cluster.keys->Report().blocked.message()), HasSubstr("8994 more"));
  cluster.Hold(key, 1, kLarge - 1);
  EXPECT_THAT(cluster.keys->Report().waits_for, ElementsAre(NameOf(kLarge - 1)));
  EXPECT_NE(cluster.Rows().active()->id, key);
  cluster.Hold(key, kLarge - 1, kLarge);
  EXPECT_EQ(cluster.Rows().active()->id, key);
}

TEST(KeysAtScale, TheCacheHasTheActiveKeyBeforeTheNodeUsesIt) {
  const TempDir dir;
  const KeyCachePlace place{dir.path(), kCluster, "n1"};
  const auto keeper =
      std::make_shared<KeyCacheKeeper>(place, [](const LogRecord&) {}, /*allows_plain=*/true);
  keeper->SetKeks(nullptr);
  LargeCluster cluster(32, 0, DatabaseKind::kFile, keeper);
  uint64_t used = 0;
  cluster.on_refresh = [&] {
    used = cluster.keys->keyring().ring().sealing_generation();
    const absl::StatusOr<KeyCache> cache = ReadKeyCache(place, *PlainCacheKeks(), UnixSeconds());
    SOTTO_ASSERT_OK(cache);
    EXPECT_EQ(cache->active()->generation(), used);
  };
  cluster.Rotate();
  EXPECT_EQ(used, 2U);
}

TEST(KeysAtScale, AMemberClaimsAKeyOnlyAfterItIsInstalled) {
  LargeCluster cluster(3, 1, DatabaseKind::kRemoteServer);
  const KeyId old = cluster.Rows().active()->id;
  const KeyId key = cluster.table().Prepare({}, {.actor = "test"}).value().id;
  KeyGossip& gossip = cluster.keys->gossip();
  const auto claimed = [&] { return ParseKeyClaim(gossip.Claim(old, 0)).value().held_id; };
  // The query arrives after the node has read the key, and before it installs the key.
  cluster.on_refresh = [&] {
    ASSERT_NE(cluster.keys->keyring().ring().Find(key), nullptr);
    EXPECT_EQ(claimed(), old);
    EXPECT_EQ(cluster.keys->parts().survey.Living(cluster.Rows())->at(1).held, 1U);
    EXPECT_EQ(cluster.Rows().FindMember(NameOf(1))->held, 1U);
    cluster.Receive(EncodeKeyQuery({.generation = 2, .hold = key}));
  };
  cluster.keys->Step();
  EXPECT_EQ(cluster.answers, 1);
  EXPECT_EQ(claimed(), key);
  EXPECT_EQ(cluster.Rows().FindMember(NameOf(1))->held, 2U);
}

TEST(KeysAtScale, TheLastMemberToAnswerCanStillRefuseKeys) {
  LargeCluster cluster(kLarge, 0);
  cluster.Hold(cluster.Rows().active()->id, 1, kLarge - 1);
  SOTTO_EXPECT_OK(cluster.keys->CheckReach(cluster.Rows()));
  cluster.keys->parts().survey.OnAnswer(cluster.last_query, NameOf(kLarge - 1),
                                        FormatKeyClaim({.held = 1, .sealing = 1}));
  EXPECT_THAT(cluster.keys->CheckReach(cluster.Rows()), HasCode("STORE_NOT_SHARED"));
}

TEST(KeysAtScale, ExpiredAnswersAreDropped) {
  LargeCluster cluster(10, 0);
  cluster.Hold(cluster.Rows().active()->id, 1, 10);
  EXPECT_THAT(cluster.keys->parts().survey.Answers(), SizeIs(9));
  cluster.now_ms += kKeyAnswerFreshMs;
  cluster.keys->parts().survey.OnEnd(cluster.last_query);
  cluster.now_ms -= kKeyAnswerFreshMs;  // answers that were only hidden would show again
  EXPECT_THAT(cluster.keys->parts().survey.Answers(), SizeIs(0));
}

TEST(KeysAtScale, ALargeClusterIsNotAskedTheSameTwiceAtOnce) {
  for (const size_t members : {256, 257}) {
    const LargeCluster cluster(members, 0);
    KeySurvey& survey = cluster.keys->parts().survey;
    const uint64_t first = survey.Ask({.generation = 2, .waits_for = {"a"}});
    EXPECT_EQ(survey.Ask({.generation = 2}) == first, members == 257);
    EXPECT_NE(survey.Ask({.generation = 3}), first);
  }
}

// Member 0 announces a key that this node cannot get. Returns whether it connects at once.
bool Announce(LargeCluster& cluster) {
  const KeyQuery query{.generation = 2, .hold = KeyId{7}};
  const bool connects = cluster.keys->gossip().OnKeyTold(*query.hold, NameOf(0));
  EXPECT_TRUE(cluster.keys->gossip().AnswersLater(
      {NameOf(0), std::string(kKeysQueryName), EncodeKeyQuery(query)}));
  return connects;
}

TEST(KeysAtScale, OnlyASmallClusterFetchesEveryKeyFromItsSender) {
  LargeCluster small(129, 5), large(130, 5);
  EXPECT_TRUE(Announce(small));
  EXPECT_FALSE(Announce(large));
  for (int attempt = 0; attempt < 400; ++attempt) {
    small.keys->gossip().AnswerHeld();
    large.keys->gossip().AnswerHeld();
  }
  EXPECT_EQ(small.sought, std::vector<std::string>(400, NameOf(0)));
  // The choice is random. About 52 attempts go to the sender, with a standard deviation of 7.
  ASSERT_THAT(large.sought, SizeIs(400));
  EXPECT_GT(std::ranges::count(large.sought, NameOf(0)), 10);
  EXPECT_GT(std::set(large.sought.begin(), large.sought.end()).size(), 80u);
}

TEST(KeysAtScale, AMemberOfALargeClusterTriesLongerBeforeItAnswers) {
  for (const auto& [members, tries_ms] : {std::pair(256, 550), std::pair(1'256, 1'050)}) {
    LargeCluster cluster(members, 5);
    Announce(cluster);
    cluster.now_ms += tries_ms - 1;
    cluster.keys->gossip().AnswerHeld();
    EXPECT_EQ(cluster.answers, 0);
    ++cluster.now_ms;
    cluster.keys->gossip().AnswerHeld();
    EXPECT_EQ(cluster.answers, 1);
  }
}

// The seconds from the old key's expiry until the member with this rank queries the others.
int SecondsUntilRemovalQuery(size_t members, size_t rank) {
  LargeCluster cluster(members, rank);
  cluster.Hold(cluster.Prepare(), 0, members);
  const int64_t expiry_ms = cluster.Rows().keys[0].retire_at_ms;
  EXPECT_GT(expiry_ms, cluster.now_ms);
  const uint64_t before = cluster.last_query;
  cluster.keys->parts().survey.OnEnd(before);
  int seconds = 0;
  for (; seconds < 60; ++seconds) {
    cluster.now_ms = expiry_ms + seconds * 1'000;
    cluster.keys->Step();
    if (cluster.last_query != before) break;
  }
  return seconds;
}

TEST(KeysAtScale, MembersOfALargeClusterTakeTurnsToAskAboutAnExpiredKey) {
  EXPECT_EQ(SecondsUntilRemovalQuery(256, 23), 0);
  EXPECT_EQ(SecondsUntilRemovalQuery(257, 23), 22);
  EXPECT_EQ(SecondsUntilRemovalQuery(257, 43), 32);
}

TEST(KeysAtScale, AnOrderedRemovalNeedsNeitherATurnNorAQuery) {
  for (const size_t rank : {0, 299}) {
    LargeCluster cluster(300, rank);
    const KeyRow old = cluster.Rotate();
    const uint64_t before = cluster.last_query;
    cluster.keys->gossip().OnKeyRemoved(old.id, NameOf(7));
    cluster.keys->Step();
    EXPECT_TRUE(cluster.IsOldKeyRemoved());
    cluster.keys->Step();
    EXPECT_EQ(cluster.keys->parts().ledger.marks().Of(old.id), KeyMark::kDestroyed);
    EXPECT_EQ(cluster.last_query, before);
  }
}

TEST(KeysAtScale, MembersThatLeftDoNotMakeAClusterLarge) {
  LargeCluster cluster(300, 1);
  const KeyRow old = cluster.Rotate();
  for (size_t rank = 100; rank < 300; ++rank) cluster.Leave(rank);
  const uint64_t before = cluster.last_query;
  cluster.keys->gossip().OnKeyRemoved(old.id, NameOf(7));
  cluster.keys->Step();
  cluster.keys->Step();
  EXPECT_FALSE(cluster.IsOldKeyRemoved());
  EXPECT_GT(cluster.last_query, before);
}

TEST(KeysAtScale, ADelayedAnswerDoesNotReplaceTheMembersNewerRow) {
  LargeCluster cluster(3, 0);
  const KeyId old_key = cluster.Rows().keys[0].id;
  // A row that changes shows that the member shares the table.
  for (int write = 0; write < 2; ++write) {
    cluster.now_ms += 100;
    SOTTO_ASSERT_OK(cluster.table().Acknowledge({NameOf(1), 1, 1, "", cluster.now_ms}));
    cluster.keys->Step();
  }
  ASSERT_TRUE(cluster.keys->parts().sharing.MayRecord(*cluster.Rows().FindMember(NameOf(1))));
  const KeyId key = cluster.Prepare();
  KeySurvey& survey = cluster.keys->parts().survey;
  const auto answer_after_the_row = [&](uint64_t query) {
    cluster.now_ms += 100;
    survey.OnAnswer(
        query, NameOf(1),
        FormatKeyClaim({.held = 2, .sealing = 1, .held_id = key, .sealing_id = old_key}));
    survey.OnEnd(query);
    survey.RecordAnswers(cluster.Rows(), cluster.table());
    return cluster.Rows().FindMember(NameOf(1))->sealing;
  };
  const uint64_t query = survey.Ask(survey.QueryFor(cluster.Rows()), {});
  cluster.now_ms += 100;
  SOTTO_ASSERT_OK(cluster.table().Acknowledge({NameOf(1), 2, 2, "", cluster.now_ms}));
  EXPECT_EQ(answer_after_the_row(query), 2u);
  EXPECT_EQ(answer_after_the_row(survey.Ask(survey.QueryFor(cluster.Rows()), {})), 1u);
}

// `keys rotate --now` has destroyed the old key here, but member 1 never confirms. Member 2 is
// down, and the operator has agreed to lock it out.
void OrderWithoutConfirmation(LargeCluster& cluster) {
  SOTTO_ASSERT_OK(cluster.keys->parts().cleanup.Begin({NameOf(2)}));
  const KeyRow old = cluster.Rotate();
  const KeyId key = cluster.Rows().active()->id;
  cluster.Leave(2);
  cluster.now_ms += 1'000;
  cluster.keys->parts().survey.OnAnswer(
      cluster.last_query, NameOf(1),
      FormatKeyClaim(
          {.held = 2, .sealing = 2, .held_id = key, .sealing_id = key, .takes_keys = true}));
  cluster.keys->parts().survey.OnEnd(cluster.last_query);
  cluster.keys->Step();
  ASSERT_EQ(cluster.keys->parts().ledger.marks().Of(old.id), KeyMark::kDestroyed);
  cluster.keys->Step();
  ASSERT_THAT(cluster.keys->parts().cleanup.Unconfirmed(cluster.Rows()), ElementsAre(NameOf(1)));
}

// Each run destroys the keys at a later point of the status call.
TEST(KeysAtScale, AStatusDuringKeyDestructionDoesNotAskForConsentAgain) {
  for (int point = 1, views = 1; point <= views; ++point) {
    LargeCluster cluster(3, 0);
    SOTTO_ASSERT_OK(cluster.keys->parts().cleanup.Begin({NameOf(2)}));
    cluster.Rotate();
    cluster.Leave(2);
    cluster.keys->Step();
    KeyLedger& ledger = cluster.keys->parts().ledger;
    ASSERT_TRUE(ledger.HasLeak());
    views = 0;
    cluster.on_view = [&] {
      if (++views != point) return;
      ledger.Destroy(ledger.Leaked());
      ledger.CloseLeaks(ledger.labels().OpenLeaks());
    };
    const auto status = KeyOperations(cluster.keys.get()).Keys(/*ask=*/false, /*removed=*/false);
    SOTTO_ASSERT_OK(status);
    EXPECT_EQ(ledger.HasLeak(), views < point);
    EXPECT_THAT(status->needing, testing::Not(testing::Contains(NameOf(2)))) << point;
    for (const Unmet& unmet : status->unmet) {
      EXPECT_THAT(unmet.message, testing::Not(HasSubstr("--yes-lock-out"))) << point;
    }
  }
}

TEST(KeysAtScale, ALeakCoversLateKeysWithoutATimeLimitButNotTheNextRotation) {
  LargeCluster cluster(3, 0);
  ASSERT_NO_FATAL_FAILURE(OrderWithoutConfirmation(cluster));
  cluster.now_ms += 3'600'000;
  const KeyId next = cluster.Prepare();
  cluster.keys->Step();
  const KeyLedger& ledger = cluster.keys->parts().ledger;
  EXPECT_EQ(ledger.Verdict(*ParseKeyId("1234-5678")), KeyMark::kDestroyed);
  EXPECT_EQ(ledger.Verdict(next), KeyMark::kNone);
  EXPECT_EQ(ledger.LockOutConsent(), std::nullopt) << "the consent ends with its order";
}

TEST(KeysAtScale, AnExposedOrLeakedKeyExpiresWithoutATurnOrAQuery) {
  for (const auto& [mark, rank] : {std::pair(KeyMark::kExposed, 0),
                                   {KeyMark::kExposed, 299},
                                   {KeyMark::kLeaked, 0},
                                   {KeyMark::kLeaked, 299}}) {
    LargeCluster cluster(300, rank);
    KeyLedger& ledger = cluster.keys->parts().ledger;
    const KeyRow old = cluster.Rotate();
    KeyMarks marks;
    marks.Raise({old.id, mark, 1});
    cluster.keys->gossip().MergeHistory(marks.Text());
    ASSERT_EQ(ledger.marks().Of(old.id), mark);
    const uint64_t before = cluster.last_query;
    cluster.now_ms = old.retire_at_ms - 1;
    cluster.keys->Step();
    EXPECT_FALSE(cluster.IsOldKeyRemoved());
    ++cluster.now_ms;
    cluster.keys->Step();
    EXPECT_TRUE(cluster.IsOldKeyRemoved());
    EXPECT_EQ(cluster.last_query, before);
  }
}

TEST(KeysAtScale, TheFirstMemberToAskEndsAnExpiryForTheOthers) {
  LargeCluster first(300, 0), last(300, 299);
  first.now_ms = first.Rotate().retire_at_ms;
  first.keys->Step();
  EXPECT_FALSE(first.IsOldKeyRemoved());
  const KeyId active = first.Rows().active()->id;
  const std::string claim = FormatKeyClaim(
      {.held = 2, .sealing = 2, .held_id = active, .sealing_id = active, .takes_keys = true});
  for (size_t rank = 1; rank < 300; ++rank)
    first.keys->parts().survey.OnAnswer(first.last_query, NameOf(rank), claim);
  first.keys->parts().survey.OnEnd(first.last_query);
  first.keys->Step();
  EXPECT_TRUE(first.IsOldKeyRemoved());
  EXPECT_EQ(DecodeKeyQuery(first.last_payload).settled, active);

  // A member has joined since the rotation's own report, so that report is not enough.
  const KeyRow old = last.Rotate();
  const std::string report = EncodeKeyQuery({.settled = last.Rows().active()->id});
  const uint64_t before = last.last_query;
  last.Receive(report);
  last.Rejoin(7);
  last.now_ms = old.retire_at_ms;
  last.keys->Step();
  EXPECT_FALSE(last.IsOldKeyRemoved());
  last.Receive(report);
  last.keys->Step();
  EXPECT_TRUE(last.IsOldKeyRemoved());
  EXPECT_EQ(last.last_query, before);
}

TEST(SharedTableAtScale, AnIdleNodeReadsAtMostTwiceAsMuchAmongAHundredTimesTheMembers) {
  for (const auto& [store, rank] :
       {std::pair(DatabaseKind::kLocalServer, 0), {DatabaseKind::kRemoteServer, 7}}) {
    LargeCluster small(50, rank, store), large(5'000, rank, store);
    EXPECT_LE(large.RunAMinute(), 2 * small.RunAMinute());
    EXPECT_EQ(large.last_query, 0u);
    EXPECT_EQ(large.keys->parts().sharing.mode(), DatabaseMode::kShared);
    EXPECT_EQ(large.Rows().FindMember(NameOf(rank))->last_seen_ms, large.now_ms);
  }
}

TEST(SharedTableAtScale, AnOrdinaryMemberReadsOnlyPagesDuringARotation) {
  LargeCluster cluster(300, 7, DatabaseKind::kRemoteServer);
  const KeyId key = cluster.table().Prepare({}, {nullptr, true, "test"}).value().id;
  EXPECT_LT(cluster.RunAMinute(), 300u);
  EXPECT_EQ(cluster.Rows().FindMember(NameOf(7))->held, 2u);
  SOTTO_ASSERT_OK(cluster.table().Activate({}, {2, {}, 0, "test"}));
  EXPECT_LT(cluster.RunAMinute(), 300u);
  EXPECT_EQ(cluster.keys->keyring().ring().sealing, key);
}

TEST(SharedTableAtScale, TheLeaderWaitsForARowBeyondItsPages) {
  LargeCluster cluster(300, 0, DatabaseKind::kRemoteServer);
  const auto all_but_the_last_report = [&](uint64_t held, uint64_t sealing) {
    cluster.WriteRows(held, sealing);
    SOTTO_EXPECT_OK(cluster.table().Acknowledge({NameOf(299), 1, 1, "", cluster.now_ms}));
    cluster.RunAMinute();
  };
  const ClusterKeyRef key = DrawClusterKey(kCluster, 1).value();
  cluster.Sql("UPDATE Systems SET Value = '" + KeyRowText(*key, {}).value() + "'");
  all_but_the_last_report(2, 1);
  EXPECT_THAT(cluster.keys->Report().waits_for, ElementsAre(NameOf(299)));
  cluster.WriteRows(2, 1);
  cluster.RunAMinute();
  ASSERT_EQ(cluster.Rows().active()->id, key->id());
  EXPECT_LT(cluster.RunAMinute(), 300u);

  cluster.now_ms = cluster.Rows().keys[0].retire_at_ms;
  all_but_the_last_report(2, 2);
  EXPECT_FALSE(cluster.IsOldKeyRemoved());
  cluster.WriteRows(2, 2);
  cluster.RunAMinute();
  EXPECT_TRUE(cluster.IsOldKeyRemoved());
}

TEST(SharedTableAtScale, TheLeaderStaysIdleWhileAnotherProgramSuspendsTheSchedule) {
  LargeCluster cluster(300, 0, DatabaseKind::kRemoteServer);
  cluster.Sql("INSERT INTO Systems VALUES ('Version', '9')");
  cluster.now_ms += 2 * RotationSettings().interval_ms;
  EXPECT_LT(cluster.RunAMinute(), 300u);
  EXPECT_THAT(cluster.keys->Report().blocked, HasCode("SYSTEMS_SHARED"));
  cluster.Sql("DELETE FROM Systems WHERE Name = 'Version'");
  cluster.RunAMinute();
  EXPECT_NE(cluster.Rows().next(), nullptr);
}

TEST(SharedTableAtScale, ANewMemberWithAnotherDatabaseIsFoundByName) {
  LargeCluster cluster(300, 7, DatabaseKind::kLocalServer);
  SharingWatch& sharing = cluster.keys->parts().sharing;
  cluster.Join();
  const KeyClaim claim{.takes_keys = true};
  for (const size_t rank : {299, 300}) sharing.NoteAnswer(NameOf(rank), &claim);
  EXPECT_LT(cluster.RunAMinute(), 300u);
  EXPECT_THAT(sharing.Get().apart, ElementsAre(NameOf(300)));
  cluster.WriteRows(1, 1);
  cluster.keys->Step();
  EXPECT_EQ(sharing.mode(), DatabaseMode::kShared);
}

TEST(SharedTableAtScale, PagesFindARefusedStartAndAnExpiredRow) {
  LargeCluster cluster(50, 0, DatabaseKind::kRemoteServer);
  SOTTO_ASSERT_OK(cluster.table().Acknowledge({"gone", 1, 1, "", 1}));
  cluster.RunAMinute();
  EXPECT_EQ(cluster.Rows().FindMember("gone"), nullptr);
  cluster.Leave(40);
  SOTTO_ASSERT_OK(cluster.table().Acknowledge({NameOf(40), {}, 5, "KEY_ROLLBACK", cluster.now_ms}));
  cluster.RunAMinute();
  EXPECT_EQ(cluster.Rows().active()->generation, 6u);
}

TEST(QueriesAtScale, OnlyAnUnfilteredQueryOfALargeClusterGetsExtraTime) {
  NodeView view;
  QueryParams params{.timeout = std::chrono::milliseconds(1'500)};
  for (const auto& [members, timeout_ms] :
       {std::pair(256, 1'500), std::pair(1'756, 3'500), std::pair(10'000, 6'500)}) {
    view.members.resize(members);
    EXPECT_EQ(ExtendedTimeout(view, params).count(), timeout_ms);
  }
  params.filter.names = {"a"};
  EXPECT_EQ(ExtendedTimeout(view, params).count(), 1'500);
}

TEST(QueriesAtScale, AQueryThatArrivesASecondLateIsAnsweredInTime) {
  Statement last_slot;
  last_slot.hash.bytes.fill(0xff);
  for (const size_t members : {257, 1'000, 10'000}) {
    for (const uint32_t timeout_ms : {1'001, 1'500, 2'000, 6'500}) {
      SaidQuery query;
      query.timeout_ms = timeout_ms;
      const Duration delay = AnswerDelay(query, members, last_slot);
      EXPECT_GT(delay, Duration());
      EXPECT_LT(Duration::Seconds(1) + delay, Duration::Millis(timeout_ms));
    }
  }
}

}  // namespace
}  // namespace sotto
