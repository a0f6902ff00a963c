#include "gossip/agent/catalog/stale_policy.h"

#include <algorithm>
#include <cstddef>
#include <set>

#include "gossip/state/service_index.h"

namespace sotto {
namespace {

std::set<std::string> TagSetOf(const Service& service) {
  return {service.tags.begin(), service.tags.end()};
}

// Whether a lookup by service needs a lost instance. A suspicion keeps an instance, because the
// members behind a partition die one by one. It never brings back one that was dropped.
bool IsNeededByService(const StalePolicy::Input& input, size_t confirmed, bool has_served_suspect,
                       bool is_kept) {
  using Reach = StalePolicy::Reach;
  if (is_kept) return input.reach != Reach::kMoreThanHalf || confirmed == 0;
  return input.reach == Reach::kHalfOrLess ||
         (input.is_ready && confirmed == 0 && !has_served_suspect);
}

}  // namespace

StalePolicy::Reach StalePolicy::ReachOf(size_t alive, size_t suspect, size_t dead) {
  if (alive > suspect + dead) return Reach::kMoreThanHalf;
  return alive + suspect > dead ? Reach::kUncertain : Reach::kHalfOrLess;
}

// With only one confirmed instance, the probe's result must be known before that one fails or is
// drained.
bool StalePolicy::Offer::Covers(const Service& lost) const {
  size_t matches = 0;
  for (const auto& [tags, count] : confirmed_tags) {
    const auto has_tag = [&tags](const std::string& tag) { return tags.contains(tag); };
    if (std::ranges::all_of(lost.tags, has_tag)) matches += count;
    if (matches >= 2) return true;
  }
  return false;
}

bool StalePolicy::Offer::HasBackendOf(const ServiceInstance& lost) const {
  const auto found = backends.find(lost.service.name);
  return found != backends.end() && found->second.contains(lost.endpoint);
}

const StalePolicy::Offer& StalePolicy::OfferOf(const std::string& service) const {
  const auto found = offers_.find(service);
  return found != offers_.end() ? found->second : no_offer_;
}

StalePolicy::OfferChange& StalePolicy::NoteChange(const std::string& service) {
  return changes_.try_emplace(service, OfferChange{OfferOf(service).confirmed}).first->second;
}

void StalePolicy::AddLive(const ServiceInstance& instance) {
  const std::string service = LowerCaseName(instance.service.name);
  Offer& offer = offers_[service];
  offer.backends[instance.service.name].insert(instance.endpoint);
  if (!IsConfirmed(instance)) return;
  NoteChange(service).has_replacement |= !IsRecent(instance);
  ++offer.confirmed;
  ++offer.confirmed_tags[TagSetOf(instance.service)];
}

void StalePolicy::RemoveLive(const ServiceInstance& instance) {
  const std::string service = LowerCaseName(instance.service.name);
  Offer& offer = offers_.at(service);
  if (IsConfirmed(instance)) {
    NoteChange(service);
    --offer.confirmed;
    const std::set<std::string> tags = TagSetOf(instance.service);
    if (--offer.confirmed_tags.at(tags) == 0) offer.confirmed_tags.erase(tags);
    // The next Select keeps this entry only if the instance is lost.
    recent_[KeyOf(instance)] = {};
  }
  std::flat_multiset<Endpoint>& backends = offer.backends.at(instance.service.name);
  backends.erase(backends.find(instance.endpoint));
  if (backends.empty()) offer.backends.erase(instance.service.name);
  if (offer.backends.empty()) offers_.erase(service);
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
  std::set<std::string> replaced;
  changed_offers_.clear();
  for (const auto& [service, change] : std::exchange(changes_, {})) {
    if (change.has_replacement) replaced.insert(service);
    if (change.has_replacement || OfferOf(service).confirmed < change.confirmed_before) {
      changed_offers_.insert(service);
    }
  }
  Track(input);
  // A suspect member counts as lost, so that the probe's result is known before its death.
  std::vector<const ServiceInstance*> lost;
  std::set<std::string> served_by_suspects;
  std::set<std::pair<std::string, Endpoint>> taken;  // by members that have returned
  for (const ServiceInstance& instance : input.instances) {
    if (instance.served) served_by_suspects.insert(LowerCaseName(instance.service.name));
    if (IsRecent(instance)) {
      lost.push_back(&instance);
    } else if (instance.member_state == MemberState::kAlive) {
      taken.emplace(instance.service.name, instance.endpoint);
    }
  }
  std::vector<ServiceInstance> selected;
  for (const ServiceInstance* instance : lost) {
    const std::string service = LowerCaseName(instance->service.name);
    const Offer& offer = OfferOf(service);
    // If an alive member offers the same backend, its check and its drain decide.
    if (offer.HasBackendOf(*instance)) continue;
    if (taken.contains({instance->service.name, instance->endpoint})) continue;
    const auto host = input.live_hosts.find({instance->endpoint.ip, 0});
    if (host != input.live_hosts.end() && host->second != instance->member) continue;
    Recent& recent = recent_[KeyOf(*instance)];
    const bool awaits_state = AwaitsState(input, *instance, recent);
    if (IsNeededByService(input, offer.confirmed, served_by_suspects.contains(service),
                          recent.is_kept)) {
      recent.is_kept = true;
      recent.needed_until = input.now + kReturnTime;
    } else if (replaced.contains(service) ||
               (input.now >= recent.needed_until && !input.is_cut_off)) {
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
  return changed_offers_.contains(LowerCaseName(instance.service.name));
}

Instant StalePolicy::NextExpiry() const {
  Instant next = Instant::Never();
  for (const auto& [key, recent] : recent_) next = std::min(next, recent.expiry);
  return next;
}

}  // namespace sotto
