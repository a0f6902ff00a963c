#include "cmd/agent/certs/unusable_files.h"

#include "cmd/agent/findings/certificates.h"
#include "gossip/base/coded_error.h"

namespace sotto {

void UnusableFiles::Update(Instant now, const absl::Status& result) {
  const MutexLock lock(mutex_);
  if (result.ok()) {
    failing_since_.reset();
    warning_.reset();
  } else if (!failing_since_) {
    failing_since_ = now;
  } else if (now - *failing_since_ >= kWarnAfter) {
    warning_ = findings::kTlsFilesUnusable.Note(section_, result.message(), ErrorCode(result));
  }
}

void UnusableFiles::AddNotes(std::vector<HealthNote>* notes) const {
  const MutexLock lock(mutex_);
  if (warning_) notes->push_back(*warning_);
}

}  // namespace sotto
