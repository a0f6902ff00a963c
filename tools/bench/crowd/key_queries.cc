#include "tools/bench/crowd/key_queries.h"

#include <optional>
#include <variant>

#include "gossip/agent/keys/exchange/key_fetch.h"
#include "gossip/agent/keys/exchange/key_query.h"
#include "gossip/agent/keys/keyring/local_keyring.h"
#include "gossip/agent/keys/scheduling/key_waker.h"

namespace sotto::crowd {
namespace {

constexpr Duration kRetryFetch = Duration::Millis(static_cast<int64_t>(KeyWake::kNotified));

}  // namespace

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
  if (FetchesFromSender(members_.all().size(), members_.rng)) return streams_.Fetch(member);
  if (const ClusterKeyRef found = members_.Random().ring.Find(key)) {
    sockets_.After(kFetchFromMember,
                   [&member, found] { member.ring.Install(found).IgnoreError(); });
  }
}

void KeyQueries::Answer(Member& member, const Statement& query, Instant arrived) {
  KeyClaim claim;
  claim.held = member.ring.keys().back()->generation();
  claim.held_id = member.ring.keys().back()->id();
  claim.sealing = member.ring.sealing()->generation();
  claim.sealing_id = member.ring.sealing()->id();
  claim.takes_keys = true;
  claim.leak_digest = leak_digest_;
  queries_.Answer(member, query, arrived, FormatKeyClaim(claim));
}

}  // namespace sotto::crowd
