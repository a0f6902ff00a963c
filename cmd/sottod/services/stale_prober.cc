#include "cmd/sottod/services/stale_prober.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "cmd/sottod/services/probe.h"
#include "store/agent/agent.h"
#include "store/agent/agent_admin.h"

namespace sotto {
namespace {

constexpr std::chrono::seconds kStaleProbePause{2};
// The first members can be declared dead before the node notices that it is cut off.
constexpr std::chrono::seconds kStaleLookBack{60};
// After the first contact, the other members return one by one.
constexpr std::chrono::seconds kStaleRejoinTime{10};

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
      addresses.emplace(member.name, Endpoint{address.ip, 0});
    }
  }
  return addresses;
}

}  // namespace

StaleProber::StaleProber(Agent& agent, std::vector<std::string> excluded,
                         std::function<void()> on_change)
    : agent_(agent),
      node_(agent.node()),
      excluded_(std::move(excluded)),
      on_change_(std::move(on_change)) {}

void StaleProber::Update() {
  const Clock::time_point now = Clock::now();
  const bool is_cut_off = HasLostCluster(agent_);
  if (std::exchange(was_cut_off_, is_cut_off)) probe_until_ = now + kStaleRejoinTime;
  const ClusterStateRef state = node_.State();
  bool misses_member = false;
  {
    const std::lock_guard lock(mutex_);
    if (!is_cut_off && now >= probe_until_) {
      std::erase_if(last_visible_,
                    [now](const auto& entry) { return now - entry.second > kStaleLookBack; });
    }
    for (const StateDocument* document : state->Documents()) {
      if (document->is_self) continue;
      if (document->visible) last_visible_[document->member] = now;
      if (document->member_state == MemberState::kLeft) last_visible_.erase(document->member);
      misses_member |= !document->visible && last_visible_.contains(document->member);
    }
  }
  if (!is_cut_off && (!misses_member || now >= probe_until_)) {
    thread_.reset();
    Publish(nullptr);
  } else if (thread_ == nullptr || !thread_->started()) {
    if (Current() == nullptr) Publish(std::make_shared<const StaleSet>());
    if (Candidates().empty()) return;
    thread_ =
        std::make_unique<CheckThread>([this](const CheckThread& thread) { return Probe(thread); });
  }
}

StaleSetRef StaleProber::Current() const {
  const std::lock_guard lock(mutex_);
  return current_;
}

// Includes the instances of suspect members, so that the result is known before they time out.
StaleSet StaleProber::Candidates() const {
  const ClusterStateRef state = node_.State();
  const auto instances = state->Instances("", InstanceFilter::kAll);
  if (!instances.ok() || std::ranges::count(excluded_, "*") > 0) return {};
  const auto signed_addresses = SignedAddresses(*node_.View());
  StaleSet candidates;
  const std::lock_guard lock(mutex_);
  for (const ServiceInstance& instance : *instances) {
    if (last_visible_.contains(instance.member) &&
        instance.service.status == ServiceStatus::kPassing &&
        signed_addresses.contains({instance.member, Endpoint{instance.endpoint.ip, 0}}) &&
        std::ranges::none_of(excluded_, [&instance](const std::string& name) {
          return absl::EqualsIgnoreCase(name, instance.service.name);
        })) {
      candidates.emplace(instance.member, instance.service.name, instance.endpoint);
    }
  }
  return candidates;
}

StaleProber::Clock::time_point StaleProber::Probe(const CheckThread& thread) {
  StaleSet instances = Candidates();
  std::set<Endpoint> targets;
  for (const auto& instance : instances) targets.insert(std::get<Endpoint>(instance));
  const std::set<Endpoint> accepting = AcceptingEndpoints(targets, thread.stop_signal());
  std::erase_if(instances, [&accepting](const auto& instance) {
    return !accepting.contains(std::get<Endpoint>(instance));
  });
  if (!thread.is_stopped()) Publish(std::make_shared<const StaleSet>(std::move(instances)));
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
