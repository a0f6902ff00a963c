#include "gossip/protocol/lease/name_fetcher.h"

#include <algorithm>
#include <utility>

namespace sotto::lease {
namespace {

constexpr Duration kFetchTimeout = Duration::Seconds(10);
constexpr size_t kFetchedNamesMax = 16 * kNamesMax;

}  // namespace

void NameFetcher::OnNewList() {
  names_.clear();
  is_fetching_ = voter_.WaitsForAllNames() && voter_.list().Find(ctx_.self) != nullptr &&
                 voter_.list().rank == voter_.previous_list().rank.Next();
  if (is_fetching_) AskFrom(0);
}

void NameFetcher::AskFrom(uint32_t first_hash) {
  complete_until_ = UINT32_MAX;
  round_.Begin(ctx_, {.kind = Kind::kHeldNames, .rank = voter_.list().rank, .token = first_hash},
               voter_.previous_list().Names(), kFetchTimeout);
}

void NameFetcher::OnReply(const std::string& from, const Message& reply) {
  if (!is_fetching_ || reply.code != ReplyCode::kYes || !reply.wait_names) return;
  if (!round_.Take(from, reply)) return;
  const NameWaits& page = *reply.wait_names;
  for (const auto& [hash, wait] : page) AddWait(hash, wait, names_);
  if (page.size() == kWaitNamesPerPage)
    complete_until_ = std::min(complete_until_, page.rbegin()->first);
  if (round_.Count(ReplyCode::kYes) < voter_.previous_list().majority()) return;
  if (complete_until_ != UINT32_MAX) return AskFrom(complete_until_ + 1);
  is_fetching_ = false;
  voter_.LimitWaitTo(std::exchange(names_, {}));
}

void NameFetcher::OnTime() {
  if (ctx_.now >= round_.end() || names_.size() > kFetchedNamesMax || !voter_.WaitsForAllNames()) {
    is_fetching_ = false;
  }
  if (is_fetching_) round_.ResendIfDue(ctx_);
}

}  // namespace sotto::lease
