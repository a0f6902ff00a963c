#include "gossip/agent/keys/exchange/key_survey.h"

#include <algorithm>
#include <limits>
#include <set>
#include <utility>

#include "gossip/node/ask_and_wait.h"
#include "gossip/node/view_changes.h"
#include "gossip/protocol/events/answer_pace.h"
#include "sotto/event.h"
#include "sotto/said.h"

namespace sotto {
namespace {

// How long questions repeat an activation or a removal.
constexpr int64_t kRepeatActivationMs = 30'000;
constexpr int64_t kRepeatRemovalMs = 15'000;
constexpr size_t kRemovedMax = 16;  // as many as a member accepts at once

int64_t ExtraAskMs(const NodeView& view) { return ExtraQueryTime(CountLiving(view)).millis(); }

}  // namespace

KeySurvey::~KeySurvey() {
  const MutexLock lock(receiver_->mutex);
  receiver_->survey = nullptr;
}

KeyQuery KeySurvey::QueryFor(const KeyRows& rows) const {
  KeyQuery query;
  const KeyMarks marks = parts_.ledger.marks();
  if (marks.LeakDigest() != KeyMarks().LeakDigest()) query.leak_digest = marks.LeakDigest();
  const KeyLabels labels = parts_.ledger.labels();
  if (!labels.leaks.empty()) query.orders_digest = labels.LeakDigest();
  const std::shared_ptr<const NodeView> view = parts_.env.View();
  const std::set<std::string> programs = parts_.sharing.Programs();
  const int64_t now_ms = parts_.env.SteadyMs();
  const MutexLock lock(mutex_);
  const int64_t age_ms = now_ms - activated_ms_;
  const KeyRow* active = rows.active();
  if (const KeyRow* next = rows.next()) {
    query.generation = next->generation;
    query.hold = next->id;
  } else if (active != nullptr && activated_ == active->id && age_ms < kRepeatActivationMs) {
    query.generation = active->generation;
    if (IsOrderDue(*view, programs)) query.use = active->id;
  }
  if (const std::optional<KeyId> key = query.hold ? query.hold : query.use) {
    query.is_fresh = labels.has_orders() && labels.Judge(*key) == KeyMark::kNone;
  }
  if (retention_ && age_ms < kRepeatActivationMs) {
    query.retention = {retention_->id, std::max<int64_t>(retention_->left_ms - age_ms, 0)};
  }
  for (const auto& [id, until_ms] : removed_until_) {
    if (now_ms < until_ms) query.removed.push_back(id);
  }
  return query;
}

// The activation checked only the members that were live then. Gossip can deliver a query to other
// members after a partition heals. So `use=` is sent only while checked members alone need it.
bool KeySurvey::IsOrderDue(const NodeView& view, const std::set<std::string>& programs) const {
  // The first query ignores new members. Without its order, every member would query all others.
  const bool is_first = !asked_ms_ || *asked_ms_ < activated_ms_;
  bool is_needed = false;
  for (const MemberInfo& member : view.members) {
    if (member.is_self || !IsLiving(member.state) || programs.contains(member.name)) continue;
    const auto answer = answers_.find(member.name);
    if (answer != answers_.end() && answer->second.claim.sealing_id == activated_) continue;
    const bool was_checked = live_at_activation_.contains(member.name);
    if (!was_checked && !is_first) return false;
    is_needed = is_needed || was_checked;
  }
  return is_needed;
}

void KeySurvey::NoteActivated(KeyId id, std::optional<KeyRetention> retention) {
  const std::shared_ptr<const NodeView> view = parts_.env.View();
  const MutexLock lock(mutex_);
  if (activated_ == id && !retention) return;
  live_at_activation_.clear();
  for (const MemberInfo& member : view->members) {
    if (IsLiving(member.state)) live_at_activation_.insert(member.name);
  }
  retention_ = retention;
  activated_ = id;
  activated_ms_ = parts_.env.SteadyMs();
  is_activation_sent_ = false;
}

void KeySurvey::NoteRemoved(KeyId id) {
  if (parts_.sharing.mode() != DatabaseMode::kSeparate) return;
  const int64_t now_ms = parts_.env.SteadyMs();
  const MutexLock lock(mutex_);
  std::erase_if(removed_until_, [now_ms](const auto& key) { return key.second <= now_ms; });
  if (removed_until_.size() < kRemovedMax) removed_until_[id] = now_ms + kRepeatRemovalMs;
}

bool KeySurvey::HasNews() const {
  const int64_t now_ms = parts_.env.SteadyMs();
  const MutexLock lock(mutex_);
  return (!is_activation_sent_ && now_ms - activated_ms_ < kRepeatActivationMs) ||
         std::any_of(removed_until_.begin(), removed_until_.end(),
                     [now_ms](const auto& key) { return now_ms < key.second; });
}

uint64_t KeySurvey::Ask(const KeyQuery& query, std::vector<std::string> names) {
  if (names.size() > kFilterNamesMax / 8) names.clear();  // a longer filter may not fit
  // `waits_for` does not change the answers. A large cluster is not asked twice at once for it.
  KeyQuery compared = query;
  if (IsLargeCluster(*parts_.env.View())) compared.waits_for.clear();
  if (compared.retention) compared.retention->left_ms = 0;  // it differs in every query
  const Open ask{EncodeKeyQuery(compared), std::move(names), parts_.env.UnixMs()};
  uint64_t number = 0;
  {
    const MutexLock lock(mutex_);
    for (const auto& [earlier, open] : open_) {
      if (open.payload == ask.payload && open.names == ask.names) return earlier;
    }
    number = ++last_number_;
    open_[number] = ask;
    asked_ms_ = parts_.env.SteadyMs();
  }
  const absl::Status status = Send(number, query, ask.names);
  const MutexLock lock(mutex_);
  ask_log_.Report(parts_.env, "keys_not_asked", status, LogLevel::kInfo);
  if (!status.ok()) {
    open_.erase(number);
    return 0;
  }
  // A newer key makes the announcement pointless.
  if (ask.names.empty() && query.generation != 0) is_activation_sent_ = true;
  return number;
}

void KeySurvey::AskPaced(const KeyQuery& query, int64_t lasted_ms) {
  // The end of a question wakes the reconciler.
  if (AnyOpen() != 0) return;
  const int64_t pause_ms = lasted_ms < 200 ? 0 : lasted_ms < 10'000 ? 300 : 2'000;
  if (SinceLastAsk() >= pause_ms && Ask(query) != 0) return;
  parts_.scheduler.Wake(pause_ms < 1'000 ? KeyWake::kNotified : KeyWake::kHint);
}

absl::Status KeySurvey::Send(uint64_t number, const KeyQuery& query,
                             const std::vector<std::string>& names) {
  QueryParams params;
  params.name = std::string(kKeysQueryName);
  params.payload = EncodeKeyQuery(query);
  params.timeout = std::chrono::milliseconds(KeyQueryTimeoutMs(parts_.env) +
                                             (names.empty() ? ExtraAskMs(*parts_.env.View()) : 0));
  params.filter.names = names;
  params.acks = false;
  const auto on_reply = [to = receiver_, number](const QueryReply& reply) {
    const MutexLock lock(to->mutex);
    if (to->survey == nullptr || reply.is_ack) return;
    to->survey->OnAnswer(number, reply.from, reply.payload);
  };
  const auto on_end = [to = receiver_, number](const QuerySummary& /*summary*/) {
    const MutexLock lock(to->mutex);
    if (to->survey != nullptr) to->survey->OnEnd(number);
  };
  return parts_.env.StartQuery(params, on_reply, on_end);
}

void KeySurvey::Await(uint64_t number, Instant deadline) const {
  const AgentEnv& env = parts_.env;
  const int64_t timeout_ms = std::min(2 * KeyQueryTimeoutMs(parts_.env) + ExtraAskMs(*env.View()),
                                      (deadline - env.Now()).millis());
  parts_.scheduler.Await(timeout_ms, [&] { return !IsOpen(number); });
}

bool KeySurvey::IsOpen(uint64_t number) const {
  const MutexLock lock(mutex_);
  return open_.contains(number);
}

uint64_t KeySurvey::AnyOpen() const {
  const MutexLock lock(mutex_);
  return open_.empty() ? 0 : open_.rbegin()->first;
}

int64_t KeySurvey::SinceLastAsk() const {
  const MutexLock lock(mutex_);
  return asked_ms_ ? parts_.env.SteadyMs() - *asked_ms_ : std::numeric_limits<int64_t>::max();
}

void KeySurvey::OnAnswer(uint64_t number, const std::string& member, const std::string& payload) {
  const std::optional<KeyClaim> claim = ParseKeyClaim(payload);
  // An empty answer comes from a program that manages its keys itself.
  if (!claim && !payload.empty()) return;
  parts_.sharing.NoteAnswer(member, claim ? &*claim : nullptr);
  if (!claim) return;
  if (claim->is_row_shared) parts_.shared_rows.Note(member, *claim->is_row_shared);
  const int64_t now_ms = parts_.env.UnixMs();
  const MutexLock lock(mutex_);
  answers_[member] = {*claim, now_ms};
  // An answer can be as old as its query, so it must not replace a row that the member wrote since.
  // The lower bound keeps the paced answers of a large cluster fresh enough to be recorded.
  const auto query = open_.find(number);
  const int64_t asked_ms = query == open_.end() ? now_ms : query->second.asked_unix_ms;
  unrecorded_[member] = {*claim, std::clamp(asked_ms, now_ms - kKeyAnswerFreshMs / 2, now_ms)};
}

void KeySurvey::OnEnd(uint64_t number) {
  {
    const MutexLock lock(mutex_);
    open_.erase(number);
    // This bounds both maps, because only a live member can answer, and only an open query.
    const int64_t now_ms = parts_.env.UnixMs();
    answers_ = FreshAnswers(std::move(answers_), now_ms);
    unrecorded_ = FreshAnswers(std::move(unrecorded_), now_ms);
  }
  parts_.scheduler.Wake(KeyWake::kNow);
}

KeyAnswers KeySurvey::Answers() const {
  const MutexLock lock(mutex_);
  return FreshAnswers(answers_, parts_.env.UnixMs());
}

std::shared_ptr<const std::vector<LivingMember>> KeySurvey::Living(const KeyRows& rows) const {
  const std::shared_ptr<const NodeView> view = parts_.env.View();
  const Roster::CensusRef census = parts_.roster.Get();
  const uint64_t own = parts_.keyring.NewestInstalled();
  const MutexLock lock(mutex_);
  answers_ = FreshAnswers(std::move(answers_), parts_.env.UnixMs());
  if (answers_.empty() && quiet_.cursor.IsAt(*view) && quiet_.census == census && quiet_.own == own)
    return quiet_.living;
  const std::vector<std::string> names =
      NamesOfLive(*view, [&](const MemberInfo& one) { return !census->gone.contains(one.name); });
  auto living = std::make_shared<const std::vector<LivingMember>>(
      WithAnswers(names, rows, answers_, parts_.settings.node, own));
  if (answers_.empty()) {
    quiet_ = {.census = census, .own = own, .living = living};
    quiet_.cursor.Advance(*view);
  }
  return living;
}

bool KeySurvey::HasAnswersToRecord() const {
  const MutexLock lock(mutex_);
  return !unrecorded_.empty();
}

bool KeySurvey::RecordAnswers(const ClusterRows& rows, KeyTable& table) {
  const MutexLock recording(record_mutex_);
  KeyAnswers answers;
  {
    const MutexLock lock(mutex_);
    answers = FreshAnswers(std::exchange(unrecorded_, {}), parts_.env.UnixMs());
  }
  std::vector<KeyMember> records = RecordsFrom(answers, rows, parts_.settings.node);
  // Only a member that uses this store itself may keep its row alive.
  std::erase_if(records, [&](const KeyMember& member) {
    return IsRevoked(parts_.roster.FateOf(member.name)) ||
           !parts_.sharing.MayRecord(*rows.FindMember(member.name));
  });
  if (records.empty()) return false;
  const absl::Status status = table.Record(records);
  record_log_.Report(parts_.env, "key_answers_not_recorded", status, LogLevel::kInfo);
  return status.ok();
}

}  // namespace sotto
