#include "cmd/agent/keys/key_context.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "cmd/agent/hosts/name_cursor.h"
#include "cmd/agent/keys/rotation/rotation_plan.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "gossip/protocol/reply_wait.h"
#include "store/data_load.h"
#include "store/files/state_directory.h"
#include "store/schema.h"

namespace sotto {
namespace {

constexpr std::chrono::seconds kSchemaDeadline{5};

}  // namespace

absl::StatusOr<std::shared_ptr<KeyTable>> OpenKeyTable(std::shared_ptr<Database> database,
                                                       const std::string& cluster,
                                                       KeyTable::Clock clock) {
  SOTTO_RETURN_IF_ERROR(
      EnsureSchema(*database, std::chrono::steady_clock::now() + kSchemaDeadline));
  return std::make_shared<KeyTable>(std::move(database), cluster, std::move(clock));
}

void StatusLog::Report(AgentEnv& env, std::string_view event, const absl::Status& status,
                       LogLevel level) {
  std::string code = ErrorCode(status);
  if (!status.ok() && code.empty()) code = codes::kInternal;
  if (code == std::exchange(code_, code) || status.ok()) return;
  env.Log({level,
           std::string(event),
           {{"code", std::move(code)}, {"message", std::string(status.message())}}});
}

KeyContext::KeyContext(KeyOptions key_options, AgentEnv* agent_env, Roster* hosts,
                       KeyScheduler* key_scheduler)
    : options(std::move(key_options)),
      env(*agent_env),
      roster(*hosts),
      scheduler(*key_scheduler),
      ledger(keyring.get(), options.state),
      sharing(options.sharing) {
  ledger.NoteDamage(roster.damage());
  ledger.NoteDamage(sharing.damage());
  const std::string& state_dir = roster.options().state_dir;
  if (ledger.had_history() && !state_dir.empty() && !Roster::Exists(state_dir)) {
    ledger.NoteDamage(
        absl::DataLossError(StateDirectory(state_dir).PathOf(StateFile::kRoster) + " is missing"));
  }
  // From now on each of the files proves that the others existed. A step reports a failure.
  if (ledger.Save().ok()) roster.Save().IgnoreError();
  is_store_down = options.from_cache;
  has_separate_stores = sharing.HasApart();
  own_store = options.sharing.one_machine || has_separate_stores;
}

absl::StatusOr<std::shared_ptr<KeyTable>> KeyContext::Table() {
  {
    const std::lock_guard lock(mutex_);
    if (table_ != nullptr) return table_;
  }
  const KeyTable::Clock clock = [this] { return env.UnixMs(); };
  // After a start from the key cache, the database can return empty, just before a data load.
  if (ledger.has_other_program()) {
    const absl::Status loaded = CheckDataLoaded(*database);
    const std::string code = ErrorCode(loaded);
    if (code == codes::kKeyMissing || code == codes::kDbTableMissing) {
      return std::make_shared<KeyTable>(database, options.cluster, clock);
    }
    SOTTO_RETURN_IF_ERROR(loaded);
  }
  absl::StatusOr<std::shared_ptr<KeyTable>> table = OpenKeyTable(database, options.cluster, clock);
  const std::lock_guard lock(mutex_);
  if (table.ok()) table_ = *table;
  return table;
}

int64_t KeyContext::MemberWaitMs(int64_t floor_ms, int trips) const {
  const std::shared_ptr<const NodeView> view = env.View();
  Duration farthest;
  for (const MemberInfo& member : view->members) {
    if (IsLiving(member.state) && !member.is_self) farthest = std::max(farthest, member.round_trip);
  }
  return ReplyWait(Duration::Millis(floor_ms), farthest, trips).millis();
}

int64_t KeyContext::StepsWaitMs(int64_t floor_ms) const {
  constexpr int kTrips = 20;
  const auto round_trip = std::chrono::ceil<std::chrono::milliseconds>(database->round_trip());
  return ReplyWait(Duration::Millis(floor_ms), Duration::Millis(round_trip.count()), kTrips)
      .millis();
}

void KeyContext::UpdateIdentity() const {
  if (options.identity == nullptr) return;
  IdentityEvidence evidence;
  evidence.cas = env.Trust()->authorities();
  for (const KeyId id : keyring->lineage().ids()) evidence.keys.insert(id);
  for (const auto& [generation, id] : keyring->removed()) evidence.keys.insert(id);
  evidence.keys.insert(keyring->ring().sealing);
  evidence.generation = keyring->generation_seen();
  evidence.has_own_row = ledger.has_own_row();
  evidence.has_peers = !options.sharing.known.empty() || env.View()->members.size() > 1;
  options.identity->SetEvidence(std::move(evidence));
}

absl::Status KeyContext::RecordIdentity(bool is_forced) const {
  if (options.identity == nullptr) return absl::OkStatus();
  return options.identity->Record(*database, is_forced);
}

bool KeyContext::IsJoining() const {
  if (ledger.had_history()) return false;
  const StoreSharing seen = sharing.Get();
  return seen.has_contacts && !seen.reached;
}

absl::Status KeyContext::ObserveMembers(const KeyRows& rows, Roster::Census* census) {
  const std::shared_ptr<const NodeView> view = env.View();
  const int64_t now_ms = env.UnixMs();
  UpdateRoster(env, *view, &roster);
  *census = roster.Get();
  NameCursor live(census->live);
  // Until a member is met, the names on disk are all that says that this store is not shared.
  const auto is_gone = [&](const std::string& name) {
    if (census->gone.contains(name)) return true;
    return census->has_met_member && !live.Contains(name) && !census->Knows(name);
  };
  absl::Status status = sharing.Note(*view, rows, now_ms, is_gone);
  has_separate_stores = sharing.HasApart();
  own_store = options.sharing.one_machine || has_separate_stores;
  status.Update(roster.Save());
  return status;
}

StoreSharing KeyContext::Sharing(bool for_operator) const {
  StoreSharing out = for_operator ? sharing.GetForOrder() : sharing.Get();
  const Roster::Census census = roster.Get();
  std::tie(out.living, out.known) = census.Voters();
  for (const std::string& name : census.legacy) {
    // A host that was gone before this node met it is not in `apart`, whatever store it has.
    const bool is_unmet = census.left.contains(name) || census.take_none.contains(name);
    const bool may_be_apart = out.apart.contains(name) || (!out.apart.empty() && is_unmet);
    if (may_be_apart && !out.programs.contains(name)) out.legacy.insert(name);
  }
  return out;
}

std::set<std::string> KeyContext::Uncounted(const ClusterRows& rows) const {
  std::set<std::string> names = sharing.Get().apart;
  names.merge(roster.Gone());
  for (const KeyMember& row : rows.members) {
    if (row.name != options.node && roster.IsEvicted(row.name)) names.insert(row.name);
  }
  return names;
}

void KeyContext::DropUncounted(ClusterRows* rows) const {
  const std::set<std::string> gone = roster.Gone();
  std::erase_if(rows->members, [&](const KeyMember& row) {
    return gone.contains(row.name) || sharing.IsApart(row.name) ||
           (row.name != options.node && roster.IsEvicted(row.name));
  });
}

std::vector<std::string> KeyContext::Down(const ClusterRows& rows) const {
  Roster::Census census = roster.Get();
  std::set<std::string> down = std::move(census.dead);
  down.merge(census.left);
  const std::set<std::string> uncounted = Uncounted(rows);
  for (const KeyMember& row : rows.members) {
    if (row.name == options.node || census.live.contains(row.name)) continue;
    if (!uncounted.contains(row.name)) down.insert(row.name);
  }
  return {down.begin(), down.end()};
}

bool KeyContext::SeesMajority() const {
  const auto [live, known] = roster.Get().Voters();
  return live * 2 > known;
}

void KeyContext::WarnIfRowShared(const KeyRows& rows) const {
  if (CheckOwnTable(rows).ok() || keyring->policy().keks != nullptr) return;
  env.Log({LogLevel::kWarn,
           "shared_row_changed",
           {{"code", codes::kSystemsShared},
            {"row", rows.row},
            {"message", "the row has a new key. Restart any other program that reads it"}}});
}

void KeyContext::ForgetUnstored(KeyId id, KeyTable& table) const {
  const absl::StatusOr<KeyRows> rows = table.ReadWith({});
  if (rows.ok() && rows->Find(id) == nullptr) keyring->ForgetSecretOf(id);
}

absl::Status KeyContext::ReplaceAtOnce(KeyTable& table, KeyTable::ReplaceParams params) {
  params.has_own_row = ledger.has_own_row();
  params.before_row = [this](const ClusterKey& key) { return NoteMade(key); };
  const absl::Status status = table.Replace(keyring->policy(), params).status();
  if (!status.ok()) ForgetUnstored(params.key->id(), table);
  return status;
}

absl::Status KeyContext::NoteMade(const ClusterKey& key) {
  ledger.LabelNew(key.id());
  SOTTO_RETURN_IF_ERROR(keyring->NoteMade(key));
  return ledger.Save();
}

}  // namespace sotto
