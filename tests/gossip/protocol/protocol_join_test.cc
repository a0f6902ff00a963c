// A joiner looks for what it has missed: it compares tables with a few members, and syncs with one
// that differs (docs/internals/decisions/0015).
#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "gossip/protocol/membership/member_entry.h"
#include "tests/gossip/protocol/core_driver.h"

namespace sotto::testing {
namespace {

// A node that has joined and knows "a" and `others`. By default its contact has not announced
// itself yet, so it cannot be asked.
class Joiner : public ::testing::Test {
 protected:
  explicit Joiner(std::vector<std::string> names = {"b", "c", "d", "e"},
                  std::string_view contact_name = "starting")
      : others(std::move(names)), d({.contacts = 1}) {
    SyncTable table{{d.AliveOf("a", Inc(1))}, {}};
    for (const std::string& name : others) table.statements.push_back(d.AliveOf(name, Inc(1)));
    const Source contact = SourceOf(contact_name);
    d.core.HandleSyncTable(d.now, contact, table);
    d.Settle();
    d.FinishSync(SyncReason::kJoin, SyncOutcome::kMerged, &contact);
    announced = d.now;
  }

  Source SourceOf(std::string_view peer) const { return {std::string(peer), d.Peer(peer).boot_id}; }
  // Pings since the test began, and who got them.
  std::vector<std::pair<std::string, uint64_t>> Pings() const {
    std::vector<std::pair<std::string, uint64_t>> pings;
    for (const auto& sent : d.sent) {
      for (const Message& message : sent.packet.messages) {
        if (const auto* ping = std::get_if<Ping>(&message))
          pings.emplace_back(sent.to, ping->nonce);
      }
    }
    return pings;
  }
  // Runs to the comparison, which follows one to one and a half settling times after the news.
  void RunToComparison() {
    for (int i = 0; i < 400 && Pings().size() < 3; ++i) d.RunFor(Duration::Millis(1));
  }
  void Ack(const std::pair<std::string, uint64_t>& ping, uint64_t hash) {
    d.Receive(ping.first, {{sotto::Ack{ping.second, hash, 0}}, {}});
  }
  size_t SyncsAgain() const { return d.Syncs(SyncReason::kJoinAgain).size(); }

