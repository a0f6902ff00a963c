#include "gossip/agent/keys/key_hosts.h"

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <tuple>
#include <utility>

#include "gossip/agent/hosts/roster_inputs.h"
#include "sotto/error_codes.h"

namespace sotto {
namespace {

// A replica that stopped while this node was down has marked its row, and a member may have deleted
// the row since. A crash leaves the row as it was.
void NoteUnseenStops(const KeyRows& rows, const std::set<std::string>& down, Roster& roster) {
  if (down.empty()) return;
  const bool is_replica = roster.options().settles_alone_after.has_value();
  const std::set<std::string> had_row = roster.InDatabase(/*is_live=*/false);
  for (const std::string& name : down) {
    const std::optional<const KeyMember*> row = rows.LookUpMember(name);
    const std::optional<HostStatus> known = roster.StatusOf(name);
    if (!row || !known) continue;
    const bool is_missed = known->kind == HostStatus::kMissing && had_row.contains(name);
    if (*row != nullptr ? (*row)->trouble == codes::kLeft : is_replica && is_missed)
      roster.Merge({name, known->boot, HostStatus::kLeft});
  }
}

}  // namespace

bool KeyHosts::IsJoining() const {
  return !parts_.ledger.had_history() && parts_.sharing.AwaitsContacts();
}

absl::Status KeyHosts::Observe(const KeyRows& rows) {
  const std::shared_ptr<const NodeView> view = parts_.env.View();
  const int64_t now_ms = parts_.env.UnixMs();
  UpdateRoster(parts_.env, *view, &parts_.roster);
  NoteUnseenStops(rows, parts_.roster.Get()->dead, parts_.roster);
  const Roster::CensusRef census = parts_.roster.Get();
  absl::Status status = parts_.sharing.Note(*view, rows, now_ms, census);
  const auto is_live = [&](const std::string& name) { return census->live.contains(name); };
  if (!has_met_known_host_ && std::ranges::any_of(known_at_start_, is_live))
    has_met_known_host_ = true;
  std::map<std::string, bool> is_current;
  for (const KeyMember& row : rows.seen_members()) {
    // If hosts have several databases, a row may have come with a copy.
    const bool is_own =
        parts_.sharing.mode() == DatabaseMode::kShared || parts_.sharing.MayRecord(row);
    is_current[row.name] = is_own && parts_.sharing.IsFresh(row, now_ms);
  }
  if (!parts_.sharing.is_file()) parts_.roster.NoteRows(std::move(is_current));
  status.Update(parts_.roster.Save(Roster::When::kIfDue));
  return status;
}

StoreSharing KeyHosts::Sharing(bool for_operator) const {
  StoreSharing out = for_operator ? parts_.sharing.GetForOrder() : parts_.sharing.Get();
  const Roster::CensusRef census = parts_.roster.Get();
  std::tie(out.living, out.known) = census->Voters();
  out.dead = census->dead;
  return out;
}

bool KeyHosts::Counts(const KeyMember& row, const Roster::Census& census) const {
  if (parts_.sharing.IsApart(row.name) || census.gone.contains(row.name)) return false;
  if (row.name == parts_.settings.node) return true;
  // A live replica with this mark is still stopping, or has started again.
  const bool has_stopped = row.trouble == codes::kLeft && !census.live.contains(row.name);
  return !has_stopped && !parts_.roster.IsEvicted(row.name);
}

std::set<std::string> KeyHosts::Uncounted(const ClusterRows& rows) const {
  const Roster::CensusRef census = parts_.roster.Get();
  std::set<std::string> names = parts_.sharing.Apart();
  names.insert_range(census->gone);
  for (const KeyMember& row : rows.members) {
    if (!Counts(row, *census)) names.insert(row.name);
  }
  return names;
}

void KeyHosts::DropUncounted(ClusterRows* rows) const {
  const Roster::CensusRef census = parts_.roster.Get();
  std::erase_if(rows->members, [&](const KeyMember& row) { return !Counts(row, *census); });
}

std::vector<std::string> KeyHosts::Down(const ClusterRows& rows) const {
  const Roster::CensusRef census = parts_.roster.Get();
  std::set<std::string> down = census->dead;
  down.insert_range(census->left);
  for (const KeyMember& row : rows.members) {
    if (row.name == parts_.settings.node || census->live.contains(row.name)) continue;
    if (Counts(row, *census)) down.insert(row.name);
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
  const auto [live, known] = parts_.roster.Get()->Voters();
  return live * 2 > known;
}

}  // namespace sotto
