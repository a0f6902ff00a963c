// What goes into the core and comes out of it beside packets and actions. Plain values.
#ifndef SOTTO_GOSSIP_PROTOCOL_PROTOCOL_VALUES_H_
#define SOTTO_GOSSIP_PROTOCOL_PROTOCOL_VALUES_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "gossip/base/member.h"
#include "gossip/protocol/said.h"
#include "gossip/protocol/statement.h"

namespace sotto {

// Who this process is. Set once; a new boot id makes a new Identity (Rebooted).
struct SelfIdentity {
  std::string cluster;
  std::string name;
  BootId boot_id;
  uint32_t boot_number = 1;  // persisted by the driver before it hands it in; at least 1
  std::vector<Tag> tags;
  std::vector<Endpoint> addresses;  // what our Alive will say; tells a twin from a former life
  uint64_t capabilities = 0;
};

// Where an input came from: the authenticated name and boot id of the frame's or stream's other
// end.
struct Source {
  std::string name;
  BootId boot_id;
  bool to_former = false;  // it speaks to our boot id of before HandleRebooted
};

enum class SyncOutcome : uint8_t {
  kEqual,        // the set hashes agreed
  kMerged,       // tables passed in both directions
  kUnreachable,  // no connection, no handshake, or cut short
  kRefused,      // an authenticated answer of no: certificate, key, version
  kBusy,         // "try again in …"
  kSelf,         // the address leads back to this very process
};
constexpr bool Succeeded(SyncOutcome outcome) {
  return outcome == SyncOutcome::kEqual || outcome == SyncOutcome::kMerged;
}

// Which end of a sync this node is: the one that dialed, or the one that was dialed.
enum class SyncSide : uint8_t { kClient, kServer };

// What one end of a sync calls by which name, so that the other can send what it lacks.
struct SyncTable {
  std::vector<StatementRef> statements;  // O and accusations of the alive and suspect
  std::vector<std::string> dead_names;   // called dead here, bounded; the other may know better
  bool is_requested = false;             // it answers this node's sync request; never sent
};

// A client's, to a server's table or ids: what the server lacks, and the ids of what it would like.
struct SyncReply {
  SyncTable lacking;
  std::vector<uint64_t> wanted;
};

// What a member may say, once its driver has had `draft` signed and handed to HandleSigned, at
// once; or why it may not. OK without a draft: it is done already.
struct Say {
  SayResult result;
  std::optional<StatementDraft> draft;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_PROTOCOL_VALUES_H_