  const std::vector<std::string> others;
  CoreDriver d;
  Instant announced;
};

TEST_F(Joiner, ComparesWithThreeOnceItsTableIsStable) {
  d.RunUntil(announced + d.options.join_settle - kNanosecond);
  EXPECT_TRUE(Pings().empty());
  RunToComparison();
  std::set<std::string> asked;
  for (const auto& ping : Pings()) asked.insert(ping.first);
  EXPECT_EQ(asked.size(), 3u);
  EXPECT_LE(d.now - announced, d.options.join_settle / 2 * 3 + Duration::Millis(1));
  EXPECT_EQ(SyncsAgain(), 0u);
}

TEST_F(Joiner, NeedsNoSecondSyncWhereAllAgree) {
  RunToComparison();
  const auto pings = Pings();
  ASSERT_GE(pings.size(), 3u);
  for (const auto& ping : pings) Ack(ping, d.core.set_hash().low);
  d.RunFor(d.options.probe_timeout);
  EXPECT_EQ(SyncsAgain(), 0u);
}

TEST_F(Joiner, SyncsWithTheFirstThatDiffersAndComparesAgain) {
  RunToComparison();
  const auto pings = Pings();
  ASSERT_GE(pings.size(), 3u);
  Ack(pings[0], d.core.set_hash().low);
  EXPECT_EQ(SyncsAgain(), 0u);
  Ack(pings[1], d.core.set_hash().low + 1);
  ASSERT_EQ(SyncsAgain(), 1u);
  Ack(pings[2], d.core.set_hash().low + 2);
  EXPECT_EQ(SyncsAgain(), 1u) << "one sync at a time";

  const Source peer = SourceOf(pings[1].first);
  d.core.HandleSyncTable(d.now, peer, {{d.AliveOf("f", Inc(1))}, {}});
  d.Settle();
  d.FinishSync(SyncReason::kJoinAgain, SyncOutcome::kMerged, &peer);
  d.Forget();
  RunToComparison();
  const auto again = Pings();
  ASSERT_GE(again.size(), 3u);
  for (const auto& ping : again) Ack(ping, d.core.set_hash().low);
  d.RunFor(d.options.probe_timeout);
  EXPECT_EQ(SyncsAgain(), 1u);
}

TEST_F(Joiner, NewsMakesAComparisonOutdated) {
  RunToComparison();
  const auto pings = Pings();
  ASSERT_GE(pings.size(), 3u);
  const uint64_t before = d.core.set_hash().low;
  d.Tell("b", d.AliveOf("f", Inc(1)));
  Ack(pings[0], before);  // that one differs from us by what we have just heard
  EXPECT_EQ(SyncsAgain(), 0u);
}

TEST_F(Joiner, SyncsWithSomebodyIfNobodyAnswers) {
  RunToComparison();
  EXPECT_EQ(SyncsAgain(), 0u);
  d.RunFor(d.options.probe_timeout);
  EXPECT_EQ(SyncsAgain(), 1u);
}

// Members keep coming: it does not wait for ever.
TEST_F(Joiner, ComparesAtTheLatestAfterTheLongestTime) {
  const Instant latest = announced + d.options.join_settle_max;
  int newcomer = 0;
  while (d.now + d.options.join_settle < latest) {
    d.Tell("b", d.AliveOf("new" + std::to_string(newcomer++), Inc(1)));
    d.RunFor(d.options.join_settle / 2);
    for (const auto& ping : Pings()) Ack(ping, d.core.set_hash().low);
    d.Forget();
    EXPECT_EQ(SyncsAgain(), 0u);
  }
  for (int i = 0; i < 20 && SyncsAgain() == 0; ++i) {
    d.Tell("b", d.AliveOf("new" + std::to_string(newcomer++), Inc(1)));
    d.RunFor(d.options.join_settle / 2);
    for (const auto& ping : Pings()) Ack(ping, 1);
    d.Forget();
  }
  EXPECT_EQ(SyncsAgain(), 1u);
}

// A member that shows made-up hashes costs eight syncs, ever further apart.
TEST_F(Joiner, EndsAfterAFewSyncsWhateverOthersShow) {
  for (int i = 0; i < 600; ++i) {
    d.RunFor(Duration::Millis(100));
    for (const auto& ping : Pings()) Ack(ping, 1);
    d.Forget();
    const Source peer = SourceOf("b");
    for (const auto& sync : d.Syncs(SyncReason::kJoinAgain)) {
      if (sync.open) d.FinishSync(SyncReason::kJoinAgain, SyncOutcome::kEqual, &peer);
    }
  }
  const auto syncs = d.Syncs(SyncReason::kJoinAgain);
  ASSERT_EQ(syncs.size(), 8u);
  for (size_t i = 2; i < 6; ++i) {
    EXPECT_GE((syncs[i].at - syncs[i - 1].at) * 2, (syncs[i - 1].at - syncs[i - 2].at) * 3) << i;
  }
  EXPECT_GE(syncs[7].at - syncs[6].at, d.options.join_settle * 32);
}

// ---- among many -------------------------------------------------------------------------------

std::vector<std::string> Crowd(int size = 40, const std::string& prefix = "m") {
  std::vector<std::string> names;
  names.reserve(static_cast<size_t>(size));
  for (int i = 0; i < size; ++i) names.push_back(prefix + std::to_string(i));
  return names;
}

class JoinerAmongMany : public Joiner {
 protected:
  explicit JoinerAmongMany(int size = 40) : Joiner(Crowd(size), "a") {}

