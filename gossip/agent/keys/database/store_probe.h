// Finds out which members use this node's database server.
//
// A copy has the same rows and the same identity. So the node writes a note with a random name, and
// asks the members whether they can read it. A member with a read-only role cannot write its row,
// and would seem to use another database. This node writes that row once the member has passed.
// It deletes the row when the member leaves the cluster.
// Threads: Step on the key thread; the rest on any but the strand. Calls block on the database.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_DATABASE_STORE_PROBE_H_
#define SOTTO_GOSSIP_AGENT_KEYS_DATABASE_STORE_PROBE_H_

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "gossip/agent/agent_env.h"
#include "gossip/agent/hosts/roster.h"
#include "gossip/agent/keys/database/sharing_watch.h"
#include "gossip/agent/keys/exchange/key_survey.h"
#include "gossip/agent/keys/key_admin.h"
#include "gossip/agent/keys/key_hosts.h"
#include "gossip/agent/keys/key_settings.h"
#include "gossip/agent/keys/scheduling/key_scheduler.h"
#include "gossip/agent/keys/scheduling/key_thread_role.h"
#include "gossip/base/mutex.h"
#include "store/sql/database.h"

namespace sotto {

// The topic in agent_queries.h. The body is the note's number.
inline constexpr char kStoreProbeTopic[] = "store-probe";
// The sender is about to leave the cluster. The body and the answer are empty.
inline constexpr char kLeavingTopic[] = "leaving";
inline constexpr char kSharedStoreCheck[] = "every live member shares this store";

class StoreProbe {
 public:
  struct Parts {
    const KeySettings& settings;
    AgentEnv& env;
    KeyScheduler& scheduler;
    Database& database;
    const Roster& roster;
    SharingWatch& sharing;
    const KeyHosts& hosts;
    KeySurvey& survey;
  };

  explicit StoreProbe(const Parts& parts) : parts_(parts) {}

  // "yes", "no", or empty if the database cannot be read.
  std::string Answer(const std::string& body) const;

  // STORE_NOT_SHARED names the members that use a copy, or another cluster's database. The check's
  // name claims only what the members have confirmed. `rowless`: those that have no row here.
  KeyCheck Verify(const std::vector<LivingMember>& living, const std::vector<std::string>& rowless,
                  Instant deadline) const;

  // Probes the members whose rows do not show that they use this server. It does not wait for their
  // answers, which a later step processes.
  void Step(const KeyRows& rows, KeyTable& table) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  // The same for a command that has just asked the members for their keys. It waits for the
  // answers, and returns whether a member has passed.
  bool AdmitReaders(const ClusterRows& rows, KeyTable& table, Instant deadline);

  // Deletes the member's row once it has left. Gossip alone does not tell `sotto leave` from a
  // host's clean stop, which keeps the row. It does not block.
  void NoteLeaving(const std::string& name);
  // The members whose rows await that deletion.
  std::set<std::string> Leaving() const;

 private:
  // The node can deliver an answer after the probe has ended.
  struct Inbox {
    Mutex mutex;
    AgentEnv::Answers answers ABSL_GUARDED_BY(mutex);
  };
  struct OpenProbe {
    uint64_t number = 0;
    std::vector<std::string> names;
    int64_t end_ms = 0;
    std::shared_ptr<Inbox> inbox;
  };
  struct Retry {
    int64_t at_ms = 0, pause_ms = 0;
  };

  absl::StatusOr<uint64_t> WriteNote() const;
  void DeleteNote(uint64_t number) const;
  QueryParams QueryFor(uint64_t number, const std::vector<std::string>& names) const;
  AgentEnv::Answers Collect(const std::vector<std::string>& names, Instant deadline) const;
  std::vector<std::string> Doubtful(const KeyRows& rows, bool with_optional) const;
  void DropLeftRows(const KeyRows& rows, KeyTable& table);
  void Begin(std::vector<std::string> names) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  bool TryFinish(const OpenProbe& probe, KeyTable& table);
  bool Admit(const std::vector<std::string>& names, AgentEnv::Answers answers, KeyTable& table);

  const Parts parts_;
  std::atomic<int64_t> next_command_probe_ms_{0};
  mutable Mutex mutex_;
  std::map<std::string, uint32_t> leaving_ ABSL_GUARDED_BY(mutex_);  // with the boot number

  std::optional<OpenProbe> open_ ABSL_GUARDED_BY(kKeyThread);
  std::map<std::string, Retry> retries_ ABSL_GUARDED_BY(kKeyThread);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_DATABASE_STORE_PROBE_H_
