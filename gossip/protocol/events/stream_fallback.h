// Decides when an agent query also goes to a member over a stream, directly or through a relay
// (docs/internals/protocol.md, Queries over streams).
//
// Ownership: it refers to the host and the open queries of Queries. Threads: none.
// Errors: none. A member that no stream reaches stays silent.
#ifndef SOTTO_GOSSIP_PROTOCOL_EVENTS_STREAM_FALLBACK_H_
#define SOTTO_GOSSIP_PROTOCOL_EVENTS_STREAM_FALLBACK_H_

#include <cstddef>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/protocol/events/query_tables.h"
#include "gossip/protocol/extension.h"

namespace sotto {

class StreamFallback {
 public:
  // One query opens at most kRoutesMax + 2 * kSearchesMax streams.
  static constexpr size_t kRoutesMax = 64;
  static constexpr size_t kSearchesMax = 8;

  StreamFallback(ExtensionHost& host, const OwnQueries& own) : host_(host), own_(own) {}

  // Uses the known routes at once, and schedules a search for the members that stay silent.
  void OnQuerySent(const StatementRef& query, Instant deadline);
  void RunDueSearches();
  Instant NextDue() const;
  // The silent members get a route for the next query.
  void OnQueryEnded(const OwnQueries::Ended& ended);
  void OnStreamAnswer(std::string_view member, std::string_view peer);
  // The member has answered in a datagram, or is no longer live.
  void DropRoute(std::string_view member) { routes_.erase(std::string(member)); }

 private:
  struct Pending {
    StatementRef query;
    Instant deadline;
    Instant search_at;
    size_t routes_used = 0;
  };

  // Null unless the member is live.
  const MemberEntry* FindDialable(std::string_view name) const;
  // False if the member has a route already, or cannot get one.
  bool AddRoute(const std::string& member);
  void UseRoute(Pending& pending, const std::string& member);
  void Search(Pending& pending);
  const MemberEntry* PickRelay(const std::string& member);
  void Send(const Pending& pending, const std::string& member, const MemberEntry* peer);

  ExtensionHost& host_;
  const OwnQueries& own_;
  std::map<Hash256, Pending> pending_;
  // For each member that did not answer over UDP: the peer whose stream brought its answer. That is
  // the member or a relay. It is empty until an answer arrives.
  std::map<std::string, std::string, std::less<>> routes_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_EVENTS_STREAM_FALLBACK_H_
