// The extension for queries and their answers (docs/internals/protocol.md, Events and queries).
//
// A query is broadcast. An answer goes to the query's origin by datagram, directly and through the
// requested number of relays. It is resent until a receipt arrives or the query times out.
// The agent's queries also have a fallback to streams.
// Ownership: it owns the open queries and the unconfirmed answers. Threads: none.
// Errors: the Prepare methods return why a message is refused. A bad incoming one is counted.
#ifndef SOTTO_GOSSIP_PROTOCOL_EVENTS_QUERIES_H_
#define SOTTO_GOSSIP_PROTOCOL_EVENTS_QUERIES_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "gossip/protocol/detector/signer_record.h"
#include "gossip/protocol/events/query_tables.h"
#include "gossip/protocol/events/stream_fallback.h"
#include "gossip/protocol/events/user_message_gate.h"
#include "gossip/protocol/extension.h"

namespace sotto {

class Queries final : public Extension {
 public:
  Queries(const ExtensionHost& host, UserMessageGate& gate);

  Say PrepareQuery(const QueryRequest& request);
  Say PrepareAnswer(const Hash256& query, std::optional<std::string_view> payload);

  // As the Protocol methods for queries over streams.
  StreamQueryStep OnStreamQuery(std::string_view peer, const StatementRef& query,
                                std::string_view member);
  StreamQueryStep PollStreamQuery(const Hash256& query);
  bool AwaitsAnswer(const Hash256& query, std::string_view member) const {
    return own_.AwaitsAnswer(query, member);
  }
  void OnStreamAnswer(std::string_view peer, const StatementRef& statement, uint64_t clock);

  bool OnStatement(const StatementRef& statement, const MemberEntry* source) override;
  bool OnSigned(const StatementRef& statement) override;
  bool OnMessage(const MemberEntry& from, const Message& message) override;
  void OnMemberChanged(std::string_view name, const MemberEntry* member) override;
  void OnTimer(uint32_t timer) override;

 private:
  enum Timer : uint32_t { kQueryTimer, kAnswerTimer };

  // `rounds` gossip intervals, scaled to the size of the cluster.
  Duration GossipTime(int rounds) const;
  // Queues this node's or another member's query for gossip.
  void Gossip(const StatementRef& statement);
  void OnQuerySigned(const StatementRef& statement);
  void OnReply(std::string_view from, SaidAnswer answer);
  void ResendQueries();
  void EndQueries();
  void OnQuery(const StatementRef& statement, const MemberEntry* source);
  // Passes a query to the application, or answers a built-in one.
  void Deliver(const StatementRef& statement, Instant deadline);
  void OnAnswerSigned(const StatementRef& statement);
  void SendAnswers();
  void OnAnswer(const StatementRef& statement, const MemberEntry* source);

  ExtensionHost host_;
  UserMessageGate& gate_;
  OwnQueries own_;
  StreamFallback fallback_{host_, own_};
  HeardQueries received_;
  AnswerOutbox outbox_;
  SignerRecords relay_rates_;    // answers and queries relayed for each member
  SignerRecords receipt_rates_;  // receipts sent to each member
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_EVENTS_QUERIES_H_
