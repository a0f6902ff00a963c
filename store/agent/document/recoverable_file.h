// A checked file in the state directory whose loss does not stop the node. A file that cannot be
// read is renamed to NAME.corrupt, and a finding reports it until the operator deletes that copy.
//
// Threads: Load and Save one call at a time, AddNotes from any thread. Load and Save block on the
// disk. Errors: STATE_UNWRITABLE.
#ifndef SOTTO_STORE_AGENT_DOCUMENT_RECOVERABLE_FILE_H_
#define SOTTO_STORE_AGENT_DOCUMENT_RECOVERABLE_FILE_H_

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "gossip/base/log.h"
#include "store/agent/health_note.h"

namespace sotto {

class RecoverableFile {
 public:
  // `content` tells the operator what a damaged file has lost: "this node's state keys".
  RecoverableFile(std::string path, std::string header, std::string content);

  // Passes the body to `parse`, which returns false if it is invalid. A missing file is empty.
  // Call it once, before the other methods.
  void Load(const std::function<bool(const std::string& body)>& parse, const LogSink& log);
  // Durable on return. It writes nothing if the body is unchanged.
  absl::Status Save(const std::string& body);
  void AddNotes(std::vector<HealthNote>* notes) const;

 private:
  const std::string path_;
  const std::string header_;
  const std::string content_;
  std::string body_;       // as on disk
  bool is_dirty_ = false;  // a write failed, so the disk may hold either body
  bool has_copy_ = false;  // NAME.corrupt existed after Load
  absl::Status stuck_;     // a damaged file could not be renamed, and must not be overwritten
};

}  // namespace sotto

#endif  // SOTTO_STORE_AGENT_DOCUMENT_RECOVERABLE_FILE_H_
