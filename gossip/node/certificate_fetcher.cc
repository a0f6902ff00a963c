#include "gossip/node/certificate_fetcher.h"

#include "absl/algorithm/container.h"
#include "gossip/protocol/reply_wait.h"
#include "gossip/wire/wire.h"

namespace sotto {

CertificateFetcher::Requests CertificateFetcher::Request(Instant now, const std::string& member,
                                                         const std::vector<Hash256>& missing,
                                                         Duration round_trip, bool likely_large) {
  Requests requests;
  for (const Hash256& hash : missing) {
    auto it = wanted_.find(hash);
    if (it == wanted_.end()) {
      if (!HasRoomFor(member)) continue;
      it = wanted_.emplace(hash, Wanted{member, now, now}).first;
    } else if (now - it->second.last_request < it->second.wait) {
      continue;
    }
    it->second.last_request = now;
    it->second.wait = ReplyWait(retry_after_, round_trip);
    const bool has_datagram_try = it->second.tries++ < kDatagramTriesMax;
    if (likely_large || !has_datagram_try) requests.by_stream.push_back(hash);
    if (has_datagram_try && requests.by_datagram.size() < kPacketWantsMax) {
      requests.by_datagram.push_back(hash);
    }
  }
  if (requests.by_stream.empty()) return requests;
  if (streams_.size() >= kStreamsMax || !streams_.insert(member).second) requests.by_stream.clear();
  return requests;
}

bool CertificateFetcher::HasRoomFor(const std::string& member) const {
  const auto is_of_member = [&](const auto& entry) { return entry.second.named_by == member; };
  return wanted_.size() < kWantedMax &&
         absl::c_count_if(wanted_, is_of_member) < kWantedPerMemberMax;
}

bool CertificateFetcher::IsOverdue(Instant now, const Hash256& certificate) const {
  const auto it = wanted_.find(certificate);
  return it != wanted_.end() && now - it->second.first_request >= it->second.wait;
}

void CertificateFetcher::Expire(Instant now,
                                const std::function<bool(const Hash256&)>& has_arrived) {
  std::erase_if(wanted_, [&](const auto& entry) {
    return now - entry.second.first_request > kForgetAfter || has_arrived(entry.first);
  });
}

}  // namespace sotto
