#include "store/agent/discovery/ephemeral_reaper.h"

#include <algorithm>
#include <chrono>
#include <memory>
#include <utility>

#include "gossip/base/clock.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/endpoint_text.h"
#include "gossip/node/contacts.h"
#include "gossip/protocol/event.h"
#include "store/certificates/ephemeral_members.h"
#include "store/enroll/group_tokens.h"
#include "store/enroll/name_reuse.h"

namespace sotto {
namespace {

constexpr int64_t kOthersWaitS = 30;
constexpr std::chrono::milliseconds kReaperViewTimeout{200};

bool HasStopped(const MemberInfo& member) {
  return member.state == MemberState::kDead || member.state == MemberState::kLeft;
}

}  // namespace

std::vector<std::string> DueToForget(const NodeView& view,
                                     const std::map<std::string, int64_t>& delays_s, Instant now,
                                     Instant cut_off_at) {
  const auto delay_of = [&](const MemberInfo& member) {
    const auto found = delays_s.find(member.name);
    return found == delays_s.end() ? 0 : found->second;
  };
  const auto self = std::ranges::find_if(view.members, &MemberInfo::is_self);
  if (self == view.members.end() || HasStopped(*self) || delay_of(*self) > 0) return {};
  if (MayBeCutOff(view, delays_s)) return {};
  const bool is_first = std::none_of(view.members.begin(), self, [&](const MemberInfo& member) {
    return IsLiving(member.state) && delay_of(member) == 0;
  });
  std::vector<std::string> names;
  for (const MemberInfo& member : view.members) {
    const int64_t delay_s = delay_of(member);
    if (delay_s == 0 || !HasStopped(member)) continue;
    const Instant since = std::max(member.since, cut_off_at);
    if (now - since < Duration::Seconds(delay_s + (is_first ? 0 : kOthersWaitS))) continue;
    names.push_back(member.name);
  }
  return names;
}

std::vector<std::string> DropGonePeers(const std::set<std::string>& gone, PeerBook* book) {
  std::vector<std::string> addresses;
  for (const KnownPeer& peer : book->Peers()) {
    if (!gone.contains(peer.name)) continue;
    if (addresses.size() < kHintsMax) addresses.push_back(ToString(peer.addresses.front()));
    book->Remove(peer.name);
  }
  return addresses;
}

EphemeralReaper::EphemeralReaper(Node* node, std::set<std::string> absent, Forget forget,
                                 LogSink log)
    : node_(node),
      started_ns_(SteadyNanos()),
      absent_(std::move(absent)),
      forget_(std::move(forget)),
      log_(std::move(log)) {}

std::vector<std::string> EphemeralReaper::Due() {
  const std::shared_ptr<const NodeView> view = node_->View();
  if (std::ranges::none_of(view->members, HasStopped) || !node_->IsResponsive(kReaperViewTimeout)) {
    return {};
  }
  const std::map<std::string, int64_t> delays_s = EphemeralDelays(*node_);
  if (MayBeCutOff(*view, delays_s)) cut_off_at_ns_ = SteadyNanos();
  return DueToForget(*view, delays_s, Instant::FromNanos(SteadyNanos()),
                     Instant::FromNanos(cut_off_at_ns_));
}

bool EphemeralReaper::AreAbsentDue() const {
  if (absent_.empty() || !node_->IsResponsive(kReaperViewTimeout)) return false;
  const int64_t delay_s = LongestEphemeralDelay(node_->Trust()->record());
  const int64_t waited_ns = SteadyNanos() - std::max<int64_t>(started_ns_, cut_off_at_ns_);
  return delay_s > 0 && waited_ns >= Duration::Seconds(delay_s).nanos();
}

void EphemeralReaper::Tick() {
  if (is_working_ || (Due().empty() && !AreAbsentDue())) return;
  is_working_ = true;
  if (!worker_.Post([this] { Work(); })) is_working_ = false;
}

void EphemeralReaper::Work() {
  for (const std::string& name : Due()) {
    // Forgetting writes to the database, and the member may have returned in the meantime.
    const std::shared_ptr<const NodeView> view = node_->View();
    const auto member = std::ranges::find(view->members, name, &MemberInfo::name);
    if (is_stopping_ || member == view->members.end() || !HasStopped(*member)) continue;
    Log(name, forget_(name));
  }
  if (AreAbsentDue()) ForgetAbsent();
  is_working_ = false;
}

void EphemeralReaper::ForgetAbsent() {
  std::map<std::string, int64_t> delays_s = EphemeralDelays(*node_);
  for (const std::string& name : std::exchange(absent_, {})) {
    const std::shared_ptr<const NodeView> view = node_->View();
    const auto self = std::ranges::find_if(view->members, &MemberInfo::is_self);
    if (is_stopping_ || self == view->members.end() || delays_s[self->name] > 0) return;
    if (std::ranges::find(view->members, name, &MemberInfo::name) != view->members.end()) continue;
    const absl::Status status = forget_(name);
    // It is unknown if it was forgotten before this start.
    if (ErrorCode(status) != "MEMBER_UNKNOWN") Log(name, status);
  }
}

void EphemeralReaper::Log(const std::string& name, const absl::Status& status) const {
  LogRecord record{
      status.ok() ? LogLevel::kInfo : LogLevel::kWarn, "ephemeral_forgotten", {{"member", name}}};
  if (!status.ok()) {
    record.fields.emplace_back("code", ErrorCode(status));
    record.fields.emplace_back("message", std::string(status.message()));
  }
  log_(record);
}

}  // namespace sotto
