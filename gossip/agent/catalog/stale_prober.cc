#include "gossip/agent/catalog/stale_prober.h"

#include <algorithm>
#include <optional>
#include <set>
#include <tuple>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "gossip/agent/findings/services.h"
#include "gossip/agent/keys/unmet.h"
#include "gossip/base/clock.h"
#include "gossip/node/node_internals.h"
#include "gossip/node/roster_minority.h"
#include "gossip/state/lookup_rule.h"
#include "sotto/endpoint_text.h"

namespace sotto {
namespace {

// After the first contact, the other members and their documents return one by one.
constexpr Duration kStaleRejoinTime = Duration::Seconds(10);
// A normal start reaches a member within this time, and then probes nothing.
constexpr Duration kFirstContactTime = Duration::Seconds(3);
constexpr Duration kStaleUpdatePause = Duration::Seconds(1);
constexpr Duration kUnprobedUpdatePause = Duration::Seconds(5);
constexpr Duration kStaleStorePause = Duration::Seconds(4);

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

size_t CountInState(const NodeView& view, MemberState state) {
  return static_cast<size_t>(std::ranges::count(view.members, state, &MemberInfo::state));
}

bool IsServedByItsTags(const ServiceInstance& lost, const std::vector<ServiceInstance>& all) {
  if (!lost.fallback) return false;
  LookupRule rule;
  for (const ServiceInstance& other : all) {
    const auto has_tag = [&other](const std::string& tag) { return other.service.HasTag(tag); };
    if (other.service.name == lost.service.name &&
        std::ranges::all_of(lost.service.tags, has_tag)) {
      rule.Add(MatchOf(other));
    }
  }
  return rule.Decide(MatchOf(lost)).served;
}

std::pair<std::string, Endpoint> MemberAddressOf(const ServiceInstance& instance) {
  return {instance.member, {instance.endpoint.ip, 0}};
}

bool AcceptsProbes(const StaleSet& stale, const ServiceInstance& one) {
  const std::tuple key(one.member, one.service.name, one.endpoint);
  return stale.accepting.contains(key) || stale.fallbacks.contains(key);
}

}  // namespace

void AddStaleNote(const ClusterState& state, std::vector<HealthNote>* notes) {
  if (state.stale()->accepting.empty() && state.stale()->fallbacks.empty()) return;
  const auto instances = state.Instances("", InstanceFilter::kAll);
  if (!instances.ok()) return;
  std::set<std::string> names, members;
  for (const ServiceInstance& one : *instances) {
    if (!one.stale && !IsServedByItsTags(one, *instances)) continue;
    names.insert(
        absl::StrCat(one.service.name, " on ", one.member, one.stale ? "" : " (only by tag)"));
    members.insert(one.member);
  }
  if (names.empty()) return;
  notes->push_back(findings::kServiceStale.NoteAbout({members.begin(), members.end()},
                                                     NameList({names.begin(), names.end()})));
}

StaleProber::StaleProber(Node* node, const Roster* roster, Options options)
    : node_(*node),
      roster_(*roster),
      options_(std::move(options)),
      was_alone_(roster->Awaited().empty()),
      started_(SteadyNow()),
      file_(options_.state_dir),
      restored_(file_.Load()),
      awaited_(roster->Awaited()) {
  for (const StoredInstance& one : restored_) {
    if (one.is_reached) reached_.insert(MemberAddressOf(one.instance));
    if (one.has_passed) passed_.emplace(one.instance.member, one.instance.service.id);
    if (!one.is_recent) continue;
    policy_.Remember(one.instance, std::ranges::binary_search(awaited_, one.instance.member));
  }
  Advance(SteadyNow());
}

bool StaleProber::IsDue() {
  file_.Refresh();
  return Observe(SteadyNow()) || must_store_;
}

bool StaleProber::Step() {
  const Instant now = SteadyNow();
  Advance(now);
  const bool repeats = probes_.has_targets() || is_cut_off_ending_ ||
                       (!restored_.empty() && now < started_ + kStaleRejoinTime);
  // A live instance that fails can make a lost one needed. One more step finds a change that came
  // just before the listener.
  const bool starts_listening = ListenToDocuments(has_unconfirmed_ && !repeats);
  return repeats || starts_listening;
}

void StaleProber::Advance(Instant now) {
  if (Observe(now)) Update(now);
  if (probes_.Advance(now)) Update(now);
  if (now >= next_store_) Store();
}

bool StaleProber::ListenToDocuments(bool is_needed) {
  if (std::exchange(is_listening_, is_needed) == is_needed) return false;
  NodeInternals(node_).SetDocumentListener(is_needed ? options_.wake : nullptr);
  return is_needed;
}

void StaleProber::Stop() {
  ListenToDocuments(false);
  if (Observe(SteadyNow())) Update(SteadyNow());
  Store();
}

bool StaleProber::Observe(Instant now) {
  const ClusterStateRef before = std::exchange(state_, node_.State());
  // In this order, a host that has just returned is in at least one of the two.
  if (!awaited_.empty()) awaited_ = roster_.Awaited();
  view_ = node_.View();
  const bool was_alone = std::exchange(is_alone_, IsAlone());
  const auto counts = std::exchange(alive_and_dead_, {CountInState(*view_, MemberState::kAlive),
                                                      CountInState(*view_, MemberState::kDead)});
  const size_t restored = restored_.size();
  DropRestored(*state_, now);
  const std::set<std::string> known_dead = std::exchange(known_dead_, ListKnownDead());
  must_update_ |= known_dead != known_dead_ ||
                  std::ranges::any_of(unreached_, [this](const MemberAddress& address) {
                    return IsReachedInView(address);
                  });
  // A live member's new address can decide about a lost instance at the old one.
  const bool have_members_changed =
      counts != alive_and_dead_ ||
      (view_->set_hash != updated_set_hash_ && now >= updated_ + kUnprobedUpdatePause);
  must_update_ |= before == nullptr || before->services_revision() != state_->services_revision() ||
                  was_alone != is_alone_ || restored != restored_.size() || now >= next_update_ ||
                  (has_unconfirmed_ && have_members_changed);
  return must_update_;
}

void StaleProber::Update(Instant now) {
  must_update_ = false;
  updated_ = now;
  updated_set_hash_ = view_->set_hash;
  ListInstances(*state_);
  MarkReachedInstances();
  ForgetPassesOfLiveMembers();

  const bool has_lost = std::ranges::any_of(instances_, IsLostInstance);
  const bool awaits_contact = !state_->ready() && now < started_ + kFirstContactTime;
  if (std::exchange(was_cut_off_, is_alone_ && !awaits_contact))
    cut_off_until_ = now + kStaleRejoinTime;
  StalePolicy::Input input{.now = now,
                           .accepts = probes_.accepts(),
                           .is_cut_off = is_alone_ || (has_lost && now < cut_off_until_),
                           .is_ready = state_->ready()};
  for (const StoredInstance& one : instances_) {
    if (MayBeStale(one.instance)) input.instances.push_back(one.instance);
    const MemberInfo* owner = IsLostInstance(one) ? OwnerIn(*view_, one.instance.member) : nullptr;
    if (owner != nullptr && owner->state == MemberState::kAlive) input.returned.insert(owner->name);
  }
  if (options_.is_evicted()) input.instances.clear();
  const auto is_unconfirmed = [this](const ServiceInstance& one) {
    return one.served ? one.member_state != MemberState::kAlive : policy_.IsRecent(one);
  };
  if (std::ranges::any_of(input.instances, is_unconfirmed)) input.reach = CountReach();
  if (has_lost) input.live_hosts = LiveHostsByAddress(*view_);

  const std::vector<ServiceInstance> selected = policy_.Select(input);
  StaleSet stale = Probe(selected, awaits_contact);
  stale.is_cut_off = input.is_cut_off;
  stale.known_dead = known_dead_;
  // A node announces itself after it has tried its contacts.
  const bool may_begin_early =
      was_alone_ && is_alone_ && view_->standing.announced && !stale.accepting.empty();
  // Once begun, the answers must not stop. An empty one stays an error while the node is cut off.
  const bool continues_early = node_.State()->stale()->is_served_early;
  stale.is_served_early = !state_->ready() && (may_begin_early || continues_early);
  for (const StoredInstance& stored : restored_) {
    const ServiceInstance& one = stored.instance;
    if (stale.is_cut_off || IsListedDead(one.member, now) || AcceptsProbes(stale, one)) {
      stale.restored.push_back(one);
    }
  }
  has_unconfirmed_ = std::ranges::any_of(input.instances, is_unconfirmed);
  is_cut_off_ending_ = stale.is_cut_off != is_alone_;
  next_update_ = NextUpdate(!selected.empty() || input.reach != StalePolicy::Reach::kMoreThanHalf);
  must_store_ = state_->ready();
  if (stale != *node_.State()->stale()) NodeInternals(node_).SetStale(std::move(stale));
}

// A lost instance that live ones cover changes only when it expires.
Instant StaleProber::NextUpdate(bool may_need_lost) const {
  if (probes_.has_targets()) return updated_ + kStaleUpdatePause;
  if (may_need_lost || is_cut_off_ending_) return updated_ + kUnprobedUpdatePause;
  return policy_.NextExpiry();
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
      return !AcceptsProbes(*state.stale(), one) ||
             now >= returned_at_.try_emplace(one.member, now).first->second + kStaleRejoinTime;
    }
    return !policy_.IsRecent(one) && !IsListedDead(one.member, now);
  });
}

