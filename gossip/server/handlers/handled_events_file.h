// Reads and writes the handlers' state files. Each write stores the owner's current content.
//
// Threads: safe after Open. Only Open, Await and Close wait for the disk.
// Errors: they are logged. A damaged file counts as empty, and each flush retries a failed write.
#ifndef SOTTO_GOSSIP_SERVER_HANDLERS_HANDLED_EVENTS_FILE_H_
#define SOTTO_GOSSIP_SERVER_HANDLERS_HANDLED_EVENTS_FILE_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "gossip/agent/background_file.h"
#include "gossip/server/handlers/handled_events.h"
#include "gossip/server/handlers/queued_events_file.h"
#include "sotto/log.h"
#include "store/files/state_directory.h"

namespace sotto {

class HandledEventsFile {
 public:
  struct Content {
    uint64_t last_change = 0;  // it includes the changes up to this one
    HandledEvents events{};
    StoredHandlers handlers{};
  };
  enum class Found : uint8_t { kIntact, kNothing, kLost };

  // `content` is called on the writing thread, one call at a time.
  HandledEventsFile(std::function<Content()> content, LogSink log);

  // Reads the files. Before this call, nothing is stored.
  Found Open(const std::string& state_dir, Content* content);

  // As in BackgroundFile.
  uint64_t MarkChanged() { return file_.MarkChanged(); }
  uint64_t last_change() const { return file_.last_change(); }
  void Await(uint64_t change);
  void FlushSoon();
  void Close();

 private:
  absl::Status Write();
  void Warn(const std::string& event, const absl::Status& status, const std::string& advice) const;

  const std::function<Content()> content_;
  const LogSink log_;
  std::optional<StateDirectory> directory_;
  std::optional<QueuedEventsFile> payloads_;  // only the writing thread uses it
  bool has_failed_ = false;                   // the same
  BackgroundFile file_{[this] { return Write(); }};
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_HANDLERS_HANDLED_EVENTS_FILE_H_
