#include "store/keys/key_keeper.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "gossip/base/clock.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/thread_name.h"
#include "store/cluster_key.h"
#include "store/file_rules.h"
#include "store/schema.h"
#include "store/systems_table.h"

namespace sotto {
namespace {

constexpr std::chrono::seconds kSchemaDeadline{5};
// How often the leader asks while it waits for members.
constexpr std::chrono::milliseconds kSpreadPoll{2'000};
// The maker of a key in the table, where a member has handed it over.
constexpr char kMember[] = "a member";
// So long after a key was made members are told of it every second, then at each look.
constexpr int64_t kTellOftenMs = 30'000;
// So long others are told of a key that an operator has removed.
constexpr std::chrono::seconds kTellRemoved{15};

std::string KekText(const std::string& wrapped) {
  const std::optional<KekId> kek = WrappingKekOf(wrapped);
  return kek ? ToString(*kek) : std::string();
}

// Of Systems, which nobody has to mend at once.
absl::Status RemarkOn(const KeyRows& rows) {
  if (rows.same_key.empty()) return absl::OkStatus();
  return CodedError(absl::StatusCode::kFailedPrecondition, "KEY_OF_TWO_CLUSTERS",
                    absl::StrCat("the cluster ", absl::StrJoin(rows.same_key, ", "),
                                 " of this database has the same key: who is in one can read the "
                                 "other, and a change for one is a change for both"));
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
    : options_(std::move(options)),
      database_(std::move(database)),
      agent_(std::move(agent)),
      sharing_(options_.sharing) {
  store_away_ = options_.from_cache;
  is_apart_ = !Apart().empty();
  own_store_ = options_.sharing.one_machine || is_apart_;
  report_.status = options_.table_status;
  report_.from_cache = options_.from_cache;
  if (report_.status.ok()) report_.last_read = std::chrono::system_clock::now();
  const NodeKeys ring = agent_->ring();
  if (const NodeKey* key = ring.Find(ring.sealing)) report_.kek = KekText(key->wrapped);
}

KeyKeeper::~KeyKeeper() { Stop(); }

void KeyKeeper::Begin(Node* node, const LogSink& log) {
  node_ = node;
  log_ = options_.log ? options_.log : log;
  stop_ = {};
  waker_.Resume();
  KeepDurable();
  // Whom this node meets is on the disk before it can be gone again.
  if (sharing_.is_kept()) {
    subscription_ = node->Watch([this](const WatchItem& item) {
      const Event* event = std::get_if<Event>(&item.body);
      if (event != nullptr && event->kind == EventKind::kJoined) waker_.Ring(KeyWake::kHint);
    });
  }
  thread_ = std::thread([this] { Run(); });
}

void KeyKeeper::Stop() {
  subscription_ = nullptr;
  waker_.Stop();
  stop_.request_stop();
  if (thread_.joinable()) thread_.join();
}

KeyReport KeyKeeper::Report() const {
  const std::lock_guard lock(mutex_);
  return report_;
}

absl::StatusOr<std::shared_ptr<KeyTable>> KeyKeeper::Table() {
  {
    const std::lock_guard lock(mutex_);
    if (table_ != nullptr) return table_;
  }
  absl::StatusOr<std::shared_ptr<KeyTable>> table = OpenKeyTable(database_, options_.cluster);
  const std::lock_guard lock(mutex_);
  if (table.ok()) table_ = *table;
  return table;
}

// ---- the thread ---------------------------------------------------------------------------------

void KeyKeeper::Run() {
  NameThread("sotto-keys");
  auto last = KeyWaker::Clock::now() - options_.poll;  // the first look at once: who leads may act
  while (true) {
    const bool waiting = !Report().waits_for.empty();
    waker_.Wait(last, waiting ? std::min(kSpreadPoll, options_.poll) : options_.poll,
                database_.get(), options_.cluster);
    if (waker_.stopped()) return;
    last = KeyWaker::Clock::now();
    Look();
  }
}

void KeyKeeper::Look() {
  const auto start = std::chrono::steady_clock::now();
  const absl::StatusOr<std::shared_ptr<KeyTable>> table = Table();
  absl::Status status = table.status();
  bool read = false;
  if (table.ok()) {
    absl::StatusOr<KeyLook> look = LookAtTable(**table);
    status = look.ok() ? look->status : look.status();
    read = look.ok() && look->read;
    if (read) {
      look->rows.DropMembers(Apart());
      EndRemoved(&look->rows, **table);
      Apply(*look, **table);
    }
  }
  // With the database away, members' frames may have made this node seal with a newer key.
  if (!read) KeepDurable();
  const bool row_alone = !read && IsNotAllowed(status);
  if (row_alone) status = LookAtRowAlone();
  if (!read) agent_->NoteTrouble(status);
  read = read || (row_alone && status.ok());
  Publish(status, read,
          std::chrono::duration_cast<std::chrono::microseconds>(std::chrono::steady_clock::now() -
                                                                start));
  SeekWanted();
}

bool KeyKeeper::IsWanting() const {
  const NodeKeys ring = agent_->ring();
  const uint64_t id = wanted_id_;
  return wanted_generation_ > ring.newest() ||
         (id != 0 && ring.Find(KeyId{static_cast<uint32_t>(id)}) == nullptr);
}

// The database does not give what others have: perhaps a member does.
void KeyKeeper::SeekWanted() {
  if (IsWanting() && (own_store_ || agent_->policy().keks != nullptr)) node_->SeekKeys();
  wanted_id_ = 0;
  // A generation that nobody really has is sought only while somebody goes on claiming it.
  wanted_generation_ = 0;
}

absl::StatusOr<KeyLook> KeyKeeper::LookAtTable(KeyTable& table) {
  KeyLook look = agent_->Look(table);
  if (ErrorCode(look.status) == "KEY_TABLE_EMPTY") {
    SOTTO_RETURN_IF_ERROR(table.Adopt(agent_->policy(), options_.node));
    look = agent_->Look(table);
  }
  if (look.read) NoteSharing(look.rows);
  if (look.read && own_store_ && StoreTakenKeys(look.rows.newest(), table)) {
    const bool ring_changed = look.ring_changed;
    look = agent_->Look(table);
    look.ring_changed = look.ring_changed || ring_changed;
  }
  if (!look.read || !look.external) return look;
  if (const absl::Status reach = CheckReach(look.rows); !reach.ok()) {
    look.status = WithContext(reach, absl::StrCat("the row ", look.rows.row,
                                                  " holds another key than the one in use, and is "
                                                  "not followed"));
    return look;
  }
  if (const absl::Status taken = table.TakeExternal(agent_->policy()); !taken.ok()) {
    look.status = taken;
    return look;
  }
  log_({LogLevel::kInfo,
        "key_written_by_hand",
        {{"row", look.rows.row}, {"store", table.database().display_url()}}});
  return agent_->Look(table);
}

// What members have handed over stands in this store before this node says that it holds it.
bool KeyKeeper::StoreTakenKeys(uint64_t newest, KeyTable& table) {
  absl::Status status;
  const std::vector<NodeKey> taken = agent_->TakenKeys();
  for (const NodeKey& key : taken) {
    KeyTable::PrepareParams params;
    params.key = key.key;
    params.automatic = key.automatic;
    params.actor = kMember;
    params.own_store = true;
    params.before_row = [this, &key](const ClusterKey& /*stored*/) {
      SOTTO_RETURN_IF_ERROR(agent_->NoteStored(key));
      return SaveLineage();
    };
    status.Update(table.TakeOver(agent_->policy(), params, newest++));
  }
  const std::string code = ErrorCode(status);
  if (code != std::exchange(taken_code_, code) && !status.ok()) {
    LogStatus("key_not_stored", status, LogLevel::kError);
  }
  return !taken.empty() && status.ok();
}

// A database whose role may not make our tables: the Systems row is all there is, and a change of
// it is only reported, since nobody could tell when all nodes have it.
absl::Status KeyKeeper::LookAtRowAlone() {
  SystemsTable table(database_);
  SOTTO_ASSIGN_OR_RETURN(const StoredKey stored,
                         LoadClusterKey(table, options_.cluster, agent_->policy()));
  const NodeKeys ring = agent_->ring();
  const NodeKey* key = ring.Find(ring.sealing);
  if (key != nullptr && key->key->secret() == stored.key->secret()) return absl::OkStatus();
  return CodedError(
      absl::StatusCode::kFailedPrecondition, "KEY_CHANGED",
      absl::StrCat("the row ", stored.row, " holds the key ", ToString(stored.key->id()),
                   ", this node seals with ", ToString(ring.sealing),
                   ", and without sotto's own tables no key can be changed"));
}

void KeyKeeper::Apply(const KeyLook& look, KeyTable& table) {
  refresh_due_ = refresh_due_ || look.ring_changed;
  KeepDurable();
  if (refresh_due_) {
    const NodeKeys ring = agent_->ring();
    const absl::Status status = node_->RefreshKeys();
    refresh_due_ = !status.ok();
    LogRecord record{
        status.ok() ? LogLevel::kInfo : LogLevel::kError,
        "keys_changed",
        {{"sealing", ToString(ring.sealing)},
         {"generation", absl::StrCat(ring.sealing_generation())},
         {"held", absl::StrJoin(ring.keys, ",", [](std::string* out, const NodeKey& key) {
            absl::StrAppend(out, key.key->generation());
          })}}};
    if (!status.ok()) record.fields.emplace_back("message", std::string(status.message()));
    log_(record);
  }
  if (options_.cache != nullptr) options_.cache->Note(agent_->ring());
  // A key that the node could not take over is not acknowledged.
  if (!refresh_due_) Acknowledge(look.rows, table);
  FollowOthers(look.rows, table);
  TellOfNext(look.rows, table);
  TellOfRemoved(table);
  Lead(look.rows, table);
}

// What must not be forgotten: written before it is used by anybody else.
void KeyKeeper::KeepDurable() {
  if (options_.state == nullptr) return;
  absl::Status status = options_.state->RaiseKeyGenerationTo(agent_->generation_seen());
  status.Update(options_.state->AddRemovedKeys(agent_->removed()));
  status.Update(SaveLineage());
  if (!status.ok()) LogStatus("state_not_kept", status, LogLevel::kWarn);
}

absl::Status KeyKeeper::SaveLineage() {
  if (options_.state == nullptr) return absl::OkStatus();
  const std::lock_guard lock(lineage_mutex_);
  const uint64_t changes = agent_->lineage_changes();
  if (changes == lineage_saved_) return absl::OkStatus();
  std::string text = agent_->lineage().Format();
  const absl::Status saved = KeyLineage::Save(options_.state->folder(), text);
  WipeText(&text);
  if (saved.ok()) lineage_saved_ = changes;
  return saved;
}

absl::Status KeyKeeper::NoteMade(const ClusterKey& key) {
  SOTTO_RETURN_IF_ERROR(agent_->NoteMade(key));
  return SaveLineage();
}

void KeyKeeper::NoteSharing(const KeyRows& rows) {
  absl::Status status = sharing_.Note(*node_->View(), rows, UnixMillis());
  // If all asked at each join, every member would answer every other. So a node asks ahead of a
  // change of the key only where rows don't tell who shares its store.
  const bool rows_tell = options_.sharing.one_machine && sharing_.Get().unsure.empty();
  if (!rows_tell && sharing_.WantsAnswers(UnixMillis())) {
    Ask(nullptr, 0);
    status = sharing_.Note(*node_->View(), rows, UnixMillis());
  }
  is_apart_ = !Apart().empty();
  own_store_ = options_.sharing.one_machine || is_apart_;
  const std::string code = ErrorCode(status);
  if (code == std::exchange(sharing_code_, code) || status.ok()) return;
  LogStatus("state_not_kept", status, LogLevel::kWarn);
}

absl::Status KeyKeeper::CheckReach(const KeyRows& rows, const std::vector<std::string>& skip) {
  // Somebody may have been reached since the last look. If the disk refuses, the next look tells.
  sharing_.Note(*node_->View(), rows, UnixMillis()).IgnoreError();
  if (options_.sharing.one_machine && sharing_.WantsAnswers(UnixMillis())) Ask(nullptr, 0);
  return CheckShared(rows, Living(rows), sharing_.GetForOrder(), skip);
}

void KeyKeeper::Acknowledge(const KeyRows& rows, KeyTable& table) {
  const std::lock_guard lock(row_mutex_);
  const int64_t now_ms = table.Now();
  if (has_left_ || !agent_->NeedsAck(rows, now_ms)) return;
  const absl::Status status = table.Acknowledge(agent_->Ack(now_ms));
  const std::string code = ErrorCode(status);
  if (code == std::exchange(ack_code_, code) || status.ok()) return;
  LogStatus("key_not_acknowledged", status, LogLevel::kWarn);
}

absl::Status KeyKeeper::GiveUpRow() {
  SOTTO_ASSIGN_OR_RETURN(const std::shared_ptr<KeyTable> table, Table());
  const std::lock_guard lock(row_mutex_);
  has_left_ = true;
  return table->ForgetMember(options_.node).status();
}

bool KeyKeeper::FollowsHeard(const KeyRows& rows, KeyTable& table) {
  std::optional<HeardKey> heard;
  {
    const std::lock_guard lock(mutex_);
    heard = heard_;
  }
  const KeyRow* next = rows.next();
  if (!heard || heard->id != next->id) return false;
  const auto is_due = [&] {
    const auto for_ms = std::chrono::duration_cast<std::chrono::milliseconds>(
        KeyWaker::Clock::now() - heard->since);
    return IsDueToFollow(rows, Living(rows), heard->id, for_ms.count());
  };
  if (is_due()) return true;
  Ask(&table, next->generation);
  if (is_due()) return true;
  waker_.Ring(KeyWake::kHint);
  return false;
}

// Where every host has a store of its own: once the others seal with a key that is PREPARED here,
// it becomes the ACTIVE one of this store, too.
void KeyKeeper::FollowOthers(const KeyRows& rows, KeyTable& table) {
  const KeyRow* next = rows.next();
  if (next == nullptr || (!is_apart_ && NotSharing(rows, Living(rows)).empty())) return;
  const bool seals_already = next->generation == agent_->ring().sealing_generation();
  if (!seals_already && !FollowsHeard(rows, table)) return;
  const absl::Status status =
      table.Activate(agent_->policy(), {next->generation,
                                        {},
                                        options_.rotation.retire_after_ms,
                                        absl::StrCat(options_.node, " (as the others seal)")});
  const std::string code = ErrorCode(status);
  if (code != std::exchange(follow_code_, code) && !status.ok()) {
    LogStatus("key_not_followed", status, LogLevel::kWarn);
  }
  if (status.ok()) waker_.Ring(KeyWake::kNow);
}

// Where hosts have a store each, the others learn from here of a key that was made here, whoever
// has made it.
void KeyKeeper::TellOfNext(const KeyRows& rows, KeyTable& table) {
  const KeyRow* next = rows.next();
  if (!own_store_ || next == nullptr || next->actor == kMember) return;
  // Lead asks for itself.
  if (next->automatic && node_->View()->leader == options_.node) return;
  if (Lacking(rows, Living(rows), next->generation).empty()) return;
  Ask(&table, next->generation);
  if (table.Now() - next->created_ms < kTellOftenMs) waker_.Ring(KeyWake::kHint);
}

void KeyKeeper::TellRemoved(KeyId id) {
  if (!is_apart_) return;
  const std::lock_guard lock(mutex_);
  removed_here_[id] = KeyWaker::Clock::now() + kTellRemoved;
  waker_.Ring(KeyWake::kNow);
}

void KeyKeeper::TellOfRemoved(KeyTable& table) {
  {
    const std::lock_guard lock(mutex_);
    std::erase_if(removed_here_,
                  [](const auto& key) { return key.second < KeyWaker::Clock::now(); });
    if (removed_here_.empty()) return;
  }
  Ask(&table, 0);
  waker_.Ring(KeyWake::kHint);
}

// Any member can say it. Whoever is away would be locked out by it: then it takes an operator here.
// A key that is only PREPARED is given up for its maker alone: no other member is to keep the
// cluster from changing its key.
void KeyKeeper::EndRemoved(KeyRows* rows, KeyTable& table) {
  const std::shared_ptr<const NodeView> view = node_->View();
  const bool is_one_away =
      std::any_of(view->members.begin(), view->members.end(),
                  [](const MemberInfo& member) { return member.state == MemberState::kDead; });
  const auto row_of = [rows](KeyId id) {
    return std::find_if(rows->keys.begin(), rows->keys.end(),
                        [id](const KeyRow& held) { return held.id == id; });
  };
  std::vector<KeyRow*> given_up;
  std::unique_lock lock(mutex_);
  const KeyWaker::Clock::time_point now = KeyWaker::Clock::now();
  std::erase_if(removed_elsewhere_, [now](const auto& key) { return key.second.until < now; });
  for (auto& [id, removal] : removed_elsewhere_) {
    const auto row = row_of(id);
    const auto maker = told_by_.find(id);
    const bool is_makers_word = maker != told_by_.end() && maker->second == removal.by;
    const bool is_followed = heard_ && heard_->id == id;
    if (row == rows->keys.end() || row->state != KeyState::kPrepared) continue;
    if (!is_makers_word || is_followed) continue;
    removal.is_given_up = true;
    given_up.push_back(&*row);
  }
  std::erase_if(removed_elsewhere_, [&](const auto& key) {
    const auto& [id, removal] = key;
    const auto row = row_of(id);
    if (row == rows->keys.end()) return false;
    if (is_one_away && !removal.is_given_up) return false;
    if (row->state == KeyState::kRetired) {
      row->retire_at_ms = std::min(row->retire_at_ms, table.Now());
    }
    if (row->state != KeyState::kRemoved) return false;
    agent_->ForgetSecretOf(id);
    if (removal.is_given_up) agent_->DropWaiting();
    refresh_due_ = true;
    log_({LogLevel::kInfo,
          "key_removed_by_member",
          {{"key", ToString(id)}, {"member", removal.by}}});
    return true;
  });
  if (!removed_elsewhere_.empty()) waker_.Ring(KeyWake::kHint);
  lock.unlock();
  for (KeyRow* row : given_up) {
    const absl::Status removed = table.Remove({row->generation, {}, kMember, Apart()});
    // It may be in use by now; then the word about it is over in a minute.
    if (removed.ok()) row->state = KeyState::kRemoved;
  }
}

RotationPlan KeyKeeper::Plan(const KeyRows& rows, const std::vector<LivingMember>& living,
                             KeyTable& table, bool usage_due) const {
  const StoreSharing sharing = sharing_.Get();
  RotationPlan plan =
      PlanRotation(rows, living, options_.rotation, table.Now(), usage_due, sharing);
  const bool leads = node_->View()->leader == options_.node;
  if (leads || (usage_due && plan.step == RotationStep::kPrepare)) return plan;
  // Who leads may have another store, and does not clean this one.
  if (NotSharing(rows, living).empty()) return {};
  return PlanRemoval(rows, living, table.Now(), sharing);
}

void KeyKeeper::Lead(const KeyRows& rows, KeyTable& table) {
  const bool usage_due =
      options_.frames_max != 0 && node_->Stats().frames_sealed >= options_.frames_max;
  std::vector<LivingMember> living = Living(rows);
  RotationPlan plan = Plan(rows, living, table, usage_due);
  // Who has no row may take keys from members, or be a program that keeps none: its answer tells.
  const bool is_new_company =
      ErrorCode(plan.blocked) == "STORE_NOT_SHARED" &&
      (sharing_.WantsAnswers(UnixMillis()) || blocked_code_ != "STORE_NOT_SHARED");
  if (!plan.waits_for.empty() || is_new_company || plan.asks) {
    Ask(&table, plan.waits_for.empty() ? 0 : rows.newest());
    living = Living(rows);
    plan = Plan(rows, living, table, usage_due);
  }
  if (plan.step != RotationStep::kNone) {
    const absl::Status status = DoStep(plan, living, table);
    if (!status.ok()) plan.blocked = status;
  }
  ReportPlan(plan);
  const std::lock_guard lock(mutex_);
  report_.remark = RemarkOn(rows);
}

void KeyKeeper::ReportPlan(const RotationPlan& plan) {
  const std::string code = ErrorCode(plan.blocked);
  if (code != std::exchange(blocked_code_, code) && !plan.blocked.ok()) {
    LogStatus("rotation_blocked", plan.blocked, plan.by_design ? LogLevel::kInfo : LogLevel::kWarn);
  }
  const std::lock_guard lock(mutex_);
  report_.blocked = plan.blocked;
  report_.by_design = plan.by_design;
  report_.waits_for = plan.waits_for;
}

absl::Status KeyKeeper::DoStep(const RotationPlan& plan, const std::vector<LivingMember>& living,
                               KeyTable& table) {
  uint64_t generation = plan.generation;
  std::string_view done = "key_removed";
  switch (plan.step) {
    case RotationStep::kNone:
      return absl::OkStatus();
    case RotationStep::kPrepare: {
      SOTTO_ASSIGN_OR_RETURN(
          const KeyTable::Prepared prepared,
          table.Prepare(agent_->policy(),
                        {nullptr, true, absl::StrCat("schedule (", options_.node, ")"), is_apart_,
                         [this](const ClusterKey& key) { return NoteMade(key); }}));
      generation = prepared.generation;
      done = "key_prepared";
      break;
    }
    case RotationStep::kActivate: {
      KeyTable::ActivateParams params{generation,
                                      {},
                                      options_.rotation.retire_after_ms,
                                      absl::StrCat("leader (", options_.node, ")")};
      // Who has just said that it holds the key needs no row that says so.
      for (const LivingMember& member : living) {
        if (member.held.value_or(0) < generation) params.must_hold.push_back(member.name);
      }
      SOTTO_RETURN_IF_ERROR(table.Activate(agent_->policy(), params));
      done = "key_activated";
      break;
    }
    case RotationStep::kRemove:
      SOTTO_RETURN_IF_ERROR(
          table.Remove({generation, {}, absl::StrCat("schedule (", options_.node, ")"), Apart()}));
      break;
  }
  log_({LogLevel::kInfo,
        std::string(done),
        {{"generation", absl::StrCat(generation)}, {"why", plan.why}}});
  waker_.Ring(KeyWake::kNow);
  Ask(&table, generation);
  return absl::OkStatus();
}

void KeyKeeper::Publish(const absl::Status& status, bool read, std::chrono::microseconds took) {
  const std::string code = ErrorCode(status);
  if (code != std::exchange(last_code_, code)) {
    if (status.ok()) {
      log_({LogLevel::kInfo, "store_ok", {{"key", ToString(agent_->ring().sealing)}}});
    } else {
      LogStatus("store_trouble", status, LogLevel::kError);
    }
  }
  const NodeKeys ring = agent_->ring();
  const NodeKey* key = ring.Find(ring.sealing);
  store_away_ = !read;
  const std::lock_guard lock(mutex_);
  report_.status = status;
  report_.read_time = took;
  report_.kek = key == nullptr ? std::string() : KekText(key->wrapped);
  if (read) report_.from_cache = false;
  if (status.ok()) report_.last_read = std::chrono::system_clock::now();
  if (!read) report_.waits_for.clear();
}

void KeyKeeper::LogStatus(std::string_view event, const absl::Status& status, LogLevel level) {
  std::string code = ErrorCode(status);
  if (code.empty()) code = "INTERNAL";
  log_({level,
        std::string(event),
        {{"code", std::move(code)}, {"message", std::string(status.message())}}});
}

}  // namespace sotto
