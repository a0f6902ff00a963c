// Asks the members which keys they hold and use, and keeps their answers.
//
// The question also tells the members what this node wants from them (key_query.h). One node asks
// and all answer it, so a rotation needs a number of messages that is linear in the cluster's size.
// Threads: every method from any thread except the node's strand. RecordAnswers and Await block.
#ifndef SOTTO_CMD_AGENT_KEYS_EXCHANGE_KEY_SURVEY_H_
#define SOTTO_CMD_AGENT_KEYS_EXCHANGE_KEY_SURVEY_H_

#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "cmd/agent/keys/exchange/key_answers.h"
#include "cmd/agent/keys/exchange/key_query.h"
#include "cmd/agent/keys/key_context.h"

namespace sotto {

class KeySurvey {
 public:
  explicit KeySurvey(KeyContext* context) : context_(*context) {}
  ~KeySurvey();

  // The question that fits the table: it announces the next key, or an activation by this node.
  KeyQuery QueryFor(const KeyRows& rows) const;
  // This node activated the key after it saw that the members hold it.
  void NoteActivated(KeyId id);
  // An operator removed the key here.
  void NoteRemoved(KeyId id);
  // Whether the members have yet to hear of one of these two.
  bool HasNews() const;

  // Sends the query unless the same one is under way. Returns its number; 0 if it was refused.
  uint64_t Ask(const KeyQuery& query, std::vector<std::string> names = {});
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
  // The live members, with what they answered.
  std::vector<LivingMember> Living(const KeyRows& rows) const;
  // Writes new answers into the rows of members that share the table but could not write it.
  // Returns whether a row changed.
  bool RecordAnswers(const ClusterRows& rows, KeyTable& table);
  bool HasAnswersToRecord() const;

 private:
  struct Open {
    std::string payload;
    std::vector<std::string> names;
    int64_t asked_unix_ms = 0;
  };

  // The node can call a query's callbacks after this object is gone.
  struct Receiver {
    explicit Receiver(KeySurvey* owner) : survey(owner) {}
    std::mutex mutex;  // held during a callback
    KeySurvey* survey;
  };

  absl::Status Send(uint64_t number, const KeyQuery& query, const std::vector<std::string>& names);

  KeyContext& context_;
  const std::shared_ptr<Receiver> receiver_ = std::make_shared<Receiver>(this);
  mutable std::mutex mutex_;  // guards what follows
  KeyAnswers answers_;
  KeyAnswers unrecorded_;
  std::map<uint64_t, Open> open_;
  uint64_t last_number_ = 0;
  std::optional<int64_t> asked_ms_;
  std::optional<KeyId> activated_;
  int64_t activated_ms_ = 0;
  bool is_activation_sent_ = true;
  std::map<KeyId, int64_t> removed_until_;
  StatusLog ask_log_;
  std::mutex record_mutex_;  // held during RecordAnswers; guards record_log_
  StatusLog record_log_;
};

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_KEYS_EXCHANGE_KEY_SURVEY_H_
