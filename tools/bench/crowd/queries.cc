#include "tools/bench/crowd/queries.h"

#include <memory>
#include <variant>
#include <vector>

#include "gossip/protocol/events/answer_pace.h"

namespace sotto::crowd {
namespace {

// An assumption: gossip between the members is not simulated.
constexpr int kGossipRoundsToAll = 2;

}  // namespace

void Queries::OnQuery(const StatementRef& query) {
  const auto& said = std::get<SaidQuery>(*query->said);
  if (!seen_.insert(query->hash).second) return;
  ++members_.counters.queries;
  const auto handler = handlers_.find(said.name);
  const Duration spread = members_.options.gossip_interval * kGossipRoundsToAll;
  for (Member& member : members_.all()) {
    if (!Matches(said.filter, member.signer.name, member.alive->alive->tags)) continue;
    sockets_.After(members_.rng.Between(Duration(), spread), [this, &member, query, handler] {
      if (!member.is_running()) return;
      if (handler == handlers_.end()) return Answer(member, *query, Now(), "");
      handler->second(member, query, Now());
    });
  }
}

// The answer is signed when it is due, because one core signs for all members.
void Queries::Answer(Member& member, const Statement& query, Instant arrived, std::string payload) {
  StatementDraft draft{StatementKind::kAnswer, member.signer.name, member.alive->incarnation};
  draft.said = std::make_shared<const Said>(
      SaidAnswer{KeyOfQuery(query.hash), query.signer, false, std::move(payload)});
  const auto& said = std::get<SaidQuery>(*query.said);
  const Instant due = arrived + AnswerDelay(said, members_.all().size() + 1, *member.alive);
  const Instant deadline = arrived + Duration::Millis(said.timeout_ms);
  sockets_.After(due - Now(), [this, &member, draft, deadline] {
    member.answers.Add(Now(), Sign(member, draft), 0, deadline, members_.options.probe_timeout);
    SendAnswers(member);
  });
}

void Queries::SendAnswers(Member& member) {
  const std::vector<AnswerOutbox::Due> all = member.answers.TakeDue(Now());
  for (const AnswerOutbox::Due& due : all) {
    ++(due.sends == 1 ? members_.counters.answers : members_.counters.answers_resent);
    datagrams_.Send(member, {{}, {due.answer}});
  }
  if (member.answers.size() == 0) return;
  sockets_.After(member.answers.NextDue() - Now(), [this, &member] { SendAnswers(member); });
}

}  // namespace sotto::crowd
