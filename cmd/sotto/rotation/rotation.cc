#include "cmd/sotto/rotation/rotation.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/text.h"
#include "sotto/coded_error.h"

namespace sotto::cli {
namespace {

constexpr double kPollInterval = 0.5;
constexpr double kFirstPollInterval = 0.05;  // most rotations finish within the first second

bool IsThere(const KeyHolder& member, Step step, uint64_t generation) {
  const auto& has = step == Step::kActivate ? member.sealing : member.held;
  return has.value_or(0) >= generation;
}

// The two ends of a retention time are recorded moments apart. A day must not read "23h 59m".
int64_t RoundedSeconds(int64_t ms) {
  const int64_t unit_s = ms < 590'000 ? 1 : 60;
  return (std::max<int64_t>(ms, 0) + unit_s * 500) / (unit_s * 1000) * unit_s;
}

const absl::Status& StatusOf(const absl::Status& status) { return status; }
template <typename T>
const absl::Status& StatusOf(const absl::StatusOr<T>& result) {
  return result.status();
}

absl::Status CheckNames(const KeyStatus& status, const std::string& flag,
                        const std::vector<std::string>& skip) {
  std::vector<std::string> names;
  for (const KeyHolder& member : status.members) names.push_back(member.name);
  for (const std::string& name : skip) {
    if (absl::c_linear_search(names, name)) continue;
    return WithAdvice(CodedError(absl::StatusCode::kNotFound, codes::kMemberUnknown,
                                 flag + " names \"" + name + "\", but there is no such member" +
                                     DidYouMean(Nearest(name, names))),
                      {.state = "nothing was changed"});
  }
  return absl::OkStatus();
}

}  // namespace

std::vector<const NodeProgress*> RotationProgress::Of(NodeProgress::Kind kind) const {
  std::vector<const NodeProgress*> found;
  for (const NodeProgress& node : nodes) {
    if (node.kind == kind) found.push_back(&node);
  }
  return found;
}

std::vector<std::string> RotationProgress::NamesOf(NodeProgress::Kind kind) const {
  std::vector<std::string> names;
  for (const NodeProgress* node : Of(kind)) names.push_back(node->member.name);
  return names;
}

RotationProgress ProgressOf(const KeyStatus& status, Step step, uint64_t generation,
                            const std::vector<std::string>& skip) {
  RotationProgress progress;
  progress.step = step;
  if (!status.store.ok) progress.store_code = status.store.code;
  std::vector<LiveMemberKeys> live;
  for (const KeyHolder& member : status.members) {
    // A host that stopped cleanly is down too, and needs the key when it starts.
    if (member.state == "forgotten") continue;
    if (member.living) {
      live.push_back({member.name, member.held.value_or(0), member.sealing.value_or(0)});
    }
    using Kind = NodeProgress::Kind;
    const bool there = IsThere(member, step, generation);
    const bool skipped = absl::c_linear_search(skip, member.name);
    progress.reached += there ? 1 : 0;
    if (member.living && !skipped) {
      ++progress.living;
      progress.living_reached += there ? 1 : 0;
    }
    const Kind kind = there            ? Kind::kOk
                      : !member.living ? Kind::kAbsent
                      : skipped        ? Kind::kSkipped
                                       : Kind::kWaiting;
    progress.nodes.push_back({member, kind, 0});
  }
  std::sort(progress.nodes.begin(), progress.nodes.end(),
            [](const auto& a, const auto& b) { return a.member.name < b.member.name; });
  progress.completion =
      JudgeKeyChange(generation, live, status.security.value_or(KeySecurity()).exposed, skip);
  return progress;
}

std::string RotationWarning(const KeyStatus& status, const RotationOrder& order) {
  std::string text;
  if (!status.remark.message.empty()) text = status.remark.code + ": " + status.remark.message;
  if (!status.security || order.after_eviction) return text;
  for (const api::Requirement& unmet : status.security->unmet) {
    if (unmet.code != codes::kStoreExposed) continue;
    text += (text.empty() ? "" : ". ") + unmet.code + ": " + unmet.message;
  }
  return text;
}

std::string LeftKeyWarning(const api::KeyStatus& status) {
  for (const api::Error& note : status.notes) {
    if (note.code == codes::kKeyNotDestroyed) return note.code + ": " + note.message + ".";
  }
  return "";
}

Rotation::Rotation(KeyCalls* calls, Pause* pause, RotationView* view, RotationOrder order)
    : calls_(calls), pause_(pause), view_(view), order_(std::move(order)) {}

RotationRecord Rotation::Run() {
  const double began = pause_->Now();
  BeginStep(Step::kPrepare);
  if (Open() && Spread() && Seal() && Retire()) {
    record_.end = RotationEnd::kDone;
  }
  record_.seconds = pause_->Now() - began;
  view_->End(record_);
  return record_;
}

template <typename Call>
auto Rotation::Patiently(const Call& call) {
  const double began = pause_->Now();
  while (true) {
    auto result = call();
    const absl::Status& status = StatusOf(result);
    if (status.ok() || !MayPass(status) || pause_->Now() - began >= kPatience ||
        !pause_->Sleep(kPollInterval)) {
      return result;
    }
  }
}

bool Rotation::Stop(RotationEnd end, absl::Status status) {
  record_.end = pause_->interrupted() ? RotationEnd::kInterrupted : end;
  record_.status = std::move(status);
  return false;
}

void Rotation::BeginStep(Step step) {
  record_.step = step;
  step_began_ = pause_->Now();
  through_.clear();
}

bool Rotation::Open() {
  auto first = calls_->Look(/*ask=*/true);
  if (!first.ok()) return Stop(RotationEnd::kFailed, first.status());
  status_ = *std::move(first);
  record_.cluster = status_.cluster;
  record_.store = status_.store.url;
  record_.retire_after_s = order_.retire_after_s.value_or(status_.retire_after_s);
  record_.remark = RotationWarning(status_, order_);
  record_.needs_only_restart =
      status_.blocked.code == codes::kSystemsShared &&
      record_.remark == status_.blocked.code + ": " + status_.blocked.message;
  CountDrops();
  // --yes-lock-out may name a host that only other members know. A wrong name locks out nobody.
  const absl::Status named = CheckNames(status_, "--skip", order_.skip);
  if (!named.ok()) return Stop(RotationEnd::kFailed, named);
  if (pause_->interrupted()) return Stop(RotationEnd::kInterrupted);
  // sottod has already retried a database that it reports as down.
  const bool is_database_down = !status_.store.ok && status_.store.code.starts_with("DB_");
  const auto start = [this] {
    absl::StatusOr<PreparedKey> key = Start();
    const std::string code = ErrorCode(key.status());
    record_.may_have_started |= code == codes::kDaemonGone || code == codes::kDaemonTimeout;
    return key;
  };
  const auto prepared = is_database_down ? start() : Patiently(start);
  if (!prepared.ok()) return Stop(RotationEnd::kFailed, prepared.status());
  if (prepared->key.generation == 0) {
    return Stop(RotationEnd::kFailed,
                CodedError(absl::StatusCode::kInternal, codes::kApiBadAnswer,
                           "the reply from the node does not name the new key"));
  }
  record_.from = prepared->active;
  record_.to = prepared->key;
  record_.kek = prepared->kek;
  record_.resumed = prepared->resumed;
  record_.removed_early = prepared->removed_early;
  view_->Begin(record_);
  view_->StepDone(Step::kPrepare, StepSeconds(), record_);
  return !pause_->interrupted() || Stop(RotationEnd::kInterrupted);
}

absl::StatusOr<PreparedKey> Rotation::Start() {
  if (order_.now || order_.after_eviction) {
    record_.automatic = true;
    absl::StatusOr<PreparedKey> key = calls_->Replace(order_.skip, order_.now, order_.lock_out);
    const std::string code = ErrorCode(key.status());
    const bool is_recorded = !code.starts_with("DAEMON_") && code != codes::kEvicted;
    record_.is_leak_recorded = order_.now && (record_.is_leak_recorded || is_recorded);
    return key;
  }
  // The daemons would activate the key with their own retention time.
  const bool automatic = !order_.retire_after_s;
  record_.automatic = status_.next.generation == 0 ? automatic : status_.next.automatic;
  return calls_->Prepare(order_.skip, automatic);
}

bool Rotation::ReadStatus() {
  auto look = Patiently([this] { return calls_->Look(/*ask=*/true); });
  if (!look.ok()) return Stop(RotationEnd::kFailed, look.status());
  status_ = *std::move(look);
  record_.security = status_.security.value_or(KeySecurity());
  record_.left_key = LeftKeyWarning(status_);
  return true;
}

// For --now. A member that is cut off can take the new key from the database, but only a live one
// confirms that it has destroyed the old keys. A replica that has stopped cleanly never returns.
void Rotation::NameAbsentMembers() {
  RotationProgress& progress = record_.progress;
  for (const KeyHolder& member : status_.members) {
    if (member.living || member.state == "forgotten") continue;
    std::erase_if(progress.nodes,
                  [&](const NodeProgress& node) { return node.member.name == member.name; });
    if (member.trouble != codes::kLeft)
      progress.nodes.push_back({member, NodeProgress::Kind::kAbsent, 0});
  }
  std::ranges::sort(progress.nodes, {}, [](const NodeProgress& node) { return node.member.name; });
  progress.reached =
      static_cast<size_t>(std::ranges::count_if(progress.nodes, [&](const auto& node) {
        return IsThere(node.member, progress.step, record_.to.generation);
      }));
}

// One look, and what it shows of the step. False: it cannot go on.
bool Rotation::Look(Step step) {
  if (!ReadStatus()) return false;
  CountDrops();
  // The members have replaced the key meanwhile, for example because it was exposed.
  if (step == Step::kActivate && status_.active.generation > record_.to.generation) {
    record_.to = status_.active;
  }
  record_.progress = ProgressOf(status_, step, record_.to.generation, order_.skip);
  if (order_.now) NameAbsentMembers();
  for (NodeProgress& node : record_.progress.nodes) {
    node.seconds = StepSeconds();
    if (node.kind != NodeProgress::Kind::kOk) continue;
    node.seconds = through_.emplace(node.member.name, node.seconds).first->second;
  }
  view_->Look(record_);
  return !pause_->interrupted() || Stop(RotationEnd::kInterrupted);
}

// Until the next look. False: the time is over, or the user wants to stop.
bool Rotation::Wait() {
  const double left = order_.timeout_s - StepSeconds();
  if (left <= 0) return Stop(RotationEnd::kStalled, record_.status);
  const double interval = StepSeconds() < 1 ? kFirstPollInterval : kPollInterval;
  return pause_->Sleep(std::min(interval, left)) || Stop(RotationEnd::kInterrupted);
}

bool Rotation::Spread() {
  BeginStep(Step::kSpread);
  do {
    if (!Look(Step::kSpread)) return false;
    const double seconds = StepSeconds();
    // The leader, or another operator, was faster.
    bool activated = status_.active.generation >= record_.to.generation;
    // Another one was made at the same time, in a store of its own: the newer key is everybody's.
    if (!activated && status_.store.ok && status_.next.generation > record_.to.generation) {
      record_.to = status_.next;
      record_.kek = status_.next.kek;
      view_->Begin(record_);
      continue;
    }
    if (!activated && status_.store.ok && status_.next.generation != record_.to.generation) {
      return Stop(RotationEnd::kFailed,
                  CodedError(absl::StatusCode::kFailedPrecondition, codes::kKeyState,
                             "key " + record_.to.id +
                                 " is no longer waiting for activation. It was "
                                 "removed, or replaced by another key"));
    }
    const double activation_began = pause_->Now();
    if (!activated && record_.progress.completion.stage > KeyChangeStage::kSpreading) {
      const std::optional<int64_t> retire_after =
          order_.now ? std::optional<int64_t>(0) : order_.retire_after_s;
      const absl::Status status = Patiently(
          [&] { return calls_->Activate(record_.to.generation, order_.skip, retire_after); });
      activated = status.ok();
      // Somebody has come to life since, or its word has not arrived everywhere.
      if (!status.ok() && ErrorCode(status) != codes::kKeyNotSpread) {
        record_.step = Step::kActivate;
        return Stop(RotationEnd::kFailed, status);
      }
      record_.status = status;
    }
    if (activated) {
      record_.status = absl::OkStatus();
      record_.activated = true;
      view_->StepDone(Step::kSpread, seconds, record_);
      BeginStep(Step::kActivate);
      step_began_ = activation_began;
      return !pause_->interrupted() || Stop(RotationEnd::kInterrupted);
    }
  } while (Wait());
  return false;
}

bool Rotation::Seal() {
  // After an eviction, the caller orders another key if this one is exposed too.
  const KeyChangeStage goal =
      order_.after_eviction ? KeyChangeStage::kExposed : KeyChangeStage::kDone;
  do {
    if (!Look(Step::kActivate)) return false;
    if (record_.progress.completion.stage >= goal) {
      view_->StepDone(Step::kActivate, StepSeconds(), record_);
      return true;
    }
  } while (Wait());
  return false;
}

bool Rotation::Retire() {
  BeginStep(Step::kRetire);
  for (const RetiringKey& old : status_.retiring) {
    if (old.key.generation != record_.from.generation) continue;
    record_.retire_at = old.retire_at;
    const auto from = ParseUtc(status_.active.activated_at), to = ParseUtc(old.retire_at);
    if (from && to) record_.retire_after_s = RoundedSeconds(*to - *from);
  }
  record_.is_old_key_kept = !DownHostsKeeping(status_, record_.from.generation).empty();
  if (order_.now && !AwaitDestruction()) return false;
  view_->StepDone(Step::kRetire, StepSeconds(), record_);
  return true;
}

// The daemon destroys the leaked keys once that locks out no host but those that were named.
bool Rotation::AwaitDestruction() {
  do {
    if (!ReadStatus()) return false;
    NameAbsentMembers();
    const KeySecurity& security = record_.security;
    const auto is_catching_up = [&](const std::string& name) {
      const KeyHolder* member = status_.Find(name);
      return member != nullptr && member->living && !absl::c_linear_search(order_.skip, name);
    };
    if (!absl::c_all_of(security.needing, is_catching_up)) {
      std::erase_if(record_.security.needing, is_catching_up);
      return Stop(RotationEnd::kFailed,
                  CodedError(absl::StatusCode::kFailedPrecondition, codes::kKeyStillNeeded,
                             "some hosts still need an older key"));
    }
    if (status_.store.ok && !security.has_leaked_keys && security.unconfirmed.empty()) {
      record_.removed = security.cannot_confirm.empty();
      return record_.removed || Stop(RotationEnd::kStalled);
    }
  } while (Wait());
  return false;
}

void Rotation::CountDrops() {
  for (const KeyHolder& member : status_.members) {
    if (!member.key_drops) continue;
    const auto [told, is_first] = drops_.emplace(member.name, *member.key_drops);
    if (is_first) continue;
    // A lower number is a restart: all of it is new.
    record_.key_drops +=
        *member.key_drops < told->second ? *member.key_drops : *member.key_drops - told->second;
    told->second = *member.key_drops;
  }
  record_.key_drops_members = drops_.size();
}

}  // namespace sotto::cli
