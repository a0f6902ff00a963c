#include "gossip/node/clock_sampler.h"

#include <algorithm>
#include <cstdlib>
#include <variant>

namespace sotto {
namespace {

constexpr int64_t kClockToleranceS = 30;  // a scheduled job's lock tolerates 35 s
constexpr size_t kClockSamplesMax = 5;
constexpr Duration kClockSampleInterval = Duration::Minutes(2);

template <typename Kind>
bool HasMessageOfKind(const Packet& packet) {
  return std::ranges::any_of(packet.messages,
                             [](const Message& one) { return std::holds_alternative<Kind>(one); });
}

}  // namespace

int64_t ClockSampler::Sample::SkewS(Now now) const {
  const int64_t skew_s =
      static_cast<int32_t>(now.clock - clock) - (now.steady - at.steady).seconds();
  return std::abs(skew_s) > kClockToleranceS ? skew_s : 0;
}

bool ClockSampler::NeedsSample(Now now, const std::string& member) const {
  if (samples_.empty() || now.steady - samples_.back().at.steady >= kClockSampleInterval)
    return true;
  // This runs for every ping. A step of this host's clock shows in any one sample.
  if (is_settled_ && samples_.back().SkewS(now) == 0) return false;
  const auto differs = [now](const Sample& sample) { return sample.SkewS(now) != 0; };
  const auto known = std::ranges::find(samples_, member, &Sample::member);
  if (known == samples_.end() ? samples_.size() < kClockSamplesMax : differs(*known)) return true;
  return 2 * std::ranges::count_if(samples_, differs) > std::ssize(samples_);
}

uint32_t ClockSampler::ClockFor(Now now, const std::string& to, const Packet& packet) {
  if (to == asked_by_ && HasMessageOfKind<Ack>(packet)) {
    asked_by_.clear();
    return now.clock;
  }
  return HasMessageOfKind<Ping>(packet) && NeedsSample(now, to) ? now.clock : 0;
}

void ClockSampler::Learn(Now now, const std::string& from, const Packet& packet, uint32_t clock) {
  const bool is_known =
      std::erase_if(samples_, [&](const Sample& one) { return one.member == from; }) > 0;
  if (HasMessageOfKind<Ping>(packet)) {
    asked_by_ = from;
    // Members with a wrong clock ask most often, and must not displace the others.
    if (!is_known) return;
  }
  if (samples_.size() == kClockSamplesMax) samples_.erase(samples_.begin());
  samples_.push_back({from, now, clock});
  is_settled_ =
      samples_.size() == kClockSamplesMax &&
      std::ranges::all_of(samples_, [now](const Sample& one) { return one.SkewS(now) == 0; });
}

int64_t ClockSampler::SkewS(Now now, const std::vector<MemberInfo>& members) const {
  std::vector<int64_t> skews;
  size_t compared = 0;
  for (const Sample& sample : samples_) {
    const auto member = std::ranges::lower_bound(members, sample.member, {}, &MemberInfo::name);
    if (member == members.end() || member->name != sample.member || !IsLiving(member->state))
      continue;
    ++compared;
    // After a suspend, all earlier samples seem to differ.
    if (sample.SkewS(sample.at) == 0) continue;
    if (const int64_t skew_s = sample.SkewS(now); skew_s != 0) skews.push_back(skew_s);
  }
  if (2 * skews.size() <= compared) return 0;
  // One sample cannot tell whose clock is wrong, so it counts only if no other is possible.
  if (compared == 1 && std::ranges::count(members, MemberState::kAlive, &MemberInfo::state) > 2)
    return 0;
  std::ranges::sort(skews);
  return skews[skews.size() / 2];
}

}  // namespace sotto
