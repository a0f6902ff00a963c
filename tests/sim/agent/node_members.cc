// node.h: the member table and the view.
#include <algorithm>
#include <utility>

#include "gossip/node/view_changes.h"
#include "sotto/coded_error.h"
#include "tests/sim/agent/network.h"
#include "tests/sim/agent/node.h"

namespace sotto::agent_sim {

bool SimNode::SeesAlive(const Host& other) const {
  const auto member = members_.find(other.index);
  return member != members_.end() && member->second.state == MemberState::kAlive;
}

void SimNode::SeeAlive(const Host& other) {
  if (!Accepts(*other.node)) return;
  if (!SeesAlive(other) || members_[other.index].boot != other.boots) {
    return SetMember(other.index, {MemberState::kAlive, other.boots, world_.now_ms, world_.now_ms,
                                   other.node->certificate_, other.claims});
  }
  Member& member = members_[other.index];
  member.heard_ms = world_.now_ms;
  if (member.certificate == other.node->certificate_) return;
  member.certificate = other.node->certificate_;
  member.claims = std::make_shared<AliveClaims>(*member.claims);  // a renewal is a new Alive
  view_ = nullptr;
}

void SimNode::SetMember(size_t index, Member member) {
  const MemberState state = member.state;
  const bool is_new = members_.insert_or_assign(index, std::move(member)).second;
  if (state == MemberState::kLeft || state == MemberState::kForgotten) {
    world_.Release(world_.hosts[index]);
  }
  PublishView();
  if (state != MemberState::kAlive || !agent_) return;
  agent_->issuers->OnMemberAlive();
  if (is_new && !world_.shared_database) Wake(KeyWake::kHint);  // as KeyThread::Begin
}

void SimNode::SetState(const Host& other, MemberState state) {
  const auto row = members_.find(other.index);
  if (row == members_.end() || row->second.state == state) return;
  Member member = row->second;
  member.state = state;
  member.since_ms = world_.now_ms;
  SetMember(other.index, std::move(member));
}

void SimNode::SetCrowdMember(const std::string& name, CertificateRef certificate) {
  if (crowd_.insert_or_assign(name, std::move(certificate)).second) PublishView();
  if (view_ != nullptr) ++view_->set_hash.low;
}

void SimNode::PublishView() {
  view_ = nullptr;
  if (!agent_ || std::exchange(is_publishing_, true)) return;
  After(1, [](SimNode& self) {
    self.is_publishing_ = false;
    self.agent_->OnView(*self.View());
  });
}

std::map<std::string, Host*> SimNode::Listed() const {
  std::map<std::string, Host*> listed;
  for (const auto& [index, member] : members_) {
    listed[world_.hosts[index].name] = &world_.hosts[index];
  }
  listed[host_.name] = &host_;
  return listed;
}

std::shared_ptr<NodeView> SimNode::MakeView() const {
  auto view = std::make_shared<NodeView>();
  const Member own{MemberState::kAlive, host_.boots, started_ms_, 0, certificate_, host_.claims};
  int majority = 0;
  bool has_live_peer = false, has_silent_peer = false;
  const auto add = [&](const std::string& name, const Member& member, bool is_permanent) {
    MemberInfo& info = view->members.emplace_back();
    info.name = name;
    info.state = member.state;
    info.incarnation = Incarnation::Of(member.boot, 0);
    info.since = InstantAt(member.since_ms);
    info.claims = member.claims;
    info.is_self = name == host_.name;
    const bool is_live = IsLiving(member.state), is_dead = member.state == MemberState::kDead;
    if (is_permanent) majority += int{is_live} - int{is_dead};
    if (is_live) view->set_hash.low += PrefixOf(member.certificate->sha256());
    has_live_peer |= is_live && !info.is_self;
    has_silent_peer |= is_dead && member.certificate != nullptr;
  };
  for (const auto& [name, host] : Listed()) {
    add(name, host == &host_ ? own : members_.at(host->index), host->ephemeral_s == 0);
  }
  for (const auto& [name, used] : crowd_) add(name, own, true);
  if (!crowd_.empty()) std::ranges::sort(view->members, {}, &MemberInfo::name);
  view->leader = LeaderOf(view->members);
  view->standing.announced = true;
  view->standing.minority = majority < 0;
  view->standing.isolated = has_silent_peer && !has_live_peer;
  view->advertised = host_.claims->addresses;
  view->sealing_key = sealing();
  for (const ClusterKeyRef& key : ring_.keys()) view->keys.push_back(key->id());
  view->certificate_not_after_unix_s = valid_until_s_;
  for (const Host& other : world_.hosts) {
    if (std::ranges::count(contacts_, other.address()) == 0) continue;
    view->contacts.push_back({.address = other.address(),
                              .configured = true,
                              .answered = members_.contains(other.index)});
  }
  IndexView(last_view_.get(), *view);
  last_view_ = view;
  return view;
}

std::shared_ptr<const NodeView> SimNode::View() const {
  if (view_ == nullptr) view_ = MakeView();
  view_->record_status = writer_.status();
  view_->now = Now();
  return view_;
}

std::map<std::string, CertificateRef> SimNode::MemberCertificates() const {
  std::map<std::string, CertificateRef> certificates = crowd_;
  for (const auto& [index, member] : members_) {
    if (member.certificate) certificates[world_.hosts[index].name] = member.certificate;
  }
  certificates[host_.name] = certificate_;
  return certificates;
}

std::map<std::string, int64_t> SimNode::EphemeralDelaysOf(
    const std::vector<std::string>& names) const {
  std::map<std::string, int64_t> delays;
  for (const auto& [index, member] : members_) {
    const Host& host = world_.hosts[index];
    if (member.certificate) delays[host.name] = host.ephemeral_s;
  }
  delays[host_.name] = host_.ephemeral_s;
  std::erase_if(delays, [&](const auto& one) { return !std::ranges::contains(names, one.first); });
  return delays;
}

absl::Status SimNode::Forget(std::string_view name) {
  const Host* const host = Listed()[std::string(name)];
  if (host == nullptr) return CodedError(absl::StatusCode::kNotFound, "MEMBER_UNKNOWN", name);
  SetState(*host, MemberState::kForgotten);
  for (Host& other : world_.hosts) {
    if (!SeesAlive(other)) continue;
    // A live host would refute the statement.
    Gossip(*this, other, [host](SimNode& to) {
      if (!to.SeesAlive(*host)) to.SetState(*host, MemberState::kForgotten);
    });
  }
  return absl::OkStatus();
}

bool SimNode::Dials(const Host& other) const {
  if (world_.has_discovery) return true;
  const auto row = members_.find(other.index);
  if (row != members_.end()) return row->second.state == MemberState::kDead;
  return std::ranges::count(contacts_, other.address()) > 0;
}

void SimNode::NoteRejection(const Host& by) {
  // A starting node announces itself when its first contacts have answered or failed.
  if (world_.now_ms - started_ms_ < 100) PublishView();
  std::erase_if(refusals_, [&](const Refusal& refusal) { return refusal.peer == by.name; });
  refusals_.push_back({UnixMs(), "TLS_REFUSED_REVOKED", by.name, ""});
}

void SimNode::CheckRevocation(const std::string& member, const std::vector<Endpoint>& addresses) {
  for (const Host& other : world_.hosts) {
    if (other.name != member || !AreLinked(host_, other)) continue;
    if (other.claims->addresses != addresses || !Accepts(*other.node)) continue;
    if (other.node->Refuses(host_)) NoteRejection(other);
  }
}

absl::StatusOr<PingResult> SimNode::Ping(std::string_view member,
                                         std::chrono::milliseconds timeout) {
  const Host& other = *Listed().at(std::string(member));
  const bool is_lost = world_.is_lossy && world_.rng.Chance(1, 10);
  if (Hears(other, host_) && Hears(host_, other) && !is_lost) {
    return PingResult{Duration(), Duration()};
  }
  CheckRevocation(other.name, other.claims->addresses);
  Sleep(timeout);
  return PingResult();
}

}  // namespace sotto::agent_sim
