// Asks many members at once, and concludes what their answers mean (census.h).
#include <algorithm>
#include <span>

#include "gossip/protocol/protocol.h"

namespace sotto {

void Protocol::ConsiderCensus() {
  // Only a later census can withdraw the finding that few members answer.
  const size_t needed = census_.few_answer() ? 1 : 2;
  if (!census_.MayBegin(now_) || living_.size() < needed) return;
  if (!IsActive() || standing_.leaving) return;
  uint64_t nonce = 0;
  while (nonce == 0) nonce = nonce_rng_.Next();
  const Voters voters = CountVoters();
  std::vector<uint32_t> asked, ephemeral;
  // A few permanent members could be missing from a sample of all members.
  const size_t drawn = voters.omits_ephemeral ? living_.size() : Census::kSample;
  for (const MemberEntry* member : PickLiving(drawn, nullptr)) {
    std::vector<uint32_t>& sample = voters.omits_ephemeral && member->ephemeral ? ephemeral : asked;
    if (sample.size() < Census::kSample) sample.push_back(member->number);
  }
  asked.insert(asked.end(), ephemeral.begin(), ephemeral.end());
  const bool counts_self = !voters.omits_ephemeral || !own_->ephemeral;
  census_.Begin(now_, nonce, std::move(asked), voters.living - (counts_self ? 1 : 0),
                ephemeral.size(), counts_self);
  AskCensus();
}

// Pings alone: broadcasts that ride along would be spent on those who may not be there. Who has
// been heard is there; while nobody has answered, all are asked, for we may be heard by none.
void Protocol::AskCensus() {
  const bool is_answered = hearing_.answered() >= census_.began();
  for (const uint32_t number : census_.asked()) {
    MemberEntry* member = ByNumber(number);
    if (!member || !member->IsLiving()) continue;
    if (is_answered && member->heard >= census_.began()) continue;
    Send(*member, {{Ping{census_.nonce()}}, {}});
  }
  if (census_.TakeStreams(is_answered)) AskCensusByStream();
  Arm(TimerKind::kCensus, now_ + options_.probe_timeout);
}

// They were drawn at random, so that any few of them will do.
void Protocol::AskCensusByStream() {
  size_t asked = 0;
  for (const uint32_t number : census_.asked()) {
    const MemberEntry* member = ByNumber(number);
    if (!member || !member->IsLiving()) continue;
    actions_.push_back(SendStreamPing{member->alive, census_.nonce()});
    if (++asked == Census::kStreams) return;
  }
}

void Protocol::OnCensusStreamAck() {
  Answered();
  if (!census_.EndByStream()) return;
  Cancel(TimerKind::kCensus);
  CheckMinority();
}

void Protocol::OnCensusTimer() {
  if (!census_.IsOpen()) {
    ConsiderCensus();
    // With no live member to ask, try again until one returns.
    if (!census_.IsOpen() && census_.few_answer()) Arm(TimerKind::kCensus, now_ + Census::kAgain);
    return;
  }
  const std::vector<uint32_t>& asked = census_.asked();
  const auto is_heard = [this](const uint32_t number) {
    const MemberEntry* member = ByNumber(number);
    return member && member->heard >= census_.began();
  };
  const auto heard = std::count_if(asked.begin(), asked.end(), is_heard);
  const auto ephemeral =
      std::ranges::count_if(std::span(asked).subspan(census_.voters()), is_heard);
  const Census::Heard since = {.members = static_cast<size_t>(heard),
                               .anybody = hearing_.heard() >= census_.began(),
                               .answers = hearing_.answered() >= census_.began(),
                               .ephemeral = static_cast<size_t>(ephemeral)};
  if (!census_.EndRound(now_, since, CountVoters().known)) return AskCensus();
  CheckMinority();
  if (census_.few_answer()) Arm(TimerKind::kCensus, census_.after());
}

void Protocol::VoidCensus() {
  if (!census_.Void(now_)) return Cancel(TimerKind::kCensus);
  Arm(TimerKind::kCensus, now_ + options_.probe_timeout);
}

}  // namespace sotto
