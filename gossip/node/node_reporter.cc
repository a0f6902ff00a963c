#include "gossip/node/node_reporter.h"

#include <algorithm>

#include "gossip/base/clock.h"
#include "gossip/base/error_details.h"
#include "sotto/coded_error.h"

namespace sotto {

void NodeReporter::Log(LogLevel level, std::string event, LogFields fields) const {
  if (log_) log_(LogRecord{level, std::move(event), std::move(fields)});
}

void NodeReporter::Refuse(const absl::Status& status, std::string peer, std::string peer_name) {
  const std::string code = ErrorCode(status);
  if (refusal_counts_.size() < kRefusalCodesMax || refusal_counts_.count(code) > 0) {
    ++refusal_counts_[code];
  }
  Refusal refusal;
  refusal.unix_ms = UnixMillis();
  refusal.code = code;
  refusal.peer = std::move(peer);
  refusal.peer_name = std::move(peer_name);
  refusal.message = std::string(status.message());
  refusal.peer_key = ParseKeyId(DetailOf(status, ErrorDetail::kPeerKey));
  refusals_.push_back(std::move(refusal));
  if (refusals_.size() <= kRefusalsMax) return;
  // The latest refusal of each code stays, so a stranger's flood cannot hide a key mismatch.
  const auto repeated = std::ranges::find_if(refusals_, [this](const Refusal& old) {
    return std::ranges::count(refusals_, old.code, &Refusal::code) > 1;
  });
  refusals_.erase(repeated == refusals_.end() ? refusals_.begin() : repeated);
}

void NodeReporter::NoteConnected(const std::string& peer_name) {
  for (Refusal& refusal : refusals_) {
    // A connection also opens if a key was only offered, so it proves nothing about the keys.
    refusal.is_resolved |= refusal.peer_name == peer_name && refusal.code != codes::kKeyMismatch;
  }
}

void NodeReporter::NoteKeySwitch(const ClusterKey& before, const Keyring& ring) {
  const ClusterKey& active = *ring.sealing();
  for (Refusal& refusal : refusals_) {
    const ClusterKeyRef key = refusal.peer_key ? ring.Find(*refusal.peer_key) : nullptr;
    if (key == nullptr) continue;
    const bool is_passed =
        before.generation() < key->generation() && key->generation() < active.generation();
    refusal.is_resolved |= key->id() == active.id() || is_passed;
  }
}

void NodeReporter::NoteMemberEvent(const Event& event, int64_t unix_ms) {
  // A mismatch that lasts gets its member declared dead within this time.
  constexpr int64_t kDetectionMs = 30'000;
  const bool was_heard = event.kind == EventKind::kJoined || event.kind == EventKind::kReturned ||
                         event.kind == EventKind::kLeft;
  if (!was_heard && event.kind != EventKind::kDied) return;
  for (Refusal& refusal : refusals_) {
    const std::string& member = refusal.peer_name.empty() ? refusal.peer : refusal.peer_name;
    if (refusal.code != codes::kKeyMismatch || member != event.member) continue;
    refusal.is_resolved |= was_heard || unix_ms > refusal.unix_ms + kDetectionMs;
  }
}

NodeStats NodeReporter::Snapshot() const {
  NodeStats snapshot = stats_;
  snapshot.refusals.assign(refusal_counts_.begin(), refusal_counts_.end());
  return snapshot;
}

}  // namespace sotto
