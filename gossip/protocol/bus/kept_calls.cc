#include "gossip/protocol/bus/kept_calls.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace sotto::bus {

void KeptCalls::Add(uint64_t id, Instant deadline) {
  // Only lost Settled frames or a faulty caller fill the table. A forgotten call times out.
  if (calls_.size() == kKeptCallsMax) {
    const auto ended =
        std::ranges::find_if(calls_, [](const auto& call) { return call.second.has_ended(); });
    Remove(ended != calls_.end() ? ended : calls_.begin());
  }
  deadline_ = calls_.empty() ? deadline : std::min(deadline_, deadline);
  calls_.emplace_hint(calls_.end(), id, Kept{deadline});
}

std::set<uint64_t>& KeptCalls::UnwrittenLike(const Receipt& receipt) {
  constexpr size_t kSmallReplyBytesMax = size_t{16} << 10;
  return receipt.bytes() <= kSmallReplyBytesMax ? unwritten_small_ : unwritten_large_;
}

void KeptCalls::SetReceipt(Receipt receipt) {
  const auto call = calls_.find(receipt.id);
  if (call == calls_.end() || call->second.has_ended()) return;
  bytes_ += receipt.bytes();
  unwritten_small_.erase(receipt.id);  // a kDeferred that is no longer needed
  UnwrittenLike(receipt).insert(receipt.id);
  call->second.receipt = std::move(receipt);
}

KeptCalls::KeptById::iterator KeptCalls::Remove(KeptById::iterator call) {
  if (const std::optional<Receipt>& receipt = call->second.receipt) bytes_ -= receipt->bytes();
  unwritten_small_.erase(call->first);
  unwritten_large_.erase(call->first);
  return calls_.erase(call);
}

void KeptCalls::Forget(uint64_t id) {
  if (const auto call = calls_.find(id); call != calls_.end()) Remove(call);
}

Instant KeptCalls::Expire(Instant now) {
  if (calls_.empty()) return Instant::Never();
  if (now < deadline_) return deadline_;
  deadline_ = Instant::Never();
  for (auto it = calls_.begin(); it != calls_.end();) {
    const Instant deadline = it->second.deadline;
    if (deadline > now) deadline_ = std::min(deadline_, deadline);
    it = deadline > now ? std::next(it) : Remove(it);
  }
  return deadline_;
}

void KeptCalls::DropReplies(size_t bytes_max, bool also_unwritten) {
  for (auto& [id, call] : calls_) {
    if (bytes_ <= bytes_max) return;
    if (!call.receipt || call.receipt->bytes() == 0) continue;
    if (!also_unwritten && UnwrittenLike(*call.receipt).contains(id)) continue;
    bytes_ -= call.receipt->bytes();
    call.receipt = {id, Outcome::kReplyDropped};
  }
}

void KeptCalls::Rewind() {
  unwritten_large_.clear();  // a dropped reply has become small
  for (const auto& [id, call] : calls_) {
    if (call.receipt) UnwrittenLike(*call.receipt).insert(id);
  }
}

void KeptCalls::Pull(size_t bytes_max, std::vector<Frame>* out) {
  for (size_t bytes = 0; has_unwritten() && bytes < bytes_max;) {
    std::set<uint64_t>& ids = unwritten_small_.empty() ? unwritten_large_ : unwritten_small_;
    const Receipt& receipt = calls_.at(*ids.begin()).receipt.value();
    ids.erase(ids.begin());
    bytes += receipt.bytes();
    out->emplace_back(receipt);
  }
}

}  // namespace sotto::bus
