// One end's part in exchanging the cluster record while a stream opens, and its decision whether
// keys may follow. It does no I/O, so the agent simulation runs it too.
//
// Each call takes the node's current record, which can change between two preambles.
// Threads: a plain value.
#ifndef SOTTO_GOSSIP_NODE_STREAM_RECORD_EXCHANGE_H_
#define SOTTO_GOSSIP_NODE_STREAM_RECORD_EXCHANGE_H_

#include <cstdint>
#include <optional>
#include <string>

#include "gossip/wire/wire.h"
#include "sotto/cluster_record.h"

namespace sotto {

class RecordExchange {
 public:
  // Adds the record's digests to a preamble that this end is about to send.
  void AddDigests(const ClusterRecord& record, Preamble* own);
  // Whether the client must send a part of its record in reply to the server's latest preamble.
  bool NeedsPart(const ClusterRecord& record, const Preamble& theirs) const;
  // Adds the next part of the record. False if the stream already had too many parts.
  bool AddPart(const ClusterRecord& record, Preamble* own);
  // Whether the peer has, or was sent, every eviction in `record`. A peer that missed one could
  // pass a new key on to the evicted host.
  bool MayOfferKeys(const ClusterRecord& record, const Preamble& theirs) const;

 private:
  // The digest of the evictions that this end sent, or else that the peer compared with its own.
  std::optional<uint64_t> shown_evictions_;
  std::string unsent_;
  int parts_ = 0;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_STREAM_RECORD_EXCHANGE_H_
