// Tests the limits on concurrent inbound streams.
#include "gossip/node/stream/stream_admission.h"

#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

namespace sotto {
namespace {

TEST(StreamAdmission, AMemberHasOneSyncAtATime) {
  StreamAdmission admission;
  StreamAdmission::Place first = admission.AdmitSync("gw-1");
  ASSERT_TRUE(first);
  EXPECT_FALSE(admission.AdmitSync("gw-1"));
  EXPECT_TRUE(admission.AdmitSync("gw-2"));
  first = StreamAdmission::Place();
  EXPECT_TRUE(admission.AdmitSync("gw-1"));
}

TEST(StreamAdmission, SyncsAreLimitedInTotal) {
  StreamAdmission admission;
  std::vector<StreamAdmission::Place> places;
  for (size_t i = 0; i < StreamAdmission::kSyncsMax; ++i) {
    places.push_back(admission.AdmitSync(std::to_string(i)));
    ASSERT_TRUE(places.back());
  }
  EXPECT_FALSE(admission.AdmitSync("one more"));
}

TEST(StreamAdmission, IsFullAtTheLimitOfUnauthenticatedConnections) {
  StreamAdmission admission;
  std::vector<StreamAdmission::Place> places;
  for (size_t i = 0; i < StreamAdmission::kUnknownMax; ++i) {
    ASSERT_FALSE(admission.IsFull());
    places.push_back(admission.AdmitAddress(std::to_string(i % 2)));
    ASSERT_TRUE(places.back());
  }
  EXPECT_TRUE(admission.IsFull());
  EXPECT_FALSE(admission.AdmitAddress("another"));
  places.pop_back();
  EXPECT_FALSE(admission.IsFull());
}

TEST(StreamAdmission, StartsNoHandshakeThatWouldEndInABusyReply) {
  StreamAdmission admission;
  std::vector<StreamAdmission::Place> places;
  places.reserve(StreamAdmission::kKnownMax + 1);
  for (size_t i = 0; i < StreamAdmission::kKnownMax / 2; ++i) {
    places.push_back(admission.AdmitAddress("10.0.0." + std::to_string(i)));
    places.push_back(admission.AdmitName("node-" + std::to_string(i)));
  }
  EXPECT_FALSE(admission.IsFull()) << "unauthenticated connections alone do not stop the listener";
  places.push_back(admission.AdmitName("one-more"));
  EXPECT_TRUE(admission.IsFull());
}

// Opens streams that become idle, until one must close. Returns two places for each idle stream.
std::vector<StreamAdmission::Place> FillWithIdleStreams(StreamAdmission& admission) {
  std::vector<StreamAdmission::Place> places;
  for (size_t i = 0; i < StreamAdmission::kKnownMax; ++i) {
    const std::string name = "idle-" + std::to_string(i);
    StreamAdmission::Place by_name = admission.AdmitName(name);
    StreamAdmission::Place idle = admission.AdmitIdle(name);
    if (!idle) break;
    places.push_back(std::move(by_name));
    places.push_back(std::move(idle));
  }
  return places;
}

TEST(StreamAdmission, IdleStreamsAreLimited) {
  StreamAdmission admission;
  EXPECT_EQ(FillWithIdleStreams(admission).size() / 2, StreamAdmission::kKnownMax / 2);
  EXPECT_TRUE(admission.AdmitIdle("after they have closed"));
}

TEST(StreamAdmission, IdleStreamsDoNotStopTheListener) {
  StreamAdmission admission;
  std::vector<StreamAdmission::Place> places = FillWithIdleStreams(admission);
  places.push_back(admission.AdmitName("active"));
  for (size_t i = 0; i < StreamAdmission::kUnknownPerAddressMax; ++i) {
    places.push_back(admission.AdmitAddress("10.0.0.1"));
  }
  EXPECT_FALSE(admission.IsFull());
}

TEST(StreamAdmission, IdleStreamsLeaveAllPlacesToActiveOnes) {
  StreamAdmission admission;
  std::vector<StreamAdmission::Place> places = FillWithIdleStreams(admission);
  for (size_t i = 0; i < StreamAdmission::kKnownMax; ++i) {
    places.push_back(admission.AdmitName("node-" + std::to_string(i)));
    ASSERT_TRUE(places.back());
  }
  EXPECT_FALSE(admission.AdmitName("one-more"));
}

}  // namespace
}  // namespace sotto
