#include "gossip/protocol/detector/census.h"

#include <algorithm>
#include <utility>

namespace sotto {

void Census::Begin(Instant now, uint64_t nonce, std::vector<uint32_t> asked, size_t living,
                   size_t ephemeral, bool counts_self) {
  after_ = now + kEvery;
  began_ = now;
  round_ = 0;
  nonce_ = nonce;
  living_ = living;
  voters_ = asked.size() - ephemeral;
  counts_self_ = counts_self;
  asked_ = std::move(asked);
}

void Census::NoteArrival(uint32_t member) {
  if (IsOpen() && std::ranges::find(asked_, member) == asked_.end()) arrivals_.insert(member);
}

void Census::Close() {
  asked_.clear();
  arrivals_.clear();
  nonce_ = 0;
}

bool Census::IsAck(uint32_t member, uint64_t nonce) const {
  return nonce != 0 && nonce == nonce_ &&
         std::find(asked_.begin(), asked_.end(), member) != asked_.end();
}

bool Census::TakeStreams(bool is_answered) {
  if (is_answered || round_ != 1) return false;
  stream_nonce_ = nonce_;
  return true;
}

bool Census::EndRound(Instant now, const Heard& heard, size_t known) {
  const size_t living = std::max(living_, asked_.size());
  const size_t others = std::max(living + 1, known) - 1;
  if (heard.members < asked_.size() && heard.members * living * 2 < asked_.size() * others) {
    mostly_silent_at_ = now;
  }
  const size_t votes = heard.members - heard.ephemeral;
  const bool most =
      heard.members * 4 >= asked_.size() * 3 && votes * 4 >= voters_ * 3 && heard.answers;
  // Scale the sample to the members alive at the start. Some may have been declared dead since.
  const size_t reached = (counts_self_ ? 1 : 0) + (voters_ == 0 ? 0 : living_ * votes / voters_);
  const bool is_few = (reached + heard.arrivals) * 2 < known;
  // More rounds could only add answers, and would keep the node in the minority meanwhile.
  const bool ends_minority = few_answer_ && !is_few && heard.answers;
  if (!most && !ends_minority && ++round_ < kRounds) return false;
  Close();
  is_unanswered_ = heard.anybody && !heard.answers;
  few_answer_ = is_few;
  if (few_answer_) after_ = now + kAgain;
  return true;
}

bool Census::EndByStream() {
  if (!IsOpen()) return false;
  Close();
  few_answer_ = false;
  return true;
}

bool Census::Void(Instant now) {
  Close();
  is_unanswered_ = false;
  if (few_answer_) after_ = now;
  return few_answer_;
}

void Census::HurryNext() { after_ = std::min(after_, began_ + kAgain); }

}  // namespace sotto
