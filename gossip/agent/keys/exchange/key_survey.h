// Asks the members which keys they hold and use, and keeps their answers.
//
// The question also tells the members what this node wants from them (key_query.h). One node asks
// and all answer it, so a rotation needs a number of messages that is linear in the cluster's size.
// Threads: every method from any thread except the node's strand. RecordAnswers and Await block.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_EXCHANGE_KEY_SURVEY_H_
#define SOTTO_GOSSIP_AGENT_KEYS_EXCHANGE_KEY_SURVEY_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "gossip/agent/agent_env.h"
#include "gossip/agent/hosts/roster.h"
#include "gossip/agent/keys/database/sharing_watch.h"
#include "gossip/agent/keys/exchange/key_answers.h"
#include "gossip/agent/keys/exchange/key_query.h"
#include "gossip/agent/keys/exchange/shared_row_reports.h"
#include "gossip/agent/keys/key_settings.h"
#include "gossip/agent/keys/keyring/local_keyring.h"
#include "gossip/agent/keys/revocation/key_ledger.h"
#include "gossip/agent/keys/scheduling/key_scheduler.h"
#include "gossip/agent/keys/status_log.h"
#include "gossip/base/mutex.h"
#include "gossip/node/view_changes.h"

namespace sotto {

class KeySurvey {
 public:
  struct Parts {
    const KeySettings& settings;
    AgentEnv& env;
    KeyScheduler& scheduler;
    Roster& roster;
    const LocalKeyring& keyring;
    const KeyLedger& ledger;
    SharingWatch& sharing;
    SharedRowReports& shared_rows;
  };

  explicit KeySurvey(const Parts& parts) : parts_(parts) {}
  ~KeySurvey();

  // The question that fits the table: it announces the next key, or an activation by this node.
  KeyQuery QueryFor(const KeyRows& rows) const;
  // This node activated the key after it saw that the members hold it.
  void NoteActivated(KeyId id, std::optional<KeyRetention> retention = std::nullopt);
  // An operator removed the key here.
  void NoteRemoved(KeyId id);
  // Whether the members have yet to hear of one of these two.
  bool HasNews() const;

  // Sends the query unless the same one is under way. Returns its number; 0 if it was refused.
  uint64_t Ask(const KeyQuery& query, std::vector<std::string> names = {});
  // Asks the members, more rarely the longer the change has lasted, and arranges the next step.
  void AskPaced(const KeyQuery& query, int64_t lasted_ms);
  bool IsOpen(uint64_t number) const;
  // Waits until the query ends, or until `deadline`. An open query goes on collecting answers.
  void Await(uint64_t number, Instant deadline) const;
  // The number of a query that is under way; 0 if there is none.
  uint64_t AnyOpen() const;
  // Milliseconds since the last query began.
  int64_t SinceLastAsk() const;

  // The query's callbacks.
  void OnAnswer(uint64_t number, const std::string& member, const std::string& payload);
  void OnEnd(uint64_t number);

  // The answers of the last 15 s.
  KeyAnswers Answers() const;
  // The live members, sorted by name, with what they answered.
  std::shared_ptr<const std::vector<LivingMember>> Living(const KeyRows& rows) const;
  // Writes new answers into the rows of members that share the table but could not write it.
  // Returns whether a row changed.
  bool RecordAnswers(const ClusterRows& rows, KeyTable& table);
  bool HasAnswersToRecord() const;

 private:
  // The last result of Living while there were no answers, and what it depends on.
  struct QuietMembers {
    ViewCursor cursor{};
    Roster::CensusRef census;
    uint64_t own = 0;
    std::shared_ptr<const std::vector<LivingMember>> living;
  };

  struct Open {
    std::string payload;
    std::vector<std::string> names;
    int64_t asked_unix_ms = 0;
  };

  // The node can call a query's callbacks after this object is gone.
  struct Receiver {
    explicit Receiver(KeySurvey* owner) : survey(owner) {}
    Mutex mutex;  // held during a callback
    KeySurvey* survey ABSL_GUARDED_BY(mutex);
  };

  // Whether a query includes `use=`. `programs` manage their own keys, and never need it.
  bool IsOrderDue(const NodeView& view, const std::set<std::string>& programs) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::Status Send(uint64_t number, const KeyQuery& query, const std::vector<std::string>& names);

  const Parts parts_;
  const std::shared_ptr<Receiver> receiver_ = std::make_shared<Receiver>(this);
  mutable Mutex mutex_;
  mutable KeyAnswers answers_ ABSL_GUARDED_BY(mutex_);  // Living removes the old ones
  mutable QuietMembers quiet_ ABSL_GUARDED_BY(mutex_);
  KeyAnswers unrecorded_ ABSL_GUARDED_BY(mutex_);
  std::map<uint64_t, Open> open_ ABSL_GUARDED_BY(mutex_);
  uint64_t last_number_ ABSL_GUARDED_BY(mutex_) = 0;
  std::optional<int64_t> asked_ms_ ABSL_GUARDED_BY(mutex_);
  std::optional<KeyId> activated_ ABSL_GUARDED_BY(mutex_);
  int64_t activated_ms_ ABSL_GUARDED_BY(mutex_) = 0;
  std::set<std::string> live_at_activation_ ABSL_GUARDED_BY(mutex_);
  std::optional<KeyRetention> retention_ ABSL_GUARDED_BY(mutex_);  // as of `activated_ms_`
  bool is_activation_sent_ ABSL_GUARDED_BY(mutex_) = true;
  std::map<KeyId, int64_t> removed_until_ ABSL_GUARDED_BY(mutex_);
  StatusLog ask_log_ ABSL_GUARDED_BY(mutex_);
  Mutex record_mutex_;  // held during RecordAnswers
  StatusLog record_log_ ABSL_GUARDED_BY(record_mutex_);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_EXCHANGE_KEY_SURVEY_H_
