#include "cmd/sottod/services/stale_prober.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "cmd/agent/agent.h"
#include "cmd/agent/agent_admin.h"
#include "cmd/sottod/services/probe.h"

namespace sotto {
namespace {

constexpr std::chrono::seconds kStaleProbePause{2};
// The first members can be declared dead before the node notices that it is cut off.
constexpr std::chrono::seconds kStaleLookBack{60};
// After the first contact, the other members return one by one.
constexpr std::chrono::seconds kStaleRejoinTime{10};
// A normal start reaches a member within this time, and then probes nothing.
constexpr std::chrono::seconds kFirstContactTime{3};
constexpr std::chrono::seconds kStorePause{4};
constexpr std::chrono::seconds kStoreIdlePause{60};

bool HasLostCluster(Agent& agent) {
  const std::shared_ptr<const NodeView> view = agent.node().View();
  const auto count = [&view](MemberState state) {
    return std::count_if(view->members.begin(), view->members.end(),
                         [state](const MemberInfo& member) { return member.state == state; });
  };
  if (view->standing.isolated) return true;
  if (count(MemberState::kAlive) > 1) return false;
  // After a restart, the member table does not list the hosts that this node cannot reach.
  return count(MemberState::kSuspect) + count(MemberState::kDead) > 0 ||
         agent.admin().HasUnheardHosts();
}

// The IP addresses that each member has signed, with port 0.
std::set<std::pair<std::string, Endpoint>> SignedAddresses(const NodeView& view) {
  std::set<std::pair<std::string, Endpoint>> addresses;
  for (const MemberInfo& member : view.members) {
    for (const Endpoint& address : member.claims->addresses) {
      addresses.emplace_hint(addresses.end(), member.name, Endpoint{address.ip, 0});
    }
  }
  return addresses;
}

}  // namespace

StaleProber::StaleProber(Agent& agent, std::vector<std::string> excluded, bool was_alone,
                         std::function<void()> on_change)
    : agent_(agent),
      node_(agent.node()),
      excluded_(std::move(excluded)),
      was_alone_(was_alone),
      on_change_(std::move(on_change)),
      file_(agent.admin().config().node.state_dir),
      restored_(file_.Load()) {}

StaleProber::~StaleProber() {
  TrackMembers(Clock::now(), was_cut_off_);
  Store();
}

void StaleProber::Update() {
  const Clock::time_point now = Clock::now();
  const bool is_cut_off = HasLostCluster(agent_);
  if (std::exchange(was_cut_off_, is_cut_off)) probe_until_ = now + kStaleRejoinTime;
  const bool misses_member = TrackMembers(now, is_cut_off);
  const bool is_changed = node_.State()->services_revision() != stored_revision_;
  if (now >= stored_at_ + (is_changed ? kStorePause : kStoreIdlePause)) Store();
  if (!is_cut_off && (!misses_member || now >= probe_until_)) {
    thread_.reset();
    Publish(nullptr);
  } else if (thread_ == nullptr || !thread_->started()) {
    if (Current() == nullptr) Publish(std::make_shared<const StaleSet>());
    const bool awaits_contact = now < started_ + kFirstContactTime && !MayServeEarly();
    if (Candidates().empty() && (Restored().empty() || awaits_contact)) return;
    thread_ =
        std::make_unique<CheckThread>([this](const CheckThread& thread) { return Probe(thread); });
  }
}

bool StaleProber::TrackMembers(Clock::time_point now, bool is_cut_off) {
  const ClusterStateRef state = node_.State();
  const std::lock_guard lock(mutex_);
  if (!is_cut_off && now >= probe_until_) {
    std::erase_if(last_visible_,
                  [now](const auto& entry) { return now - entry.second > kStaleLookBack; });
  }
  if (!is_cut_off && (now >= probe_until_ || thread_ == nullptr)) restored_.clear();
  bool misses_member = false;
  auto next = last_visible_.begin();  // a hint, because the documents are sorted too
  for (const StateDocument* document : state->Documents()) {
    std::erase_if(restored_,
                  [document](const auto& one) { return one.member == document->member; });
    if (document->is_self) continue;
    if (document->visible) {
      next = std::next(last_visible_.insert_or_assign(next, document->member, now));
    }
    if (document->member_state == MemberState::kLeft) {
      last_visible_.erase(document->member);
      next = last_visible_.end();
    }
    misses_member |= !document->visible && last_visible_.contains(document->member);
  }
  return misses_member || !restored_.empty();
}

void StaleProber::Store() {
  const ClusterStateRef state = node_.State();
  if (!state->ready()) return;
  stored_at_ = Clock::now();
  const uint64_t revision = state->services_revision();
  const bool is_repeated = std::exchange(stored_revision_, revision) == revision;
  if (is_repeated && is_list_final_) return file_.Refresh();
  std::vector<ServiceInstance> instances = Candidates();
  std::ranges::move(Restored(), std::back_inserter(instances));
  // TrackMembers may not have seen a new revision yet, and missing members expire without one.
  is_list_final_ = is_repeated && std::ranges::all_of(instances, &ServiceInstance::served);
  file_.Save(instances);
}

StaleSetRef StaleProber::Current() const {
  const std::lock_guard lock(mutex_);
  return current_;
}

ClusterStateRef StaleProber::State() const {
  const StaleSetRef stale = Current();
  const ClusterStateRef state = node_.State();
  const bool is_early = !state->ready() && stale != nullptr && stale->is_served_early;
  return is_early ? state->With({}, true) : state;
}

// A node announces itself after it has tried its contacts.
bool StaleProber::MayServeEarly() const {
  return was_alone_ && node_.View()->standing.announced && !node_.State()->ready();
}

bool StaleProber::MayBeStale(const ServiceInstance& instance) const {
  const auto excludes = [&instance](const std::string& name) {
    return name == "*" || absl::EqualsIgnoreCase(name, instance.service.name);
  };
  return instance.service.status == ServiceStatus::kPassing &&
         std::ranges::none_of(excluded_, excludes) && !agent_.admin().IsRemoved(instance.member);
}

// Includes the instances of suspect members, so that the result is known before they time out.
std::vector<ServiceInstance> StaleProber::Candidates() const {
  auto instances = node_.State()->Instances("", InstanceFilter::kAll);
  if (!instances.ok() || instances->empty()) return {};
  const auto signed_addresses = SignedAddresses(*node_.View());
  std::erase_if(*instances, [&](const ServiceInstance& instance) {
    return !MayBeStale(instance) ||
           !signed_addresses.contains({instance.member, Endpoint{instance.endpoint.ip, 0}});
  });
  const std::lock_guard lock(mutex_);
  std::erase_if(*instances,
                [this](const auto& one) { return !last_visible_.contains(one.member); });
  return *std::move(instances);
}

std::vector<ServiceInstance> StaleProber::Restored() const {
  std::unique_lock lock(mutex_);
  std::vector<ServiceInstance> instances = restored_;
  lock.unlock();
  std::erase_if(instances, [this](const auto& one) { return !MayBeStale(one); });
  return instances;
}

StaleProber::Clock::time_point StaleProber::Probe(const CheckThread& thread) {
  StaleSet result{.restored = Restored()};
  std::vector<ServiceInstance> instances = Candidates();
  instances.insert(instances.end(), result.restored.begin(), result.restored.end());
  std::set<Endpoint> targets;
  for (const ServiceInstance& instance : instances) targets.insert(instance.endpoint);
  const std::set<Endpoint> accepting = AcceptingEndpoints(targets, thread.stop_signal());
  for (const ServiceInstance& instance : instances) {
    if (!accepting.contains(instance.endpoint)) continue;
    result.accepting.emplace(instance.member, instance.service.name, instance.endpoint);
  }
  result.is_served_early = !result.accepting.empty() && MayServeEarly();
  if (!thread.is_stopped()) Publish(std::make_shared<const StaleSet>(std::move(result)));
  return Clock::now() + kStaleProbePause;
}

void StaleProber::Publish(StaleSetRef next) {
  {
    const std::lock_guard lock(mutex_);
    if (next == current_ || (next != nullptr && current_ != nullptr && *next == *current_)) return;
    current_ = std::move(next);
  }
  on_change_();
}

}  // namespace sotto
