#include "gossip/agent/certs/tls_file_watch.h"

#include <utility>

#include "gossip/agent/findings/certificates.h"
#include "sotto/coded_error.h"

namespace sotto {

bool TlsFileWatch::HasSettled(Instant now, const std::string& stamp) {
  if (stamp.empty()) Update(now, absl::OkStatus());
  const MutexLock lock(mutex_);
  return std::exchange(seen_, stamp) == stamp;
}

bool TlsFileWatch::IsNewRefusal(const std::string& stamp) {
  const MutexLock lock(mutex_);
  return std::exchange(refused_, stamp) != stamp;
}

void TlsFileWatch::Update(Instant now, const absl::Status& result) {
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

void TlsFileWatch::AddNotes(std::vector<HealthNote>* notes) const {
  const MutexLock lock(mutex_);
  if (warning_) notes->push_back(*warning_);
}

}  // namespace sotto
