#include "gossip/agent/catalog/stale_policy.h"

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

// What the live members offer of one service.
struct LiveOffer {
  bool is_served = false;        // suspects included
  bool has_replacement = false;  // an instance has just begun to pass
  size_t confirmed = 0;
  std::map<std::set<std::string>, size_t> confirmed_tags;  // counts the confirmed instances

  // Whether every lookup that matches `lost` also matches two confirmed instances. With only one,
  // the probe's result must be known before that one fails or is drained.
  bool Covers(const Service& lost) const {
    size_t matches = 0;
    for (const auto& entry : confirmed_tags) {
      const auto has_tag = [&entry](const std::string& tag) { return entry.first.contains(tag); };
      if (std::ranges::all_of(lost.tags, has_tag)) matches += entry.second;
      if (matches >= 2) return true;
    }
    return false;
  }
};

// Whether a lookup by service needs a lost instance. A suspicion keeps an instance, because the
// members behind a partition die one by one. It never brings back one that was dropped.
bool IsNeededByService(const StalePolicy::Input& input, const LiveOffer& offer, bool is_kept) {
  using Reach = StalePolicy::Reach;
  if (is_kept) return input.reach != Reach::kMoreThanHalf || offer.confirmed_tags.empty();
  return input.reach == Reach::kHalfOrLess || (input.is_ready && !offer.is_served);
}

}  // namespace

StalePolicy::Reach StalePolicy::ReachOf(size_t alive, size_t suspect, size_t dead) {
  if (alive > suspect + dead) return Reach::kMoreThanHalf;
  return alive + suspect > dead ? Reach::kUncertain : Reach::kHalfOrLess;
}

void StalePolicy::Track(const Input& input) {
  std::map<Key, Recent> before = std::exchange(recent_, {});
  for (const ServiceInstance& instance : input.instances) {
    if (instance.service.status != ServiceStatus::kPassing) continue;
    if (instance.served) {
      recent_[KeyOf(instance)] = {};
    } else if (auto entry = before.extract(KeyOf(instance))) {
      Instant& expiry = entry.mapped().expiry;
      if (expiry == Instant::Never() || input.reach == Reach::kHalfOrLess) {
        expiry = input.now + kGiveUpTime;
      }
      if (input.now < expiry) recent_.insert(std::move(entry));
    }
  }
}

// A member that has returned is not dead, so its own state decides about its instances.
bool StalePolicy::AwaitsState(const Input& input, const ServiceInstance& instance, Recent& recent) {
  const bool has_returned = input.returned.contains(instance.member);
  recent.returned_at = has_returned ? std::min(recent.returned_at, input.now) : Instant::Never();
  return has_returned && input.now < recent.returned_at + kStateWaitTime;
}

std::vector<ServiceInstance> StalePolicy::Select(const Input& input) {
  std::map<std::string, LiveOffer> offers;
  for (const ServiceInstance& instance : input.instances) {
    const Service& service = instance.service;
    LiveOffer& offer = offers[absl::AsciiStrToLower(service.name)];
    offer.is_served |= instance.served;
    if (IsConfirmedByGossip(instance)) {
      offer.has_replacement |= !IsRecent(instance);
      ++offer.confirmed;
      ++offer.confirmed_tags[std::set<std::string>(service.tags.begin(), service.tags.end())];
    }
  }
  changed_offers_.clear();
  std::map<std::string, size_t> counts_before = std::exchange(confirmed_counts_, {});
  for (const auto& [name, offer] : offers) {
    confirmed_counts_[name] = offer.confirmed;
    if (offer.has_replacement || offer.confirmed < counts_before[name])
      changed_offers_.insert(name);
  }
  Track(input);
  std::vector<const ServiceInstance*> lost;
  std::set<std::pair<std::string, Endpoint>> taken;
  for (const ServiceInstance& instance : input.instances) {
    if (!IsConfirmedByGossip(instance) && IsRecent(instance)) {
      lost.push_back(&instance);
    } else if (instance.member_state == MemberState::kAlive) {
      taken.emplace(instance.service.name, instance.endpoint);
    }
  }
  std::vector<ServiceInstance> selected;
  for (const ServiceInstance* instance : lost) {
    // If a live member offers the same backend, its check and its drain decide.
    if (taken.contains({instance->service.name, instance->endpoint})) continue;
    const auto host = input.live_hosts.find({instance->endpoint.ip, 0});
    if (host != input.live_hosts.end() && host->second != instance->member) continue;
    const LiveOffer& offer = offers[absl::AsciiStrToLower(instance->service.name)];
    Recent& recent = recent_[KeyOf(*instance)];
    const bool awaits_state = AwaitsState(input, *instance, recent);
    if (IsNeededByService(input, offer, recent.is_kept)) {
      recent.is_kept = true;
      recent.needed_until = input.now + kReturnTime;
    } else if (offer.has_replacement || (input.now >= recent.needed_until && !input.is_cut_off)) {
      recent.is_kept &= awaits_state;
    }
    if (!recent.is_kept && offer.Covers(instance->service)) continue;
    const auto result = input.accepts.find(instance->endpoint);
    if (result != input.accepts.end() && result->second) recent.expiry = input.now + kGiveUpTime;
    selected.push_back(*instance);
    selected.back().fallback = !recent.is_kept;
  }
  return selected;
}

bool StalePolicy::HasOfferChanged(const ServiceInstance& instance) const {
  return changed_offers_.contains(absl::AsciiStrToLower(instance.service.name));
}

Instant StalePolicy::NextExpiry() const {
  Instant next = Instant::Never();
  for (const auto& [key, recent] : recent_) next = std::min(next, recent.expiry);
  return next;
}

}  // namespace sotto
