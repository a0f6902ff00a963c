// What others may have open towards a node at one time.
#include "gossip/node/stream/stream_admission.h"

#include <gtest/gtest.h>

#include <string>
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

TEST(StreamAdmission, SyncsAreBoundedInAll) {
  StreamAdmission admission;
  std::vector<StreamAdmission::Place> places;
  for (size_t i = 0; i < StreamAdmission::kSyncsMax; ++i) {
    places.push_back(admission.AdmitSync(std::to_string(i)));
    ASSERT_TRUE(places.back());
  }
  EXPECT_FALSE(admission.AdmitSync("one more"));
}

TEST(StreamAdmission, IsFullOnceNoAddressFindsAPlace) {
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
  EXPECT_FALSE(admission.IsFull()) << "idle streams and strangers do not stop the listener";
  places.push_back(admission.AdmitName("one-more"));
  EXPECT_TRUE(admission.IsFull());
}

TEST(StreamAdmission, IdleStreamsGetAtMostHalfThePlaces) {
  StreamAdmission admission;
  std::vector<StreamAdmission::Place> places;
  while (admission.HasRoomForIdle()) {
    places.push_back(admission.AdmitName("node-" + std::to_string(places.size())));
    ASSERT_TRUE(places.back());
  }
  EXPECT_EQ(places.size(), StreamAdmission::kKnownMax / 2 + 1);
  places.pop_back();
  EXPECT_TRUE(admission.HasRoomForIdle());
}

}  // namespace
}  // namespace sotto
