#include "gossip/agent/keys/key_hosts.h"

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <tuple>
#include <utility>

#include "gossip/agent/hosts/name_cursor.h"
#include "gossip/agent/hosts/roster_inputs.h"
#include "sotto/error_codes.h"

namespace sotto {
namespace {

// A replica that stopped while this node was down has marked its row, and a member may have deleted
// the row since. A crash leaves the row as it was. Returns whether the roster changed.
bool NoteUnseenStops(const KeyRows& rows, const std::set<std::string>& down, Roster& roster) {
  if (down.empty()) return false;
  const bool is_replica = roster.options().settles_alone_after.has_value();
  const std::set<std::string> had_row = roster.InDatabase(/*is_live=*/false);
  bool has_changed = false;
  for (const std::string& name : down) {
    const std::optional<const KeyMember*> row = rows.LookUpMember(name);
    const std::optional<HostStatus> known = roster.StatusOf(name);
    if (!row || !known) continue;
    const bool is_missed = known->kind == HostStatus::kMissing && had_row.contains(name);
    if (*row != nullptr ? (*row)->trouble == codes::kLeft : is_replica && is_missed)
      has_changed |= roster.Merge({name, known->boot, HostStatus::kLeft});
  }
  return has_changed;
}

}  // namespace

bool KeyHosts::IsJoining() const {
  if (parts_.ledger.had_history()) return false;
  const StoreSharing seen = parts_.sharing.Get();
  return seen.has_contacts && !seen.reached;
}

absl::Status KeyHosts::Observe(const KeyRows& rows, Roster::Census* census) {
  const std::shared_ptr<const NodeView> view = parts_.env.View();
  const int64_t now_ms = parts_.env.UnixMs();
  UpdateRoster(parts_.env, *view, &parts_.roster);
  *census = parts_.roster.Get();
  if (NoteUnseenStops(rows, census->dead, parts_.roster)) *census = parts_.roster.Get();
  NameCursor live(census->live);
  // Until a member is met, the names on disk are all that says that this store is not shared.
  const auto is_gone = [&](const std::string& name) {
    if (census->gone.contains(name)) return true;
    return census->has_met_member && !live.Contains(name) && !census->Knows(name);
  };
  absl::Status status = parts_.sharing.Note(*view, rows, now_ms, is_gone);
  const auto is_live = [&](const std::string& name) { return census->live.contains(name); };
  if (std::ranges::any_of(known_at_start_, is_live)) has_met_known_host_ = true;
  std::map<std::string, bool> is_current;
  for (const KeyMember& row : rows.seen_members()) {
    // If hosts have several databases, a row may have come with a copy.
    const bool is_own =
        parts_.sharing.mode() == DatabaseMode::kShared || parts_.sharing.MayRecord(row);
    is_current[row.name] = is_own && parts_.sharing.IsFresh(row, now_ms);
  }
  if (!parts_.sharing.is_file()) parts_.roster.NoteRows(std::move(is_current));
  status.Update(parts_.roster.Save());
  return status;
}

StoreSharing KeyHosts::Sharing(bool for_operator) const {
  StoreSharing out = for_operator ? parts_.sharing.GetForOrder() : parts_.sharing.Get();
  const Roster::Census census = parts_.roster.Get();
  std::tie(out.living, out.known) = census.Voters();
  out.dead = census.dead;
  return out;
}

std::set<std::string> KeyHosts::Uncounted(const ClusterRows& rows) const {
  Roster::Census census = parts_.roster.Get();
  std::set<std::string> names = parts_.sharing.Get().apart;
  names.merge(census.gone);
  for (const KeyMember& row : rows.members) {
    if (row.name == parts_.settings.node) continue;
    // A live replica with this mark is still stopping, or has started again.
    const bool has_stopped = row.trouble == codes::kLeft && !census.live.contains(row.name);
    if (has_stopped || parts_.roster.IsEvicted(row.name)) names.insert(row.name);
  }
  return names;
}

void KeyHosts::DropUncounted(ClusterRows* rows) const { rows->DropMembers(Uncounted(*rows)); }

std::vector<std::string> KeyHosts::Down(const ClusterRows& rows) const {
  Roster::Census census = parts_.roster.Get();
  std::set<std::string> down = std::move(census.dead);
  down.merge(census.left);
  const std::set<std::string> uncounted = Uncounted(rows);
  for (const KeyMember& row : rows.members) {
    if (row.name == parts_.settings.node || census.live.contains(row.name)) continue;
    if (!uncounted.contains(row.name)) down.insert(row.name);
  }
  return {down.begin(), down.end()};
}

std::set<std::string> KeyHosts::InDatabase(const ClusterRows& rows) const {
  std::set<std::string> names = parts_.roster.InDatabase(/*is_live=*/false);
  std::erase_if(names, [&](const std::string& name) { return parts_.sharing.IsApart(name); });
  if (parts_.sharing.mode() != DatabaseMode::kShared) return names;
  for (const KeyMember& row : rows.members) names.insert(row.name);
  return names;
}

bool KeyHosts::SeesMajority() const {
  const auto [live, known] = parts_.roster.Get().Voters();
  return live * 2 > known;
}

}  // namespace sotto
