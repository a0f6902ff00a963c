#include "cmd/agent/keys/scheduling/key_thread.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "cmd/agent/certs/ephemeral_members.h"
#include "gossip/base/clock.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/thread_name.h"
#include "gossip/node/ask_and_wait.h"
#include "gossip/protocol/event.h"
#include "gossip/protocol/events/answer_pace.h"
#include "gossip/protocol/said.h"
#include "store/schema.h"
#include "store/tables/order_rows.h"

namespace sotto {
namespace {

constexpr std::chrono::seconds kSchemaDeadline{5};
constexpr int64_t kDestroyWithinMs = 10'000;

int64_t ExtraAskMs(const NodeView& view) {
  const auto live = std::ranges::count_if(
      view.members, [](const MemberInfo& member) { return IsLiving(member.state); });
  return ExtraQueryTime(static_cast<size_t>(live)).millis();
}

int64_t AwaitAnswersMs(const NodeView& view, std::chrono::steady_clock::time_point deadline) {
  const int64_t left_ms =
      (deadline - std::chrono::steady_clock::now()) / std::chrono::milliseconds(1);
  return std::min(2 * KeyHost::kAskTimeoutMs + ExtraAskMs(view), left_ms);
}

}  // namespace

absl::StatusOr<std::shared_ptr<KeyTable>> OpenKeyTable(std::shared_ptr<Database> database,
                                                       const std::string& cluster) {
  SOTTO_RETURN_IF_ERROR(
      EnsureSchema(*database, std::chrono::steady_clock::now() + kSchemaDeadline));
  return std::make_shared<KeyTable>(std::move(database), cluster);
}

KeyKeeper::KeyKeeper(Options options, std::shared_ptr<Database> database,
                     std::shared_ptr<KeyAgent> agent)
    : database_(std::move(database)),
      created_ms_(UnixMillis()),
      log_(options.log),
      reconciler_(std::move(options), this, std::move(agent)) {}

KeyKeeper::~KeyKeeper() { KeyKeeper::Stop(); }

void KeyKeeper::Begin(Node* node, const LogSink& log) {
  node_ = node;
  if (!log_) log_ = log;
  waker_.Resume();
  // A host that this node meets must be on disk before it can be gone again. On a database server
  // its row does that.
  const bool must_store = reconciler_.context().sharing.is_kept();
  subscription_ = node->Watch([this, must_store](const WatchItem& item) {
    const Event* event = std::get_if<Event>(&item.body);
    if (event != nullptr && event->kind == EventKind::kJoined && must_store) Wake(KeyWake::kHint);
  });
  thread_ = std::thread([this] { Run(); });
}

void KeyKeeper::Stop() {
  subscription_ = nullptr;
  waker_.Stop();
  if (thread_.joinable()) thread_.join();
  NoteProgress();
}

void KeyKeeper::Run() {
  NameThread("sotto-keys");
  const KeyOptions& options = reconciler_.context().options;
  auto last = KeyWaker::Clock::now() - options.poll;  // the first step comes at once
  while (true) {
    waker_.Wait(last, options.poll, database_.get(), options.cluster);
    if (waker_.stopped()) return;
    last = KeyWaker::Clock::now();
    reconciler_.Step();
    step_us_ = (KeyWaker::Clock::now() - last) / std::chrono::microseconds(1);
    NoteProgress();
  }
}

KeyReport KeyKeeper::Report() const {
  KeyReport report = reconciler_.Report();
  // The start read the table before the first step.
  if (report.last_read_ms == 0 && report.status.ok()) report.last_read_ms = created_ms_;
  report.read_time = std::chrono::microseconds(step_us_);
  return report;
}

// ---- waiting ------------------------------------------------------------------------------------

void KeyKeeper::NoteProgress() {
  const std::lock_guard lock(mutex_);
  ++progress_;
  progressed_.notify_all();
}

bool KeyKeeper::Await(int64_t timeout_ms, const std::function<bool()>& is_done) {
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::milliseconds(timeout_ms);
  while (true) {
    std::unique_lock lock(mutex_);
    const uint64_t seen = progress_;
    lock.unlock();
    if (is_done()) return true;
    lock.lock();
    if (waker_.stopped()) return false;
    if (!progressed_.wait_until(lock, deadline, [&] { return progress_ != seen; })) return false;
  }
}

void KeyKeeper::AskAndWait(const KeyQuery& query, std::chrono::steady_clock::time_point deadline) {
  KeySurvey& survey = reconciler_.survey();
  const uint64_t number = survey.Ask(query);
  Await(AwaitAnswersMs(*View(), deadline), [&] { return !survey.IsOpen(number); });
}

void KeyKeeper::AwaitAnswers(std::chrono::steady_clock::time_point deadline) {
  KeySurvey& survey = reconciler_.survey();
  const uint64_t number = survey.AnyOpen();
  Await(AwaitAnswersMs(*View(), deadline), [&] { return !survey.IsOpen(number); });
}

absl::Status KeyKeeper::DestroyOlderKeys() {
  SOTTO_ASSIGN_OR_RETURN(const std::shared_ptr<KeyTable> table, Table());
  SOTTO_ASSIGN_OR_RETURN(const KeyRows rows, table->Read());
  const KeyRow* active = rows.active();
  Wake(KeyWake::kNow);
  bool is_done = active != nullptr &&
                 Await(kDestroyWithinMs, [&] { return agent().ring().sealing == active->id; });
  if (is_done) {
    const std::vector<KeyId> known = agent().lineage().ids();
    std::set<KeyId> older(known.begin(), known.end());
    for (const NodeKey& key : agent().ring().keys) older.insert(key.key->id());
    older.erase(active->id);
    SOTTO_RETURN_IF_ERROR(reconciler_.cleanup().Destroy(older));
    is_done = Await(kDestroyWithinMs, [&] { return node_->View()->keys.size() == 1; });
  }
  if (is_done) return absl::OkStatus();
  return CodedError(absl::StatusCode::kDeadlineExceeded, codes::kKeyNotDestroyed,
                    "this node has not destroyed its older keys yet. `sotto status` shows why");
}

// ---- the host -----------------------------------------------------------------------------------

int64_t KeyKeeper::UnixMs() const { return UnixMillis(); }

int64_t KeyKeeper::SteadyMs() const { return SteadyNanos() / 1'000'000; }

absl::StatusOr<std::shared_ptr<KeyTable>> KeyKeeper::Table() {
  {
    const std::lock_guard lock(mutex_);
    if (table_ != nullptr) return table_;
  }
  absl::StatusOr<std::shared_ptr<KeyTable>> table =
      OpenKeyTable(database_, reconciler_.context().options.cluster);
  const std::lock_guard lock(mutex_);
  if (table.ok()) table_ = *table;
  return table;
}

KeyHost::Counters KeyKeeper::Count() const {
  const NodeStats stats = node_->Stats();
  return {stats.frames_sealed, stats.drops[static_cast<size_t>(DropReason::kUnknownKey)] +
                                   stats.drops[static_cast<size_t>(DropReason::kBadTag)]};
}

int64_t KeyKeeper::AdmittedMsOf(const std::string& member) const {
  const std::map<std::string, CertificateRef> certificates = node_->MemberCertificates();
  const auto found = certificates.find(member);
  return found == certificates.end() ? 0 : AdmittedMs(*found->second);
}

std::map<std::string, int64_t> KeyKeeper::EphemeralDelays() const {
  return sotto::EphemeralDelays(*node_);
}

absl::Status KeyKeeper::MergeRecord(std::string_view lines) {
  const TrustStoreRef trust = node_->Trust();
  const std::string& name = reconciler_.context().options.node;
  Evictions evictions;
  evictions.Add(lines, trust->cluster(), trust->authorities());
  const absl::Status own = CheckNotEvicted(evictions, name, node_->Tls().cert_pem);
  // EvictionGuard resumes the database after a new admission.
  if (ErrorCode(own) == codes::kEvicted) database_->Suspend(own);
  SOTTO_RETURN_IF_ERROR(own);
  return node_->MergeRecord(lines);
}

absl::Status KeyKeeper::Ask(uint64_t number, std::string payload, std::vector<std::string> names) {
  QueryParams params;
  params.name = std::string(kKeysQueryName);
  params.payload = std::move(payload);
  params.timeout =
      std::chrono::milliseconds(kAskTimeoutMs + (names.empty() ? ExtraAskMs(*View()) : 0));
  params.filter.names = std::move(names);
  params.acks = false;
  const auto on_reply = [weak = weak_from_this(), number](const QueryReply& reply) {
    const std::shared_ptr<KeyKeeper> self = weak.lock();
    if (self == nullptr || reply.is_ack) return;
    self->reconciler_.survey().OnAnswer(number, reply.from, reply.payload);
  };
  const auto on_end = [weak = weak_from_this(), number](const QuerySummary& /*summary*/) {
    const std::shared_ptr<KeyKeeper> self = weak.lock();
    if (self == nullptr) return;
    self->reconciler_.survey().OnEnd(number);
    self->NoteProgress();
  };
  return StartQuery(*node_, params, on_reply, on_end);
}

void KeyKeeper::Answer(const QueryId& query, std::string_view payload) {
  node_->Answer(query, payload).IgnoreError();  // the query may be over
}

}  // namespace sotto
