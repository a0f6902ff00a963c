// The list of ended processes, and its exchange with one member.
#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "gossip/protocol/ended/ended_list.h"
#include "gtest/gtest.h"
#include "tests/gossip/protocol/core_driver.h"

namespace sotto {
namespace {

using namespace testing;  // NOLINT

class EndedProcessesTest : public ::testing::Test {
 protected:
  static constexpr uint64_t kCurrentRelease = kCapabilityBus | kCapabilityEndedProcesses;

  EndedProcessesTest() {
    for (const char* name : {"a", "b"}) Join(d_.Peer(name));
    d_.Answer({"a", "b"});
  }

  void Join(const FakeProcess& process, Incarnation incarnation = Inc(1),
            uint64_t capabilities = kCurrentRelease) {
    StatementDraft draft;
    draft.subject = process.name;
    draft.incarnation = incarnation;
    draft.capabilities = capabilities;
    d_.core.HandleStatement(d_.now, FakeSign(draft, process));
    d_.Settle();
  }

  // Pings the core, and returns what its ack carries.
  std::optional<EndedProcesses> Ask(const std::string& from, EndedProcesses message = {},
                                    uint32_t life = 1) {
    d_.Forget();
    d_.Receive(from, {{std::move(message), Ping{1}}, {}}, life);
    for (const Message& one : d_.sent.back().packet.messages) {
      if (const auto* ended = std::get_if<EndedProcesses>(&one)) return *ended;
    }
    return std::nullopt;
  }

  // Confirms and returns all entries that the core offers.
  std::vector<EndedProcess> Drain(const std::string& from) {
    std::vector<EndedProcess> all;
    for (auto reply = Ask(from); reply; reply = Ask(from, {.confirmed = reply->through})) {
      EXPECT_LT(WireSizeMax(*reply), d_.options.packet_bytes_max);
      all.insert(all.end(), reply->entries.begin(), reply->entries.end());
    }
    return all;
  }

  static EndedProcess Job(uint32_t number, int age_s, bool is_presumed = false) {
    return {FakeBootId("job", number), Duration::Seconds(age_s), is_presumed};
  }

  // Whether the entry from "a" reaches the bus.
  bool IsNews(const EndedProcess& process) {
    d_.ended_processes.clear();
    Ask("a", {{process}});
    return !d_.ended_processes.empty();
  }

