// Runs the steps of a KeyReconciler on a thread: at each poll, and when a member, the database or
// an operator wakes it.
//
// Threads: as KeyScheduler. Ownership: the environment is borrowed. Begin gives it the node.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_SCHEDULING_KEY_THREAD_H_
#define SOTTO_GOSSIP_AGENT_KEYS_SCHEDULING_KEY_THREAD_H_

#include <condition_variable>
#include <memory>
#include <thread>

#include "gossip/agent/agent_env.h"
#include "gossip/agent/keys/scheduling/key_scheduler.h"
#include "gossip/base/mutex.h"

namespace sotto {

class KeyThread final : public KeyScheduler {
 public:
  explicit KeyThread(NodeEnv* env) : env_(*env) {}

  void Add(KeyReconciler* keys) override { keys_ = keys; }
  void Begin(Node* node, const LogSink& log) override;
  void Stop() override;
  void Wake(KeyWake wake) override;
  bool Await(int64_t timeout_ms, const std::function<bool()>& is_done) override;

 private:
  void Run();
  void NoteProgress();

  NodeEnv& env_;
  KeyReconciler* keys_ = nullptr;
  KeyWaker waker_;
  std::unique_ptr<Node::Subscription> subscription_;
  std::thread thread_;

  Mutex mutex_;
  uint64_t progress_ ABSL_GUARDED_BY(mutex_) = 0;  // counts steps and wake-ups
  std::condition_variable_any progressed_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_SCHEDULING_KEY_THREAD_H_
