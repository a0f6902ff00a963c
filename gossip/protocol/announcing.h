// When a node holds back changes to its own Alive. Private to protocol*.cc.
//
// Other members treat every higher incarnation as a refutation. A node that can send but not
// receive would therefore stay alive for as long as it kept announcing changes.
#ifndef SOTTO_GOSSIP_PROTOCOL_ANNOUNCING_H_
#define SOTTO_GOSSIP_PROTOCOL_ANNOUNCING_H_

#include <vector>

#include "gossip/base/time.h"
#include "gossip/protocol/hearing.h"
#include "gossip/protocol/options.h"
#include "gossip/protocol/statement.h"

namespace sotto {

// Whether inbound traffic has stopped. It means nothing on a node that has no peers.
inline bool SeemsUnreachable(const Hearing& hearing, const ProtocolOptions& options, Instant now) {
  return hearing.hears_nobody() || hearing.inbound() == Inbound::kNothing ||
         now - hearing.heard() > options.probe_interval * 2;
}

// Whether `tags` were set after `own_alive` was signed.
inline bool HasUnsignedTags(const StatementRef& own_alive, const std::vector<Tag>& tags) {
  return own_alive && own_alive->alive->tags != tags;
}

// Whether `next` changes how others send to this node, so that it may restore reachability.
inline bool ChangesRoute(const Statement& previous, const Statement& next) {
  return previous.alive->addresses != next.alive->addresses ||
         previous.alive->boot_id != next.alive->boot_id;
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_ANNOUNCING_H_