  CoreDriver d_;
};

TEST_F(EndedProcessesTest, AnEntryIsRepeatedUntilThatProcessOfTheMemberConfirmsIt) {
  EXPECT_EQ(std::nullopt, Ask("a"));
  Join(d_.Peer("job"));
  d_.Tell("b", FakeLeave(d_.Peer("job"), Inc(1)));
  d_.RunFor(Duration::Seconds(7));
  EXPECT_GT(d_.SentMessages<EndedProcesses>("a"), 1u);
  EXPECT_EQ(std::vector{Job(1, 7)}, Ask("a", {.confirmed = 99}).value().entries);
  EXPECT_EQ(std::nullopt, Ask("a", {.confirmed = 1}));
  Join(d_.Peer("a", 2), Inc(2));
  EXPECT_EQ(std::vector{Job(1, 7)}, Ask("a", {}, 2).value().entries);
}

TEST_F(EndedProcessesTest, AnEntryIsConfirmedOnceAndPassedOn) {
  EXPECT_EQ(5u, Ask("a", {{Job(1, 60)}, 5}).value().confirmed);
  EXPECT_EQ(0u, Ask("a").value().confirmed);
  EXPECT_EQ(std::vector{Job(1, 60)}, Drain("b"));
}

TEST_F(EndedProcessesTest, ACopyIsNewsOnlyAfterAVerdict) {
  EXPECT_TRUE(IsNews(Job(1, 60, true)));
  EXPECT_FALSE(IsNews(Job(1, 60, true)));
  EXPECT_TRUE(IsNews(Job(1, 30, true)));
  EXPECT_EQ(std::vector{Job(1, 60, true)}, Drain("b"));
  EXPECT_TRUE(IsNews(Job(1, 20)));
  EXPECT_FALSE(IsNews(Job(1, 10)));
  EXPECT_EQ(std::vector{Job(1, 20)}, Drain("b"));
  EXPECT_FALSE(IsNews({d_.self.boot_id, Duration(), true}));
}

TEST_F(EndedProcessesTest, AFullListDropsTheOldestEndAndDoesNotTakeItBack) {
  for (uint32_t job = 1; job <= 300; ++job) ASSERT_TRUE(IsNews(Job(job, 1'000 - job)));
  const EndedProcesses first = Ask("b").value();
  EXPECT_EQ(Job(44, 956).age, first.dropped_age);
  EXPECT_EQ(Job(45, 955), first.oldest.at(0));
  EXPECT_EQ(kEndedProcessesMax, Drain("b").size());
  EXPECT_FALSE(IsNews(Job(44, 0)));
  EXPECT_TRUE(IsNews(Job(400, 2'000)));
  EXPECT_TRUE(IsNews(Job(401, 0)));
  const EndedProcesses next = Ask("b").value();
  EXPECT_EQ(std::vector{Job(401, 0)}, next.entries);
  EXPECT_EQ(std::nullopt, next.dropped_age);
}

TEST_F(EndedProcessesTest, DroppedEntriesAreMissedOnlyIfThisNodeLearnedTheNextOnesLate) {
  const auto is_missed = [&](const EndedProcess& oldest) {
    d_.ended_processes.clear();
    Ask("b", {.dropped_age = Duration::Seconds(100), .oldest = {oldest}});
    return !d_.ended_processes.empty() && d_.ended_processes[0].missed_age;
  };
  Ask("a", {{Job(1, 1), Job(2, 30)}});
  d_.RunFor(Duration::Seconds(60));
  EXPECT_FALSE(is_missed(Job(1, 61)));
  EXPECT_TRUE(is_missed(Job(2, 90)));
  EXPECT_TRUE(is_missed(Job(3, 90)));
}

// Member "a" passes on a real list.
class FullListTest : public EndedProcessesTest {
 protected:
  void EndJobs(int count) {
    for (; count > 0; --count) theirs_.Put(d_.now, Job(++jobs_, 0));
  }

  // Returns whether the core reports that it may have missed an end since `since`.
  bool MissesEnds(Instant since) {
    d_.ended_processes.clear();
    while (confirmed_ < theirs_.last_number()) {
      const EndedProcesses message = theirs_.After(d_.now, confirmed_, 1'000);
      confirmed_ = message.through;
      Ask("a", message);
    }
    return std::ranges::any_of(d_.ended_processes, [&](const DeliverEndedProcesses& news) {
      return news.missed_age && d_.now - *news.missed_age > since;
    });
  }

  EndedList theirs_;
  uint32_t jobs_ = 0;
  uint64_t confirmed_ = 0;
};

TEST_F(FullListTest, AnEndThatABurstHasDisplacedIsMissed) {
  const Instant subscribed = d_.now;
  d_.RunFor(Duration::Seconds(60));
  EndJobs(1);
  d_.RunFor(Duration::Seconds(1));
  EndJobs(kEndedProcessesMax);
  // This node learns of the burst in time, but not of the first job.
  for (uint32_t job = 2; job <= jobs_; ++job) Ask("b", {{Job(job, 0)}});
  EXPECT_TRUE(MissesEnds(subscribed));
}

TEST_F(FullListTest, ANodeThatKeepsUpMissesNothing) {
  const Instant subscribed = d_.now;
  for (int round = 0; round < 30; ++round) {
    d_.RunFor(Duration::Seconds(2));
    EndJobs(20);
    ASSERT_FALSE(MissesEnds(subscribed)) << round;
  }
}

TEST_F(EndedProcessesTest, ALimitedHostsEntryIsNeitherPassedOnNorHidesALaterOne) {
  FakeProcess worker = d_.Peer("worker");
  worker.group = {"workers", true};
  Join(worker);
  Ask("worker", {{Job(1, 9'000)}});
  EXPECT_EQ(1u, d_.ended_processes.size());
  EXPECT_TRUE(Drain("b").empty());
  EXPECT_TRUE(IsNews(Job(1, 0)));
}

TEST_F(EndedProcessesTest, AReplacedProcessGetsAnEntryOnlyIfItsSuccessorHidesTheRestart) {
  Join(d_.Peer("job", 1));
  Join(d_.Peer("job", 2), Inc(1, 1));
  Join(d_.Peer("job", 3), Inc(2));
  EXPECT_EQ(std::vector{Job(1, 0, true)}, Drain("b"));
}

}  // namespace
}  // namespace sotto
