// Looks for a second writable server among those of a store's URL (decision 0072).
//
// Each address of a host counts as a server, and a server's start time identifies it. All servers
// are asked at once, on this object's own threads. Nobody waits for a server that failed to answer
// its previous question. Only a read-only server keeps a connection open.
// A URL with one server causes no connection. A name with one address per IP version is one server.
//
// Threads: safe. Stop interrupts the questions. Errors: none. A server that does not answer counts
// as not writable. If it was writable, that takes two failures in a row.
#ifndef SOTTO_STORE_TABLES_SERVER_WATCH_H_
#define SOTTO_STORE_TABLES_SERVER_WATCH_H_

#include <cstddef>
#include <functional>
#include <memory>
#include <stop_token>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "gossip/base/mutex.h"
#include "gossip/base/worker_pool.h"
#include "sotto/time.h"
#include "store/open_store.h"
#include "store/sql/server_list.h"

namespace sotto {

// The places that a look-up has found, and the earlier places of the names that it has missed. A
// name server's trouble must not hide a writable server.
std::vector<ServerPlace> WithUnresolvedPlaces(std::vector<ServerPlace> found,
                                              const std::vector<ServerPlace>& earlier);

class ServerWatch {
 public:
  // `url` is a valid URL of a server. `now` is the clock of leases.
  ServerWatch(std::string url, StoreOptions options, std::function<Instant()> now);
  ~ServerWatch();

  // Sets the epoch (lease_rows.h) of the server that this node uses. A new one discards all
  // answers, and asks again.
  void SetEpoch(const std::string& epoch);
  // Asks the servers that have not answered within the last second.
  void Refresh();
  // Whether a question is worth waiting for. A server gets 2 s for its answer.
  bool IsPending() const;
  // The time since the question of the oldest answer was sent, or Duration::Max() before a first
  // answer. It ignores an answer of the last second, and a server that nobody waits for.
  Duration AnswerAge() const;
  // The writable servers as "host:port", if one of them is not this node's. Otherwise empty.
  std::vector<std::string> ListConflicting() const;
  // `on_answer` runs on any thread, whenever IsPending may have changed. Set it before SetEpoch.
  void set_on_answer(std::function<void()> on_answer) { on_answer_ = std::move(on_answer); }

  // Closes the connections until the next SetEpoch.
  void Disconnect();
  void Stop();

 private:
  struct Server;
  static constexpr size_t kThreadsMax = 16;

  void StartQuestions() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void AskDueServers() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // These run on `threads_`.
  void LookUp();
  void Ask(Server& server);
  void NoteReadOnlyBeforeReconnecting(Server& server);
  absl::StatusOr<std::string> ReadOverConnection(Server& server) const;
  absl::StatusOr<std::string> ReadIdentity(Server& server);

  const std::string url_text_;
  const StoreUrl url_;
  const StoreOptions options_;
  const std::function<Instant()> now_;
  std::function<void()> on_answer_ = [] {};
  std::stop_source stop_;

  mutable Mutex mutex_;
  std::string epoch_ ABSL_GUARDED_BY(mutex_);
  std::vector<ServerPlace> places_ ABSL_GUARDED_BY(mutex_);  // of the last successful look-up
  std::vector<std::shared_ptr<Server>> servers_ ABSL_GUARDED_BY(mutex_);
  bool has_servers_ ABSL_GUARDED_BY(mutex_) = false;  // a look-up has ended in this epoch
  bool is_looking_up_ ABSL_GUARDED_BY(mutex_) = false;
  Instant next_look_up_ ABSL_GUARDED_BY(mutex_);
  WorkerPool threads_{"sotto-db-watch", kThreadsMax};
};

}  // namespace sotto

#endif  // SOTTO_STORE_TABLES_SERVER_WATCH_H_
