#include "gossip/node/stream/record_exchange.h"

#include <cstddef>

namespace sotto {
namespace {

// Removes and returns whole lines from the front, at most `bytes_max` bytes in total.
std::string TakeLines(std::string* text, size_t bytes_max) {
  const size_t end =
      text->size() <= bytes_max ? text->size() : text->rfind('\n', bytes_max - 1) + 1;
  std::string lines = text->substr(0, end);
  text->erase(0, end);
  return lines;
}

}  // namespace

void RecordExchange::AddDigests(const ClusterRecord& record, Preamble* own) {
  own->evicted_digest = record.evictions().Digest();
  own->record_digest = record.Digest();
  if (!shown_evictions_) shown_evictions_ = own->evicted_digest;
}

bool RecordExchange::NeedsPart(const ClusterRecord& record, const Preamble& theirs) const {
  if (parts_ > 0) return !unsent_.empty() || theirs.more_evicted;
  // A peer that sends no digest would never answer a part.
  return theirs.evicted_digest != 0 && theirs.record_digest != record.Digest();
}

bool RecordExchange::AddPart(const ClusterRecord& record, Preamble* own) {
  if (++parts_ > kEvictedPreamblesMax) return false;
  if (parts_ == 1) {
    unsent_ = record.Text();
    shown_evictions_ = record.evictions().Digest();
  }
  own->tells_evicted = true;
  own->evicted = TakeLines(&unsent_, kPreambleEvictedBytesMax);
  own->more_evicted = !unsent_.empty();
  return true;
}

bool RecordExchange::MayOfferKeys(const ClusterRecord& record, const Preamble& theirs) const {
  const uint64_t evictions = record.evictions().Digest();
  // Equal digests cannot be required, because a peer may be unable to verify an eviction.
  return evictions == theirs.evicted_digest || evictions == shown_evictions_;
}

}  // namespace sotto
