#include "cmd/agent/catalog/stale_policy.h"

#include <algorithm>
#include <cstddef>
#include <set>

#include "absl/strings/ascii.h"

namespace sotto {
namespace {

// A suspect member counts as lost, so that the probe's result is known before its death.
bool IsConfirmedByGossip(const ServiceInstance& instance) {
  return instance.served && instance.member_state == MemberState::kAlive;
}

struct ServiceTally {
  size_t lost = 0;
  size_t served = 0;
  size_t failing = 0;
  std::set<std::string> served_tags;

  bool Needs(const Service& service) const {
    return served == 0 || lost >= served + failing ||
           std::ranges::any_of(service.tags,
                               [this](const auto& tag) { return !served_tags.contains(tag); });
  }
};

}  // namespace

void StalePolicy::Track(const Input& input) {
  std::map<Key, Recent> before = std::exchange(recent_, {});
  for (const ServiceInstance& instance : input.instances) {
    if (instance.service.status != ServiceStatus::kPassing) continue;
    if (instance.served) {
      Remember(instance);
    } else if (auto entry = before.extract(KeyOf(instance))) {
      Instant& expiry = entry.mapped().expiry;
      if (expiry == Instant::Never()) expiry = input.now + kLookBack;
      if (input.is_cut_off || input.is_minority) expiry = std::max(expiry, input.now + kLookBack);
      if (input.now < expiry) recent_.insert(std::move(entry));
    }
  }
}

std::vector<ServiceInstance> StalePolicy::Select(const Input& input) {
  Track(input);
  std::map<std::string, ServiceTally> tallies;
  std::vector<const ServiceInstance*> lost;
  std::set<std::pair<std::string, Endpoint>> taken;
  for (const ServiceInstance& instance : input.instances) {
    ServiceTally& tally = tallies[absl::AsciiStrToLower(instance.service.name)];
    if (!IsConfirmedByGossip(instance) && IsRecent(instance)) {
      ++tally.lost;
      lost.push_back(&instance);
    } else if (instance.member_state == MemberState::kAlive) {
      taken.emplace(instance.service.name, instance.endpoint);
      if (instance.service.status == ServiceStatus::kFailing) ++tally.failing;
      if (!instance.served) continue;
      ++tally.served;
      tally.served_tags.insert(instance.service.tags.begin(), instance.service.tags.end());
    }
  }
  std::vector<ServiceInstance> selected;
  for (const ServiceInstance* instance : lost) {
    // If a live member offers the same backend, its check and its drain decide.
    if (taken.contains({instance->service.name, instance->endpoint})) continue;
    const auto host = input.live_hosts.find({instance->endpoint.ip, 0});
    if (host != input.live_hosts.end() && host->second != instance->member) continue;
    Recent& recent = recent_[KeyOf(*instance)];
    if (tallies[absl::AsciiStrToLower(instance->service.name)].Needs(instance->service)) {
      recent.needed_until = input.now + kReturnTime;
    }
    if (!input.is_cut_off && input.now >= recent.needed_until) continue;
    const auto result = input.accepts.find(instance->endpoint);
    const bool accepts = result != input.accepts.end() && result->second;
    if (!std::exchange(recent.was_selected, true) || accepts) {
      recent.expiry = input.now + kGiveUpTime;
    }
    selected.push_back(*instance);
  }
  return selected;
}

}  // namespace sotto