void StaleProber::ListInstances(const ClusterState& state) {
  instances_ = restored_;
  auto gossiped = state.WithStale({.known_dead = known_dead_})
                      ->With({}, true)
                      ->Instances("", InstanceFilter::kAll);
  if (!gossiped.ok()) return;
  for (ServiceInstance& instance : *gossiped) {
    if (instance.member_state != MemberState::kAlive && IsRemoved(instance.member)) continue;
    const bool is_signed = HasSignedAddress(*view_, instance);
    instances_.push_back({.instance = std::move(instance), .is_signed = is_signed});
  }
}

// The view has only the latest address, and none from before a restart.
void StaleProber::MarkReachedInstances() {
  const std::set<MemberAddress> before = std::exchange(reached_, {});
  unreached_.clear();
  for (StoredInstance& one : instances_) {
    if (!NeedsOwnProbe(one.instance.service.check)) continue;
    const MemberAddress address = MemberAddressOf(one.instance);
    one.is_reached = before.contains(address) || IsReachedInView(address);
    (one.is_reached ? reached_ : unreached_).insert(address);
  }
}

// A live member can change its check.
void StaleProber::ForgetPassesOfLiveMembers() {
  if (passed_.empty()) return;
  auto before = std::exchange(passed_, {});
  for (const StoredInstance& one : instances_) {
    if (one.instance.member_state == MemberState::kAlive) continue;
    passed_.insert(before.extract({one.instance.member, one.instance.service.id}));
  }
}

