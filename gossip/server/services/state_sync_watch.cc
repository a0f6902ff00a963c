#include "gossip/server/services/state_sync_watch.h"

#include "gossip/agent/findings/services.h"
#include "gossip/protocol/action.h"

namespace sotto {
namespace {

constexpr std::chrono::seconds kSyncFailureSpan{30};
// A node that still needs a sync retries after at most 30 s. After a longer pause, gossip or
// another member's sync has repaired the state.
constexpr std::chrono::seconds kSyncFailureExpiry{60};

}  // namespace

void StateSyncWatch::OnSync(const SyncReport& report, Clock::time_point now) {
  if (report.reason != SyncReason::kState) return;
  const MutexLock lock(mutex_);
  if (report.has_succeeded) {
    failures_.reset();
    return;
  }
  const bool continues = failures_ && now - failures_->last <= kSyncFailureExpiry;
  failures_ = Failures{continues ? failures_->first : now, now, report.peer, report.error};
}

void StateSyncWatch::AddNotes(Clock::time_point now, std::vector<HealthNote>* notes) const {
  const MutexLock lock(mutex_);
  if (!failures_ || now - failures_->last > kSyncFailureExpiry) return;
  const auto span = std::chrono::floor<std::chrono::seconds>(failures_->last - failures_->first);
  if (span < kSyncFailureSpan) return;
  notes->push_back(
      findings::kStateSyncFailing.Note(span.count(), failures_->peer, failures_->error));
}

}  // namespace sotto
