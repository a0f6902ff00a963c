// What the parts of key management need from the outside: clocks, the node and the database.
//
// KeyKeeper implements it over a running node. The simulator implements it in virtual time. The
// parts themselves have no thread and read no clock.
// Threads: the clocks and Wake from any thread, including the node's strand; the rest from any
// thread except the strand.
#ifndef SOTTO_CMD_AGENT_KEYS_KEY_HOST_H_
#define SOTTO_CMD_AGENT_KEYS_KEY_HOST_H_

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cmd/agent/keys/scheduling/key_waker.h"
#include "gossip/base/log.h"
#include "gossip/node.h"
#include "store/tables/key_table.h"

namespace sotto {

class KeyHost {
 public:
  // How long a query waits for answers.
  static constexpr int64_t kAskTimeoutMs = 1'000;

  struct Counters {
    uint64_t frames_sealed = 0;  // under the active key
    uint64_t key_drops = 0;      // frames dropped because of their key
  };

  virtual ~KeyHost() = default;

  // As in KeyCourier.
  virtual void Begin(Node* /*node*/, const LogSink& /*log*/) {}
  virtual void Stop() {}

  virtual int64_t UnixMs() const = 0;
  virtual int64_t SteadyMs() const = 0;
  // Asks for KeyReconciler::Step, at most this long after the last one began.
  virtual void Wake(KeyWake wake) = 0;
  virtual void Log(const LogRecord& record) = 0;
  virtual std::shared_ptr<Database> database() const = 0;
  // The key table, or why it cannot be used: SCHEMA_NOT_ALLOWED, DB_*. May block.
  virtual absl::StatusOr<std::shared_ptr<KeyTable>> Table() = 0;

  virtual std::shared_ptr<const NodeView> View() const = 0;
  virtual Counters Count() const = 0;
  // The admission time in the member's certificate; 0 if it is unknown.
  virtual int64_t AdmittedMsOf(const std::string& member) const = 0;
  // As in cmd/agent/certs/ephemeral_members.h.
  virtual std::map<std::string, int64_t> EphemeralDelays() const { return {}; }
  // As in Node. EVICTED: the lines evict this node.
  virtual absl::Status MergeRecord(std::string_view lines) = 0;
  // As in Node. `member` empty: any member.
  virtual absl::Status RefreshKeys() = 0;
  virtual void SeekKeys(std::string_view member) = 0;
  // Sends a `_sotto/keys` query to `names` (empty: all live members, this node included) and
  // waits only for the send budget. After OK, KeySurvey::OnAnswer follows for each answer, then
  // OnEnd(`number`).
  virtual absl::Status Ask(uint64_t number, std::string payload,
                           std::vector<std::string> names) = 0;
  virtual void Answer(const QueryId& query, std::string_view payload) = 0;
};

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_KEYS_KEY_HOST_H_
