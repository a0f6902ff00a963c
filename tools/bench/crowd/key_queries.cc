#include "tools/bench/crowd/key_queries.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <variant>

#include "cmd/agent/keys/key_agent.h"
#include "cmd/agent/keys/key_fetch.h"
#include "cmd/agent/keys/key_query.h"
#include "cmd/agent/keys/key_waker.h"
#include "gossip/protocol/events/answer_pace.h"

namespace sotto::crowd {
namespace {

// Assumptions about the parts that are not simulated.
constexpr int kGossipRoundsToAll = 2;
constexpr Duration kFetchFromMember = Duration::Millis(50);

constexpr Duration kRetryFetch = Duration::Millis(static_cast<int64_t>(KeyWake::kNotified));

}  // namespace

void KeyQueries::OnQuery(const StatementRef& query) {
  const auto& said = std::get<SaidQuery>(*query->said);
  if (said.name != kKeysQueryName || !seen_.insert(query->hash).second) return;
  ++members_.counters.queries;
  const Duration spread = members_.options.gossip_interval * kGossipRoundsToAll;
  for (Member& member : members_.all()) {
    if (!Matches(said.filter, member.signer.name, member.alive->alive->tags)) continue;
    sockets_.After(members_.rng.Between(Duration(), spread),
                   [this, &member, query] { Handle(member, query, Now()); });
  }
}

void KeyQueries::Handle(Member& member, const StatementRef& query, Instant arrived) {
  const KeyQuery asked = DecodeKeyQuery(std::get<SaidQuery>(*query->said).payload);
  const std::optional<KeyId> key = asked.hold ? asked.hold : asked.use;
  if (key && !member.ring.Find(*key)) {
    Seek(member, *key);
    if (Now() - arrived < FetchTime(members_.all().size())) {
      return sockets_.After(kRetryFetch,
                            [this, &member, query, arrived] { Handle(member, query, arrived); });
    }
  } else if (asked.use) {
    member.ring.Use(*asked.use).IgnoreError();
  }
  Answer(member, *query, arrived);
}

void KeyQueries::Seek(Member& member, KeyId key) {
  if (FetchesFromSender(members_.all().size(), members_.rng)) return streams_.FetchKeys(member);
  if (const ClusterKeyRef found = members_.Random().ring.Find(key)) {
    sockets_.After(kFetchFromMember,
                   [&member, found] { member.ring.Install(found).IgnoreError(); });
  }
}

// The answer is signed when it is due, because one core signs for all members.
void KeyQueries::Answer(Member& member, const Statement& query, Instant arrived) {
  KeyClaim claim;
  claim.held = member.ring.keys().back()->generation();
  claim.held_id = member.ring.keys().back()->id();
  claim.sealing = member.ring.sealing()->generation();
  claim.sealing_id = member.ring.sealing()->id();
  claim.takes_keys = true;
  claim.leak_digest = leak_digest_;
  StatementDraft draft{StatementKind::kAnswer, member.signer.name, member.alive->incarnation};
  draft.said = std::make_shared<const Said>(
      SaidAnswer{KeyOfQuery(query.hash), query.signer, false, EncodeKeyClaim(claim)});
  const auto& said = std::get<SaidQuery>(*query.said);
  const Instant due = arrived + AnswerDelay(said, members_.all().size() + 1, *member.alive);
  const Instant deadline = arrived + Duration::Millis(said.timeout_ms);
  sockets_.After(due - Now(), [this, &member, draft, deadline] {
    member.answers.Add(Now(), Sign(member, draft), 0, deadline, members_.options.probe_timeout);
    SendAnswers(member);
  });
}

void KeyQueries::SendAnswers(Member& member) {
  const std::vector<AnswerOutbox::Due> all = member.answers.TakeDue(Now());
  for (const AnswerOutbox::Due& due : all) {
    ++(due.sends == 1 ? members_.counters.answers : members_.counters.answers_resent);
    datagrams_.Send(member, {{}, {due.answer}});
  }
  if (member.answers.size() == 0) return;
  sockets_.After(member.answers.NextDue() - Now(), [this, &member] { SendAnswers(member); });
}

}  // namespace sotto::crowd
