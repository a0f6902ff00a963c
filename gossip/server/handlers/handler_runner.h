// Runs the programs of [[handler]] on events, user events and queries.
//
// Each handler has a worker of its own: one run at a time, in the order of the events. What waits
// is bounded; what does not fit is dropped and counted. docs/handlers.md has what a program is
// given: its environment holds nothing of the daemon's own.
// Waiting user events outlast a reload and a restart (handled_events.h). Two rules apply to them
// (docs/internals/decisions/0075-handler-runs.md):
// - A handler runs only for events that arrive after it was configured, unless it has `history`.
// - Each possible loss is reported, and runs the handlers of node_events_missed.
// Threads: every method from any thread, but Replace and Stop one at a time. Only they, Load and
// the destructor block. `answer` of a query is called on a worker's thread.
#ifndef SOTTO_GOSSIP_SERVER_HANDLERS_HANDLER_RUNNER_H_
#define SOTTO_GOSSIP_SERVER_HANDLERS_HANDLER_RUNNER_H_

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "gossip/server/config/handlers.h"
#include "gossip/server/handlers/handled_events.h"
#include "gossip/server/handlers/handled_events_file.h"
#include "gossip/server/handlers/handler_queue.h"
#include "sotto/event.h"
#include "sotto/log.h"
#include "sotto/statement.h"

namespace sotto {

class HandlerWorker;

struct HandlerIdentity {
  std::string cluster;
  std::string node;
  std::string admin_socket;  // for a `sotto` that the program calls
};

// How one handler does.
struct HandlerStats {
  std::vector<std::string> on;
  std::string program;
  uint64_t runs = 0;       // ended, well or not
  uint64_t failed = 0;     // of them, not with 0 in time
  uint64_t dropped = 0;    // events that found the queue full
  size_t waiting = 0;      // events in the queue
  std::string last_error;  // empty while the last run went well
  uint64_t worker = 0;     // whose counts these are: a changed handler begins with new ones
};

// A query as a handler sees it.
struct HandlerMessage {
  std::string from;
  std::string name;
  std::string payload;
};

class HandlerRunner {
 public:
  using Clock = std::chrono::steady_clock;
  using Answer = std::function<void(std::string payload)>;

  // Gets the kEventsMissed events that the runner detects itself. It must not call the runner.
  using OnMissed = std::function<void(const Event& event)>;

  HandlerRunner(std::vector<HandlerConfig> handlers, HandlerIdentity identity,
                const std::vector<Tag>& tags, LogSink log, OnMissed on_missed = {});
  ~HandlerRunner();
  HandlerRunner(const HandlerRunner&) = delete;
  HandlerRunner& operator=(const HandlerRunner&) = delete;

  // Reads the state file, and queues the runs that the previous process left. Call it before the
  // first event. `is_new_host` applies if there is no file. Without this call, nothing is stored.
  void Load(const std::string& state_dir, bool is_new_host, uint32_t boot_number);
  // Stores changes in the background, and retries a failed write. Call it every few seconds.
  void Tick();
  // As InternalNodeOptions::on_join_history and on_synced_event.
  void OnJoinHistory(std::span<const UserEvent> events);
  void OnSyncedEvent(const Hash256& id);

  // `what` is the event's word as the log has it, "member_died"; `member` is the row it is about,
  // null where there is none.
  void OnEvent(std::string_view what, const Event& event, const MemberInfo* member);
  // Returns whether the event has arrived before, or precedes the host's first join.
  bool OnUserEvent(const UserEvent& event);
  // Every handler that fits runs; the first to end well answers. One that would begin after
  // `deadline` is not begun. False if none fits.
  bool OnQuery(const HandlerMessage& message, Clock::time_point deadline, Answer answer);

  // Unchanged handlers are not disturbed. A changed handler's run is terminated (SIGTERM, then
  // SIGKILL), and its queue stays (handler_successors.h). The change is stored on return.
  void Replace(std::vector<HandlerConfig> handlers);
  // While a start or a stop could interrupt their runs, user events should wait in the queues.
  void HoldUserEvents(bool hold);
  // Terminates all runs, starts no more, and stores the queues.
  void Stop();
  void SetTags(const std::vector<Tag>& tags);
  std::vector<HandlerStats> Stats() const;

 private:
  struct Handler {
    std::shared_ptr<HandlerWorker> worker;
    HandlerPast past;
  };

  // The methods up to EndReplay need the mutex.
  std::vector<HandlerConfig> Configs() const;
  Handler MakeHandler(HandlerConfig config);
  // Returns whether a stored queue has lost events.
  bool Restore(const StoredHandlers& stored);
  // Returns whether a handler wants the job.
  bool Offer(const HandlerJobRef& job);
  HandlerJobRef MakeJob(HandlerJob job) const;
  HandlerJobRef MakeUserEventJob(const std::shared_ptr<QueuedEvent>& event) const;
  HandlerJobRef MakeNotice(std::string line) const;
  // Returns whether it dropped an event.
  bool ShortenQueues(size_t bytes_max);
  void ReportLoss(std::string detail);
  void AnnounceLoss();
  bool MayGetForgottenEvents() const { return !is_record_complete_ || late_replay_ticks_ > 0; }
  void EndReplay();

  HandledEventsFile::Content CopyState() const;
  void LogSkipped(const HandlerConfig& handler, const UserEvent& event) const;

  const HandlerIdentity identity_;
  const LogSink log_;
  const OnMissed on_missed_;
  HandledEventsFile file_;  // never flushed with the mutex held
  std::atomic<size_t> queued_bytes_{0};
  mutable std::mutex mutex_;  // guards what follows
  std::shared_ptr<const HandlerVariables> node_variables_;
  HandledEvents handled_;
  std::vector<Handler> handlers_;
  uint32_t boot_number_ = 0;
  // False from a crash until the end of the replay: handled_ may lack events that had arrived.
  bool is_record_complete_ = true;
  bool has_unstored_triggers_ = false;
  std::set<Hash256> replayed_;  // syncs have brought these since a crash
  std::set<Hash256> awaited_;   // those from the join that handled_ lacks
  int replay_ticks_ = 0;        // until the replay counts as ended
  int late_replay_ticks_ = 0;   // from then until new triggers run replayed events too
  bool has_missed_while_down_ = false;
  // A burst of losses is announced once for each tick.
  std::optional<Event> unannounced_loss_;
  bool may_announce_loss_ = true;
  uint64_t workers_made_ = 0;
  bool holds_user_events_ = false;
  bool is_stopped_ = false;
};

// One line of JSON about the member that an event is about, with its newline.
std::string MemberLine(std::string_view what, const Event& event, const MemberInfo* member);

// The variables that tell a program this node's tags: SOTTO_TAGS holds all as a JSON object, and
// SOTTO_TAG_ZONE the value of "zone". What no variable can hold becomes "_" in its name; where that
// gives two tags one name, neither has it.
std::vector<std::pair<std::string, std::string>> TagVariables(const std::vector<Tag>& tags);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_HANDLERS_HANDLER_RUNNER_H_
