// The encoding of bus frames, and its limits.
#include "gossip/wire/bus_codec.h"

#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "sotto/coded_error.h"
#include "sotto/topic.h"

namespace sotto::bus {
namespace {

std::string BytesOf(const Frame& frame) {
  std::string bytes;
  const std::string_view data = EncodeFrame(frame, &bytes);
  return bytes.append(data);
}

std::string BytesOf(Batch batch) {
  return BytesOf(std::make_shared<const Batch>(std::move(batch)));
}

std::string Rejection(const std::string& bytes) {
  std::vector<Frame> frames;
  const absl::Status status = DecodeFrames(bytes, &frames).status();
  return ErrorCode(status) == "STREAM_MALFORMED" ? std::string(status.message()) : "not rejected";
}

TEST(BusCodecTest, AFrameIsDecodedOnlyWhenItIsComplete) {
  const std::string bytes = BytesOf(Batch{7, "t", {2, 0, 1}, "abc", Duration::Seconds(3)});
  std::vector<Frame> frames;
  for (size_t size = 0; size < bytes.size(); ++size) {
    EXPECT_EQ(0u, DecodeFrames(bytes.substr(0, size), &frames).value());
  }
  EXPECT_EQ(bytes.size(), DecodeFrames(bytes + bytes.substr(0, 9), &frames).value());
  ASSERT_EQ(1u, frames.size());
  const Batch& batch = *std::get<BatchRef>(frames[0]);
  EXPECT_EQ(7u, batch.sequence);
  EXPECT_EQ("t", batch.topic);
  EXPECT_EQ((std::vector<uint32_t>{2, 0, 1}), batch.sizes);
  EXPECT_EQ("abc", batch.data);
  EXPECT_EQ(Duration::Seconds(3), batch.last_published);
}

TEST(BusCodecTest, TheLargestInterestFitsAndALargerOneIsRejected) {
  Interest interest{1};
  while (interest.topics.size() < kTopicsMax) {
    std::string topic = std::to_string(interest.topics.size());
    topic.resize(kTopicNameBytesMax, 'x');
    interest.topics.insert(interest.topics.size() % 2 == 0 ? topic : topic + "*");
  }
  std::vector<Frame> frames;
  ASSERT_TRUE(DecodeFrames(BytesOf(interest), &frames).ok());
  EXPECT_EQ(interest.topics, std::get<Interest>(frames.at(0)).topics);
  interest.topics.insert("more");
  EXPECT_EQ("the peer sent 1025 subscriptions; the limit is 1024", Rejection(BytesOf(interest)));
}

TEST(BusCodecTest, AChangeOfInterestAndTheOffersOfAnAckArrive) {
  std::vector<Frame> frames;
  const Ack ack{.has_room = true};
  ASSERT_TRUE(
      DecodeFrames(BytesOf(Interest{9, {"a"}, 6, {"b", "c*"}}) + BytesOf(ack), &frames).ok());
  EXPECT_EQ(6u, std::get<Interest>(frames.at(0)).since);
  EXPECT_EQ((std::set<std::string>{"b", "c*"}), std::get<Interest>(frames.at(0)).removed);
  EXPECT_TRUE(std::get<Ack>(frames.at(1)).has_room);
  EXPECT_EQ("the peer sent a subscription to an invalid topic",
            Rejection(BytesOf(Interest{9, {}, 6, {"*"}})));
}

TEST(BusCodecTest, BadFramesAreRejectedWithTheReason) {
  EXPECT_EQ(
      "the peer sent a frame with 0 bytes of header and 1048577 bytes of data; the limits are "
      "163840 and 1048576",
      Rejection(std::string("\0\0\0\0\0\x10\0\1", 8)));
  EXPECT_EQ("the peer sent a batch whose message sizes do not match its length",
            Rejection(BytesOf(Batch{1, "t", {UINT32_MAX, 2}, "a"})));
  EXPECT_EQ("the peer sent a batch of 4097 messages; the limit is 4096",
            Rejection(BytesOf(Batch{1, "t", std::vector<uint32_t>(kBatchMessagesMax + 1)})));
  EXPECT_EQ("the peer sent a batch with an invalid topic",
            Rejection(BytesOf(Batch{1, "", {1}, "a"})));
  EXPECT_EQ("the peer sent a batch with an invalid sequence number or age",
            Rejection(BytesOf(Batch{UINT64_MAX})));
  EXPECT_EQ("the peer sent a receipt with an invalid verdict",
            Rejection(BytesOf(Receipt{1, Outcome::kUnreachable})));
}

TEST(BusCodecTest, AnUnknownKindIsSkipped) {
  std::vector<Frame> frames;
  ASSERT_TRUE(
      DecodeFrames(std::string("\0\0\0\2\0\0\0\1\x78\1x", 11) + BytesOf(Ack{5, 6}), &frames).ok());
  ASSERT_EQ(1u, frames.size());
  EXPECT_EQ(5u, std::get<Ack>(frames[0]).next);
}

TEST(BusCodecTest, AnAckSaysWhetherItsSenderSubscribes) {
  for (const bool subscribes : {false, true}) {
    std::vector<Frame> frames;
    ASSERT_TRUE(DecodeFrames(BytesOf(Frame(Ack{1, 0, subscribes})), &frames).ok());
    EXPECT_EQ(subscribes, std::get<Ack>(frames.at(0)).subscribes);
  }
}

// COMPAT(0.10.0): it needs field 39.
TEST(BusCodecTest, AnAckSaysThatItsSenderTakesChanges) {
  EXPECT_TRUE(BytesOf(Frame(Ack{1})).ends_with("\xb8\x02\x01"));
}

TEST(BusCodecTest, AMixedBatchNeedsOneValidTopicForEachMessage) {
  Batch batch{.sequence = 1, .interest = 9};
  batch.Add(std::string(kTopicNameBytesMax, 'x'), "a");
  batch.Add("y", "");
  std::vector<Frame> frames;
  ASSERT_TRUE(DecodeFrames(BytesOf(batch), &frames).ok());
  EXPECT_EQ(batch.topics, std::get<BatchRef>(frames.at(0))->topics);
  EXPECT_EQ(9u, std::get<BatchRef>(frames.at(0))->interest);
  const std::string invalid = "the peer sent a batch with an invalid topic";
  for (const char* topics : {"\1x", "\1x\2y", "\1x\2y*", "\1x\1y\1z"}) {
    batch.topics = topics;
    EXPECT_EQ(invalid, Rejection(BytesOf(batch)));
  }
  EXPECT_EQ(invalid, Rejection(BytesOf(Batch{1, "t*", {1}, "a"})));
  EXPECT_EQ(invalid, Rejection(BytesOf(Batch{1, "t", {1}, "a", std::nullopt, "\1x"})));
}

TEST(BusCodecTest, ACallItsReplyAndItsSettlementArrive) {
  const auto data = std::make_shared<const std::string>("data");
  std::vector<Frame> frames;
  ASSERT_TRUE(DecodeFrames(BytesOf(Message{7, data, "logs", Duration::Micros(1'001)}) +
                               BytesOf(Receipt{7, Outcome::kFailed, data, 5}) +
                               BytesOf(Settled{{7, 9}}),
                           &frames)
                  .ok());
  EXPECT_EQ("logs", std::get<Message>(frames.at(0)).call);
  EXPECT_EQ(Duration::Millis(2), std::get<Message>(frames.at(0)).timeout);
  EXPECT_EQ("data", *std::get<Receipt>(frames.at(1)).data);
  EXPECT_EQ(5, std::get<Receipt>(frames.at(1)).error_kind);
  EXPECT_EQ((std::vector<uint64_t>{7, 9}), std::get<Settled>(frames.at(2)).ids);
  for (const Message& bad : {Message{1, data, "no name"}, Message{UINT64_MAX, data, "logs"},
                             Message{1, data, "logs", Duration::Minutes(11)}}) {
    EXPECT_EQ("the peer sent a call with an invalid id, name or timeout", Rejection(BytesOf(bad)));
  }
}

}  // namespace
}  // namespace sotto::bus
