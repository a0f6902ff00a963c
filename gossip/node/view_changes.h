// Tells the readers of views which members have changed, so that they need not scan all members.
//
// A member has changed if it was added or removed, or if its MemberInfo differs in more than the
// measurements: `rtt`, `round_trip` and `reached_at`. A view that was built or copied by hand has
// no index. Each function then gives the same result from a scan, and a cursor asks for one.
//
// Threads: an index is immutable. A cursor needs its owner's lock. Errors: none.
#ifndef SOTTO_GOSSIP_NODE_VIEW_CHANGES_H_
#define SOTTO_GOSSIP_NODE_VIEW_CHANGES_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "sotto/node.h"

namespace sotto {

// A reader that has missed more changes than this scans all members.
inline constexpr size_t kRecentChangesMax = 256;

// Gives `view` its index. Call it last, when the members are final. `previous` may be null.
void IndexView(const NodeView* previous, NodeView& view);

// Null if the view does not list this node.
const MemberInfo* SelfIn(const NodeView& view);
// The members that are suspect, dead, left or forgotten, sorted by name.
std::vector<const MemberInfo*> NotAliveIn(const NodeView& view);
// The number of members that are alive or suspect, this node included.
size_t CountLiving(const NodeView& view);

struct MemberChanges;

// One reader's place in the sequence of views.
class ViewCursor {
 public:
  // Whether neither the members nor the rules have changed since the last Advance.
  bool IsAt(const NodeView& view) const;
  // Moves to `view`, and returns the sorted names of the members that have changed on the way.
  // Without a result, the reader must scan all members: at first, after Reset, after a new rule,
  // after too many changes, or if `view` is older.
  std::optional<std::vector<std::string>> Advance(const NodeView& view);
  // As Advance. For a scan, it returns the names in `view` and the reader's `known` names.
  template <typename Names>
  std::vector<std::string> NamesToVisit(const NodeView& view, const Names& known) {
    std::optional<std::vector<std::string>> changed = Advance(view);
    return changed ? *std::move(changed) : WithAllMembers(view, {known.begin(), known.end()});
  }
  void Reset() { changes_ = nullptr; }

 private:
  static std::vector<std::string> WithAllMembers(const NodeView& view,
                                                 std::vector<std::string> names);

  std::shared_ptr<const MemberChanges> changes_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_VIEW_CHANGES_H_
