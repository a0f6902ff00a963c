// Finds out which members use this node's database, for `sotto keys verify`.
//
// A copy has the same rows and the same identity. So the node writes a note with a random name, and
// asks the members whether they can read it. Threads: any; calls block on the database.
#ifndef SOTTO_CMD_AGENT_KEYS_DATABASE_STORE_PROBE_H_
#define SOTTO_CMD_AGENT_KEYS_DATABASE_STORE_PROBE_H_

#include <string>
#include <vector>

#include "cmd/agent/agent_env.h"
#include "cmd/agent/hosts/roster.h"
#include "cmd/agent/keys/database/sharing_watch.h"
#include "cmd/agent/keys/exchange/key_survey.h"
#include "cmd/agent/keys/key_admin.h"
#include "cmd/agent/keys/key_hosts.h"
#include "cmd/agent/keys/key_settings.h"
#include "cmd/agent/keys/scheduling/key_scheduler.h"
#include "store/sql/database.h"

namespace sotto {

// The topic in agent_queries.h. The body is the note's number.
inline constexpr char kStoreProbeTopic[] = "store-probe";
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
    const KeySurvey& survey;
  };

  explicit StoreProbe(const Parts& parts) : parts_(parts) {}

  // "yes", "no", or empty if the database cannot be read.
  std::string Answer(const std::string& body) const;

  // STORE_NOT_SHARED names the members that use a copy, or another cluster's database. The check's
  // name claims only what the members have confirmed. `rowless`: those that have no row here.
  KeyCheck Verify(const std::vector<LivingMember>& living, const std::vector<std::string>& rowless,
                  Instant deadline) const;

 private:
  AgentEnv::Answers Collect(const std::vector<std::string>& names, Instant deadline) const;

  const Parts parts_;
};

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_KEYS_DATABASE_STORE_PROBE_H_
