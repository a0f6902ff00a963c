#include "gossip/agent/hosts/ephemeral_reaper.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "gossip/agent/enroll/group_tokens.h"
#include "gossip/agent/enroll/name_reuse.h"
#include "gossip/base/status_record.h"
#include "gossip/node/member_limits.h"
#include "gossip/node/view_changes.h"
#include "sotto/coded_error.h"
#include "sotto/event.h"

namespace sotto {
namespace {

constexpr int64_t kOthersWaitS = 30;

bool HasStopped(const MemberInfo& member) {
  return member.state == MemberState::kDead || member.state == MemberState::kLeft;
}

// False if DueToForget cannot return any of `stopped`. It needs no other member's certificate.
bool MayForgetOneOf(const std::vector<const MemberInfo*>& stopped, const std::string& self,
                    const AgentEnv& env) {
  std::vector<std::string> names{self};
  for (const MemberInfo* member : stopped) names.push_back(member->name);
  std::map<std::string, int64_t> delays_s = env.EphemeralDelaysOf(names);
  return delays_s[self] == 0 && std::ranges::any_of(stopped, [&](const MemberInfo* member) {
           const int64_t delay_s = delays_s[member->name];
           return delay_s > 0 && env.Now() - member->since >= Duration::Seconds(delay_s);
         });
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
  if (IsLimitedMember(view, *self) || MayBeCutOff(view, delays_s)) return {};
  const bool is_first = std::none_of(view.members.begin(), self, [&](const MemberInfo& member) {
    return IsLiving(member.state) && delay_of(member) == 0 && !IsLimitedMember(view, member);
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

EphemeralReaper::EphemeralReaper(AgentEnv* env, std::set<std::string> absent, Forget forget)
    : env_(*env), started_(env->Now()), forget_(std::move(forget)), absent_(std::move(absent)) {}

std::vector<std::string> EphemeralReaper::Due() {
  const std::shared_ptr<const NodeView> view = env_.View();
  std::vector<const MemberInfo*> stopped = NotAliveIn(*view);
  std::erase_if(stopped, [](const MemberInfo* member) { return !HasStopped(*member); });
  if (stopped.empty() || !env_.IsResponsive()) return {};
  const bool may_be_cut_off = view->standing.isolated || view->standing.minority;
  if (!may_be_cut_off && !MayForgetOneOf(stopped, OwnNameIn(*view), env_)) return {};
  const std::map<std::string, int64_t> delays_s = env_.EphemeralDelays();
  if (MayBeCutOff(*view, delays_s)) cut_off_at_ = env_.Now();
  return DueToForget(*view, delays_s, env_.Now(), cut_off_at_);
}

bool EphemeralReaper::AreAbsentDue() const {
  if (absent_.empty() || !env_.IsResponsive()) return false;
  const int64_t delay_s = LongestEphemeralDelay(env_.Trust()->record());
  return delay_s > 0 && env_.Now() - std::max(started_, cut_off_at_) >= Duration::Seconds(delay_s);
}

bool EphemeralReaper::Step() {
  if (due_.empty()) due_ = Due();
  if (!due_.empty()) {
    const std::string name = std::move(due_.back());
    due_.pop_back();
    const std::shared_ptr<const NodeView> view = env_.View();
    const MemberInfo* member = view->Find(name);
    if (member != nullptr && HasStopped(*member)) Log(name, forget_(name));
  }
  if (due_.empty() && AreAbsentDue()) ForgetOneAbsent();
  return !due_.empty() || AreAbsentDue();
}

void EphemeralReaper::ForgetOneAbsent() {
  const std::shared_ptr<const NodeView> view = env_.View();
  const auto self = std::ranges::find_if(view->members, &MemberInfo::is_self);
  if (self == view->members.end() || IsLimitedMember(*view, *self) ||
      env_.EphemeralDelaysOf({self->name})[self->name] > 0) {
    return absent_.clear();
  }
  const std::string name = absent_.extract(absent_.begin()).value();
  if (view->Find(name) != nullptr) return;
  const absl::Status status = forget_(name);
  // It is unknown if it was forgotten before this start.
  if (ErrorCode(status) != codes::kMemberUnknown) Log(name, status);
}

void EphemeralReaper::Log(const std::string& name, const absl::Status& status) const {
  env_.Log(status.ok()
               ? LogRecord{LogLevel::kInfo, "ephemeral_forgotten", {{"member", name}}}
               : StatusRecord(LogLevel::kWarn, "ephemeral_forgotten", status, {{"member", name}}));
}

}  // namespace sotto
