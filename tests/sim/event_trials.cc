#include "tests/sim/event_trials.h"

#include <algorithm>
#include <set>
#include <variant>

namespace sotto::sim {
namespace {

constexpr Duration kRecoveryMax = Duration::Minutes(15);
// These members are the others' contacts, so no fault is theirs.
constexpr uint32_t kContacts = 3;

}  // namespace

std::string_view ToString(EventFault fault) {
  constexpr std::array<std::string_view, kEventFaults.size()> kNames = {
      "none", "one-way-link", "no-udp", "unlisted-member", "sender-crashes", "sender-leaves"};
  return kNames[static_cast<size_t>(fault)];
}

Duration EventFigures::Delay(size_t per_mille) const {
  return delays.empty() ? Duration() : delays[(delays.size() - 1) * per_mille / 1'000];
}

EventTrials::EventTrials(EventDesign design, uint32_t members, uint64_t seed, Duration observed)
    : world_({.scenario = "event_trials", .seed = seed, .nodes = members}), observed_(observed) {
  for (uint32_t node = 0; node < members; ++node) {
    if (design == EventDesign::kGossip) world_.DisableDirectEvents(node);
    world_.Start(node);
    world_.RunFor(Duration::Millis(20));
  }
  Recover();
}

EventFigures EventTrials::Run(EventFault fault, int loss_percent, int trials) {
  EventFigures figures;
  for (int trial = 0; trial < trials && !world_.failed(); ++trial) {
    RunTrial(fault, loss_percent, figures);
    Recover();
  }
  std::ranges::sort(figures.delays);
  return figures;
}

void EventTrials::RunTrial(EventFault fault, int loss_percent, EventFigures& figures) {
  const uint32_t victim = world_.size() - 1;
  const auto sender = kContacts + static_cast<uint32_t>(world_.rng().Below(victim - kContacts));
  // The event meets the probes at a random phase.
  world_.RunFor(world_.rng().Between(Duration(), Duration::Millis(1'200)));
  if (fault == EventFault::kUnlistedMember) JoinUnseenBy(victim, sender);
  const LinkQuality quality{.loss_percent = loss_percent};
  world_.network().SetAll(quality);
  if (fault == EventFault::kOneWayLink) world_.network().CutOneWay(sender, victim);
  if (fault == EventFault::kNoUdp) DropDatagramsOf(victim, quality);

  const uint64_t bytes_before = world_.counters().bytes;
  const std::string event = "trial" + std::to_string(++events_);
  world_.Expect(world_.SendEvent(sender, event), "the event is within the rate limit");
  world_.ReleaseTraffic(sender);
  if (fault == EventFault::kSenderCrashes) {
    world_.After(Duration::Millis(1), [this, sender] { world_.Crash(sender); });
  }
  if (fault == EventFault::kSenderLeaves) world_.Leave(sender);
  Observe(event, sender, figures);
  figures.statement_bytes += world_.counters().bytes - bytes_before;
  if (!world_.running(sender) || world_.has_left(sender)) world_.Restart(sender);
}

// The sender's traffic stays held until it has sent the event.
void EventTrials::JoinUnseenBy(uint32_t joiner, uint32_t sender) {
  const auto is_listed_by = [&](uint32_t node) {
    return world_.StateAt(node, world_.name(joiner)) == MemberState::kAlive;
  };
  world_.Leave(joiner);
  world_.RunFor(Duration::Seconds(2));
  world_.Crash(joiner);
  world_.ExpectAgreement(kRecoveryMax, "the joiner's previous process has left");
  world_.HoldTraffic(sender);
  world_.Restart(joiner);
  world_.RunFor(Duration::Millis(300));
  world_.Expect(!is_listed_by(sender), "the sender does not list the joiner");
  world_.Expect(world_.core(joiner).standing().announced, "the joiner has announced itself");
}

void EventTrials::DropDatagramsOf(uint32_t member, const LinkQuality& others) {
  LinkQuality blocked = others;
  blocked.drops_datagrams = true;
  for (uint32_t node = 0; node < world_.size(); ++node) {
    world_.network().Set(node, member, blocked);
    world_.network().Set(member, node, blocked);
  }
}

void EventTrials::Observe(const std::string& event, uint32_t sender, EventFigures& figures) {
  const Instant sent = world_.now();
  std::set<uint32_t> reached;
  world_.WatchSaid([&](uint32_t node, const Action& action) {
    const auto* delivery = std::get_if<DeliverUserEvent>(&action);
    if (delivery == nullptr || delivery->event.name != event || node == sender) return;
    world_.Expect(reached.insert(node).second, "a member gets an event once");
    figures.delays.push_back(world_.now() - sent);
  });
  world_.RunFor(observed_);
  world_.WatchSaid(nullptr);
  figures.missing += world_.size() - 1 - reached.size();
}

// A sync for an earlier event would also fetch the next trial's.
void EventTrials::Recover() {
  world_.network().SetAll({});
  world_.network().MendAll();
  const auto have_same_events = [this] {
    for (uint32_t node = 1; node < world_.size(); ++node) {
      if (world_.core(node).event_digest() != world_.core(0).event_digest()) return false;
    }
    return true;
  };
  world_.Expect(world_.RunUntil(have_same_events, kRecoveryMax), "all members get every event");
  // Agreed() is slow in a large cluster, so it runs only once a second.
  const Instant limit = world_.now() + kRecoveryMax;
  do {
    world_.RunFor(Duration::Seconds(1));
  } while (!world_.failed() && world_.now() < limit && !world_.Agreed());
  world_.Expect(world_.now() < limit, "the members agree again");
}

}  // namespace sotto::sim
