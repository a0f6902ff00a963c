// Chooses the member rows that a step reads, so that an idle node's cost is independent of the
// cluster's size.
//
// A step reads one page of the table, and a few rows by name. Each node starts its pages at its own
// name, so the members together cover the table several times in each poll interval.
// Threads: the reconciler's.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_DATABASE_MEMBER_SAMPLER_H_
#define SOTTO_GOSSIP_AGENT_KEYS_DATABASE_MEMBER_SAMPLER_H_

#include <cstddef>
#include <string>
#include <vector>

#include "gossip/agent/agent_env.h"
#include "gossip/agent/keys/database/evicted_rows.h"
#include "gossip/agent/keys/database/sharing_watch.h"
#include "gossip/agent/keys/database/store_probe.h"
#include "gossip/agent/keys/key_settings.h"
#include "gossip/agent/keys/scheduling/key_thread_role.h"
#include "store/tables/key_rows.h"

namespace sotto {

class MemberSampler {
 public:
  struct Parts {
    const KeySettings& settings;
    const AgentEnv& env;
    const EvictedRows& evicted_rows;
    const SharingWatch& sharing;
    const StoreProbe& probe;
  };

  explicit MemberSampler(const Parts& parts) : parts_(parts) {}

  MemberQuery NextQuery() ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  // Takes the result of the last query.
  void OnRead(const KeyRows& rows) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  // Whether the following queries select every row. The first one does.
  void set_reads_all(bool reads_all) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread) {
    reads_all_ = reads_all;
  }
  // A smaller table is read completely by each step. The simulation lowers the number.
  void set_page_rows(size_t rows) { page_rows_ = rows; }

 private:
  const Parts parts_;
  size_t page_rows_ = 16;
  bool reads_all_ ABSL_GUARDED_BY(kKeyThread) = true;
  // The positions in the table and in the two lists that are read in turns.
  std::string page_after_ ABSL_GUARDED_BY(kKeyThread);
  std::string evicted_after_ ABSL_GUARDED_BY(kKeyThread);
  std::string doubtful_after_ ABSL_GUARDED_BY(kKeyThread);
  // Hosts whose rows say that the table is out of date.
  std::vector<std::string> refused_ ABSL_GUARDED_BY(kKeyThread);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_DATABASE_MEMBER_SAMPLER_H_
