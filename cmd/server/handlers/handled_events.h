// The user events for which this node has started a handler, stored in the file `handled-events` in
// the state directory. Peers send recent events again after every restart.
//
// The record is bounded like the cluster's event store, with a margin, so it covers every event
// that a peer can still send. A damaged file counts as empty.
// Threads: safe. Contains() never waits for the disk.
#ifndef SOTTO_CMD_SERVER_HANDLERS_HANDLED_EVENTS_H_
#define SOTTO_CMD_SERVER_HANDLERS_HANDLED_EVENTS_H_

#include <atomic>
#include <cstddef>
#include <deque>
#include <mutex>
#include <string>

#include "absl/status/status.h"
#include "gossip/base/log.h"
#include "gossip/protocol/events/event_store.h"
#include "gossip/protocol/said.h"
#include "store/files/state_directory.h"

namespace sotto {

class HandledEvents {
 public:
  static constexpr size_t kPerSenderMax = 2 * UserEventStore::kPerOriginMax;
  static constexpr size_t kEventsMax = 4 * UserEventStore::kEventsMax;

  // Reads the file. Failures to read or write it are logged.
  HandledEvents(const std::string& state_dir, LogSink log);

  bool Contains(const UserEvent& event) const;
  // Durable on return, unless the write fails. Add() or Flush() then writes this event later.
  void Add(const UserEvent& event);
  // Retries a failed write, without logging another failure. Otherwise it returns at once.
  void Flush();

 private:
  absl::Status Write();  // with file_mutex_ held
  void Warn(const std::string& event, const absl::Status& status) const;

  const StateDirectory directory_;
  const LogSink log_;
  std::mutex file_mutex_;          // held during a write; taken before mutex_
  mutable std::mutex mutex_;       // guards lines_
  std::deque<std::string> lines_;  // "ID SENDER", oldest first
  std::atomic<bool> has_failed_write_{false};
};

}  // namespace sotto

#endif  // SOTTO_CMD_SERVER_HANDLERS_HANDLED_EVENTS_H_
