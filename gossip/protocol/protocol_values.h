// The core's input and output types other than packets and actions. Plain values.
#ifndef SOTTO_GOSSIP_PROTOCOL_PROTOCOL_VALUES_H_
#define SOTTO_GOSSIP_PROTOCOL_PROTOCOL_VALUES_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sotto/member.h"
#include "sotto/said.h"
#include "sotto/statement.h"
#include "sotto/time.h"

namespace sotto {

// This process's identity. It is immutable: a new boot id needs a new identity (HandleRebooted).
struct SelfIdentity {
  std::string cluster;
  std::string name;
  BootId boot_id;
  uint32_t boot_number = 1;  // at least 1; the driver must persist it first
  std::vector<Tag> tags;
  // The addresses in our Alive. They distinguish a name conflict from an earlier run of this node.
  std::vector<Endpoint> addresses;
  uint64_t capabilities = 0;
};

// The authenticated name and boot id of the peer that sent a frame or stream message.
struct Source {
  std::string name;
  BootId boot_id;
  bool to_former = false;  // addressed to our boot id from before HandleRebooted
};

// What a SendStreamPing does once TCP has connected. The default is to start TLS.
struct StreamPingStep {
  bool hangs_up = false;
  Duration wait{};  // unless it is zero, the driver polls again after this time
};

enum class SyncOutcome : uint8_t {
  kEqual,        // the set hashes agreed
  kMerged,       // tables were exchanged in both directions
  kUnreachable,  // the connection or handshake failed, or was interrupted
  kRefused,      // an authenticated rejection: certificate, key or version
  kBusy,         // "try again in …"
  kSelf,         // the address belongs to this process
};
constexpr bool Succeeded(SyncOutcome outcome) {
  return outcome == SyncOutcome::kEqual || outcome == SyncOutcome::kMerged;
}

// This node's role in a sync. The client opens the connection.
enum class SyncSide : uint8_t { kClient, kServer };

// One side's view of the members, so that the peer can send what is missing.
struct SyncTable {
  // The own statements of alive and suspect members, and the accusations against them.
  std::vector<StatementRef> statements;
  std::vector<std::string> dead_names;  // dead here (bounded); the peer may have newer state
  bool is_requested = false;            // it answers this node's sync request; never sent
};

// The client's reply to a server's table or ids: the rows the server lacks, and the ids it wants.
struct SyncReply {
  SyncTable lacking;
  std::vector<uint64_t> wanted;
};

// The result of a request to broadcast. The driver must immediately sign `draft` and pass it to
// HandleSigned. OK without a draft means that the request is already complete.
struct Say {
  SayResult result;
  std::optional<StatementDraft> draft;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_PROTOCOL_VALUES_H_
