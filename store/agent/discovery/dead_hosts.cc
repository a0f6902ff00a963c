#include "store/agent/discovery/dead_hosts.h"

#include <algorithm>
#include <chrono>
#include <map>
#include <memory>
#include <utility>

#include "gossip/base/clock.h"
#include "gossip/protocol/event.h"

namespace sotto {
namespace {

// The body is the host's name.
constexpr char kForgetTopic[] = "forget";

}  // namespace

DeadHosts::DeadHosts(KeyContext* keys, const std::vector<KnownPeer>& peers) : keys_(*keys) {
  for (const auto& [name, absent_ms] : keys_.roster.DeadBeforeStart()) {
    auto claims = std::make_shared<AliveClaims>();
    const auto peer = std::ranges::find(peers, name, &KnownPeer::name);
    if (peer != peers.end()) claims->addresses = peer->addresses;
    MemberInfo& member = at_start_.emplace_back();
    member.name = name;
    member.state = MemberState::kDead;
    member.since = Instant::FromNanos(SteadyNanos() - Duration::Millis(absent_ms).nanos());
    member.claims = std::move(claims);
  }
}

std::vector<MemberInfo> DeadHosts::List() const {
  if (at_start_.empty()) return {};
  const std::map<std::string, int64_t> dead = keys_.roster.DeadBeforeStart();
  std::vector<MemberInfo> members;
  for (const MemberInfo& member : at_start_) {
    if (dead.contains(member.name)) members.push_back(member);
  }
  return members;
}

void DeadHosts::OnEvent(const Event& event) {
  // To a restarted node, a host that returns is a new member.
  const bool is_back = event.kind == EventKind::kReturned ||
                       (event.kind == EventKind::kJoined &&
                        std::ranges::binary_search(at_start_, event.member, {}, &MemberInfo::name));
  if (is_back || event.kind == EventKind::kDied || event.kind == EventKind::kForgotten) {
    keys_.host.Wake(KeyWake::kHint);
  }
}

std::optional<Event> DeadHosts::WithoutRepeats(Event event, const NodeView& view) {
  if (!std::ranges::binary_search(at_start_, event.member, {}, &MemberInfo::name)) return event;
  const auto member = std::ranges::find(view.members, event.member, &MemberInfo::name);
  const MemberState state = member == view.members.end() ? MemberState::kForgotten : member->state;
  if (event.kind == EventKind::kJoined && state == MemberState::kSuspect)
    repeated_.insert(event.member);
  if (!repeated_.contains(event.member)) return event;
  if (state != MemberState::kSuspect) repeated_.erase(event.member);
  if (state == MemberState::kSuspect || state == MemberState::kDead) return std::nullopt;
  if (state == MemberState::kAlive) event.kind = EventKind::kReturned;
  return event;
}

void DeadHosts::Serve(Node* node, AgentQueries* queries) {
  queries->Register(kForgetTopic, [this, node](const std::string&, const std::string& name) {
    Forget(*node, name);
    return std::string();
  });
}

void DeadHosts::Forget(Node& node, const std::string& name) {
  const std::shared_ptr<const NodeView> view = node.View();
  const auto member = std::ranges::find(view->members, name, &MemberInfo::name);
  if (member == view->members.end()) {
    // The key thread saves the roster, so a hung disk does not block the node's callbacks.
    if (keys_.roster.Forget(name)) keys_.host.Wake(KeyWake::kNow);
  } else if (member->state == MemberState::kDead) {
    node.Forget(name).IgnoreError();  // the table may have dropped the host meanwhile
  }
}

absl::Status AnnounceForgotten(Node& node, std::string_view name) {
  return AskAgents(node, kForgetTopic, name, {}, std::chrono::seconds(1)).status();
}

}  // namespace sotto
