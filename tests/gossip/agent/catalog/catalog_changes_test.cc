// The readers of the catalog visit only what has changed, and get the result of a full scan.
#include <gmock/gmock.h>

#include <algorithm>
#include <map>
#include <memory>
#include <random>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gossip/agent/catalog/instance_tracker.h"
#include "gossip/agent/catalog/member_addresses.h"
#include "gossip/agent/diagnostics/failing_services.h"
#include "gossip/state/service_index.h"
#include "sotto/endpoint_text.h"
#include "sotto/state_update.h"

namespace sotto {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using Internals = ClusterStateInternals;

std::string NameOf(size_t number) { return absl::StrCat("m", 10'000 + number); }

Endpoint IpOf(size_t number) {
  return *ParseIp(absl::StrCat("10.0.", number / 250, ".", number % 250 + 1));
}

StateDocument WebDocument(size_t number, uint16_t port, MemberState state = MemberState::kAlive) {
  const StateEntries entries{
      {ServiceKey("web"), EncodeServiceRecord({.name = "web", .port = port})}};
  return {.member = NameOf(number),
          .entries = std::make_shared<const StateEntries>(entries),
          .visible = IsLiving(state),
          .member_state = state,
          .address = IpOf(number)};
}

MemberInfo MemberAt(size_t number, const Endpoint& address) {
  MemberInfo member;
  member.name = NameOf(number);
  auto claims = std::make_shared<AliveClaims>();
  claims->addresses = {{address.ip, 7950}};
  member.claims = std::move(claims);
  return member;
}

std::vector<std::string> TextsOf(const std::vector<HealthNote>& notes) {
  std::vector<std::string> texts;
  for (const HealthNote& note : notes) texts.push_back(note.text);
  return texts;
}

// A few members, services, tags and addresses, so that they often coincide.
class RandomCatalog {
 public:
  static constexpr size_t kMembers = 7;

  explicit RandomCatalog(uint32_t seed) : random_(seed) {}

  size_t Below(size_t limit) { return random_() % limit; }

  ClusterStateRef Next() {
    ClusterState::Changes changes;
    for (size_t count = Below(3); count > 0; --count) {
      const size_t number = Below(kMembers);
      changes[NameOf(number)] = NextDocument(number);
    }
    state_ = state_->With(changes, /*ready=*/true);
    if (Below(3) == 0) state_ = state_->WithStale(NextStaleSet());
    return state_;
  }

 private:
  Service NextService(const std::string& id) {
    const char* const names[] = {"web", "web", "Web", "db"};
    Service service{
        .name = names[Below(4)], .id = id, .port = static_cast<uint16_t>(80 + Below(2))};
    if (Below(3) == 0) service.tags = {"blue"};
    if (Below(5) == 0)
      service.status = Below(2) ? ServiceStatus::kFailing : ServiceStatus::kDraining;
    return service;
  }

  StateDocument NextDocument(size_t number) {
    using enum MemberState;
    const MemberState states[] = {kAlive, kAlive, kAlive, kSuspect, kDead, kDead, kLeft};
    StateDocument document{.member = NameOf(number), .address = IpOf(number % 5)};
    if (Below(12) == 0) return document;
    document.member_state = states[Below(7)];
    document.visible = IsLiving(document.member_state) && Below(6) != 0;
    const StateDocument* old = Internals::FindDocument(*state_, document.member);
    if (old != nullptr && Below(3) != 0) {
      document.entries = old->entries;
      return document;
    }
    StateEntries entries;
    for (const std::string id : {"a", "b"}) {
      if (Below(4) != 0) entries[ServiceKey(id)] = EncodeServiceRecord(NextService(id));
    }
    if (Below(4) == 0) entries[std::string(kVipKeyPrefix) + "lock"];
    document.entries = std::make_shared<const StateEntries>(std::move(entries));
    return document;
  }

  StaleSet NextStaleSet() {
    StaleSet stale;
    if (Below(2) == 0) stale.known_dead = {NameOf(Below(kMembers))};
    if (Below(2) == 0) {
      stale.restored = {{NextService("a"), NameOf(Below(kMembers + 1)), MemberState::kDead, {}}};
    }
    const auto instances = state_->Instances("", InstanceFilter::kAll);
    for (const ServiceInstance& one : *instances) {
      const std::tuple key(one.member, one.service.name, one.endpoint);
      const size_t result = Below(4);
      if (result <= 1) stale.accepting.insert(key);
      if (result == 1) stale.unchecked.insert(key);
      if (result == 2) stale.fallbacks.insert(key);
    }
    return stale;
  }

  std::mt19937 random_;
  ClusterStateRef state_ = std::make_shared<const ClusterState>();
};

void ExpectIndexMatchesScan(const ClusterState& state) {
  for (const char* service : {"web", "db"}) {
    Internals::ServiceSummary scanned;
    for (const ServiceInstance& one : Internals::InstancesIgnoringCase(state, service)) {
      if (IsConfirmed(one)) {
        ++scanned.confirmed[one.service.name];
      } else if (one.member_state <= MemberState::kDead) {
        scanned.unconfirmed.push_back(one);
      }
    }
    const Internals::ServiceSummary summary = Internals::Summarize(state, service);
    EXPECT_EQ(summary.confirmed, scanned.confirmed);
    EXPECT_TRUE(summary.unconfirmed == scanned.unconfirmed);
  }
  std::vector<const StateDocument*> with_vip = state.Documents();
  std::erase_if(with_vip, [](const StateDocument* document) {
    return !document->entries->contains(std::string(kVipKeyPrefix) + "lock");
  });
  EXPECT_EQ(Internals::VipDocuments(state), with_vip);
}

TEST(CatalogChanges, TheIndexAndTheFindingsEqualFreshOnes) {
  size_t notes_seen = 0;
  for (uint32_t seed = 1; seed <= 20; ++seed) {
    RandomCatalog catalog(seed);
    FailingServices failing;
    ClusterStateRef before = catalog.Next();
    for (int step = 0; step < 150 && !HasFailure(); ++step) {
      SCOPED_TRACE(absl::StrCat("seed ", seed, ", step ", step));
      const ClusterStateRef state = catalog.Next();
      ExpectIndexMatchesScan(*state);
      std::vector<std::string> changed;
      for (size_t number = 0; number < RandomCatalog::kMembers; ++number) {
        const std::string name = NameOf(number);
        if (Internals::FindDocument(*before, name) != Internals::FindDocument(*state, name)) {
          changed.push_back(name);
        }
      }
      EXPECT_EQ(Internals::ChangedMembers(*before, *state), changed);
      // Two threads can ask in the other order.
      for (const ClusterStateRef& asked : {state, catalog.Below(4) == 0 ? before : state}) {
        const auto notes = failing.NotesFor(asked);
        EXPECT_EQ(TextsOf(*notes), TextsOf(*FailingServices().NotesFor(asked)));
        notes_seen += notes->size();
      }
      before = state;
    }
  }
  EXPECT_GT(notes_seen, 1'000U);
}

// A policy remembers the past, so its twin sees the same snapshots, and reads all of each.
TEST(CatalogChanges, ThePolicySelectsAsAfterAFullScan) {
  size_t selections = 0;
  for (uint32_t seed = 1; seed <= 20; ++seed) {
    RandomCatalog catalog(seed);
    StalePolicy policy, twin;
    InstanceTracker tracker;
    Instant now;
    ClusterStateRef before = std::make_shared<const ClusterState>();
    for (int step = 0; step < 150 && !HasFailure(); ++step) {
      SCOPED_TRACE(absl::StrCat("seed ", seed, ", step ", step));
      const ClusterStateRef state = catalog.Next();
      tracker.Follow(state, policy);
      for (const StateDocument* document : before->Documents()) {
        for (const auto& one : LiveInstancesOf(*before, document->member)) twin.RemoveLive(*one);
      }
      InstanceTracker fresh;
      fresh.Follow(state, twin);
      ASSERT_EQ(tracker.lost_members(), fresh.lost_members());

      now = now + Duration::Seconds(catalog.Below(20) == 0 ? 400 : 2);
      StalePolicy::Input input{.now = now};
      if (catalog.Below(5) == 0) input.reach = StalePolicy::Reach::kHalfOrLess;
      for (const std::string& member : tracker.lost_members()) {
        for (const auto& one : Internals::InstancesOf(*state, member))
          input.instances.push_back(*one);
      }
      const std::vector<ServiceInstance> selected = policy.Select(input);
      EXPECT_TRUE(selected == twin.Select(input));
      EXPECT_EQ(policy.NextExpiry(), twin.NextExpiry());
      for (const ServiceInstance& one : input.instances) {
        EXPECT_EQ(policy.IsRecent(one), twin.IsRecent(one));
        EXPECT_EQ(policy.HasOfferChanged(one), twin.HasOfferChanged(one));
      }
      selections += selected.size();
      before = state;
    }
  }
  EXPECT_GT(selections, 500U);
}

TEST(CatalogChanges, AChangeAmongManyMembersVisitsOne) {
  constexpr size_t kMembers = 2'000;
  ClusterState::Changes all;
  for (size_t i = 0; i < kMembers; ++i) all[NameOf(i)] = WebDocument(i, 80);
  ClusterStateRef state = ClusterState().With(all, /*ready=*/true);
  StalePolicy policy;
  InstanceTracker tracker;
  EXPECT_EQ(tracker.Follow(state, policy).size(), kMembers);
  EXPECT_THAT(tracker.Follow(state, policy), IsEmpty());
  for (const StateDocument& document :
       {WebDocument(0, 81), WebDocument(700, 80, MemberState::kDead),
        WebDocument(kMembers - 1, 80, MemberState::kLeft), WebDocument(kMembers, 80),
        StateDocument{.member = NameOf(5)}}) {
    const ClusterStateRef next = state->With({{document.member, document}}, /*ready=*/true);
    EXPECT_THAT(Internals::ChangedMembers(*state, *next), ElementsAre(document.member));
    EXPECT_THAT(tracker.Follow(next, policy), ElementsAre(document.member));
    state = next;
  }
  EXPECT_THAT(tracker.lost_members(), ElementsAre(NameOf(700)));
  const Internals::ServiceSummary summary = Internals::Summarize(*state, "web");
  EXPECT_EQ(summary.unconfirmed.size(), 1U);
  EXPECT_EQ(summary.confirmed.at("web"), kMembers - 2);
}

TEST(CatalogChanges, TheOwnersOfAddressesEqualFreshOnes) {
  std::mt19937 random(1);
  AddressOwners owners;
  std::set<Endpoint> wanted;
  auto view = std::make_shared<NodeView>();
  for (size_t i = 0; i < 8; ++i) view->members.push_back(MemberAt(i, IpOf(i)));
  size_t found = 0;
  for (int step = 0; step < 2'000; ++step) {
    auto next = std::make_shared<NodeView>(*view);
    const size_t number = random() % 8;
    next->members[number] = MemberAt(number, IpOf(random() % 8));
    if (random() % 3 == 0) next->members[number].state = MemberState::kDead;
    IndexView(view.get(), *next);
    view = next;
    const Endpoint toggled = IpOf(random() % 8);
    if (random() % 5 == 0 && wanted.erase(toggled) == 0) wanted.insert(toggled);
    if (random() % 4 == 0) continue;
    AddressOwners fresh;
    const std::map<Endpoint, std::string>& expected = fresh.Find(wanted, *view);
    ASSERT_TRUE(owners.Find(wanted, *view) == expected) << "step " << step;
    found += expected.size();
  }
  EXPECT_GT(found, 1'000U);
}

TEST(CatalogChanges, ALoopbackAddressHasNoOwner) {
  const Endpoint loopback = *ParseIp("127.0.0.1");
  NodeView view;
  view.members = {MemberAt(0, loopback), MemberAt(1, IpOf(1)), MemberAt(2, IpOf(1))};
  const std::map<Endpoint, std::string> expected{{IpOf(1), NameOf(1)}};
  EXPECT_TRUE(AddressOwners().Find({loopback, IpOf(1)}, view) == expected);
}

TEST(CatalogChanges, AStepChecksABoundedNumberOfUnreachedAddresses) {
  constexpr size_t kMembers = 3 * WatchedAddresses::kChecksPerAdvance;
  NodeView view;
  WatchedAddresses reached;
  for (size_t i = 0; i < kMembers; ++i) view.members.push_back(MemberAt(i, IpOf(i)));
  for (size_t i = 0; i < kMembers; ++i) reached.Watch(NameOf(i), {IpOf(i)}, view);
  for (size_t i = 0; i < kMembers; ++i) view.members[i].reached_at = IpOf(i);
  const auto count_remembered = [&reached] {
    size_t count = 0;
    for (size_t i = 0; i < kMembers; ++i) count += reached.IsReached({NameOf(i), IpOf(i)}, {});
    return count;
  };
  EXPECT_TRUE(reached.IsReached({NameOf(0), IpOf(0)}, view));
  for (size_t steps = 1; steps <= 3; ++steps) {
    EXPECT_TRUE(reached.Advance(view));
    EXPECT_EQ(count_remembered(), steps * WatchedAddresses::kChecksPerAdvance);
  }
  EXPECT_FALSE(reached.Advance(view));
  reached.Watch(NameOf(0), {IpOf(0), IpOf(1)}, {});
  reached.Watch(NameOf(1), {}, view);
  EXPECT_EQ(count_remembered(), kMembers - 1);
}

}  // namespace
}  // namespace sotto
