#include "gossip/wire/lease_codec.h"

#include <gtest/gtest.h>

#include <functional>
#include <string>
#include <vector>

#include "gossip/protocol/messages.h"
#include "sotto/member.h"

namespace sotto::lease {
namespace {

constexpr uint64_t kLarge = (uint64_t{1} << 62) - 2;

VoterList LargestList() {
  VoterList list{{kLarge, kLarge}, {}, kLarge, kTtlMax, std::vector(kLineagesMax, kLarge)};
  for (const char letter : std::string("abcde")) {
    list.voters.push_back({std::string(kMemberNameBytesMax, letter), kLarge});
  }
  return list;
}

Message LargestReply() {
  return {Kind::kReply, kLarge,          {},    std::string(kNameBytesMax, 'n'), 0, kLarge, kTtlMax,
          kLarge,       ReplyCode::kYes, kLarge};
}

TEST(LeaseCodecTest, TheLargestMessagesFitIntoADatagram) {
  std::vector<Message> messages(3, LargestReply());
  messages[0].list = LargestList();
  messages[1].proposal = LargestList();
  messages[2].ballot = messages[2].token = 0;  // a page of grants has neither
  messages[2].grants.assign(kGrantsPerPage,
                            {std::string(kNameBytesMax, 'n'), std::string(kMemberNameBytesMax, 'm'),
                             kLarge, kTtlMax, kTtlMax});
  for (GrantInfo& grant : messages[2].grants) grant.age = Duration::Seconds(1'000'000'000);
  messages[2].write_limit = kTtlMax;
  messages[2].is_awaited = true;
  messages.push_back(messages[2]);
  for (GrantInfo& grant : messages.back().grants) {
    grant.is_restored = true;
    grant.age = kTtlMax;  // by then, it has expired or been renewed
  }
  Message promise = messages[1];
  promise.name.clear();
  NameWaits names;
  for (uint32_t hash = 0; hash < kWaitNamesMax; ++hash) names[hash] = kTtlMax / 2;
  promise.wait_names = promise.proposal.emplace(LargestList()).wait_names = names;
  messages.push_back(promise);
  for (uint32_t hash = 0; hash < kWaitNamesPerPage; ++hash) names[hash] = kWholeWait;
  messages.emplace_back(LargestReply()).wait_names = names;
  messages.push_back({.kind = Kind::kHeldNames, .token = UINT32_MAX});
  for (const Message& message : messages) {
    const std::string bytes = EncodeMessage(message);
    ASSERT_LE(bytes.size(), kLeaseDatagramBytesMax);
    EXPECT_EQ(EncodeMessage(DecodeMessage(bytes).value()), bytes);
  }
}

TEST(LeaseCodecTest, AWaitForNoNameDiffersFromAWaitForAll) {
  for (const WaitNames& names :
       {WaitNames(), WaitNames(NameWaits()), WaitNames(NameWaits{{7, kWholeWait}}),
        WaitNames(NameWaits{{7, kWholeWait}, {9, kTtlMin}})}) {
    EXPECT_EQ(DecodeMessage(EncodeMessage({.wait_names = names})).value().wait_names, names);
  }
}

TEST(LeaseCodecTest, AnApplicationThatRunsAsRootDiffersFromTheOperator) {
  for (const User user : {User(), User(0), User(UINT32_MAX)}) {
    const Message message{.user = user, .usage = Usage{9, "gw-1", user, 8}};
    const Message back = DecodeMessage(EncodeMessage(message)).value();
    EXPECT_EQ(back.user, user);
    EXPECT_EQ(back.usage.value().user, user);
    StoredState state;
    state.grants["job"].user = user;
    EXPECT_EQ(DecodeState(EncodeState(state)).value().grants.at("job").user, user);
  }
}

TEST(LeaseCodecTest, NoClockMakesAMessageInvalid) {
  for (const int64_t unix_ms : {INT64_MIN, int64_t{-1}, int64_t{1'800'000'000'000}}) {
    EXPECT_EQ(DecodeMessage(EncodeMessage({.unix_ms = unix_ms})).value().unix_ms, unix_ms);
  }
  EXPECT_LE(DecodeMessage(EncodeMessage({.unix_ms = INT64_MAX})).value().unix_ms, int64_t{1} << 62);
}

TEST(LeaseCodecTest, AWaitIsRoundedUp) {
  const Message reply{.kind = Kind::kReply, .time = Duration::Nanos(1)};
  EXPECT_EQ(DecodeMessage(EncodeMessage(reply)).value().time, Duration::Millis(1));
  const Message promise{.wait_names = NameWaits{{7, Duration::Millis(2'001)}}};
  EXPECT_EQ(DecodeMessage(EncodeMessage(promise)).value().wait_names,
            (NameWaits{{7, Duration::Millis(2'250)}}));
}

TEST(LeaseCodecTest, InvalidMessagesAreRefused) {
  const Message valid{
      .kind = Kind::kAcquire, .name = "job", .holder = 1, .time = kTtlMin, .list = LargestList()};
  ASSERT_TRUE(DecodeMessage(EncodeMessage(valid)));
  const std::vector<std::function<void(Message&)>> faults = {
      [](Message& m) { m.kind = static_cast<Kind>(99); },
      [](Message& m) { m.kind = Kind::kAccept; },
      [](Message& m) { m.name = "a\nb"; },
      [](Message& m) { m.holder = 0; },
      [](Message& m) { m.time = Duration::Seconds(1); },
      [](Message& m) { m.time = Duration::Seconds(61); },
      [](Message& m) { m.token = ~uint64_t{0}; },
      [](Message& m) { m.list->voters.pop_back(); },
      [](Message& m) { m.list->voters[1] = m.list->voters[0]; },
      [](Message& m) { m.list->voters[0].id = 0; }};
  for (size_t i = 0; i < faults.size(); ++i) {
    Message message = valid;
    faults[i](message);
    EXPECT_FALSE(DecodeMessage(EncodeMessage(message))) << i;
  }
}

TEST(LeaseCodecTest, TheStateKeepsEveryField) {
  StoredState state{
      1, LargestList(), true, 2, 3, 4, 5, LargestList(), {{"job", {9, 6, "gw-1", 7, kTtlMin}}}};
  state.handle_key = "key";
  state.previous_list = LargestList();
  const StoredState back = DecodeState(EncodeState(state)).value();
  EXPECT_EQ(back.handle_key, "key");
  EXPECT_EQ(
      (std::vector{back.id, back.floor, back.min_generation, back.promised, back.accepted_ballot}),
      (std::vector<uint64_t>{1, 2, 3, 4, 5}));
  EXPECT_TRUE(back.has_waited);
  EXPECT_EQ(back.previous_list.voters, state.previous_list.voters);
  EXPECT_EQ(back.list.lineages, state.list.lineages);
  EXPECT_EQ(back.list.rank, state.list.rank);
  EXPECT_EQ(back.list.floor, kLarge);
  EXPECT_EQ(back.list.wait, kTtlMax);
  EXPECT_EQ(back.accepted.value().voters, state.list.voters);
  const StoredGrant& grant = back.grants.at("job");
  EXPECT_EQ((std::vector{grant.highest, grant.holder, grant.token}),
            (std::vector<uint64_t>{9, 6, 7}));
  EXPECT_EQ(grant.member, "gw-1");
  EXPECT_EQ(grant.ttl, kTtlMin);
}

}  // namespace
}  // namespace sotto::lease
