#include "gossip/protocol/state/own_document.h"

#include <algorithm>
#include <cstddef>
#include <memory>
#include <utility>

namespace sotto {
namespace {

constexpr RateLimit kHeadSignatures = RateLimit::PerSecond(5, 5);
constexpr Duration kSignRetryPause = Duration::Seconds(2);
// A delta repeats earlier changes, so a member that missed a few heads needs no TLS connection.
constexpr size_t kDeltaStepsMax = 4;

}  // namespace

void OwnDocument::Set(StateEntriesRef entries) {
  document_.entries = std::move(entries);
  RaiseVersion(document_.version);
}

void OwnDocument::SetRule(std::optional<GroupRule> rule) {
  if (rule == document_.rule) return;
  document_.rule = std::move(rule);
  if (document_.entries) Publish();
}

void OwnDocument::OnSelfChanged() {
  if (!document_.entries) return;
  const LocalState& self = host_.self();
  const bool has_new_signer = signed_head_ && self.alive &&
                              (signed_head_->state->boot_id != self.identity.boot_id ||
                               signed_head_->certificate != self.alive->certificate);
  if (has_new_signer || document_.version >> 32 < self.incarnation.boot_number()) {
    return RaiseVersion(document_.version);
  }
  if (self.leave && document_.visible) Publish();
  Sign();
}

void OwnDocument::OnOwnHead(const StateHead& head) {
  if (head.boot_id == host_.self().identity.boot_id) return;
  if (!document_.entries) document_.entries = std::make_shared<const StateEntries>();
  if (head.version >= document_.version) RaiseVersion(head.version);
}

// The boot number is persisted, so a restart continues above all earlier versions.
void OwnDocument::RaiseVersion(uint64_t above) {
  const uint64_t first = Incarnation::Of(host_.self().incarnation.boot_number(), 1).value();
  document_.version = std::max({first, above, above + 1});
  Publish();
  Sign();
}

void OwnDocument::Publish() {
  const LocalState& self = host_.self();
  document_.member = self.name();
  document_.is_self = true;
  document_.visible = !self.leave;
  document_.member_state = self.leave ? MemberState::kLeft : MemberState::kAlive;
  if (!self.identity.addresses.empty()) document_.address = self.identity.addresses.front();
  host_.Output(StateChanged{document_});
}

void OwnDocument::Sign() {
  const LocalState& self = host_.self();
  const uint64_t signed_version = signed_head_ ? signed_head_->state->version : 0;
  if (signed_version == document_.version || !self.IsParticipating()) return;
  if (signing_version_ == document_.version && host_.now() < retry_at_) return;
  if (!signatures_.Take(host_.now(), kHeadSignatures)) {
    return host_.Arm(kStateSignTimer, host_.now() + signatures_.Wait(host_.now(), kHeadSignatures));
  }
  signing_version_ = document_.version;
  signing_entries_ = document_.entries;
  retry_at_ = host_.now() + kSignRetryPause;
  host_.Arm(kStateSignTimer, retry_at_);
  StatementDraft draft{StatementKind::kState, self.name(), self.incarnation, {}};
  draft.state = std::make_shared<const StateHead>(StateHead{
      self.identity.boot_id, signing_version_, hasher_(EncodeStateEntries(*signing_entries_))});
  host_.Output(SignStatement{std::move(draft)});
}

std::optional<StateRevision> OwnDocument::OnSigned(const StatementRef& head) {
  if (head->state->version != signing_version_) return std::nullopt;
  if (signing_version_ == document_.version) host_.Arm(kStateSignTimer, Instant::Never());
  ++host_.counters().state_signed;
  if (signed_head_) {
    steps_.push_front(
        {signed_head_->state->version, ChangedKeys(*signed_entries_, *signing_entries_)});
    if (steps_.size() > kDeltaStepsMax) steps_.pop_back();
  }
  signed_head_ = head;
  signed_entries_ = signing_entries_;
  return StateRevision{head, signed_entries_, DeltaFor(*head, *signed_entries_)};
}

std::optional<StateDelta> OwnDocument::DeltaFor(const Statement& head,
                                                const StateEntries& entries) const {
  const size_t packet_bytes = host_.options().packet_bytes_max;
  std::optional<StateDelta> best = MakeWholeDelta(head, entries, packet_bytes);
  if (best) return best;
  StateKeys keys;
  for (const Step& step : steps_) {
    keys.insert(step.keys.begin(), step.keys.end());
    std::optional<StateDelta> longer = MakeDelta(head, entries, step.base, keys, packet_bytes);
    if (!longer) break;
    best = std::move(longer);
  }
  return best;
}

}  // namespace sotto
