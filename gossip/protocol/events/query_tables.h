// Queries: those this node has asked, those it has heard, and answers on their way.
//
// OwnQueries holds each open query with the members it expects to answer, names those who may have
// missed it, and ends it when all have answered. HeardQueries lets each query of an origin in once:
// its Lamport times rise within one boot number, so that a record of the last ones and a floor
// below them tell a replay for ever. AnswerOutbox sends acks and answers again until their origin
// confirms them. All are bounded. Ownership: shared, const statements. Threads: none. No clock, no
// randomness.
#ifndef SOTTO_GOSSIP_PROTOCOL_EVENTS_QUERY_TABLES_H_
#define SOTTO_GOSSIP_PROTOCOL_EVENTS_QUERY_TABLES_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/protocol/events/send_budget.h"
#include "sotto/statement.h"
#include "sotto/time.h"

namespace sotto {

inline bool IsAgentQuery(const Statement& statement) {
  const auto* query = std::get_if<SaidQuery>(statement.said.get());
  return query && IsShellQuery(query->name);
}

// ---- what this node has asked -------------------------------------------------------------------

class OwnQueries {
 public:
  static constexpr size_t kOpenMax = kOpenQueriesMax;  // per budget
  static constexpr size_t kAskedAgainMax = 64;

  struct Ended {
    Hash256 id;
    QuerySummary summary;
  };
  enum class Heard : uint8_t {
    kLate,       // no such query is open: it has ended, or never was
    kUnasked,    // its sender was not expected to answer
    kDuplicate,  // said before
    kAck,
    kAnswer,
  };

  bool IsFull(SendBudget budget) const;
  size_t size() const { return open_.size(); }

  struct Again {
    StatementRef query;
    std::vector<std::string> silent;
  };

  // `expected`: names, each once. Those who are silent are due to be asked again `again_after` from
  // `now`, and then after twice as long each time.
  void Open(Instant now, const StatementRef& query, std::vector<std::string> expected,
            Instant ends_at, Duration again_after);
  // An ack or answer of `from`; `*id` is the query's where it was expected.
  Heard Hear(const QueryKey& query, std::string_view from, bool is_ack, Hash256* id,
             bool unhandled = false);
  // The members that have not replied to this open query.
  std::vector<std::string> Silent(const Hash256& query) const;
  bool AwaitsAnswer(const Hash256& query, std::string_view member) const;
  // Takes out those that are answered by all or whose time is over.
  std::vector<Ended> TakeEnded(Instant now);
  // At most kAskedAgainMax of each query, and others the next time.
  std::vector<Again> TakeAgain(Instant now);
  // The next end, or question to be asked again.
  Instant NextDue() const;

 private:
  struct Query {
    StatementRef query;
    Instant ends_at;
    Instant again_at;
    Duration again_after;
    std::string asked_last;                           // of those asked again
    std::map<std::string, int, std::less<>> members;  // the states in query_tables.cc
    size_t acked = 0, answered = 0;
  };
  static QuerySummary SummaryOf(const Query& query);

  std::map<QueryKey, Query> open_;
};

// ---- what this node has been asked --------------------------------------------------------------

class HeardQueries {
 public:
  static constexpr size_t kOpenMax = 1'024;        // per budget
  static constexpr size_t kOpenPerOriginMax = 64;  // per budget
  static constexpr size_t kOriginsMax = 4'096;
  static constexpr size_t kRecentMax = 64;

  struct Open {
    StatementRef query;
    Instant deadline;
    bool answered = false;
  };

  // Whether this query is heard for the first time; remembers it.
  bool Admit(const Statement& query);
  // Keeps it until `deadline`, so that it can be answered. False if there is no room.
  bool Keep(Instant now, const StatementRef& query, Instant deadline);
  // Null if it is not open, or its time is over.
  Open* Find(Instant now, const QueryKey& query);
  // It is answered: its place is free. Admit() knows it all the same.
  void Close(const QueryKey& query);
  size_t size() const { return open_.size(); }

 private:
  struct Record {
    uint32_t boot_number = 0;
    uint64_t floor = 0;         // at or below it nothing is new
    std::set<uint64_t> recent;  // above it: what has been heard
    uint64_t used = 0;
    Hash256 certificate;  // of the newest query
  };

  void DropEnded(Instant now);

  std::map<std::string, Record, std::less<>> origins_;
  std::map<QueryKey, Open> open_;
  uint64_t next_use_ = 1;
};

// ---- answers on their way -----------------------------------------------------------------------

class AnswerOutbox {
 public:
  static constexpr size_t kEntriesMax = 2'048;
  static constexpr size_t kPerOriginMax = 256;
  // Who confirms none of these is not there: where half of all datagrams are lost, one answer in
  // 4,000 does not come through. Relays see the first two.
  static constexpr int kSendsMax = 12;
  static constexpr int kSlowestIntervals = 8;
  static constexpr int kRelayedSendsMax = 2;

  struct Due {
    StatementRef answer;
    std::string origin;
    int relays = 0;
    int sends = 0;  // this one included
  };

  // Sends `answer` at `due`, and again after `interval`, doubled each time up to kSlowestIntervals
  // of them, until `deadline` or kSendsMax. An answer takes the place of its query's ack.
  void Add(Instant due, StatementRef answer, int relays, Instant deadline, Duration interval);
  // Its origin has it.
  void Confirm(uint64_t prefix, std::string_view origin);
  // Its origin is dead or has left.
  void DropOf(std::string_view origin);
  // The unconfirmed answer to the query, or null.
  StatementRef Find(const QueryKey& query) const;
  std::vector<Due> TakeDue(Instant now);
  Instant NextDue() const;
  size_t size() const { return entries_.size(); }

 private:
  struct Entry {
    StatementRef answer;
    int relays = 0;
    Instant deadline;
    Instant due;
    Duration interval;
    int sends = 0;
  };
  std::map<std::pair<QueryKey, bool>, Entry> entries_;  // (query, whether it is an ack)
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_EVENTS_QUERY_TABLES_H_
