// This member's state keys, stored in the file `document` in the state directory. The file exists
// only after the first key is set. Each line has a key, a space, and the value in base64.
//
// Threads: as RecoverableFile. Errors: STATE_UNWRITABLE.
#ifndef SOTTO_GOSSIP_AGENT_DOCUMENT_DOCUMENT_FILE_H_
#define SOTTO_GOSSIP_AGENT_DOCUMENT_DOCUMENT_FILE_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "gossip/agent/state_loss.h"
#include "sotto/document.h"
#include "sotto/health_note.h"
#include "sotto/log.h"

namespace sotto {

class DocumentFile {
 public:
  explicit DocumentFile(const std::string& state_dir);

  // Empty if the file is missing or damaged.
  StateEntries Load(const LogSink& log);
  absl::Status Save(const StateEntries& entries);
  void AddNotes(std::vector<HealthNote>* notes) const { file_.AddNotes(notes); }
  Reconciler& loss_check() { return file_; }

 private:
  RecoverableFile file_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_DOCUMENT_DOCUMENT_FILE_H_
