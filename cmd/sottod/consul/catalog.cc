#include "cmd/sottod/consul/catalog.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "gossip/base/endpoint_text.h"

namespace sotto::consul {
namespace {

std::map<std::string, CatalogNode> MembersOf(const NodeView& view) {
  std::map<std::string, CatalogNode> nodes;
  for (const MemberInfo& member : view.members) {
    if (member.state > MemberState::kDead || member.claims->addresses.empty()) continue;
    nodes[member.name] = {.name = member.name,
                          .address = IpText(member.claims->addresses.front()),
                          .meta = member.claims->tags,
                          .passing = member.state != MemberState::kDead};
  }
  return nodes;
}

}  // namespace

void Catalog::Update(const ClusterState& state, const std::shared_ptr<const NodeView>& view) {
  bool inputs_changed = state.services_revision() != services_revision_ || state.stale() != stale_;
  if (std::exchange(view_, view) != view) {
    std::map<std::string, CatalogNode> members = MembersOf(*view);
    inputs_changed |= members != members_;
    members_ = std::move(members);
  }
  if (!inputs_changed) return;
  auto instances = state.Instances("", InstanceFilter::kAll);
  if (!instances.ok()) return;
  const bool was_cut_off = stale_->is_cut_off;
  services_revision_ = state.services_revision();
  stale_ = state.stale();

  // The view and the state are published separately. The state decides about instances, as in DNS.
  std::erase_if(*instances, [](const auto& one) { return one.member_state > MemberState::kDead; });
  std::map<std::string, CatalogNode> nodes = members_;
  for (const ServiceInstance& instance : *instances) {
    CatalogNode& node = nodes[instance.member];
    if (node.name.empty()) node = {.name = instance.member, .address = instance.service.address};
    node.passing |= instance.served;
  }
  std::map<std::string, CatalogService> services;
  for (const ServiceInstance& instance : *instances) {
    services[absl::AsciiStrToLower(instance.service.name)].instances.push_back(
        {nodes[instance.member], instance.service, instance.member_state, instance.served,
         instance.stale, instance.fallback, instance.unchecked});
  }
  if (nodes != nodes_) ++index_;
  nodes_ = std::move(nodes);
  ReplaceServices(std::move(services), was_cut_off != stale_->is_cut_off);
}

void Catalog::ReplaceServices(std::map<std::string, CatalogService> services, bool all_changed) {
  const uint64_t next = index_ + 1;
  for (auto& [name, service] : services) {
    service.is_partial = IsPartial(name);
    const auto before = services_.find(name);
    if (!all_changed && before != services_.end() &&
        before->second.is_partial == service.is_partial &&
        before->second.instances == service.instances) {
      service.index = before->second.index;
    } else {
      service.index = index_ = next;
    }
  }
  const auto is_gone = [&services](const auto& entry) { return !services.contains(entry.first); };
  if (all_changed || std::ranges::any_of(services_, is_gone)) absent_index_ = index_ = next;
  services_ = std::move(services);
}

uint64_t Catalog::IndexOf(const std::string& service) const {
  const auto found = services_.find(service);
  return found == services_.end() ? absent_index_ : found->second.index;
}

}  // namespace sotto::consul
