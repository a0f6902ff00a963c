#include "gossip/agent/catalog/stale_prober.h"

#include <algorithm>
#include <optional>
#include <ranges>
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
#include "gossip/state/cluster_state_internals.h"
#include "gossip/state/lookup_rule.h"
#include "gossip/state/service_index.h"

namespace sotto {
namespace {

// After the first contact, the other members and their documents return one by one.
constexpr Duration kStaleRejoinTime = Duration::Seconds(10);
// A normal start reaches a member within this time, and then probes nothing.
constexpr Duration kFirstContactTime = Duration::Seconds(3);
constexpr Duration kStaleUpdatePause = Duration::Seconds(1);
constexpr Duration kUnprobedUpdatePause = Duration::Seconds(5);

bool HasSignedAddress(const NodeView& view, const ServiceInstance& instance) {
  const MemberInfo* owner = view.Find(instance.member);
  return owner != nullptr &&
         std::ranges::count(owner->claims->addresses, instance.endpoint.ip, &Endpoint::ip) > 0;
}

const std::string& MemberOfStored(const StoredInstance& one) { return one.instance.member; }

bool IsLostInstance(const StoredInstance& one) {
  return !one.instance.served && one.instance.service.status == ServiceStatus::kPassing;
}

bool IsServedByItsTags(const ServiceInstance& lost, const std::vector<ServiceInstance>& all) {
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

WatchedAddresses::MemberAddress MemberAddressOf(const ServiceInstance& instance) {
  return {instance.member, {instance.endpoint.ip, 0}};
}

bool AcceptsProbes(const StaleSet& stale, const ServiceInstance& one) {
  const std::tuple key(one.member, one.service.name, one.endpoint);
  return stale.accepting.contains(key) || stale.fallbacks.contains(key);
}

}  // namespace

void AddStaleNote(const ClusterState& state, std::vector<HealthNote>* notes) {
  if (!state.ready()) return;
  std::set<std::string> services, names, members;
  for (const auto* results : {&state.stale()->accepting, &state.stale()->fallbacks}) {
    for (const auto& [member, service, endpoint] : *results)
      services.insert(LowerCaseName(service));
  }
  for (const std::string& service : services) {
    std::vector<ServiceInstance> all;  // only a lookup by tag depends on each confirmed instance
    for (const ServiceInstance& one :
         ClusterStateInternals::Summarize(state, service).unconfirmed) {
      if (!one.stale) {
        if (!one.fallback) continue;
        if (all.empty()) all = ClusterStateInternals::InstancesIgnoringCase(state, service);
        if (!IsServedByItsTags(one, all)) continue;
      }
      names.insert(
          absl::StrCat(one.service.name, " on ", one.member, one.stale ? "" : " (only by tag)"));
      members.insert(one.member);
    }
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
  std::ranges::stable_sort(restored_, {}, MemberOfStored);
  for (const StoredInstance& one : restored_) {
    if (one.is_reached) reached_.Remember(MemberAddressOf(one.instance));
    if (one.has_passed) passed_.emplace(one.instance.member, one.instance.service.id);
    if (!one.is_recent) continue;
    policy_.Remember(one.instance, std::ranges::binary_search(awaited_, one.instance.member));
  }
  Advance(SteadyNow());
}

bool StaleProber::IsDue() {
  file_.Refresh();
  return Observe(SteadyNow()) || (MustStore() && SteadyNow() >= next_store_);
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
  has_unstored_ = true;  // Observe may not have checked every address yet
  Store();
}

bool StaleProber::Observe(Instant now) {
  const ClusterStateRef before = std::exchange(state_, node_.State());
  // In this order, a host that has just returned is in at least one of the two.
  if (!awaited_.empty()) awaited_ = roster_.Awaited();
  view_ = node_.View();
  const MemberCounts counts = counts_;
  CountMembers();
  const bool was_alone = std::exchange(is_alone_, IsAlone());
  const size_t restored = restored_.size();
  DropRestored(*state_, now);
  const std::set<std::string> known_dead = std::exchange(known_dead_, ListKnownDead());
  // The roster can learn that such a member has left, without any change of the view or the state.
  const auto is_listed = [&](const StoredInstance& one) {
    return IsListedDead(one.instance.member, now);
  };
  const auto listed = std::exchange(listed_dead_, std::ranges::count_if(restored_, is_listed));
  must_update_ |= listed != listed_dead_;
  const bool has_reached = reached_.Advance(*view_);
  has_unstored_ |= has_reached;
  must_update_ |= known_dead != known_dead_ || has_reached;
  // A live member's new address can decide about a lost instance at the old one.
  const bool have_members_changed =
      counts.alive != counts_.alive || counts.dead != counts_.dead ||
      (view_->set_hash != updated_set_hash_ && now >= updated_ + kUnprobedUpdatePause);
  must_update_ |= before == nullptr || before->services_revision() != state_->services_revision() ||
                  was_alone != is_alone_ || restored != restored_.size() || now >= next_update_ ||
                  (has_unconfirmed_ && have_members_changed);
  return must_update_;
}

void StaleProber::CountMembers() {
  if (counted_.IsAt(*view_)) return;
  counted_.Advance(*view_);
  const std::vector<const MemberInfo*> others = NotAliveIn(*view_);
  const auto count = [&others](MemberState state) {
    return static_cast<size_t>(std::ranges::count(others, state, &MemberInfo::state));
  };
  counts_ = {view_->members.size() - others.size(), count(MemberState::kSuspect),
             count(MemberState::kDead)};
}

void StaleProber::Update(Instant now) {
  must_update_ = false;
  updated_ = now;
  // The file says which addresses the members have signed.
  has_unstored_ |= std::exchange(updated_set_hash_, view_->set_hash) != view_->set_hash;
  const bool was_evicted = std::exchange(is_evicted_, options_.is_evicted());
  has_unstored_ |= was_evicted != is_evicted_;
  FollowDocuments();
  const std::vector<StoredInstance> lost_before = std::exchange(lost_, ListLostInstances());
  ForgetPassesOfLiveMembers();

  const bool awaits_contact = !state_->ready() && now < started_ + kFirstContactTime;
  if (std::exchange(was_cut_off_, is_alone_ && !awaits_contact))
    cut_off_until_ = now + kStaleRejoinTime;
  const StalePolicy::Input input = PolicyInput();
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
  has_unconfirmed_ = HasUnconfirmed(input);
  is_cut_off_ending_ = stale.is_cut_off != is_alone_;
  next_update_ = NextUpdate(!selected.empty() || input.reach != StalePolicy::Reach::kMoreThanHalf);
  SetFlagsToStore();
  has_unstored_ |= lost_ != lost_before;
  if (stale != *node_.State()->stale()) NodeInternals(node_).SetStale(std::move(stale));
}

StalePolicy::Input StaleProber::PolicyInput() {
  const bool has_lost = std::ranges::any_of(lost_, IsLostInstance);
  StalePolicy::Input input{.now = updated_,
                           .accepts = probes_.accepts(),
                           .is_cut_off = is_alone_ || (has_lost && updated_ < cut_off_until_),
                           .is_ready = state_->ready()};
  std::set<Endpoint> addresses;
  for (const StoredInstance& one : lost_) {
    if (!MayBeStale(one.instance)) continue;
    input.instances.push_back(one.instance);
    if (has_lost) addresses.insert({one.instance.endpoint.ip, 0});
  }
  for (const StoredInstance& one : lost_) {
    const MemberInfo* owner = IsLostInstance(one) ? view_->Find(one.instance.member) : nullptr;
    if (owner != nullptr && owner->state == MemberState::kAlive) input.returned.insert(owner->name);
  }
  if (HasUnconfirmed(input)) input.reach = CountReach();
  input.live_hosts = address_owners_.Find(std::move(addresses), *view_);
  return input;
}

bool StaleProber::HasUnconfirmed(const StalePolicy::Input& input) const {
  return std::ranges::any_of(input.instances, [this](const ServiceInstance& one) {
    return one.served || policy_.IsRecent(one);
  });
}

// A lost instance that live ones cover changes only when it expires.
Instant StaleProber::NextUpdate(bool may_need_lost) const {
  if (probes_.has_targets()) return updated_ + kStaleUpdatePause;
  if (may_need_lost || is_cut_off_ending_) return updated_ + kUnprobedUpdatePause;
  return policy_.NextExpiry();
}

void StaleProber::DropRestored(const ClusterState& state, Instant now) {
  if (restored_.empty()) return;
  const auto is_obsolete = [&](const ServiceInstance& one) {
    if (ClusterStateInternals::FindDocument(state, one.member) != nullptr ||
        IsRemoved(one.member)) {
      return true;
    }
    const MemberInfo* owner = view_->Find(one.member);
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
  };
  const size_t dropped = std::erase_if(restored_, [&](const StoredInstance& stored) {
    if (!is_obsolete(stored.instance)) return false;
    dropped_members_.insert(stored.instance.member);
    return true;
  });
  if (dropped > 0) restored_.shrink_to_fit();
}

void StaleProber::FollowDocuments() {
  const bool is_current = state_->stale()->known_dead == known_dead_;
  std::set<std::string> changed = std::exchange(dropped_members_, {});
  changed.insert_range(tracker_.Follow(
      is_current ? state_ : state_->WithStale({.known_dead = known_dead_}), policy_));
  for (const std::string& member : changed) WatchAddressesOf(member);
  has_unstored_ |= !changed.empty();
}

std::vector<StoredInstance> StaleProber::ListLostInstances() {
  std::vector<StoredInstance> lost = restored_;
  std::set<std::string> members = tracker_.lost_members();
  for (const std::string& member : members) {
    for (const auto& one : ClusterStateInternals::InstancesOf(tracker_.state(), member)) {
      if (IsOfRemovedMember(*one)) continue;
      lost.push_back({.instance = *one, .is_signed = HasSignedAddress(*view_, *one)});
    }
  }
  members.insert_range(std::views::transform(restored_, MemberOfStored));
  for (const std::string& member : members) WatchAddressesOf(member);
  return lost;
}

void StaleProber::WatchAddressesOf(const std::string& member) {
  std::set<Endpoint> addresses;
  const auto add = [&addresses](const ServiceInstance& one) {
    if (NeedsOwnProbe(one.service.check)) addresses.insert({one.endpoint.ip, 0});
  };
  for (const auto& one : std::ranges::equal_range(restored_, member, {}, MemberOfStored)) {
    add(one.instance);
  }
  for (const auto& one : ClusterStateInternals::InstancesOf(tracker_.state(), member)) {
    if (!IsOfRemovedMember(*one)) add(*one);
  }
  reached_.Watch(member, addresses, *view_);
}

// A live member can change its check.
void StaleProber::ForgetPassesOfLiveMembers() {
  if (passed_.empty()) return;
  auto before = std::exchange(passed_, {});
  for (const StoredInstance& one : lost_) {
    if (one.instance.member_state == MemberState::kAlive) continue;
    passed_.insert(before.extract({one.instance.member, one.instance.service.id}));
  }
}

bool StaleProber::IsReached(const ServiceInstance& instance) const {
  return NeedsOwnProbe(instance.service.check) &&
         reached_.IsReached(MemberAddressOf(instance), *view_);
}

// A suspicion of a later boot is newer than the roster's status.
std::set<std::string> StaleProber::ListKnownDead() const {
  std::set<std::string> dead;
  for (const auto& [name, dead_ms] : roster_.DeadBeforeStart()) {
    const MemberInfo* member = view_->Find(name);
    const auto status = member != nullptr ? roster_.StatusOf(name) : std::nullopt;
    if (!status || member->incarnation.boot_number() <= status->boot) dead.insert(name);
  }
  return dead;
}

StaleSet StaleProber::Probe(const std::vector<ServiceInstance>& selected, bool awaits_contact) {
  std::set<std::pair<std::string, Endpoint>> allowed;
  for (const StoredInstance& one : lost_) {
    if (one.is_signed && !selected.empty())
      allowed.emplace(one.instance.member, one.instance.endpoint);
  }
  StaleSet stale;
  std::vector<BackendProbes::Target> targets;
  for (const ServiceInstance& one : selected) {
    const MemberInfo* owner = view_->Find(one.member);
    const bool is_expected = owner != nullptr ? owner->state == MemberState::kAlive
                                              : std::ranges::binary_search(awaited_, one.member);
    const bool is_probed =
        allowed.contains({one.member, one.endpoint}) && !(awaits_contact && is_expected);
    BackendProbes::Target target{one.endpoint, one.service.check,
                                 passed_.contains({one.member, one.service.id})};
    // A member can sign any address, so that alone must not direct this node's requests.
    if (NeedsOwnProbe(target.check) && !IsReached(one)) target.check = {};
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

void StaleProber::SetFlagsToStore() {
  for (StoredInstance& one : lost_) {
    one.is_recent = policy_.IsRecent(one.instance);
    one.is_reached = IsReached(one.instance);
    one.has_passed = passed_.contains({one.instance.member, one.instance.service.id});
  }
}

bool StaleProber::MustStore() const { return has_unstored_ && tracker_.state().ready(); }

void StaleProber::Store() {
  if (!MustStore()) return;
  has_unstored_ = false;
  const MemberInfo* self = SelfIn(*view_);
  LastServedContent content;
  const auto add = [&](const StoredInstance& one) {
    if (self == nullptr || one.instance.member != self->name) content.Add(one);
  };
  for (const StoredInstance& one : lost_) add(one);
  for (const StateDocument* document : tracker_.state().Documents()) {
    for (const auto& one : LiveInstancesOf(tracker_.state(), document->member)) {
      add({*one, one->served && MayBeStale(*one), HasSignedAddress(*view_, *one), IsReached(*one)});
    }
  }
  if (content.size() > 0) next_store_ = updated_ + LastServedFile::PauseAfter(content.size());
  file_.Save(content);
}

bool StaleProber::IsAlone() const {
  if (view_->standing.isolated) return true;
  if (counts_.alive > 1) return false;
  // After a restart, the member table does not list the hosts that this node cannot reach.
  return counts_.suspect + counts_.dead > 0 || !awaited_.empty() ||
         !roster_.DeadBeforeStart().empty();
}

// Dead ephemeral hosts do not count, because scaling in produces them.
StalePolicy::Reach StaleProber::CountReach() const {
  size_t suspect = counts_.suspect;
  for (const std::string& name : awaited_) suspect += view_->Find(name) == nullptr ? 1U : 0U;
  if (view_->standing.isolated || IsProtocolMinority(*view_) || (is_alone_ && suspect == 0)) {
    return StalePolicy::Reach::kHalfOrLess;
  }
  std::set<std::string> dead;
  for (const MemberInfo* member : NotAliveIn(*view_)) {
    if (member->state == MemberState::kDead) dead.insert(member->name);
  }
  for (const auto& [name, dead_ms] : roster_.DeadBeforeStart()) dead.insert(name);
  // The census lists every host, and can only lower the number of the dead.
  const StalePolicy::Reach at_least = StalePolicy::ReachOf(counts_.alive, suspect, dead.size());
  if (at_least == StalePolicy::Reach::kMoreThanHalf) return at_least;
  const Roster::CensusRef census = roster_.Get();
  std::erase_if(dead, [&](const std::string& name) {
    return census->gone.contains(name) || census->ephemeral.contains(name) ||
           !IsListedDead(name, updated_);
  });
  return StalePolicy::ReachOf(counts_.alive, suspect, dead.size());
}

// Whether the host is evicted or forgotten, or has left.
bool StaleProber::IsRemoved(const std::string& member) const {
  const MemberInfo* owner = view_->Find(member);
  const std::optional<HostStatus> status = roster_.StatusOf(member);
  return (owner != nullptr && owner->state > MemberState::kDead) ||
         (status && status->kind >= HostStatus::kLeft) || IsRevoked(roster_.FateOf(member));
}

bool StaleProber::IsOfRemovedMember(const ServiceInstance& instance) const {
  return instance.member_state > MemberState::kDead ||
         (instance.member_state != MemberState::kAlive && IsRemoved(instance.member));
}

// A suspect or awaited host counts too, so that its scrape targets have no gap before its death.
bool StaleProber::IsListedDead(const std::string& member, Instant now) const {
  if (const MemberInfo* owner = view_->Find(member)) {
    return owner->state != MemberState::kAlive && now < owner->since + options_.show_dead;
  }
  const std::optional<HostStatus> status = roster_.StatusOf(member);
  if (status && std::ranges::binary_search(awaited_, member)) return true;
  return status && status->kind == HostStatus::kDead &&
         status->dead_ms < options_.show_dead.millis();
}

bool StaleProber::MayBeStale(const ServiceInstance& instance) const {
  if (is_evicted_) return false;
  return std::ranges::none_of(options_.never_stale, [&instance](const std::string& name) {
    return name == "*" || absl::EqualsIgnoreCase(name, instance.service.name);
  });
}

}  // namespace sotto
