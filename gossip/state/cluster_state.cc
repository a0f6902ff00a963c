#include "sotto/cluster_state.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <optional>
#include <ranges>
#include <tuple>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "gossip/state/cluster_state_internals.h"
#include "gossip/state/last_run_key.h"
#include "gossip/state/lookup_rule.h"
#include "gossip/state/placement.h"
#include "gossip/state/service_index.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "sotto/state_update.h"

namespace sotto {
namespace {

ServiceInstance MakeInstance(Service service, const StateDocument& owner) {
  Endpoint endpoint = ParseIp(service.address).value_or(owner.address);
  endpoint.port = service.port;
  service.address = IpText(endpoint);
  const bool served = owner.visible && service.status == ServiceStatus::kPassing;
  return {std::move(service), owner.member, owner.member_state, endpoint, served};
}

using OwnedInstances = std::vector<std::shared_ptr<const ServiceInstance>>;

enum class AddressScope : uint8_t { kLoopback, kLinkLocal, kRoutable };

AddressScope ScopeOf(const Endpoint& address) {
  if (IsLoopback(address)) return AddressScope::kLoopback;
  const auto& ip = address.ip;
  const bool is_link_local =
      IsV4(address) ? ip[12] == 169 && ip[13] == 254 : ip[0] == 0xfe && (ip[1] & 0xc0) == 0x80;
  return is_link_local ? AddressScope::kLinkLocal : AddressScope::kRoutable;
}

// On this host, another host's loopback or link-local address would reach the wrong server.
bool IsUsableHere(const Endpoint& address, const StateDocument& owner) {
  const AddressScope scope = ScopeOf(address);
  return owner.is_self || scope == AddressScope::kRoutable || scope == ScopeOf(owner.address);
}

std::ranges::subrange<StateEntries::const_iterator> ServiceRecordsIn(const StateEntries& entries) {
  const auto first = entries.lower_bound(kServiceKeyPrefix);
  const auto last = std::find_if(first, entries.end(), [](const auto& entry) {
    return !entry.first.starts_with(kServiceKeyPrefix);
  });
  return {first, last};
}

bool HasVipKey(const StateDocument& document) {
  if (!document.entries) return false;
  const auto first = document.entries->lower_bound(kVipKeyPrefix);
  return first != document.entries->end() && first->first.starts_with(kVipKeyPrefix);
}

bool HaveSameInstances(const StateDocument& a, const StateDocument& b) {
  return a.entries && b.entries && a.visible == b.visible && a.is_self == b.is_self &&
         a.member_state == b.member_state && a.address == b.address &&
         std::ranges::equal(ServiceRecordsIn(*a.entries), ServiceRecordsIn(*b.entries));
}

// Skips invalid records, unusable addresses, and records beyond the limit. It reuses the pointer of
// an equal instance in `known`, which tells the index that this instance has not changed.
OwnedInstances InstancesIn(const StateDocument& document, const OwnedInstances& known) {
  OwnedInstances instances;
  for (const auto& [key, record] : ServiceRecordsIn(*document.entries)) {
    const std::string_view id = std::string_view(key).substr(kServiceKeyPrefix.size());
    std::optional<Service> service = DecodeServiceRecord(id, record);
    if (!service) continue;
    ServiceInstance instance = MakeInstance(*std::move(service), document);
    if (!IsUsableHere(instance.endpoint, document)) continue;
    const auto same =
        std::ranges::find_if(known, [&instance](const auto& one) { return *one == instance; });
    if (same != known.end()) {
      instances.push_back(*same);
    } else {
      instances.push_back(std::make_shared<const ServiceInstance>(std::move(instance)));
    }
    if (instances.size() == kServicesMax) break;
  }
  return instances;
}

void AppendMissing(const OwnedInstances& from, const OwnedInstances& in,
                   ServiceIndex::Instances* missing) {
  if (from == in) return;
  for (const auto& one : from) {
    if (!std::ranges::contains(in, one)) missing->push_back(one.get());
  }
}

void SortInstances(std::vector<const ServiceInstance*>& instances) {
  std::ranges::sort(instances, {}, [](const ServiceInstance* instance) {
    return std::tie(instance->service.name, instance->member, instance->service.id);
  });
}

bool IsEntryAllowed(const GroupRule& rule, std::string_view key, const std::string& value) {
  if (key.starts_with(kServiceKeyPrefix)) {
    const auto service = DecodeServiceRecord(key.substr(kServiceKeyPrefix.size()), value);
    return service && rule.Allows(Permission::kService, service->name);
  }
  if (key.starts_with(kVipKeyPrefix)) {
    return rule.Allows(Permission::kLock, key.substr(kVipKeyPrefix.size()));
  }
  if (key.starts_with(kLastRunKeyPrefix)) {
    return rule.Allows(Permission::kLock, LockOfLastRunKey(key));
  }
  return !key.starts_with(kReservedStatePrefix);
}

// All readers use snapshots, so a lookup needs no check of its own.
StateDocument WithoutForbiddenEntries(StateDocument document) {
  if (!document.rule || !document.entries) return document;
  const auto is_forbidden = [&rule = *document.rule](const auto& entry) {
    return !IsEntryAllowed(rule, entry.first, entry.second);
  };
  if (std::ranges::none_of(*document.entries, is_forbidden)) return document;
  auto allowed = std::make_shared<StateEntries>(*document.entries);
  std::erase_if(*allowed, is_forbidden);
  document.entries = std::move(allowed);
  return document;
}

ServiceInstance WithProbeResult(ServiceInstance instance, const StaleSet& stale) {
  if (IsConfirmed(instance) || instance.member_state > MemberState::kDead ||
      instance.service.status != ServiceStatus::kPassing) {
    return instance;
  }
  const std::tuple key(instance.member, instance.service.name, instance.endpoint);
  instance.unchecked = stale.unchecked.contains(key);
  if (instance.served) return instance;
  instance.served = instance.stale = stale.accepting.contains(key);
  instance.fallback = !instance.served && stale.fallbacks.contains(key);
  return instance;
}

// See ClusterState::Resolve. `confirmed` counts the confirmed instances that `selected` omits.
std::vector<ServiceInstance> ResolveIn(const ClusterState& state, ServiceIndex::Instances selected,
                                       const std::function<bool(const Service&)>& is_wanted,
                                       const std::map<std::string, size_t>& confirmed) {
  const StaleSet& stale = *state.stale();
  std::erase_if(selected, [&](const ServiceInstance* one) { return !is_wanted(one->service); });
  for (const ServiceInstance& one : stale.restored) {
    if (is_wanted(one.service) &&
        ClusterStateInternals::FindDocument(state, one.member) == nullptr) {
      selected.push_back(&one);
    }
  }
  SortInstances(selected);
  std::vector<ServiceInstance> instances;
  instances.reserve(selected.size());
  for (const ServiceInstance* one : selected) instances.push_back(WithProbeResult(*one, stale));
  for (auto first = instances.begin(); first != instances.end();) {
    const auto last = std::find_if(first, instances.end(), [first](const ServiceInstance& one) {
      return one.service.name != first->service.name;
    });
    const auto omitted = confirmed.find(first->service.name);
    ApplyLookupRule(first, last, omitted == confirmed.end() ? 0 : omitted->second);
    first = last;
  }
  return instances;
}

std::function<bool(const Service&)> IsAnySpellingOf(std::string_view service) {
  return [name = std::string(service)](const Service& one) {
    return absl::EqualsIgnoreCase(one.name, name);
  };
}

// `members` is sorted by name. Returns null if the name is missing.
template <typename Member>
const Member* FindHeld(const std::vector<std::shared_ptr<const Member>>& members,
                       std::string_view name) {
  const auto found = std::ranges::partition_point(
      members, [name](const auto& held) { return held->document.member < name; });
  return found != members.end() && (*found)->document.member == name ? found->get() : nullptr;
}

template <typename Key>
std::vector<Key> InOnlyOneSet(const std::set<Key>& a, const std::set<Key>& b) {
  std::vector<Key> keys;
  std::set_symmetric_difference(a.begin(), a.end(), b.begin(), b.end(), std::back_inserter(keys));
  return keys;
}

// It omits `known_dead`, whose effect is in the instances.
std::set<std::string> ServicesThatDifferIn(const StaleSet& a, const StaleSet& b) {
  std::set<std::string> names;
  if (&a == &b) return names;
  for (const auto results : {&StaleSet::accepting, &StaleSet::fallbacks, &StaleSet::unchecked}) {
    for (const auto& [member, service, endpoint] : InOnlyOneSet(a.*results, b.*results)) {
      names.insert(LowerCaseName(service));
    }
  }
  for (const std::string& name : InOnlyOneSet(a.unverified, b.unverified)) names.insert(name);
  if (a.restored == b.restored) return names;
  for (const StaleSet* set : {&a, &b}) {
    for (const ServiceInstance& one : set->restored) names.insert(LowerCaseName(one.service.name));
  }
  return names;
}

}  // namespace

ClusterState::ClusterState() : services_(std::make_shared<const ServiceIndex>()) {}

absl::Status ClusterState::CheckReady() const {
  if (ready_) return absl::OkStatus();
  return AdvisedError(absl::StatusCode::kUnavailable, codes::kStateNotReady,
                      "this node has not yet received the other members' state and services; retry "
                      "in a few seconds");
}

const StateDocument* ClusterState::FindDocument(std::string_view member) const {
  const Member* held = FindHeld(members_, member);
  return held != nullptr ? &held->document : nullptr;
}

const StateDocument* ClusterState::StateOf(std::string_view member) const {
  const StateDocument* document = FindDocument(member);
  return document != nullptr && document->visible ? document : nullptr;
}

std::vector<const StateDocument*> ClusterState::Documents() const {
  std::vector<const StateDocument*> documents;
  documents.reserve(members_.size());
  for (const auto& member : members_) documents.push_back(&member->document);
  return documents;
}

const StateDocument* ClusterStateInternals::FindDocument(const ClusterState& state,
                                                         std::string_view member) {
  return state.FindDocument(member);
}

ClusterStateInternals::MemberInstances ClusterStateInternals::InstancesOf(const ClusterState& state,
                                                                          std::string_view member) {
  const ClusterState::Member* held = FindHeld(state.members_, member);
  return held != nullptr ? MemberInstances(held->instances) : MemberInstances();
}

std::vector<const StateDocument*> ClusterStateInternals::VipDocuments(const ClusterState& state) {
  std::vector<const StateDocument*> documents;
  for (const std::string& member : state.services_->vip_members()) {
    documents.push_back(state.FindDocument(member));
  }
  return documents;
}

std::vector<std::string> ClusterStateInternals::ChangedMembers(const ClusterState& before,
                                                               const ClusterState& now) {
  std::vector<std::string> names;
  if (&before == &now) return names;
  auto old = before.members_.begin();
  auto next = now.members_.begin();
  const auto old_end = before.members_.end(), next_end = now.members_.end();
  while (true) {
    std::tie(old, next) = std::mismatch(old, old_end, next, next_end);
    if (old == old_end && next == next_end) return names;
    const bool is_old_first =
        next == next_end || (old != old_end && (*old)->document.member < (*next)->document.member);
    const std::string& name = (is_old_first ? *old++ : *next++)->document.member;
    if (names.empty() || names.back() != name) names.push_back(name);
  }
}

std::set<std::string> ClusterStateInternals::ChangedServices(const ClusterState& before,
                                                             const ClusterState& now) {
  std::set<std::string> names = now.services_->Differences(*before.services_);
  names.merge(ServicesThatDifferIn(*now.stale_, *before.stale_));
  if (now.stale_->restored.empty() || now.members_ == before.members_) return names;
  for (const ServiceInstance& one : now.stale_->restored) {
    if ((now.FindDocument(one.member) == nullptr) != (before.FindDocument(one.member) == nullptr)) {
      names.insert(LowerCaseName(one.service.name));
    }
  }
  return names;
}

std::vector<ServiceInstance> ClusterState::Resolve(
    std::vector<const ServiceInstance*> gossiped,
    const std::function<bool(const Service&)>& is_wanted) const {
  return ResolveIn(*this, std::move(gossiped), is_wanted, {});
}

std::vector<ServiceInstance> ClusterStateInternals::InstancesIgnoringCase(
    const ClusterState& state, std::string_view service) {
  return state.Resolve(state.services_->Find(service).instances, IsAnySpellingOf(service));
}

ClusterStateInternals::ServiceSummary ClusterStateInternals::Summarize(const ClusterState& state,
                                                                       std::string_view service) {
  const ServiceIndex::Group& group = state.services_->Find(service);
  return {ResolveIn(state, group.unconfirmed, IsAnySpellingOf(service), group.confirmed),
          group.confirmed};
}

absl::StatusOr<std::vector<ServiceInstance>> ClusterState::Instances(std::string_view service,
                                                                     InstanceFilter filter) const {
  return InstancesWithTag(service, {}, filter);
}

absl::StatusOr<std::vector<ServiceInstance>> ClusterState::InstancesWithTag(
    std::string_view service, std::string_view tag, InstanceFilter filter) const {
  SOTTO_RETURN_IF_ERROR(CheckReady());
  std::vector<ServiceInstance> instances =
      Resolve(service.empty() ? services_->All() : services_->Find(service).instances,
              [&](const Service& one) {
                return (service.empty() || one.name == service) && (tag.empty() || one.HasTag(tag));
              });
  std::erase_if(instances, [this, filter](const ServiceInstance& one) {
    if (one.served || filter == InstanceFilter::kAll) return false;
    return filter == InstanceFilter::kServed || StateOf(one.member) == nullptr;
  });
  return instances;
}

absl::StatusOr<Placement> ClusterState::Owners(std::string_view service, std::string_view key,
                                               size_t count, size_t min_instances,
                                               std::string_view tag) const {
  SOTTO_RETURN_IF_ERROR(ValidateServiceName(service));
  SOTTO_RETURN_IF_ERROR(CheckReady());
  std::vector<const ServiceInstance*> candidates = services_->Find(service).instances;
  std::erase_if(candidates, [service, tag](const ServiceInstance* one) {
    return !one->served || one->service.name != service ||
           (!tag.empty() && !one->service.HasTag(tag));
  });
  SortInstances(candidates);
  const size_t needed = std::max<size_t>(min_instances, 1);
  if (candidates.size() < needed) {
    return CodedError(absl::StatusCode::kUnavailable, codes::kTooFewInstances,
                      absl::StrCat("the number of healthy instances of ", std::string(service),
                                   tag.empty() ? "" : " with that tag", " is ", candidates.size(),
                                   ", but the minimum is ", needed));
  }
  return PlaceKey(candidates, key, count);
}

ClusterStateRef ClusterState::With(const Changes& changes, bool ready) const {
  auto next = std::make_shared<ClusterState>();
  bool services_changed = ready != ready_;
  next->members_.reserve(members_.size() + changes.size());
  ServiceIndex::Instances removed, added;
  std::set<std::string> vip_members = services_->vip_members();
  auto held = members_.begin();
  for (const auto& [name, document] : changes) {
    const auto unchanged_end = std::partition_point(
        held, members_.end(), [&name](const auto& one) { return one->document.member < name; });
    next->members_.insert(next->members_.end(), held, unchanged_end);
    held = unchanged_end;
    const Member none{};
    const bool existed = held != members_.end() && (*held)->document.member == name;
    const Member& before = existed ? **held++ : none;
    Member after{WithoutForbiddenEntries(document), {}};
    if (document.member_state == MemberState::kSuspect) after.of_suspect = document;
    if (after.of_suspect && stale_->known_dead.contains(name)) {
      after.document.member_state = MemberState::kDead;
      after.document.visible = false;
    }
    if (HaveSameInstances(before.document, after.document)) {
      after.instances = before.instances;
    } else if (document.entries) {
      // The visibility is not part of an instance, but it decides which lookups list it.
      const bool is_comparable = after.document.visible == before.document.visible;
      after.instances = InstancesIn(after.document, (is_comparable ? before : none).instances);
    }
    AppendMissing(before.instances, after.instances, &removed);
    AppendMissing(after.instances, before.instances, &added);
    vip_members.erase(name);
    if (HasVipKey(after.document)) vip_members.insert(name);
    // A document replaces the restored instances of its member, even if it has none itself.
    services_changed |= !stale_->restored.empty() && existed != (document.entries != nullptr);
    if (document.entries) next->members_.push_back(std::make_shared<Member>(std::move(after)));
  }
  next->members_.insert(next->members_.end(), held, members_.end());
  next->services_ = services_;
  const bool instances_changed = !removed.empty() || !added.empty();
  if (instances_changed || vip_members != services_->vip_members()) {
    next->services_ = std::make_shared<const ServiceIndex>(
        services_->With(removed, added, std::move(vip_members)));
  }
  services_changed |= instances_changed;
  next->stale_ = stale_;
  next->ready_ = ready;
  next->revision_ = revision_ + 1;
  next->services_revision_ = services_revision_ + (services_changed ? 1 : 0);
  return next;
}

ClusterStateRef ClusterState::WithStale(StaleSet stale) const {
  auto next = std::make_shared<ClusterState>(*this);
  next->stale_ = std::make_shared<const StaleSet>(std::move(stale));
  ++next->revision_;
  ++next->services_revision_;
  if (next->stale_->known_dead == stale_->known_dead) return next;
  Changes suspects;
  for (const auto& member : members_) {
    if (member->of_suspect) suspects.emplace(member->document.member, *member->of_suspect);
  }
  return next->With(suspects, ready_);
}

}  // namespace sotto