  // Answers the next ping to the contact.
  void ContactShows(uint64_t hash) {
    d.Forget();
    const auto is_contact = [](const auto& ping) { return ping.first == "a"; };
    for (int i = 0; i < 2'000; ++i) {
      for (const auto& ping : Pings()) {
        if (is_contact(ping)) return Ack(ping, hash);
      }
      d.RunFor(Duration::Millis(1));
    }
    FAIL() << "the contact is not asked";
  }
  // The contact's hash changes several times, as in a mass join.
  void ContactShowsGrowth() {
    for (uint64_t hash = 1; hash <= 4; ++hash) ContactShows(hash);
  }
  // Answers all pings for so long; `shown` says what hash a member shows.
  void AnswerAll(Duration time, const std::function<uint64_t(const std::string&)>& shown) {
    for (const Instant end = d.now + time; d.now < end; d.RunFor(Duration::Millis(1))) {
      for (const auto& ping : Pings()) Ack(ping, shown(ping.first));
      d.Forget();
    }
  }
  uint64_t Own() const { return d.core.set_hash().low; }
  uint64_t Probes() const { return d.core.counters().probes; }
  std::set<std::string> Greeted() const {
    std::set<std::string> greeted;
    for (const auto& sent : d.sent) {
      if (sent.hello) greeted.insert(sent.to);
    }
    return greeted;
  }
  void FinishSyncWithContact(const std::vector<std::string>& newcomers) {
    SyncTable table;
    for (const std::string& name : newcomers) table.statements.push_back(d.AliveOf(name, Inc(1)));
    const Source contact = SourceOf("a");
    d.core.HandleSyncTable(d.now, contact, table);
    d.Settle();
    d.FinishSync(SyncReason::kJoinAgain, SyncOutcome::kMerged, &contact);
    d.Forget();
  }
  bool PassesOn(std::string_view newcomer, std::string_view told_by) {
    d.Forget();
    d.Tell(told_by, d.AliveOf(newcomer, Inc(1)));
    d.RunFor(Duration::Seconds(1));
    return !d.SentStatements(StatementKind::kAlive, newcomer).empty();
  }
};

TEST_F(JoinerAmongMany, SyncsWithItsContactOnceTheContactsHashIsStable) {
  ContactShows(1);
  ContactShows(2);
  EXPECT_EQ(SyncsAgain(), 0u) << "others are joining by it";
  ContactShows(2);
  ASSERT_EQ(SyncsAgain(), 1u);
  const StatementRef to =
      std::get<StatementRef>(d.Syncs(SyncReason::kJoinAgain).front().call.target);
  EXPECT_EQ(to->subject, "a");
  EXPECT_TRUE(d.Syncs(SyncReason::kJoinAgain).front().call.by_ids) << "it has most rows by now";
}

TEST_F(JoinerAmongMany, AsksItsContactAgainRightAfterAUsefulSync) {
  ContactShows(1);
  ContactShows(1);
  ASSERT_EQ(SyncsAgain(), 1u);
  FinishSyncWithContact({"late"});
  const Instant synced = d.now;
  ContactShows(2);
  EXPECT_LE(d.now - synced, Duration::Millis(1));
  EXPECT_EQ(SyncsAgain(), 1u) << "the contact's table is still changing";
}

TEST_F(JoinerAmongMany, EndsWhenItsContactAndOthersAgree) {
  AnswerAll(Duration::Seconds(4), [this](const std::string&) { return Own(); });
  EXPECT_EQ(SyncsAgain(), 0u);
  EXPECT_TRUE(PassesOn("late", "m1"));
}

// It may have been joining itself, or lie.
TEST_F(JoinerAmongMany, DoesNotTakeItsContactsWordAlone) {
  AnswerAll(Duration::Seconds(4),
            [this](const std::string& from) { return from == "a" ? Own() : Own() + 1; });
  ASSERT_GE(SyncsAgain(), 1u);
  const StatementRef to =
      std::get<StatementRef>(d.Syncs(SyncReason::kJoinAgain).front().call.target);
  EXPECT_NE(to->subject, "a");
}

TEST_F(JoinerAmongMany, SyncsWithAnotherIfItsContactIsSilent) {
  d.RunFor(d.options.probe_timeout * 5);
  EXPECT_EQ(SyncsAgain(), 1u);
}

TEST_F(JoinerAmongMany, LeavesNewsOfItselfAndOfOtherNewcomersToItsContact) {
  d.core.HandleStatement(d.now, d.AliveOf("met", Inc(1)));  // its hello
  d.Settle();
  d.RunFor(Duration::Seconds(1));
  EXPECT_TRUE(d.SentStatements(StatementKind::kAlive, "met").empty());
  EXPECT_EQ(d.SentStatements(StatementKind::kAlive, d.core.own_alive()->subject).size(), 1u);
}

TEST_F(JoinerAmongMany, TellsOfItselfIfItsContactIsSilent) {
  d.Forget();
  d.RunFor(d.options.probe_timeout * 4);
  EXPECT_GE(d.SentStatements(StatementKind::kAlive, d.core.own_alive()->subject).size(), 3u);
}

TEST_F(JoinerAmongMany, PassesOnThoseWhoJoinByIt) {
  const StatementRef alive = d.AliveOf("next", Inc(1));
  d.core.HandleSyncTable(d.now, SourceOf("next"), {{}, {"next"}});
  d.core.HandleStatement(d.now, alive);  // its hello
  d.Settle();
  d.RunFor(Duration::Millis(300));
  EXPECT_FALSE(d.SentStatements(StatementKind::kAlive, "next").empty());
}

TEST_F(JoinerAmongMany, PassesOnWhatItHasFirstHandIfItsContactIsSilent) {
  d.RunFor(d.options.probe_timeout * 4);
  EXPECT_FALSE(PassesOn("heard-of", "m1"));
  d.core.HandleStatement(d.now, d.AliveOf("met", Inc(1)));  // its hello
  d.Settle();
  d.RunFor(Duration::Seconds(1));
  EXPECT_FALSE(d.SentStatements(StatementKind::kAlive, "met").empty());
}

// Its table moves without end, or it shows made-up hashes.
TEST_F(JoinerAmongMany, DoesNotWaitForAContactForEver) {
  const Instant latest = announced + d.options.join_settle_max;
  uint64_t hash = 1;
  while (d.now < latest && SyncsAgain() == 0) ContactShows(++hash);
  EXPECT_GE(d.now, latest - Duration::Seconds(1));
  for (int i = 0; i < 3'000 && SyncsAgain() == 0; ++i) d.RunFor(Duration::Millis(1));
  EXPECT_EQ(SyncsAgain(), 1u);
}

TEST_F(JoinerAmongMany, GreetsOnlyItsContact) { EXPECT_EQ(Greeted(), std::set<std::string>{"a"}); }

TEST_F(JoinerAmongMany, KeepsAContactThatAnswersLate) {
  ContactShowsGrowth();
  for (uint64_t hash = 5; hash < 11; ++hash) {
    d.Forget();
    while (Pings().size() < 2) d.RunFor(Duration::Millis(1));
    ASSERT_EQ(Pings()[1].first, "a") << "the question is repeated";
    Ack(Pings()[0], hash);
    EXPECT_TRUE(d.SentStatements(StatementKind::kAlive, d.core.own_alive()->subject).empty());
  }
  EXPECT_EQ(SyncsAgain(), 0u);
}

TEST_F(JoinerAmongMany, ProbesOnTimeIfItsContactAgrees) {
  AnswerAll(d.options.probe_interval * 6 / 5, [this](const std::string&) { return Own(); });
  EXPECT_GE(Probes(), 1u);
}

TEST_F(JoinerAmongMany, PostponesProbesInAMassJoinButNotForEver) {
  ContactShowsGrowth();
  ContactShows(4);
  ASSERT_EQ(SyncsAgain(), 1u);
  const uint64_t before = Probes();
  d.RunUntil(announced + d.options.join_settle_max - kNanosecond);
  EXPECT_EQ(Probes(), before);
  EXPECT_TRUE(Pings().size() <= 1) << "no census either";
  EXPECT_FALSE(d.core.standing().isolated);
  d.RunFor(d.options.probe_interval + kNanosecond);
  EXPECT_GT(Probes(), before);
}

TEST_F(JoinerAmongMany, ALoneJoinerSuspectsACrashedSuccessorWhileItWaitsForTheTable) {
  ContactShows(1);
  ContactShows(1);
  ASSERT_EQ(SyncsAgain(), 1u);
  const std::string successor = std::ranges::min(
      others, {}, [](const std::string& name) { return RingPlaceOf(name) - RingPlaceOf("me"); });
  d.Answer(others);
  d.Answer("a");
  d.Answer(successor, false);
  const uint64_t before = Probes();
  d.RunFor(Duration::Millis(2'500));
  EXPECT_EQ(d.Signed(StatementKind::kSuspect, successor), 1u);
  EXPECT_LE(Probes() - before, 3u) << "no look-ahead";
}

TEST_F(JoinerAmongMany, ALoneJoinerReportsIsolationWhileItWaitsForTheTable) {
  ContactShows(1);
  ContactShows(1);
  ASSERT_EQ(SyncsAgain(), 1u);
  d.RunFor(Duration::Seconds(8));
  EXPECT_TRUE(d.core.standing().isolated);
}

TEST_F(JoinerAmongMany, ProbesAgainIfItsContactFallsSilent) {
  ContactShowsGrowth();
  const uint64_t before = Probes();
  d.RunFor(Duration::Seconds(3));
  EXPECT_GT(Probes(), before);
}

TEST_F(JoinerAmongMany, LetsOtherJoinersFetchTheTableBeforeItComparesWithThem) {
  ContactShows(1);
  ContactShows(1);
  FinishSyncWithContact(Crowd(960, "n"));
  const auto only_contact_agrees = [this](const std::string& from) {
    return from == "a" ? Own() : Own() + 1;
  };
  const uint64_t before = Probes();
  AnswerAll(Duration::Seconds(4), only_contact_agrees);
  EXPECT_EQ(SyncsAgain(), 1u);
  EXPECT_EQ(Probes(), before);
  AnswerAll(Duration::Millis(2'500), only_contact_agrees);
  EXPECT_EQ(SyncsAgain(), 2u);
  EXPECT_GT(Probes(), before);
}

// ---- among few --------------------------------------------------------------------------------

class JoinerAmongFew : public JoinerAmongMany {
 protected:
  JoinerAmongFew() : JoinerAmongMany(4) {}
};

TEST_F(JoinerAmongFew, GreetsEveryMemberAtOnce) {
  EXPECT_EQ(Greeted(), (std::set<std::string>{"a", "m0", "m1", "m2", "m3"}));
  EXPECT_EQ(d.SentStatements(StatementKind::kAlive, d.core.own_alive()->subject).size(), 1u);
}

TEST_F(JoinerAmongFew, SyncsWithItsContactWithinHalfASettlingTime) {
  ContactShows(1);
  ContactShows(1);
  EXPECT_EQ(SyncsAgain(), 1u);
  EXPECT_LE(d.now - announced, d.options.join_settle / 2);
}

TEST_F(JoinerAmongFew, EndsWhenItsContactAndOthersAgree) {
  AnswerAll(Duration::Seconds(3), [this](const std::string&) { return Own(); });
  EXPECT_EQ(SyncsAgain(), 0u);
  EXPECT_TRUE(PassesOn("late", "m1"));
}

TEST_F(JoinerAmongFew, DoesNotTakeItsContactsWordAlone) {
  AnswerAll(Duration::Seconds(3),
            [this](const std::string& from) { return from == "a" ? Own() : Own() + 1; });
  ASSERT_EQ(SyncsAgain(), 1u);
  EXPECT_NE(std::get<StatementRef>(d.Syncs(SyncReason::kJoinAgain).front().call.target)->subject,
            "a");
}

TEST_F(JoinerAmongFew, AnnouncesItselfAndSyncsWithAnotherIfItsContactIsSilent) {
  d.Forget();
  d.RunFor(d.options.probe_timeout * 5);
  EXPECT_FALSE(d.SentStatements(StatementKind::kAlive, "me").empty());
  EXPECT_EQ(SyncsAgain(), 1u);
}

TEST_F(JoinerAmongFew, ComparesWithThreeOthersIfItsContactLeaves) {
  d.Tell("m0", FakeLeave(d.Peer("a"), Inc(1)));
  d.Forget();
  RunToComparison();
  const auto pings = Pings();
  ASSERT_GE(pings.size(), 3u);
  EXPECT_EQ(d.SentMessages<Ping>("a"), 0u);
  for (const auto& ping : pings) Ack(ping, Own() + 1);
  EXPECT_EQ(SyncsAgain(), 1u);
}

class JoinerWithTwoContacts : public ::testing::Test {
 protected:
  JoinerWithTwoContacts() : d({.contacts = 2}) {
    for (const char* name : {"a", "b"}) {
      const Source contact{name, d.Peer(name).boot_id};
      d.core.HandleSyncTable(d.now, contact, {{d.AliveOf(name, Inc(1))}, {}});
      d.Settle();
      d.FinishSync(SyncReason::kJoin, SyncOutcome::kMerged, &contact);
    }
  }

  CoreDriver d;
};

TEST_F(JoinerWithTwoContacts, FollowsTheOtherIfOneLeaves) {
  d.Tell("b", FakeLeave(d.Peer("a"), Inc(1)));
  d.Meet(Crowd(4));
  for (int answer = 0; answer < 2; ++answer) {
    d.Forget();
    while (d.SentMessages<Ping>() == 0) d.RunFor(Duration::Millis(1));
    ASSERT_EQ(d.sent.back().to, "b");
    const uint64_t nonce = std::get<Ping>(d.sent.back().packet.messages.at(0)).nonce;
    d.Receive("b", {{Ack{nonce, 1, 0}}, {}});
  }
  const auto syncs = d.Syncs(SyncReason::kJoinAgain);
  ASSERT_EQ(syncs.size(), 1u);
  EXPECT_EQ(std::get<StatementRef>(syncs.front().call.target)->subject, "b");
}

TEST_F(JoinerWithTwoContacts, AnnouncesItselfAndSyncsIfBothAreSilent) {
  d.Meet(Crowd(4));
  d.Forget();
  d.RunFor(d.options.probe_timeout * 5);
  EXPECT_FALSE(d.SentStatements(StatementKind::kAlive, "me").empty());
  EXPECT_EQ(d.Syncs(SyncReason::kJoinAgain).size(), 1u);
}

TEST_F(JoinerWithTwoContacts, AsksOneThatDiffersUntilItsHashIsStable) {
  std::vector<std::string> asked;
  while (asked.size() < 10) {
    d.Forget();
    d.RunFor(Duration::Millis(1));
    if (d.SentMessages<Ping>() == 0) continue;
    const CoreDriver::Sent sent = d.sent.back();
    asked.push_back(sent.to);
    const uint64_t nonce = std::get<Ping>(sent.packet.messages.at(0)).nonce;
    d.Receive(sent.to, {{Ack{nonce, asked.size(), 0}}, {}});
  }
  EXPECT_EQ(asked, std::vector<std::string>(10, asked.front()));
}

TEST(JoinerWhoseFirstDialFailed, DoesNotTellTheClusterItsOwnTable) {
  CoreDriver d({.contacts = 1});
  d.FinishSync(SyncReason::kJoin, SyncOutcome::kUnreachable, nullptr);
  ASSERT_TRUE(d.core.standing().announced);
  const SyncTable table{{d.AliveOf("a", Inc(1)), d.AliveOf("b", Inc(1))}, {}};
  d.core.HandleSyncTable(d.now, {"a", d.Peer("a").boot_id}, table);
  d.Settle();
  d.RunFor(Duration::Seconds(1));
  EXPECT_TRUE(d.SentStatements(StatementKind::kAlive, "b").empty());
  EXPECT_FALSE(d.SentStatements(StatementKind::kAlive, d.core.own_alive()->subject).empty());
}

// The contact has sent its table, and then becomes unreachable before the sync ends.
class JoinerWhoseFirstSyncStalls : public ::testing::Test {
 protected:
  JoinerWhoseFirstSyncStalls() {
    const SyncTable table{{d.AliveOf("a", Inc(1)), d.AliveOf("b", Inc(1))}, {}, true};
    d.core.HandleSyncTable(d.now, {"a", d.Peer("a").boot_id}, table);
    d.Settle();
  }

  CoreDriver d{{.contacts = 1}};
};

TEST_F(JoinerWhoseFirstSyncStalls, AnnouncesItselfAfterThreeProbeIntervals) {
  d.RunFor(d.options.probe_interval * 3 - Duration::Millis(1));
  EXPECT_FALSE(d.core.standing().announced);
  d.RunFor(d.options.probe_interval);
  EXPECT_TRUE(d.core.standing().announced);
  EXPECT_FALSE(d.SentStatements(StatementKind::kAlive, "me").empty());
}

TEST_F(JoinerWhoseFirstSyncStalls, CountsSilenceOnlyFromItsAnnouncement) {
  d.RunFor(d.options.probe_interval * 4);
  ASSERT_TRUE(d.core.standing().announced);
  EXPECT_FALSE(d.core.standing().isolated);
  d.RunFor(Duration::Seconds(8));
  EXPECT_TRUE(d.core.standing().isolated);
}

TEST_F(JoinerWhoseFirstSyncStalls, FollowsItsContactIfTheSyncEndsAfterAll) {
  d.RunFor(d.options.probe_interval * 3);
  const Source contact{"a", d.Peer("a").boot_id};
  d.FinishSync(SyncReason::kJoin, SyncOutcome::kMerged, &contact);
  // The contact answers each ping with a hash that differs.
  for (const Instant end = d.now + d.options.join_settle; d.now < end;) {
    d.RunFor(Duration::Millis(1));
    for (const auto& sent : std::exchange(d.sent, {})) {
      for (const Message& message : sent.packet.messages) {
        const auto* ping = std::get_if<Ping>(&message);
        if (ping && sent.to == "a") d.Receive("a", {{Ack{ping->nonce, 1, 0}}, {}});
      }
    }
  }
  EXPECT_EQ(d.Syncs(SyncReason::kJoinAgain).size(), 1u);
}

TEST(JoinerWithoutATable, WaitsUntilItsFirstSyncEnds) {
  CoreDriver d({.contacts = 1});
  // Another starting node has no member to report.
  d.core.HandleSyncTable(d.now, {"a", d.Peer("a").boot_id}, {{}, {"a"}, true});
  d.RunFor(Duration::Seconds(9));
  EXPECT_FALSE(d.core.standing().announced);
}

TEST(JoinerWithoutATable, DoesNotMistakeAnIncomingSyncForItsContactsAnswer) {
  CoreDriver d({.contacts = 1});
  d.core.HandleSyncTable(d.now, {"a", d.Peer("a").boot_id}, {{d.AliveOf("a", Inc(1))}, {}});
  d.RunFor(Duration::Seconds(9));
  EXPECT_FALSE(d.core.standing().announced);
}

// Who has joined nobody yet takes part in gossip as others do.
TEST(JoinedByNobody, PassesOnNewcomers) {
  CoreDriver d({.contacts = 1});
  const Source contact{"a", d.Peer("a").boot_id};
  d.FinishSync(SyncReason::kJoin, SyncOutcome::kMerged, &contact);
  d.RunFor(Duration::Seconds(1));
  d.Meet(Crowd());
  d.Forget();
  d.Tell("m1", d.AliveOf("late", Inc(1)));
  d.RunFor(Duration::Seconds(1));
  EXPECT_FALSE(d.SentStatements(StatementKind::kAlive, "late").empty());
}

}  // namespace
}  // namespace sotto::testing
