// Decides when and how a node requests a certificate that a statement names and the cache lacks:
// twice by datagram, then over a stream. The caller sends the requests.
//
// The limits stop a member that names nonexistent certificates from causing endless requests.
// Ownership: values only. Threads: none, and no clock. Errors: none.
#ifndef SOTTO_GOSSIP_NODE_CERTIFICATE_FETCHER_H_
#define SOTTO_GOSSIP_NODE_CERTIFICATE_FETCHER_H_

#include <algorithm>
#include <cstddef>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "sotto/member.h"
#include "sotto/time.h"

namespace sotto {

class CertificateFetcher {
 public:
  static constexpr size_t kWantedMax = 1'024;
  static constexpr std::ptrdiff_t kWantedPerMemberMax = 16;
  static constexpr int kDatagramTriesMax = 2;
  static constexpr size_t kStreamsMax = 8;                        // and one for each member
  static constexpr Duration kRetryAfter = Duration::Millis(500);  // at least
  static constexpr Duration kForgetAfter = Duration::Seconds(60);

  // A request waits as long as a probe. If it gave up sooner, a slow network or busy hosts would
  // turn each new certificate into TLS handshakes on every member.
  explicit CertificateFetcher(Duration probe_timeout = kRetryAfter)
      : retry_after_(std::max(probe_timeout, kRetryAfter)) {}

  struct Requests {
    std::vector<Hash256> by_datagram;
    std::vector<Hash256> by_stream;  // if not empty, call EndStream when the stream has ended
  };

  // What to request now from `member`, which sent statements that need these certificates.
  // If they are `likely_large`, the stream does not wait for the datagrams to time out.
  Requests Request(Instant now, const std::string& member, const std::vector<Hash256>& missing,
                   Duration round_trip = {}, bool likely_large = false);
  void EndStream(const std::string& member) { streams_.erase(member); }
  // Whether the first request has timed out: the certificate is refused here, or no member has it.
  bool IsOverdue(Instant now, const Hash256& certificate) const;
  // Forgets old requests, and those whose certificate has arrived.
  void Expire(Instant now, const std::function<bool(const Hash256&)>& has_arrived);

 private:
  struct Wanted {
    std::string named_by;
    Instant first_request;
    Instant last_request;
    Duration wait;  // for the reply to the last request
    int tries = 0;
  };

  bool HasRoomFor(const std::string& member) const;

  const Duration retry_after_;
  std::map<Hash256, Wanted> wanted_;
  std::set<std::string> streams_;  // members with a stream request in progress
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_CERTIFICATE_FETCHER_H_
