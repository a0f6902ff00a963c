#include "gossip/protocol/events/stream_fallback.h"

#include <algorithm>
#include <span>
#include <variant>

#include "gossip/protocol/events/answer_pace.h"
#include "gossip/protocol/reply_wait.h"

namespace sotto {
namespace {

constexpr Duration kDatagramWait = Duration::Millis(500);

// Datagrams get their usual time, unless that would leave too little for a stream.
Duration SearchDelay(const SaidQuery& query, const Membership& members) {
  const Duration timeout = Duration::Millis(query.timeout_ms);
  const Duration pacing =
      query.filter == QueryFilter() ? ExtraQueryTime(members.LivingCount()) : Duration();
  // Gossip may carry the query over a far link twice.
  const Duration wait = ReplyWait(kDatagramWait, members.LongestRoundTrip(), 2);
  return std::min(wait + pacing, std::max(timeout / 2, timeout - kDatagramWait));
}

}  // namespace

void StreamFallback::OnQuerySent(const StatementRef& query, Instant deadline) {
  if (!IsAgentQuery(*query)) return;
  const Duration delay = SearchDelay(std::get<SaidQuery>(*query->said), host_.members());
  Pending& pending = pending_[query->hash] = {query, deadline, host_.now() + delay};
  if (routes_.empty()) return;
  for (const std::string& member : own_.Silent(query->hash)) {
    if (routes_.contains(member)) UseRoute(pending, member);
  }
}

void StreamFallback::RunDueSearches() {
  for (auto& [id, pending] : pending_) {
    if (host_.now() < pending.search_at) continue;
    pending.search_at = Instant::Never();
    if (host_.now() < pending.deadline) Search(pending);
  }
}

Instant StreamFallback::NextDue() const {
  Instant next = Instant::Never();
  for (const auto& [id, pending] : pending_) next = std::min(next, pending.search_at);
  return next;
}

void StreamFallback::OnQueryEnded(const OwnQueries::Ended& ended) {
  if (pending_.erase(ended.id) == 0) return;
  std::vector<std::string> silent = ended.summary.silent;
  host_.rng().Shuffle(std::span<std::string>(silent));
  for (const std::string& member : silent) AddRoute(member);
}

void StreamFallback::OnStreamAnswer(std::string_view member, std::string_view peer) {
  const auto route = routes_.find(member);
  if (route != routes_.end() && (route->second.empty() || peer == member)) route->second = peer;
}

const MemberEntry* StreamFallback::FindDialable(std::string_view name) const {
  const MemberEntry* member = host_.members().FindLiving(name);
  return member && member->alive ? member : nullptr;
}

bool StreamFallback::AddRoute(const std::string& member) {
  return routes_.size() < kRoutesMax && FindDialable(member) && routes_.try_emplace(member).second;
}

void StreamFallback::UseRoute(Pending& pending, const std::string& member) {
  const MemberEntry* target = FindDialable(member);
  if (!target || pending.routes_used == kRoutesMax) return;
  ++pending.routes_used;
  const MemberEntry* peer = FindDialable(routes_.at(member));
  Send(pending, member, peer ? peer : target);
}

void StreamFallback::Search(Pending& pending) {
  std::vector<std::string> silent = own_.Silent(pending.query->hash);
  std::erase(silent, host_.self().name());
  const bool are_all_silent = silent.size() >= host_.members().living().size();
  std::erase_if(silent, [this](const std::string& member) { return !FindDialable(member); });
  host_.rng().Shuffle(std::span<std::string>(silent));
  if (silent.size() <= kSearchesMax) {
    for (const std::string& member : silent) AddRoute(member);
  } else if (are_all_silent) {
    // This node probably has no UDP, so it needs no relay.
    for (const std::string& member : silent) {
      if (AddRoute(member)) UseRoute(pending, member);
    }
    return;
  } else {
    // Gossip may still be spreading the query. Only members that missed an earlier one count.
    std::erase_if(silent, [this](const std::string& member) { return !routes_.contains(member); });
    silent.resize(std::min(silent.size(), kSearchesMax));
  }
  for (const std::string& member : silent) {
    if (routes_.contains(member)) routes_[member].clear();
    // A dial over a broken link fails only after the query has ended, so both start together.
    Send(pending, member, FindDialable(member));
    Send(pending, member, PickRelay(member));
  }
}

// Prefers a member that answers over UDP to one that answers over a direct stream.
const MemberEntry* StreamFallback::PickRelay(const std::string& member) {
  const std::vector<MemberEntry*>& living = host_.members().living();
  const size_t first = host_.rng().Below(living.size());
  const MemberEntry* without_udp = nullptr;
  for (size_t i = 0; i < living.size(); ++i) {
    const MemberEntry* relay = living[(first + i) % living.size()];
    if (relay->suspicion || relay->name == member || !FindDialable(relay->name)) continue;
    const auto route = routes_.find(relay->name);
    if (route == routes_.end()) return relay;
    if (route->second == relay->name) without_udp = relay;
  }
  return without_udp;
}

void StreamFallback::Send(const Pending& pending, const std::string& member,
                          const MemberEntry* peer) {
  if (!peer || !host_.self().IsActive()) return;
  host_.Output(SendStreamQuery{peer->alive, pending.query, member, pending.deadline});
}

}  // namespace sotto
