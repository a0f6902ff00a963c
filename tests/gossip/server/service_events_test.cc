// Changes of service instances in the event history.
#include "gossip/server/services/service_events.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "gossip/server/services/service_json.h"

namespace sotto {
namespace {

class ServiceEvents : public ::testing::Test {
 protected:
  void Offer(const std::string& member, const std::vector<ServiceStatus>& statuses) {
    StateEntries entries;
    for (const ServiceStatus status : statuses) {
      const Service service{
          .name = "web", .id = std::to_string(entries.size()), .port = 80, .status = status};
      entries[ServiceKey(service.id)] = EncodeServiceRecord(service);
    }
    const StateDocument document{
        .member = member, .entries = std::make_shared<StateEntries>(entries), .visible = true};
    state_ = state_->With({{member, document}}, true);
    watcher_(state_);
  }

  std::vector<std::string> Lines() const {
    std::vector<std::string> lines;
    for (const RingEvent& event : history_.ReadLast(EventRing::kCapacity).events) {
      lines.push_back(event.member + " " + event.event + " " + event.detail);
    }
    return lines;
  }

 private:
  EventRing history_;
  StateWatcher watcher_ = RecordServiceEvents(history_);
  ClusterStateRef state_ = std::make_shared<const ClusterState>();
};

TEST_F(ServiceEvents, ListsEachChangeAfterTheFirstSnapshot) {
  Offer("a", {ServiceStatus::kPassing});
  Offer("a", {ServiceStatus::kDraining, ServiceStatus::kPassing});
  Offer("a", {ServiceStatus::kDraining});
  EXPECT_THAT(Lines(), ::testing::ElementsAre("a service_draining service web, instance 0",
                                              "a service_passing service web, instance 1",
                                              "a service_removed service web, instance 1"));
}

TEST_F(ServiceEvents, OneMemberCannotFillTheHistory) {
  for (int round = 0; round < 50; ++round) {
    Offer("a", std::vector(kServicesMax,
                           round % 2 == 0 ? ServiceStatus::kPassing : ServiceStatus::kDraining));
  }
  EXPECT_LT(Lines().size(), 10 * kServicesMax);
  EXPECT_THAT(Lines(), ::testing::Contains(::testing::HasSubstr("some changes are not listed")));
  Offer("b", {ServiceStatus::kPassing});
  EXPECT_EQ(Lines().back(), "b service_passing service web, instance 0");
}

TEST(ListDocuments, AStoppingNodeDoesNotShowItsStateAsEmpty) {
  const StateDocument own{.member = "a",
                          .version = 7,
                          .entries = std::make_shared<const StateEntries>(),
                          .is_self = true,
                          .member_state = MemberState::kLeft};
  const ClusterStateRef state = ClusterState().With({{"a", own}}, /*ready=*/true);
  EXPECT_TRUE(absl::IsUnavailable(ListDocuments(*state, {}, "a").status()));
  EXPECT_TRUE(ListDocuments(*state, {.member = "b"}, "a").ok());
}

}  // namespace
}  // namespace sotto
