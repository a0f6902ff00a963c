#include "cmd/agent/catalog/stale_prober.h"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "gossip/base/clock.h"
#include "gossip/base/endpoint_text.h"

namespace sotto {
namespace {

// After the first contact, the other members and their documents return one by one.
constexpr Duration kStaleRejoinTime = Duration::Seconds(10);
// A normal start reaches a member within this time, and then probes nothing.
constexpr Duration kFirstContactTime = Duration::Seconds(3);
constexpr Duration kStaleUpdatePause = Duration::Seconds(1);
constexpr Duration kStaleStorePause = Duration::Seconds(4);

Instant ProberNow() { return Instant::FromNanos(SteadyNanos()); }

const MemberInfo* OwnerIn(const NodeView& view, const std::string& name) {
  const auto found = std::ranges::lower_bound(view.members, name, {}, &MemberInfo::name);
  return found != view.members.end() && found->name == name ? &*found : nullptr;
}

bool HasSignedAddress(const NodeView& view, const ServiceInstance& instance) {
  const MemberInfo* owner = OwnerIn(view, instance.member);
  return owner != nullptr &&
         std::ranges::count(owner->claims->addresses, instance.endpoint.ip, &Endpoint::ip) > 0;
}

// It omits loopback addresses, which all members of a cluster on one machine can share.
std::map<Endpoint, std::string> LiveHostsByAddress(const NodeView& view) {
  std::map<Endpoint, std::string> hosts;
  for (const MemberInfo& member : view.members) {
    if (member.state != MemberState::kAlive) continue;
    for (const Endpoint& address : member.claims->addresses) {
      if (!IsLoopback(address)) hosts.emplace(Endpoint{address.ip, 0}, member.name);
    }
  }
  return hosts;
}

bool IsLostInstance(const StoredInstance& one) {
  return !one.instance.served && one.instance.service.status == ServiceStatus::kPassing;
}

}  // namespace

StaleProber::StaleProber(Node* node, const Roster* roster, Options options)
    : node_(*node),
      roster_(*roster),
      options_(std::move(options)),
      was_alone_(roster->Awaited().empty()),
      started_(ProberNow()),
      file_(options_.state_dir),
      restored_(file_.Load()),
      awaited_(roster->Awaited()) {
  for (const StoredInstance& one : restored_) {
    if (one.is_recent) policy_.Remember(one.instance);
  }
  Step();
}

bool StaleProber::IsDue() {
  file_.Refresh();
  return Observe(ProberNow()) || must_store_;
}

bool StaleProber::Step() {
  const Instant now = ProberNow();
  if (Observe(now)) Update(now);
  if (probes_.Advance(now)) Update(now);
  if (now >= next_store_) Store();
  return probes_.has_targets() || (!restored_.empty() && now < started_ + kStaleRejoinTime);
}

void StaleProber::Stop() {
  if (Observe(ProberNow())) Update(ProberNow());
  Store();
}

bool StaleProber::Observe(Instant now) {
  const ClusterStateRef before = std::exchange(state_, node_.State());
  view_ = node_.View();
  if (!awaited_.empty()) awaited_ = roster_.Awaited();
  const bool was_alone = std::exchange(is_alone_, IsAlone());
  const size_t restored = restored_.size();
  DropRestored(*state_, now);
  must_update_ |= before == nullptr || before->services_revision() != state_->services_revision() ||
                  was_alone != is_alone_ || restored != restored_.size() ||
                  (!is_settled_ && now >= updated_ + kStaleUpdatePause);
  return must_update_;
}

void StaleProber::Update(Instant now) {
  must_update_ = false;
  updated_ = now;
  ListInstances(*state_);

  const bool has_lost = std::ranges::any_of(instances_, IsLostInstance);
  const bool awaits_contact = !state_->ready() && now < started_ + kFirstContactTime;
  if (std::exchange(was_cut_off_, is_alone_ && !awaits_contact))
    cut_off_until_ = now + kStaleRejoinTime;
  StalePolicy::Input input{.now = now,
                           .accepts = probes_.accepts(),
                           .is_cut_off = is_alone_ || (has_lost && now < cut_off_until_),
                           .is_minority = view_->standing.minority};
  for (const StoredInstance& one : instances_) {
    if (MayBeStale(one.instance)) input.instances.push_back(one.instance);
  }
  if (options_.is_evicted()) input.instances.clear();
  if (has_lost) input.live_hosts = LiveHostsByAddress(*view_);

  StaleSet stale = Probe(policy_.Select(input), awaits_contact);
  stale.is_cut_off = input.is_cut_off;
  // A node announces itself after it has tried its contacts.
  stale.is_served_early = was_alone_ && is_alone_ && view_->standing.announced &&
                          !state_->ready() && !stale.accepting.empty();
  for (const StoredInstance& stored : restored_) {
    const ServiceInstance& one = stored.instance;
    if (stale.is_cut_off || IsListedDead(one.member, now) ||
        stale.accepting.contains({one.member, one.service.name, one.endpoint})) {
      stale.restored.push_back(one);
    }
  }
  const auto may_expire = [this](const ServiceInstance& one) {
    return !one.served && policy_.IsRecent(one);
  };
  is_settled_ = stale.is_cut_off == is_alone_ && !probes_.has_targets() &&
                std::ranges::none_of(input.instances, may_expire);
  must_store_ = state_->ready();
  if (stale != *node_.State()->stale()) node_.SetStale(std::move(stale));
}

void StaleProber::DropRestored(const ClusterState& state, Instant now) {
  if (restored_.empty()) return;
  const std::vector<const StateDocument*> documents = state.Documents();
  std::erase_if(restored_, [&](const StoredInstance& stored) {
    const ServiceInstance& one = stored.instance;
    if (std::ranges::binary_search(documents, one.member, {}, &StateDocument::member) ||
        IsRemoved(one.member)) {
      return true;
    }
    const MemberInfo* owner = OwnerIn(*view_, one.member);
    if (owner != nullptr && owner->owner != nullptr &&
        !view_->rules.Allows(owner->owner->group, Permission::kService, one.service.name)) {
      return true;
    }
    if (!state.ready()) return false;
    if (owner != nullptr && owner->state == MemberState::kAlive) {
      // The member's document is on its way, unless the member no longer has one.
      return !state.stale()->accepting.contains({one.member, one.service.name, one.endpoint}) ||
             now >= returned_at_.try_emplace(one.member, now).first->second + kStaleRejoinTime;
    }
    return !policy_.IsRecent(one) && !IsListedDead(one.member, now);
  });
}

void StaleProber::ListInstances(const ClusterState& state) {
  instances_ = restored_;
  auto gossiped = state.WithStale({})->With({}, true)->Instances("", InstanceFilter::kAll);
  if (!gossiped.ok()) return;
  for (ServiceInstance& instance : *gossiped) {
    if (instance.member_state != MemberState::kAlive && IsRemoved(instance.member)) continue;
    const bool is_signed = HasSignedAddress(*view_, instance);
    instances_.push_back({.instance = std::move(instance), .is_signed = is_signed});
  }
}

StaleSet StaleProber::Probe(const std::vector<ServiceInstance>& selected, bool awaits_contact) {
  std::set<std::pair<std::string, Endpoint>> allowed;
  for (const StoredInstance& one : instances_) {
    if (one.is_signed && !selected.empty())
      allowed.emplace(one.instance.member, one.instance.endpoint);
  }
  StaleSet stale;
  std::set<Endpoint> targets;
  for (const ServiceInstance& one : selected) {
    const MemberInfo* owner = OwnerIn(*view_, one.member);
    const bool is_expected = owner != nullptr ? owner->state == MemberState::kAlive
                                              : std::ranges::binary_search(awaited_, one.member);
    const bool is_probed =
        allowed.contains({one.member, one.endpoint}) && !(awaits_contact && is_expected);
    if (is_probed) targets.insert(one.endpoint);
    const auto result = probes_.accepts().find(one.endpoint);
    if (!is_probed || result == probes_.accepts().end()) {
      stale.unverified.insert(absl::AsciiStrToLower(one.service.name));
    } else if (result->second) {
      stale.accepting.emplace(one.member, one.service.name, one.endpoint);
    }
  }
  probes_.SetTargets(targets);
  return stale;
}

void StaleProber::Store() {
  if (!std::exchange(must_store_, false)) return;
  std::vector<StoredInstance> others;
  for (const StoredInstance& one : instances_) {
    const MemberInfo* owner = OwnerIn(*view_, one.instance.member);
    if (owner != nullptr && owner->is_self) continue;
    others.push_back({one.instance, policy_.IsRecent(one.instance), one.is_signed});
  }
  if (!others.empty()) next_store_ = updated_ + kStaleStorePause;
  file_.Save(others);
}

bool StaleProber::IsAlone() const {
  const auto count = [this](MemberState state) {
    return std::ranges::count(view_->members, state, &MemberInfo::state);
  };
  if (view_->standing.isolated) return true;
  if (count(MemberState::kAlive) > 1) return false;
  // After a restart, the member table does not list the hosts that this node cannot reach.
  return count(MemberState::kSuspect) + count(MemberState::kDead) > 0 || !awaited_.empty() ||
         !roster_.DeadBeforeStart().empty();
}

// Whether the host is evicted or forgotten, or has left.
bool StaleProber::IsRemoved(const std::string& member) const {
  const MemberInfo* owner = OwnerIn(*view_, member);
  const std::optional<Roster::Verdict> verdict = roster_.VerdictOn(member);
  return (owner != nullptr && owner->state > MemberState::kDead) ||
         (verdict && verdict->kind >= Roster::Verdict::kLeft) || IsRevoked(roster_.FateOf(member));
}

// A suspect or awaited host counts too, so that its scrape targets have no gap before its death.
bool StaleProber::IsListedDead(const std::string& member, Instant now) const {
  if (const MemberInfo* owner = OwnerIn(*view_, member)) {
    return owner->state != MemberState::kAlive && now < owner->since + options_.show_dead;
  }
  const std::optional<Roster::Verdict> verdict = roster_.VerdictOn(member);
  if (verdict && std::ranges::binary_search(awaited_, member)) return true;
  return verdict && verdict->kind == Roster::Verdict::kDead &&
         verdict->dead_ms < options_.show_dead.millis();
}

bool StaleProber::MayBeStale(const ServiceInstance& instance) const {
  return std::ranges::none_of(options_.never_stale, [&instance](const std::string& name) {
    return name == "*" || absl::EqualsIgnoreCase(name, instance.service.name);
  });
}

}  // namespace sotto
