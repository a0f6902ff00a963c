// Calls NodeOptions::persist_boot on a thread of its own, and reports the result to the protocol.
//
// Ownership: refers to the context. The thread starts on demand.
// Threads: the node's strand. Errors: a failed write is logged.
#ifndef SOTTO_GOSSIP_NODE_BOOT_NUMBER_WRITER_H_
#define SOTTO_GOSSIP_NODE_BOOT_NUMBER_WRITER_H_

#include <cstdint>
#include <functional>

#include "absl/status/status.h"
#include "gossip/base/worker_pool.h"
#include "gossip/protocol/action.h"

namespace sotto {

class NodeContext;

class BootNumberWriter {
 public:
  using Persist = std::function<absl::Status(uint32_t)>;

  // If `persist` is null, every write succeeds at once.
  BootNumberWriter(NodeContext& context, Persist persist);

  void Perform(const PersistBoot& action);
  // Waits for the writes in progress.
  void Stop();

 private:
  void OnWritten(uint32_t number, const absl::Status& status);

  NodeContext& context_;
  const Persist persist_;
  WorkerPool thread_{"sotto-disk", 1};
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_BOOT_NUMBER_WRITER_H_
