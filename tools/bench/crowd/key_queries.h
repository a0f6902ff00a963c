// How the simulated members handle the real node's key queries (docs/internals/rotation.md).
//
// They act as members with a database each. They take their timing and their choice of a source
// from the production code, and keep their keys in memory.
// Threads: the event loop of `sockets`. Ownership: all arguments are borrowed.
#ifndef SOTTO_TOOLS_BENCH_CROWD_KEY_QUERIES_H_
#define SOTTO_TOOLS_BENCH_CROWD_KEY_QUERIES_H_

#include <cstdint>

#include "gossip/agent/keys/revocation/key_marks.h"
#include "tools/bench/crowd/members.h"
#include "tools/bench/crowd/queries.h"
#include "tools/bench/crowd/sockets.h"
#include "tools/bench/crowd/streams.h"

namespace sotto::crowd {

class KeyQueries {
 public:
  KeyQueries(Members& members, Sockets& sockets, Queries& queries, Streams& streams)
      : members_(members), sockets_(sockets), queries_(queries), streams_(streams) {}

  void Handle(Member& member, const StatementRef& query, Instant arrived);

 private:
  void Seek(Member& member, KeyId key);
  void Answer(Member& member, const Statement& query, Instant arrived);

  Members& members_;
  Sockets& sockets_;
  Queries& queries_;
  Streams& streams_;
  const uint64_t leak_digest_ = KeyMarks().LeakDigest();
};

}  // namespace sotto::crowd

#endif  // SOTTO_TOOLS_BENCH_CROWD_KEY_QUERIES_H_
