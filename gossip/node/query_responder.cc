#include "gossip/node/query_responder.h"

#include "gossip/node/app_events.h"
#include "gossip/node/key_exchange.h"
#include "gossip/node/node_context.h"
#include "gossip/node/trust_manager.h"
#include "gossip/node/view_publisher.h"
#include "sotto/coded_error.h"

namespace sotto {

void QueryResponder::Perform(const DeliverQuery& action) {
  const ReceivedQuery& query = action.query;
  absl::Status status;
  if (IsShellQuery(query.name)) {
    if (const auto answer = AnswerOf(query)) status = events_.Answer(query.id, *answer);
  } else if (views_.HasQueryHandler()) {
    views_.Enqueue(query);
  } else {
    status = events_.Answer(query.id, std::nullopt);
  }
  if (status.ok()) return;
  context_.reporter().Log(LogLevel::kInfo, "answer_failed", {{"error", Describe(status)}});
}

std::optional<std::string> QueryResponder::AnswerOf(const ReceivedQuery& query) {
  if (query.name == kKeysQueryName) return keys_.AnswerQuery(query);
  if (query.name == kEvictedQueryName) return trust_.AnswerRecordQuery(query);
  if (query.name == kAgentQueryName) return AnswerAgentQuery(query);
  if (query.name == kTopicGapQueryName) return std::string();
  return trust_.AnswerCertificateQuery(query);
}

std::optional<std::string> QueryResponder::AnswerAgentQuery(const ReceivedQuery& query) {
  if (!on_agent_query_) return std::string();
  const auto work = [this, handler = on_agent_query_, query] {
    return [this, id = query.id, answer = handler(query)] {
      events_.Answer(id, answer).IgnoreError();  // the query may have timed out
    };
  };
  if (!uses_disk_ || !uses_disk_(query)) {
    context_.RunAsCallback(work);
  } else if (!context_.IsDiskQueueFull()) {
    context_.RunAsDiskWork(work);
  }
  return std::nullopt;
}

}  // namespace sotto
