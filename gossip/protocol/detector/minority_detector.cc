#include "gossip/protocol/detector/minority_detector.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "gossip/protocol/reply_wait.h"

namespace sotto {

void MinorityDetector::Update() {
  const Membership::Voters voters = members_.CountVoters();
  const bool outnumbered = voters.living * 2 < voters.known;
  const bool minority = outnumbered || (census_.few_answer() && !members_.living().empty());
  if (minority == is_minority_) return;
  is_minority_ = minority;
  ctx_.Emit(minority ? EventKind::kMinority : EventKind::kReconnected,
            outnumbered == minority
                ? std::to_string(voters.living) + " of " + std::to_string(voters.known) +
                      (voters.omits_ephemeral ? " permanent" : "") +
                      " members are alive, as seen from this node"
                : "fewer than half of the members respond");
}

void MinorityDetector::ConsiderCensus() {
  // Only a later census can withdraw the finding that few members answer.
  const size_t needed = census_.few_answer() ? 1 : 2;
  const size_t others = members_.living().size();
  if (!census_.MayBegin(ctx_.now) || others < needed || !ctx_.self.IsParticipating()) return;
  uint64_t nonce = 0;
  while (nonce == 0) nonce = ctx_.nonce_rng.Next();
  const Membership::Voters voters = members_.CountVoters();
  std::vector<uint32_t> asked, ephemeral;
  // A few permanent members could be missing from a sample of all members.
  const size_t drawn = voters.omits_ephemeral ? others : Census::kSample;
  for (const MemberEntry* member : members_.PickLiving(drawn, nullptr)) {
    std::vector<uint32_t>& sample = voters.omits_ephemeral && member->ephemeral ? ephemeral : asked;
    if (sample.size() < Census::kSample) sample.push_back(member->number);
  }
  asked.insert(asked.end(), ephemeral.begin(), ephemeral.end());
  const bool counts_self = !voters.omits_ephemeral || !members_.own().ephemeral;
  census_.Begin(ctx_.now, nonce, std::move(asked), voters.living - (counts_self ? 1 : 0),
                ephemeral.size(), counts_self);
  PingSample();
}

void MinorityDetector::HurryCensus() {
  census_.HurryNext();
  ConsiderCensus();
}

// The pings carry no broadcasts, which would be wasted on unreachable members. A member that has
// sent traffic is skipped, but only after some reply has shown that this node's packets arrive.
void MinorityDetector::PingSample() {
  const bool is_answered = hearing_.answered() >= census_.began();
  std::vector<const MemberEntry*> silent;
  for (const uint32_t number : census_.asked()) {
    MemberEntry* member = members_.FindLiving(number);
    if (!member || (is_answered && member->heard >= census_.began())) continue;
    gossip_.Send(*member, {{Ping{census_.nonce()}}, {}});
    if (!member->suspicion) silent.push_back(member);
  }
  // In a small cluster, one member without UDP can decide the majority.
  if (is_answered && census_.IsInSecondRound() && silent.size() <= Census::kStreams) {
    for (const MemberEntry* member : silent) {
      ctx_.actions.push_back(SendStreamPing{member->alive, ctx_.nonce_rng.Next()});
    }
  }
  if (census_.TakeStreams(is_answered)) PingSampleByStream();
  ctx_.Arm(TimerKind::kCensus,
           ctx_.now + ReplyWait(ctx_.options.probe_timeout, members_.LongestRoundTrip()));
}

// The sample is in random order, so its first members are as good as any.
void MinorityDetector::PingSampleByStream() {
  size_t asked = 0;
  for (const uint32_t number : census_.asked()) {
    const MemberEntry* member = members_.FindLiving(number);
    if (!member) continue;
    ctx_.actions.push_back(SendStreamPing{member->alive, census_.nonce()});
    if (++asked == Census::kStreams) return;
  }
}

void MinorityDetector::NoteArrival(const MemberEntry& member) {
  if (!member.ephemeral) census_.NoteArrival(member.number);
}

void MinorityDetector::OnStreamAck() {
  if (!census_.EndByStream()) return;
  ctx_.Cancel(TimerKind::kCensus);
  Update();
}

void MinorityDetector::OnTimer() {
  if (!census_.IsOpen()) {
    ConsiderCensus();
    // With no live member to ask, try again until one returns.
    if (!census_.IsOpen() && census_.few_answer()) {
      ctx_.Arm(TimerKind::kCensus, ctx_.now + Census::kAgain);
    }
    return;
  }
  const std::vector<uint32_t>& asked = census_.asked();
  const auto is_heard = [this](const uint32_t number) {
    const MemberEntry* member = members_.Find(number);
    return member && std::max(member->heard, member->answered) >= census_.began();
  };
  const auto heard = std::ranges::count_if(asked, is_heard);
  const auto ephemeral =
      std::ranges::count_if(std::span(asked).subspan(census_.voters()), is_heard);
  const auto arrivals = std::ranges::count_if(census_.arrivals(), is_heard);
  // The members stop sending once they declare this node dead, which can precede the census.
  const Instant unanswered_from =
      std::min(census_.began(), hearing_.answered() + ctx_.options.probe_interval * 3 / 2);
  const Census::Heard since = {.members = static_cast<size_t>(heard),
                               .anybody = hearing_.heard() >= unanswered_from,
                               .answers = hearing_.answered() >= census_.began(),
                               .ephemeral = static_cast<size_t>(ephemeral),
                               .arrivals = static_cast<size_t>(arrivals)};
  if (!census_.EndRound(ctx_.now, since, members_.CountVoters().known)) return PingSample();
  Update();
  if (census_.few_answer()) ctx_.Arm(TimerKind::kCensus, census_.after());
}

void MinorityDetector::OnPause() {
  if (!census_.Void(ctx_.now)) return ctx_.Cancel(TimerKind::kCensus);
  ctx_.Arm(TimerKind::kCensus, ctx_.now + ctx_.options.probe_timeout);
}

}  // namespace sotto
