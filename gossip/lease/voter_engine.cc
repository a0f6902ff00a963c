#include "gossip/lease/voter_engine.h"

#include <algorithm>
#include <set>
#include <utility>

#include "gossip/node/member_limits.h"
#include "gossip/protocol/lease/machine.h"
#include "gossip/wire/lease_codec.h"
#include "sotto/node.h"

namespace sotto {
namespace {

bool IsLive(const MemberInfo& member) {
  return member.state == MemberState::kAlive || member.state == MemberState::kSuspect;
}

// The member table may have dropped an evicted voter, so the result includes such voters too.
std::vector<lease::Peer> LeasePeersOf(const LeaseDriver::Host& host, const lease::VoterList& list) {
  const auto is_evicted = [&host](const std::string& name) {
    return host.is_name_evicted && host.is_name_evicted(name);
  };
  const std::shared_ptr<const NodeView> view = host.view();
  std::vector<std::string> unlisted = list.Names();
  std::vector<lease::Peer> peers;
  for (const MemberInfo& member : view->members) {
    std::erase(unlisted, member.name);
    if (member.name == host.name || !MaySupportLeases(member)) continue;
    const bool has_left = member.state == MemberState::kLeft;
    // A live member may be a successor whose admission this node has not processed yet.
    const bool is_down = has_left || member.state == MemberState::kDead;
    peers.push_back(
        {member.name, has_left,
         member.state == MemberState::kForgotten || (is_down && is_evicted(member.name)),
         IsLimitedMember(*view, member), IsLive(member)});
  }
  for (const std::string& name : unlisted) {
    if (is_evicted(name)) peers.push_back({.name = name, .is_forgotten = true});
  }
  return peers;
}

class VoterEngine final : public LeaseEngine {
 public:
  VoterEngine(LeaseDriver::Host host, lease::StoredState state)
      : host_(std::move(host)),
        machine_(
            host_.name, [this] { return LeasePeersOf(host_, machine_.list()); }, std::move(state),
            host_.seed, host_.now()) {
    if (host_.unix_ms) machine_.set_time_of_day(host_.unix_ms);
    machine_.set_round_trips([this](const std::string& name) {
      const std::shared_ptr<const NodeView> view = host_.view();
      const MemberInfo* member = view->Find(name);
      return member != nullptr ? member->round_trip : Duration();
    });
  }

  void Begin(Instant now, std::optional<GroupRule> own_rule, bool is_evicted) override {
    machine_.set_own_rule(std::move(own_rule));
    machine_.At(now).set_evicted(is_evicted);
    // Hints and ephemeral peers are not contacts. A node announces itself after it has tried them.
    const std::shared_ptr<const NodeView> view = host_.view();
    machine_.set_has_reached_cluster(HasReachedCluster(*view) && view->standing.announced);
  }
  void Acquire(uint64_t operation, const lease::Grant& wanted, Duration wait,
               uint32_t priority) override {
    machine_.holder().Acquire(operation, wanted.name, wanted.ttl, wait, priority, wanted.user);
  }
  void AcquireAndRenew(uint64_t operation, const std::string& name, Duration ttl) override {
    machine_.holder().AcquireAndRenew(operation, name, ttl);
  }
  void Renew(uint64_t operation, const lease::Grant& grant) override {
    machine_.holder().Renew(operation, grant);
  }
  void Release(uint64_t operation, const lease::Grant& grant) override {
    machine_.holder().Release(operation, grant);
  }
  void Drop(uint64_t operation) override { machine_.holder().Drop(operation); }
  void ListLeases(uint64_t operation) override { machine_.monitor().ListLeases(operation); }
  void OnStored(bool ok) override { machine_.OnStored(ok); }

  void ChangeVoters(uint64_t operation, const VoterChange& change) override {
    machine_.changer().Begin(
        operation, {change.voters, change.reset_token_floor, change.gone,
                    host_.ephemeral_members ? host_.ephemeral_members() : std::set<std::string>(),
                    change.allow_ephemeral});
  }

  void Receive(const std::string& from, const std::string& payload,
               const std::optional<GroupRule>& rule) override {
    const auto message = lease::DecodeMessage(payload);
    if (!message) return;
    if (rule) return machine_.OnLimitedMessage(from, *message, *rule);
    machine_.OnMessage(from, *message);
  }

  Output Run() override {
    lease::Machine::Output output = machine_.Run();
    for (const lease::Outgoing& send : output.sends) {
      host_.send(send.to, lease::EncodeMessage(send.message));
    }
    if (output.store) host_.store(*output.store);
    for (lease::Result& result : output.results) {
      result.is_cut_off = !machine_.list().exists() && !HasReachedCluster(*host_.view());
    }
    return {std::move(output.results), std::move(output.changes), output.wake};
  }

  Health health() override {
    const lease::Monitor& monitor = machine_.monitor();
    return {machine_.list(),      monitor.Statuses(),      monitor.IsListLost(),
            monitor.IsInvolved(), monitor.IsUnconfirmed(), monitor.HighUsage()};
  }

 private:
  const LeaseDriver::Host host_;
  lease::Machine machine_;
};

}  // namespace

std::unique_ptr<LeaseEngine> MakeVoterEngine(LeaseDriver::Host host, lease::StoredState state) {
  return std::make_unique<VoterEngine>(std::move(host), std::move(state));
}

bool MaySupportLeases(const MemberInfo& member) {
  return member.claims->addresses.empty() || (member.claims->capabilities & kCapabilityLeases) != 0;
}

bool HasReachedCluster(const NodeView& view) {
  return view.members.size() > 1 ||
         std::ranges::all_of(view.contacts, [](auto& c) { return c.is_self; });
}

}  // namespace sotto
