// Adds an agent's verdict to the `minority` flag of a node's views. The agent also counts the hosts
// that it knew before a restart, which the member table lacks. The simulator uses this class too.
//
// Threads: as a plain value. Errors: none.
#ifndef SOTTO_GOSSIP_NODE_ROSTER_MINORITY_H_
#define SOTTO_GOSSIP_NODE_ROSTER_MINORITY_H_

#include <optional>

#include "gossip/node/node_watch.h"
#include "sotto/node.h"

namespace sotto {

// The failure detector's own verdict, which sotto's decisions use.
inline bool IsProtocolMinority(const NodeView& view) {
  return view.standing.minority && !view.is_minority_from_roster;
}

class RosterMinority {
 public:
  bool is_set() const { return is_set_; }

  // `view` must be current. Returns the event to report, if the views' flag changes.
  std::optional<Event> Set(bool is_minority, const NodeView& view) {
    if (view.standing.left) return std::nullopt;  // leaving does not end a minority
    is_set_ = is_minority;
    if (view.standing.isolated) return std::nullopt;
    if (IsProtocolMinority(view) || view.standing.minority == is_minority) return std::nullopt;
    return EventAboutSelf(is_minority ? EventKind::kMinority : EventKind::kReconnected, view,
                          is_minority ? "most hosts from before this node's restart are dead"
                                      : "at least half of the known hosts are alive");
  }

  // Whether an event of the protocol would repeat or contradict the views' flag.
  bool Hides(const Event& event) const {
    return is_set_ && (event.kind == EventKind::kMinority || event.kind == EventKind::kReconnected);
  }

  // `view` must have the protocol's standing.
  void AddTo(NodeView* view) const {
    view->is_minority_from_roster = is_set_ && !view->standing.minority;
    view->standing.minority |= is_set_;
  }

 private:
  bool is_set_ = false;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_ROSTER_MINORITY_H_
