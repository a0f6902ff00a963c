// The few members that the findings are about. It follows the changes of the view, so that the
// findings of an unchanged cluster need no scan.
//
// Threads: any. Errors: none.
#ifndef SOTTO_GOSSIP_AGENT_DIAGNOSTICS_NOTABLE_MEMBERS_H_
#define SOTTO_GOSSIP_AGENT_DIAGNOSTICS_NOTABLE_MEMBERS_H_

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "gossip/base/mutex.h"
#include "gossip/node/view_changes.h"
#include "sotto/node.h"

namespace sotto {

class NotableMembers {
 public:
  struct SharedAddress {
    std::string first, second;
    Endpoint address;
    friend bool operator==(const SharedAddress&, const SharedAddress&) = default;
  };

  // The live members that announce findings or run an unsupported release, sorted by name.
  std::vector<const MemberInfo*> Troubled(const NodeView& view);
  // Two live members that prefer the same address. A flapping member counts even while it is dead,
  // because its duplicate receives its probes.
  std::optional<SharedAddress> FindSharedAddress(const NodeView& view,
                                                 const std::vector<std::string>& flapping);

 private:
  Mutex mutex_;
  ViewCursor troubled_cursor_ ABSL_GUARDED_BY(mutex_);
  std::set<std::string> troubled_ ABSL_GUARDED_BY(mutex_);
  ViewCursor address_cursor_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::string> flapping_ ABSL_GUARDED_BY(mutex_);
  std::optional<SharedAddress> shared_address_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_DIAGNOSTICS_NOTABLE_MEMBERS_H_
