// A small cluster whose services, members and probe results change at random, with a fixed seed.
#ifndef SOTTO_TESTS_CMD_SOTTOD_CHANGING_CATALOG_H_
#define SOTTO_TESTS_CMD_SOTTOD_CHANGING_CATALOG_H_

#include <cstddef>
#include <iterator>
#include <map>
#include <memory>
#include <random>
#include <ranges>
#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "gossip/node/view_changes.h"
#include "sotto/cluster_state.h"
#include "sotto/endpoint_text.h"
#include "sotto/node.h"

namespace sotto {

class ChangingCatalog {
 public:
  // Two differ only in case, and four are also labels of the DNS zone.
  static constexpr const char* kServices[] = {"web", "WEB", "db", "all", "addr", "node", "service"};

  const ClusterStateRef& state() const { return state_; }
  const std::shared_ptr<const NodeView>& view() const { return view_; }
  size_t Pick(size_t count) { return random_() % count; }

  void Change() {
    const std::string member = "n" + std::to_string(1 + Pick(4));
    const size_t kind = Pick(10);
    if (kind < 5) return ChangeDocument(member);
    if (kind < 7) return ChangeView(member);
    ChangeProbeResults(member);
  }

 private:
  static Endpoint AddressOf(const std::string& member) {
    return *ParseEndpoint("10.0.0." + member.substr(1) + ":80");
  }

  MemberState PickState() {
    constexpr MemberState kStates[] = {MemberState::kAlive, MemberState::kSuspect,
                                       MemberState::kDead, MemberState::kDead, MemberState::kLeft};
    return kStates[Pick(std::size(kStates))];
  }

  Service PickService() {
    Service service{.name = kServices[Pick(std::size(kServices))], .port = 80};
    service.id = service.name;
    if (Pick(2) == 0) service.tags = {"blue"};
    if (Pick(4) == 0) service.status = ServiceStatus::kDraining;
    return service;
  }

  void ChangeDocument(const std::string& member) {
    const StateDocument empty{
        .member = member, .entries = std::make_shared<StateEntries>(), .visible = true};
    StateDocument& document = documents_.try_emplace(member, empty).first->second;
    document.address = AddressOf(member);
    const size_t kind = Pick(12);
    if (kind < 3) {
      document.member_state = PickState();
      document.visible = document.member_state < MemberState::kDead && Pick(4) != 0;
    } else if (kind < 11) {
      const Service service = PickService();
      auto entries = std::make_shared<StateEntries>(*document.entries);
      entries->erase(ServiceKey(service.id));
      if (kind < 9) entries->emplace(ServiceKey(service.id), EncodeServiceRecord(service));
      document.entries = std::move(entries);
    } else {
      document.entries = nullptr;
    }
    state_ = state_->With({{member, document}}, true);
    if (document.entries == nullptr) documents_.erase(member);
  }

  // As on a real node, the view can disagree with the state.
  void ChangeView(const std::string& member) {
    // One name differs only in case, and one is below the member's name in DNS.
    const std::string names[] = {member, member, absl::AsciiStrToUpper(member), "x." + member};
    const std::string& name = names[Pick(std::size(names))];
    members_[name] = {
        .name = name,
        .state = PickState(),
        .claims = std::make_shared<AliveClaims>(AliveClaims{
            .addresses = {AddressOf(member)}, .tags = {{"rack", std::to_string(Pick(2))}}})};
    if (Pick(4) == 0) members_.erase(name);
    const auto view = std::make_shared<NodeView>();
    view->members.assign_range(std::views::values(members_));
    IndexView(Pick(10) == 0 ? nullptr : view_.get(), *view);  // null makes the readers scan
    view_ = view;
  }

  void ChangeProbeResults(const std::string& member) {
    StaleSet stale = *state_->stale();
    const auto toggle = [](auto& set, const auto& key) {
      if (set.erase(key) == 0) set.insert(key);
    };
    Service service = PickService();
    const std::tuple key(member, service.name, AddressOf(member));
    switch (Pick(8)) {
      case 0:
        toggle(stale.fallbacks, key);
        break;
      case 1:
        toggle(stale.unchecked, key);
        break;
      case 2:
        toggle(stale.unverified, absl::AsciiStrToLower(service.name));
        break;
      case 3:
        toggle(stale.known_dead, member);
        break;
      case 4:
        stale.is_cut_off = Pick(3) == 0;
        break;
      case 5:
        service.address = IpText(AddressOf(member));
        stale.restored = {{service, member, MemberState::kDead, AddressOf(member)}};
        break;
      default:
        toggle(stale.accepting, key);
    }
    state_ = state_->WithStale(std::move(stale));
  }

  std::mt19937 random_{1};
  std::map<std::string, StateDocument> documents_;
  std::map<std::string, MemberInfo> members_;
  ClusterStateRef state_ = ClusterState().With({}, true);
  std::shared_ptr<const NodeView> view_ = std::make_shared<const NodeView>();
};

}  // namespace sotto

#endif  // SOTTO_TESTS_CMD_SOTTOD_CHANGING_CATALOG_H_