bool StaleProber::IsReachedInView(const MemberAddress& address) const {
  const MemberInfo* member = OwnerIn(*view_, address.first);
  return member != nullptr && member->reached_at == address.second;
}

// A suspicion of a later boot is newer than the roster's status.
std::set<std::string> StaleProber::ListKnownDead() const {
  std::set<std::string> dead;
  for (const auto& [name, dead_ms] : roster_.DeadBeforeStart()) {
    const MemberInfo* member = OwnerIn(*view_, name);
    const auto status = member != nullptr ? roster_.StatusOf(name) : std::nullopt;
    if (!status || member->incarnation.boot_number() <= status->boot) dead.insert(name);
  }
  return dead;
}

StaleSet StaleProber::Probe(const std::vector<ServiceInstance>& selected, bool awaits_contact) {
  std::set<std::pair<std::string, Endpoint>> allowed;
  for (const StoredInstance& one : instances_) {
    if (one.is_signed && !selected.empty())
      allowed.emplace(one.instance.member, one.instance.endpoint);
  }
  StaleSet stale;
  std::vector<BackendProbes::Target> targets;
  for (const ServiceInstance& one : selected) {
    const MemberInfo* owner = OwnerIn(*view_, one.member);
    const bool is_expected = owner != nullptr ? owner->state == MemberState::kAlive
                                              : std::ranges::binary_search(awaited_, one.member);
    const bool is_probed =
        allowed.contains({one.member, one.endpoint}) && !(awaits_contact && is_expected);
    BackendProbes::Target target{one.endpoint, one.service.check,
                                 passed_.contains({one.member, one.service.id})};
    // A member can sign any address, so that alone must not direct this node's requests.
    if (NeedsOwnProbe(target.check) && !reached_.contains(MemberAddressOf(one))) target.check = {};
    if (is_probed) targets.push_back(target);
    // The roles may have been switched, or lookups may now depend on an old result.
    if (is_probed && policy_.HasOfferChanged(one)) probes_.Recheck(target);
    const BackendHealth health = is_probed ? probes_.HealthOf(target) : BackendHealth::kPending;
    if (health == BackendHealth::kPassing && target.check.kind == SharedCheck::Kind::kHttp) {
      passed_.emplace(one.member, one.service.id);
    }
    if (health == BackendHealth::kPending) {
      stale.unverified.insert(absl::AsciiStrToLower(one.service.name));
    } else if (health != BackendHealth::kFailing) {
      const std::tuple key(one.member, one.service.name, one.endpoint);
      (one.fallback ? stale.fallbacks : stale.accepting).insert(key);
      if (health == BackendHealth::kUnchecked && !one.fallback) stale.unchecked.insert(key);
    }
  }
  probes_.SetTargets(targets, updated_);
  return stale;
}

