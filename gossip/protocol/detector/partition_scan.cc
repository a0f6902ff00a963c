#include "gossip/protocol/detector/partition_scan.h"

#include <algorithm>
#include <utility>

#include "gossip/protocol/detector/relays.h"
#include "gossip/protocol/probe_times.h"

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
  Scan scan{.started = ctx_.now,
            .relay_nonce = ctx_.nonce_rng.Next(),
            .sends_refused = ctx_.counters.sends_refused};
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

void PartitionScan::OnAck(uint64_t nonce) {
  if (scan_ && nonce == scan_->relay_nonce) Cancel();
}

void PartitionScan::OnNack(const MemberEntry& from, uint64_t nonce) {
  if (!scan_ || nonce != scan_->relay_nonce) return;
  ++scan_->nacks;
  scan_->unconfirmed.erase(from.number);
}

std::vector<MemberEntry*> PartitionScan::OnTimer() {
  if (!scan_) return {};
  Scan& scan = *scan_;
  CollectWitnesses(scan);
  const bool is_plausible = IsPlausible(scan);
  if (is_plausible && scan.step < kScanSteps) {
    SendStep(scan);
    Duration pause = ScanStepTime(ctx_.options);
    if (++scan.step == kWitnessSearchSteps) pause += ScanDelay(ctx_.options);
    if (scan.step == kScanSteps) pause += ctx_.options.probe_timeout;  // for the last replies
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
    return is_witness || !member;
  });
}

bool PartitionScan::IsPlausible(const Scan& scan) const {
  if (scan.witnesses.size() >= std::min(scan.silent.size(), kWitnessesMax)) return false;
  if (scan.witnesses.empty() && scan.step >= kWitnessSearchSteps) return false;
  if (ctx_.counters.sends_refused != scan.sends_refused) return false;
  return std::ranges::none_of(scan.silent, [&](const Target& target) {
    const MemberEntry& member = *members_.Find(target.member);
    return member.alive->incarnation != target.incarnation || member.answered > scan.started ||
           (member.host->says == HostSays::kTakes && member.host->said_at > scan.started);
  });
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
    MemberEntry* witness =
        members_.FindLiving(scan.witnesses[scan.requests % scan.witnesses.size()]);
    if (!witness) continue;
    gossip_.Send(*witness, {{IndirectPing{scan.relay_nonce, silent(scan.requests).name}}, {}});
  }
}

void PartitionScan::OnMemberReturned() {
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
