// The messages of a state sync over TLS, for both ends.
//
// The server lists its versions. The client then asks for newer documents and sends the ones that
// the server lacks, in batches. Only the current documents of living members are passed on.
// Ownership: it refers to the host and the store. Threads: none.
// Errors: the client stops if the server makes no progress.
#ifndef SOTTO_GOSSIP_PROTOCOL_STATE_STATE_SYNC_H_
#define SOTTO_GOSSIP_PROTOCOL_STATE_STATE_SYNC_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

#include "gossip/protocol/extension.h"
#include "gossip/protocol/state/document_store.h"
#include "gossip/protocol/state/state_values.h"

namespace sotto {

// The server's answer. It keeps no state between messages.
StateExchange AnswerStateRequest(const Membership& members, const DocumentStore& store,
                                 const StateControl& request, bool is_starting);

// The client's side of one sync.
class StateSyncClient {
 public:
  StateSyncClient(const Membership& members, const DocumentStore& store)
      : members_(members), store_(store) {}

  // The message that follows `answer`, or nothing at the end.
  std::optional<StateExchange> Next(const StateControl& answer);
  // The last batch has been answered.
  bool is_finished() const { return is_finished_; }
  // The server is ready, and this node knows the owners of all its documents.
  bool is_complete() const { return is_complete_; }

 private:
  void Plan(const StateControl& answer);

  const Membership& members_;
  const DocumentStore& store_;
  std::deque<BootId> to_fetch_;
  std::deque<BootId> to_send_;
  size_t asked_ = 0;  // the length of the last request's `wanted`
  bool has_plan_ = false;
  bool is_finished_ = false;
  bool is_complete_ = false;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_STATE_STATE_SYNC_H_
