// Runs the key management of a node (key_reconciler.h) on a thread, with real clocks.
//
// It steps every few seconds, and whenever a member, the database or an operator wakes it.
// Threads: every method from any thread. Ownership: create it with std::make_shared. The node is
// borrowed from Begin to Stop, which the node calls through the courier.
#ifndef SOTTO_CMD_AGENT_KEYS_SCHEDULING_KEY_THREAD_H_
#define SOTTO_CMD_AGENT_KEYS_SCHEDULING_KEY_THREAD_H_

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cmd/agent/keys/key_reconciler.h"
#include "cmd/agent/keys/scheduling/key_waker.h"

namespace sotto {

class KeyKeeper final : public KeyHost, public std::enable_shared_from_this<KeyKeeper> {
 public:
  using Options = KeyOptions;

  KeyKeeper(Options options, std::shared_ptr<Database> database, std::shared_ptr<KeyAgent> agent);
  ~KeyKeeper() override;

  // For NodeOptions::courier. It keeps this object alive.
  std::shared_ptr<KeyCourier> courier() { return {shared_from_this(), &reconciler_.gossip()}; }
  KeyReconciler& reconciler() { return reconciler_; }
  KeyAgent& agent() { return *reconciler_.context().agent; }
  KeyReport Report() const;

  // Sends the query and waits until it ends, or until `deadline`. A query that is still open then
  // goes on collecting answers.
  void AskAndWait(const KeyQuery& query, std::chrono::steady_clock::time_point deadline);
  // Waits in the same way for the query that is under way, if there is one.
  void AwaitAnswers(std::chrono::steady_clock::time_point deadline);
  // Destroys every key but the table's active one on this node, and waits until that is on disk.
  // STATE_UNWRITABLE, KEY_NOT_DESTROYED, DB_*.
  absl::Status DestroyOlderKeys();

  // ---- KeyHost ----------------------------------------------------------------------------------
  void Begin(Node* node, const LogSink& log) override;
  // Waits for a step that is under way.
  void Stop() override;
  int64_t UnixMs() const override;
  int64_t SteadyMs() const override;
  void Wake(KeyWake wake) override { waker_.Ring(wake); }
  void Log(const LogRecord& record) override { log_(record); }
  std::shared_ptr<Database> database() const override { return database_; }
  absl::StatusOr<std::shared_ptr<KeyTable>> Table() override;
  std::shared_ptr<const NodeView> View() const override { return node_->View(); }
  Counters Count() const override;
  int64_t AdmittedMsOf(const std::string& member) const override;
  std::map<std::string, int64_t> EphemeralDelays() const override;
  absl::Status MergeRecord(std::string_view lines) override;
  absl::Status RefreshKeys() override { return node_->RefreshKeys(); }
  void SeekKeys(std::string_view member) override { node_->SeekKeys(member); }
  absl::Status Ask(uint64_t number, std::string payload, std::vector<std::string> names) override;
  void Answer(const QueryId& query, std::string_view payload) override;

 private:
  void Run();
  void NoteProgress();
  // Returns whether `is_done` came true in time. It is checked after each step and each question.
  bool Await(int64_t timeout_ms, const std::function<bool()>& is_done);

  const std::shared_ptr<Database> database_;
  const int64_t created_ms_;
  KeyWaker waker_;
  Node* node_ = nullptr;
  LogSink log_;
  KeyReconciler reconciler_;
  std::unique_ptr<Node::Subscription> subscription_;

  std::atomic<int64_t> step_us_{0};  // how long the last step took

  std::mutex mutex_;                 // guards what follows
  std::shared_ptr<KeyTable> table_;  // null: the database has not given sotto's tables yet
  uint64_t progress_ = 0;            // counts steps and ended questions
  std::condition_variable progressed_;
  std::thread thread_;
};

// Creates sotto's tables if they are missing and the role may do so, and returns the key table.
absl::StatusOr<std::shared_ptr<KeyTable>> OpenKeyTable(std::shared_ptr<Database> database,
                                                       const std::string& cluster);

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_KEYS_SCHEDULING_KEY_THREAD_H_
