#include "gossip/protocol/detector/partition_scan.h"

#include <algorithm>
#include <span>
#include <utility>

#include "gossip/protocol/detector/relays.h"
#include "gossip/protocol/probe_times.h"
#include "gossip/protocol/reply_wait.h"

namespace sotto {
namespace {

// A pass pings each silent member once. It takes one probe timeout, in steps that limit the bursts.
constexpr size_t kStepsPerPass = 5;
constexpr size_t kScanSteps = 6 * kStepsPerPass;
// By this step, a node that is not alone has found a witness.
constexpr size_t kWitnessSearchSteps = 2 * kStepsPerPass;
constexpr size_t kRequestsPerStep = 10;
// Any witness could be a bridge to the other side, so the steps must suffice to ask each twice.
constexpr size_t kWitnessesMax = 100;
// Each ping may need a key agreement, and each verdict a refutation after the partition.
constexpr size_t kScanMembersMax = 2'048;
constexpr int kIntervalsBetweenScans = 15;
constexpr size_t kRecallsPerStep = 16;
// Marks an IndirectPing as an introduction.
constexpr uint64_t kIntroductionNonce = UINT64_MAX;
// Each pair costs two datagrams. On a larger side, each node introduces a random sample.
constexpr size_t kIntroducedMax = 16;

Duration ScanStepTime(const ProtocolOptions& options) {
  return options.probe_timeout / static_cast<int64_t>(kStepsPerPass);
}

// The wait after the search for witnesses. With any settings, the rest of the scan then lasts as
// long as the shortest suspicion.
Duration ScanDelay(const ProtocolOptions& options) {
  const Duration patience = std::max(SilentPatience(options), RefusedPatience(options));
  const auto steps = static_cast<int64_t>(kScanSteps - kWitnessSearchSteps);
  return std::max(options.outage_tolerance, patience - ScanStepTime(options) * steps);
}

}  // namespace

void PartitionScan::Consider() {
  const size_t others = members_.living().size();
  if (scan_ || ctx_.now < next_scan_ || !ctx_.options.quick_checks) return;
  if (others > kScanMembersMax || ctx_.options.indirect_probes == 0) return;
  next_scan_ = ctx_.now + ctx_.options.probe_interval * kIntervalsBetweenScans;
  cancelled_.reset();
  const Membership::Voters voters = members_.CountVoters();
  Scan scan{.started = ctx_.now,
            .relay_nonce = ctx_.nonce_rng.Next(),
            .sends_refused = ctx_.counters.sends_refused,
            .members = others + voters.known - voters.living};
  for (const MemberEntry* member : members_.PickLiving(others, nullptr)) {
    scan.silent.push_back({member->number, member->alive->incarnation});
  }
  scan_ = std::move(scan);
  ctx_.Arm(TimerKind::kScan, ctx_.now);
}

void PartitionScan::Cancel() {
  scan_.reset();
  ctx_.Cancel(TimerKind::kScan);
}

void PartitionScan::CancelForPath() {
  if (!scan_->is_retry) cancelled_ = std::move(scan_);
  Cancel();
}

void PartitionScan::Retry() {
  std::set<uint32_t> introduced = std::exchange(cancelled_->reached_by_others, {});
  next_scan_ = ctx_.now;
  Consider();
  if (!scan_) return;
  scan_->reached_by_others = std::move(introduced);
  scan_->is_retry = true;
}

void PartitionScan::OnAck(uint64_t nonce) {
  if (scan_ && nonce == scan_->relay_nonce) CancelForPath();
}

void PartitionScan::OnNack(const MemberEntry& from, uint64_t nonce) {
  if (!scan_ || nonce != scan_->relay_nonce) return;
  ++scan_->nacks;
  scan_->unconfirmed.erase(from.number);
}

// The sender will sign no accusations, so a witness that missed the census must scan too.
bool PartitionScan::TakeIntroduction(const IndirectPing& request) {
  if (request.nonce != kIntroductionNonce) return false;
  const MemberEntry* member = members_.FindLiving(request.target);
  // This member may explain the path that cancelled the last scan. Introductions are sent once.
  if (member && cancelled_ && ctx_.now < next_scan_ && member->heard <= cancelled_->started)
    Retry();
  Consider();
  if (scan_ && member) scan_->reached_by_others.insert(member->number);
  return true;
}

std::vector<MemberEntry*> PartitionScan::OnTimer() {
  if (!scan_) return {};
  Scan& scan = *scan_;
  CollectWitnesses(scan);
  if (HasFoundPath(scan)) {
    CancelForPath();
    return {};
  }
  const bool is_plausible = IsPlausible(scan);
  if (is_plausible && scan.step < kScanSteps) {
    IntroduceWitnesses(scan);
    SendStep(scan);
    Duration pause = ScanStepTime(ctx_.options);
    if (++scan.step == kWitnessSearchSteps) pause += ScanDelay(ctx_.options);
    if (scan.step == kScanSteps) {
      // The last replies come through relays.
      pause += ReplyWait(ctx_.options.probe_timeout, members_.LongestRoundTrip(), 2);
    }
    ctx_.Arm(TimerKind::kScan, ctx_.now + pause);
    return {};
  }
  std::vector<MemberEntry*> found;
  // Missing nacks mean that this node loses packets, which would explain the silence too.
  const bool is_confirmed = scan.unconfirmed.empty() && scan.nacks * 3 > scan.requests * 2;
  if (is_plausible && is_confirmed && health_.MayAccuse()) {
    cut_off_.clear();
    for (const Target& target : scan.silent) {
      found.push_back(members_.Find(target.member));
      cut_off_.push_back(target.member);
    }
  }
  Cancel();
  return found;
}

void PartitionScan::CollectWitnesses(Scan& scan) const {
  std::erase_if(scan.silent, [&](const Target& target) {
    const MemberEntry* member = members_.FindLiving(target.member);
    const bool is_witness = member && member->heard > scan.started;
    if (is_witness) {
      scan.witnesses.push_back(target.member);
      scan.unconfirmed.insert(target.member);
    }
    const bool needs_relay =
        scan.step >= kWitnessSearchSteps && scan.reached_by_others.contains(target.member);
    return is_witness || needs_relay || !member;
  });
}

bool PartitionScan::IsPlausible(const Scan& scan) const {
  // Dead members count as silent, or the first verdicts of a partition would end the scan.
  const size_t silent = scan.members - scan.witnesses.size();
  if (scan.silent.empty() || scan.witnesses.size() >= std::min(silent, kWitnessesMax)) return false;
  if (scan.witnesses.empty() && scan.step >= kWitnessSearchSteps) return false;
  return ctx_.counters.sends_refused == scan.sends_refused;
}

bool PartitionScan::HasFoundPath(const Scan& scan) const {
  return std::ranges::any_of(scan.silent, [&](const Target& target) {
    if (scan.reached_by_others.contains(target.member)) return false;
    const MemberEntry& member = *members_.Find(target.member);
    return member.alive->incarnation != target.incarnation || member.answered > scan.started ||
           (member.host->says == HostSays::kTakes && member.host->said_at > scan.started);
  });
}

// Two witnesses may reach each other only through this node. Their scans could miss that, because
// they ask this node about only a sample of the silent members.
void PartitionScan::IntroduceWitnesses(Scan& scan) {
  // The first pass may still show that most members reply.
  if (scan.step < kStepsPerPass) return;
  if (scan.step == kStepsPerPass) ctx_.gossip_rng.Shuffle(std::span<uint32_t>(scan.witnesses));
  for (; scan.introduced < std::min(scan.witnesses.size(), kIntroducedMax); ++scan.introduced) {
    MemberEntry* added = members_.FindLiving(scan.witnesses[scan.introduced]);
    for (size_t i = 0; i < scan.introduced; ++i) {
      MemberEntry* earlier = members_.FindLiving(scan.witnesses[i]);
      if (!added || !earlier) continue;
      gossip_.Send(*added, {{IndirectPing{kIntroductionNonce, earlier->name}}, {}});
      gossip_.Send(*earlier, {{IndirectPing{kIntroductionNonce, added->name}}, {}});
    }
  }
}

// The packets carry no broadcasts, which would be wasted on unreachable members.
void PartitionScan::SendStep(Scan& scan) {
  const auto silent = [&](size_t index) -> MemberEntry& {
    return *members_.Find(scan.silent[index % scan.silent.size()].member);
  };
  for (const Target& target : scan.silent) {
    if (target.member % kStepsPerPass != scan.step % kStepsPerPass) continue;
    gossip_.Send(*members_.Find(target.member), {{Ping{ctx_.nonce_rng.Next()}}, {}});
  }
  // Until now, a reachable member may not have replied yet. Its relayed ack would cancel the scan.
  if (scan.step < kWitnessSearchSteps) return;
  if (scan.step % kStepsPerPass == 0) {
    ctx_.actions.push_back(SendStreamPing{silent(scan.step).alive, ctx_.nonce_rng.Next()});
  }
  // A witness accepts only so many open requests from one node.
  const size_t limit = scan.witnesses.size() * (Relays::kOfProberMax - 2);
  const size_t count = std::min(scan.witnesses.size() * 2, kRequestsPerStep);
  for (size_t i = 0; i < count && scan.requests < limit; ++i, ++scan.requests) {
    // Each witness goes through the silent members in order, from its own starting point.
    const size_t turn = scan.requests % scan.witnesses.size();
    const size_t index = (turn * scan.silent.size() + scan.requests - turn) / scan.witnesses.size();
    MemberEntry* witness = members_.FindLiving(scan.witnesses[turn]);
    if (!witness) continue;
    gossip_.Send(*witness, {{IndirectPing{scan.relay_nonce, silent(index).name}}, {}});
  }
}

void PartitionScan::OnMemberReturned() {
  // The network has changed, so the last scan says nothing about the next partition.
  next_scan_ = ctx_.now;
  if (cut_off_.empty() || ctx_.timers.IsArmed({TimerKind::kRecall, 0})) return;
  ctx_.Arm(TimerKind::kRecall, ctx_.now);
}

void PartitionScan::OnRecallTimer() {
  for (size_t i = 0; i < kRecallsPerStep && !cut_off_.empty(); ++i) {
    MemberEntry* member = members_.Find(cut_off_.back());
    cut_off_.pop_back();
    if (member && member->IsCondemned()) gossip_.Send(*member, {{Ping{ctx_.nonce_rng.Next()}}, {}});
  }
  if (!cut_off_.empty()) ctx_.Arm(TimerKind::kRecall, ctx_.now + ScanStepTime(ctx_.options));
}

}  // namespace sotto
