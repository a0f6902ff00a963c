#include "gossip/node/view_changes.h"

#include <algorithm>
#include <ranges>
#include <span>
#include <utility>

namespace sotto {

// Consecutive views share one of these while their members are the same.
struct MemberChanges {
  // A new series starts when every reader must scan. Only its address matters.
  struct Series {};

  std::shared_ptr<const Series> series = std::make_shared<Series>();
  uint64_t count = 0;               // of the changes in this series
  std::vector<std::string> recent;  // the names of the last of them, oldest first
  std::optional<size_t> self;       // these two are positions in NodeView::members
  std::vector<size_t> not_alive;
};

struct ViewIndex {
  std::span<const MemberInfo> members;  // a copy of the view has other ones
  std::shared_ptr<const MemberChanges> changes;
};

namespace {

std::shared_ptr<const MemberChanges> ChangesOf(const NodeView& view) {
  const bool is_indexed = view.index && view.index->members.data() == view.members.data() &&
                          view.index->members.size() == view.members.size();
  return is_indexed ? view.index->changes : nullptr;
}

bool IsUnchanged(const MemberInfo& before, const MemberInfo& now) {
  return before.state == now.state && before.incarnation == now.incarnation &&
         before.since == now.since && before.owner == now.owner && before.claims == now.claims &&
         before.dies_at == now.dies_at && before.accusers == now.accusers;
}

// It stops when it has more than kRecentChangesMax.
std::vector<std::string> ChangedNames(std::span<const MemberInfo> before,
                                      std::span<const MemberInfo> now) {
  std::vector<std::string> names;
  auto old_row = before.begin(), new_row = now.begin();
  while ((old_row != before.end() || new_row != now.end()) && names.size() <= kRecentChangesMax) {
    const int order = old_row == before.end() ? 1
                      : new_row == now.end()  ? -1
                                              : old_row->name.compare(new_row->name);
    if (order != 0 || !IsUnchanged(*old_row, *new_row)) {
      names.push_back(order < 0 ? old_row->name : new_row->name);
    }
    if (order <= 0) ++old_row;
    if (order >= 0) ++new_row;
  }
  return names;
}

MemberChanges PositionsIn(const NodeView& view) {
  MemberChanges changes;
  for (size_t i = 0; i < view.members.size(); ++i) {
    if (view.members[i].is_self) changes.self = i;
    if (view.members[i].state != MemberState::kAlive) changes.not_alive.push_back(i);
  }
  return changes;
}

std::shared_ptr<const MemberChanges> ChangesSince(const NodeView* previous, const NodeView& view) {
  const std::shared_ptr<const MemberChanges> earlier = previous ? ChangesOf(*previous) : nullptr;
  if (!earlier || previous->rules != view.rules || previous->group != view.group) {
    return std::make_shared<MemberChanges>(PositionsIn(view));
  }
  const std::vector<std::string> names = ChangedNames(previous->members, view.members);
  if (names.empty()) return earlier;
  auto changes = std::make_shared<MemberChanges>(PositionsIn(view));
  if (names.size() > kRecentChangesMax) return changes;
  changes->series = earlier->series;
  changes->count = earlier->count + names.size();
  const size_t kept = std::min(earlier->recent.size(), kRecentChangesMax - names.size());
  changes->recent.assign_range(std::span(earlier->recent).last(kept));
  changes->recent.append_range(names);
  return changes;
}

std::shared_ptr<const MemberChanges> IndexOrScan(const NodeView& view) {
  const std::shared_ptr<const MemberChanges> changes = ChangesOf(view);
  return changes ? changes : std::make_shared<MemberChanges>(PositionsIn(view));
}

std::vector<std::string> SortedOnce(std::vector<std::string> names) {
  std::ranges::sort(names);
  names.erase(std::ranges::unique(names).begin(), names.end());
  return names;
}

}  // namespace

void IndexView(const NodeView* previous, NodeView& view) {
  view.index = std::make_shared<ViewIndex>(view.members, ChangesSince(previous, view));
}

const MemberInfo* SelfIn(const NodeView& view) {
  const std::optional<size_t> self = IndexOrScan(view)->self;
  return self ? &view.members[*self] : nullptr;
}

std::vector<const MemberInfo*> NotAliveIn(const NodeView& view) {
  const std::shared_ptr<const MemberChanges> changes = IndexOrScan(view);
  return changes->not_alive | std::views::transform([&](size_t i) { return &view.members[i]; }) |
         std::ranges::to<std::vector>();
}

size_t CountLiving(const NodeView& view) {
  const auto is_down = [](const MemberInfo* member) { return !IsLiving(member->state); };
  return view.members.size() -
         static_cast<size_t>(std::ranges::count_if(NotAliveIn(view), is_down));
}

bool ViewCursor::IsAt(const NodeView& view) const {
  return changes_ && changes_ == ChangesOf(view);
}

std::optional<std::vector<std::string>> ViewCursor::Advance(const NodeView& view) {
  const std::shared_ptr<const MemberChanges> seen = std::exchange(changes_, ChangesOf(view));
  if (!seen || !changes_ || seen->series != changes_->series || seen->count > changes_->count ||
      changes_->count - seen->count > changes_->recent.size()) {
    return std::nullopt;
  }
  return SortedOnce(
      {std::from_range, std::span(changes_->recent).last(changes_->count - seen->count)});
}

std::vector<std::string> ViewCursor::WithAllMembers(const NodeView& view,
                                                    std::vector<std::string> names) {
  names.append_range(std::views::transform(view.members, &MemberInfo::name));
  return SortedOnce(std::move(names));
}

}  // namespace sotto
