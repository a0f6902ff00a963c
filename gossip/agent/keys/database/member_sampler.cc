#include "gossip/agent/keys/database/member_sampler.h"

#include <algorithm>
#include <memory>

#include "sotto/error_codes.h"

namespace sotto {
namespace {

// With more new members than this, one read of the whole table is cheaper than lookups.
constexpr size_t kMemberLookupsMax = 128;
constexpr size_t kRefusedRowsMax = 16;

// Adds the few names that follow `after`, wrapping around, and advances `after`.
void AddNextNames(const std::vector<std::string>& sorted, std::string* after, MemberQuery* query) {
  auto name = std::ranges::upper_bound(sorted, *after);
  for (size_t i = 0; i < std::min(sorted.size(), MemberQuery::kNamesPerStatement); ++i) {
    if (name == sorted.end()) name = sorted.begin();
    *after = *name++;
    query->names.insert(*after);
  }
}

}  // namespace

MemberQuery MemberSampler::NextQuery() {
  // Only the nodes of one machine write to an SQLite file.
  if (reads_all_ || parts_.sharing.is_file()) return {.all = true};
  const std::shared_ptr<const NodeView> view = parts_.env.View();
  const SharingWatch::WantedRows wanted = parts_.sharing.Wanted(*view);
  if (wanted.unread.size() > kMemberLookupsMax) return {.all = true};
  MemberQuery query{.page_rows = page_rows_, .after = page_after_};
  query.names.insert(parts_.settings.node);
  query.names.insert(view->leader);
  query.names.insert(wanted.unread.begin(), wanted.unread.end());
  query.names.insert(refused_.begin(), refused_.end());
  query.names.merge(parts_.probe.Leaving());
  AddNextNames(wanted.doubtful, &doubtful_after_, &query);
  AddNextNames(parts_.evicted_rows.Names(), &evicted_after_, &query);
  return query;
}

void MemberSampler::OnRead(const KeyRows& rows) {
  const bool was_large_read = rows.has_all_members() && rows.seen_members().size() >= page_rows_;
  page_after_ = was_large_read ? parts_.settings.node : rows.next_page();
  // The repair waits for its turn, and must see these rows in each step until then.
  refused_.clear();
  for (const KeyMember& row : rows.seen_members()) {
    if (row.trouble == codes::kKeyRollback && IsBehind(rows, row.sealing.value_or(0)) &&
        refused_.size() < kRefusedRowsMax) {
      refused_.push_back(row.name);
    }
  }
}

}  // namespace sotto