void StaleProber::Store() {
  if (!std::exchange(must_store_, false)) return;
  std::vector<StoredInstance> others;
  for (const StoredInstance& one : instances_) {
    const MemberInfo* owner = OwnerIn(*view_, one.instance.member);
    if (owner != nullptr && owner->is_self) continue;
    others.push_back({one.instance, policy_.IsRecent(one.instance), one.is_signed, one.is_reached,
                      passed_.contains({one.instance.member, one.instance.service.id})});
  }
  if (!others.empty()) next_store_ = updated_ + kStaleStorePause;
  file_.Save(others);
}

bool StaleProber::IsAlone() const {
  const auto count = [this](MemberState state) { return CountInState(*view_, state); };
  if (view_->standing.isolated) return true;
  if (count(MemberState::kAlive) > 1) return false;
  // After a restart, the member table does not list the hosts that this node cannot reach.
  return count(MemberState::kSuspect) + count(MemberState::kDead) > 0 || !awaited_.empty() ||
         !roster_.DeadBeforeStart().empty();
}

// Dead ephemeral hosts do not count, because scaling in produces them.
StalePolicy::Reach StaleProber::CountReach() const {
  const size_t alive = CountInState(*view_, MemberState::kAlive);
  size_t suspect = CountInState(*view_, MemberState::kSuspect);
  for (const std::string& name : awaited_) suspect += OwnerIn(*view_, name) == nullptr ? 1U : 0U;
  if (view_->standing.isolated || IsProtocolMinority(*view_) || (is_alone_ && suspect == 0)) {
    return StalePolicy::Reach::kHalfOrLess;
  }
  const Roster::CensusRef census = roster_.Get();
  std::set<std::string> dead;
  for (const MemberInfo& member : view_->members) {
    if (member.state == MemberState::kDead) dead.insert(member.name);
  }
  for (const auto& [name, dead_ms] : roster_.DeadBeforeStart()) dead.insert(name);
  std::erase_if(dead, [&](const std::string& name) {
    return census->gone.contains(name) || census->ephemeral.contains(name) ||
           !IsListedDead(name, updated_);
  });
  return StalePolicy::ReachOf(alive, suspect, dead.size());
}

// Whether the host is evicted or forgotten, or has left.
bool StaleProber::IsRemoved(const std::string& member) const {
  const MemberInfo* owner = OwnerIn(*view_, member);
  const std::optional<HostStatus> status = roster_.StatusOf(member);
  return (owner != nullptr && owner->state > MemberState::kDead) ||
         (status && status->kind >= HostStatus::kLeft) || IsRevoked(roster_.FateOf(member));
}

// A suspect or awaited host counts too, so that its scrape targets have no gap before its death.
bool StaleProber::IsListedDead(const std::string& member, Instant now) const {
  if (const MemberInfo* owner = OwnerIn(*view_, member)) {
    return owner->state != MemberState::kAlive && now < owner->since + options_.show_dead;
  }
  const std::optional<HostStatus> status = roster_.StatusOf(member);
  if (status && std::ranges::binary_search(awaited_, member)) return true;
  return status && status->kind == HostStatus::kDead &&
         status->dead_ms < options_.show_dead.millis();
}

bool StaleProber::MayBeStale(const ServiceInstance& instance) const {
  return std::ranges::none_of(options_.never_stale, [&instance](const std::string& name) {
    return name == "*" || absl::EqualsIgnoreCase(name, instance.service.name);
  });
}

}  // namespace sotto
