#include "cmd/sottod/consul/catalog.h"

#include <algorithm>
#include <optional>
#include <ranges>
#include <utility>

#include "gossip/state/cluster_state_internals.h"
#include "sotto/endpoint_text.h"

namespace sotto::consul {
namespace {

std::optional<CatalogNode> ListedNode(const NodeView& view, const std::string& name) {
  const MemberInfo* member = view.Find(name);
  if (member == nullptr || member->state > MemberState::kDead) return std::nullopt;
  if (member->claims->addresses.empty()) return std::nullopt;
  return CatalogNode{.name = name,
                     .address = IpText(member->claims->addresses.front()),
                     .meta = member->claims->tags,
                     .passing = member->state != MemberState::kDead};
}

// Each node has only its name. The view and the state are published separately, and the state
// decides about instances, as in DNS.
std::vector<CatalogInstance> CatalogInstancesOf(const ClusterState& state,
                                                const std::string& service) {
  std::vector<CatalogInstance> instances;
  for (ServiceInstance& one : ClusterStateInternals::InstancesIgnoringCase(state, service)) {
    if (one.member_state > MemberState::kDead) continue;
    instances.push_back({{.name = std::move(one.member)},
                         std::move(one.service),
                         one.member_state,
                         one.served,
                         one.stale,
                         one.fallback,
                         one.unchecked});
  }
  return instances;
}

}  // namespace

ServiceSummary Summarize(const std::vector<CatalogInstance>& instances) {
  ServiceSummary summary;
  for (const CatalogInstance& one : instances) {
    summary.name = std::max(summary.name, one.service.name);
    summary.tags.insert(one.service.tags.begin(), one.service.tags.end());
  }
  return summary;
}

void Catalog::Update(ClusterStateRef state, const std::shared_ptr<const NodeView>& view) {
  const ClusterStateRef before = std::exchange(state_, std::move(state));
  std::set<std::string> members;
  ReadView(view, &members);
  std::map<std::string, std::vector<CatalogInstance>> services;
  for (const std::string& name : ClusterStateInternals::ChangedServices(*before, *state_)) {
    services[name] = CatalogInstancesOf(*state_, name);
    ReadPresences(name, services[name], &members);
  }

  const uint64_t next = index_ + 1;
  for (const std::string& member : members) {
    if (!UpdateNode(member)) continue;
    index_ = next;
    const auto hosted = presences_.find(member);
    if (hosted == presences_.end()) continue;
    for (const auto& [name, presence] : hosted->second) {
      if (!services.contains(name)) services[name] = services_.at(name).instances;
    }
  }
  for (auto& [name, instances] : services) {
    if (UpdateService(name, std::move(instances), next)) index_ = next;
  }

  if (before->stale()->is_cut_off == state_->stale()->is_cut_off) return;
  absent_index_ = index_ = next;
  for (auto& [name, service] : services_) {
    service.is_partial = IsPartial(name);
    service.index = next;
  }
}

void Catalog::ReadView(const std::shared_ptr<const NodeView>& view,
                       std::set<std::string>* members) {
  if (std::exchange(view_, view) == view) return;
  members->insert_range(cursor_.NamesToVisit(*view, std::views::keys(nodes_)));
}

void Catalog::ReadPresences(const std::string& service,
                            const std::vector<CatalogInstance>& instances,
                            std::set<std::string>* members) {
  if (const auto before = services_.find(service); before != services_.end()) {
    for (const CatalogInstance& one : before->second.instances) {
      auto& hosted = presences_[one.node.name];
      hosted.erase(service);
      if (hosted.empty()) presences_.erase(one.node.name);
      members->insert(one.node.name);
    }
  }
  for (const CatalogInstance& one : instances) {
    auto& hosted = presences_[one.node.name];
    hosted.try_emplace(service, Presence{one.service.address}).first->second.is_served |=
        one.served;
    members->insert(one.node.name);
  }
}

bool Catalog::UpdateNode(const std::string& member) {
  std::optional<CatalogNode> node = ListedNode(*view_, member);
  if (const auto hosted = presences_.find(member); hosted != presences_.end()) {
    for (const auto& [service, presence] : hosted->second) {
      if (!node) node = CatalogNode{.name = member, .address = presence.address};
      node->passing |= presence.is_served;
    }
  }
  if (!node) return nodes_.erase(member) > 0;
  return std::exchange(nodes_[member], *node) != *node;
}

bool Catalog::UpdateService(const std::string& name, std::vector<CatalogInstance> instances,
                            uint64_t index) {
  if (instances.empty()) {
    if (services_.erase(name) == 0) return false;
    absent_index_ = index;
    return true;
  }
  for (CatalogInstance& one : instances) one.node = nodes_.at(one.node.name);
  CatalogService& service = services_[name];
  if (service.instances == instances && service.is_partial == IsPartial(name)) return false;
  service.summary = Summarize(instances);
  service.instances = std::move(instances);
  service.is_partial = IsPartial(name);
  service.index = index;
  return true;
}

uint64_t Catalog::IndexOf(const std::string& service) const {
  const auto found = services_.find(service);
  return found == services_.end() ? absent_index_ : found->second.index;
}

}  // namespace sotto::consul
