// How a member fetches a new key that another node has announced (decision 0039).
//
// The announcing node cannot serve a TLS connection from every member of a large cluster at once.
// Most members therefore try a random member, which may have the key by then.
// Pure functions. `others` counts the other live members.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_EXCHANGE_KEY_FETCH_H_
#define SOTTO_GOSSIP_AGENT_KEYS_EXCHANGE_KEY_FETCH_H_

#include <cstddef>

#include "gossip/protocol/events/answer_pace.h"
#include "gossip/protocol/rng.h"

namespace sotto {

// With up to this many others, every member connects to the announcing node.
inline constexpr size_t kAllFetchFromSenderMax = 128;

// Otherwise about 16 do in each attempt. At five attempts a second, the handshakes leave that node
// time for its probes.
inline bool FetchesFromSender(size_t others, Rng& rng) {
  return others <= kAllFetchFromSenderMax || rng.Chance(16, others);
}

// How long a member tries. Then it answers the query anyway, so that the answer arrives in time.
// Only queries without a filter name a key or marks to fetch, and these have the extra time.
inline Duration FetchTime(size_t others) {
  return Duration::Millis(550) + AnswerWindow(others + 1);
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_EXCHANGE_KEY_FETCH_H_
