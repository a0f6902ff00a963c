#include "cmd/agent/keys/key_context.h"

#include <tuple>
#include <utility>

#include "cmd/agent/hosts/name_cursor.h"
#include "cmd/agent/keys/rotation/rotation_plan.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "store/files/state_directory.h"

namespace sotto {
namespace {

Roster::Options WithClock(Roster::Options options, KeyHost* host) {
  options.unix_ms = [host] { return host->UnixMs(); };
  return options;
}

}  // namespace

void StatusLog::Report(KeyHost& host, std::string_view event, const absl::Status& status,
                       LogLevel level) {
  std::string code = ErrorCode(status);
  if (!status.ok() && code.empty()) code = codes::kInternal;
  if (code == std::exchange(code_, code) || status.ok()) return;
  host.Log({level,
            std::string(event),
            {{"code", std::move(code)}, {"message", std::string(status.message())}}});
}

KeyContext::KeyContext(KeyOptions key_options, KeyHost* key_host,
                       std::shared_ptr<KeyAgent> key_agent)
    : options(std::move(key_options)),
      host(*key_host),
      agent(std::move(key_agent)),
      ledger(agent.get(), options.state),
      roster(WithClock(options.roster, key_host)),
      sharing(options.sharing) {
  ledger.NoteDamage(roster.damage());
  ledger.NoteDamage(sharing.damage());
  const std::string& state_dir = options.roster.state_dir;
  if (ledger.had_history() && !state_dir.empty() && !Roster::Exists(state_dir)) {
    ledger.NoteDamage(
        absl::DataLossError(StateDirectory(state_dir).PathOf(StateFile::kRoster) + " is missing"));
  }
  // From now on each of the files proves that the others existed. A step reports a failure.
  if (ledger.Save().ok()) roster.Save().IgnoreError();
  store_away = options.from_cache;
  is_apart = sharing.HasApart();
  own_store = options.sharing.one_machine || is_apart;
}

void KeyContext::UpdateRoster(const NodeView& view) {
  roster.Update(
      view, [this](const std::string& name) { return host.AdmittedMsOf(name); },
      host.EphemeralDelays());
}

absl::Status KeyContext::ObserveMembers(const KeyRows& rows, Roster::Census* census) {
  const std::shared_ptr<const NodeView> view = host.View();
  const int64_t now_ms = host.UnixMs();
  UpdateRoster(*view);
  *census = roster.Get();
  NameCursor live(census->live);
  // Until a member is met, the names on disk are all that says that this store is not shared.
  const auto is_gone = [&](const std::string& name) {
    if (census->gone.contains(name)) return true;
    return census->has_met_member && !live.Contains(name) && !census->Knows(name);
  };
  absl::Status status = sharing.Note(*view, rows, now_ms, is_gone);
  is_apart = sharing.HasApart();
  own_store = options.sharing.one_machine || is_apart;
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

std::set<std::string> KeyContext::Uncounted(const KeyRows& rows) const {
  std::set<std::string> names = sharing.Get().apart;
  names.merge(roster.Gone());
  for (const KeyMember& row : rows.members) {
    if (row.name != options.node && roster.IsEvicted(row.name)) names.insert(row.name);
  }
  return names;
}

void KeyContext::DropUncounted(KeyRows* rows) const {
  const std::set<std::string> gone = roster.Gone();
  std::erase_if(rows->members, [&](const KeyMember& row) {
    return gone.contains(row.name) || sharing.IsApart(row.name) ||
           (row.name != options.node && roster.IsEvicted(row.name));
  });
}

std::vector<std::string> KeyContext::Down(const KeyRows& rows) const {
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
  if (CheckOwnTable(rows).ok() || agent->policy().keks != nullptr) return;
  host.Log({LogLevel::kWarn,
            "shared_row_changed",
            {{"code", codes::kSystemsShared},
             {"row", rows.row},
             {"message", "the row has a new key. Restart any other program that reads it"}}});
}

void KeyContext::ForgetUnstored(KeyId id, KeyTable& table) const {
  const absl::StatusOr<KeyRows> rows = table.Read();
  if (rows.ok() && rows->Find(id) == nullptr) agent->ForgetSecretOf(id);
}

absl::Status KeyContext::ReplaceAtOnce(KeyTable& table, KeyTable::ReplaceParams params) {
  params.has_own_row = ledger.has_own_row();
  params.before_row = [this](const ClusterKey& key) { return NoteMade(key); };
  const absl::Status status = table.Replace(agent->policy(), params).status();
  if (!status.ok()) ForgetUnstored(params.key->id(), table);
  return status;
}

absl::Status KeyContext::NoteMade(const ClusterKey& key) {
  ledger.LabelNew(key.id());
  SOTTO_RETURN_IF_ERROR(agent->NoteMade(key));
  return ledger.Save();
}

}  // namespace sotto
