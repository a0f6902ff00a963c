// The zones of the names below "node". Each member's name has its own zone, so a change of one
// member leaves the other zones and their cached replies valid.
//
// Threads: one at a time. Errors: none.
#ifndef SOTTO_CMD_SOTTOD_DNS_MEMBER_ZONES_H_
#define SOTTO_CMD_SOTTOD_DNS_MEMBER_ZONES_H_

#include <map>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <utility>

#include "cmd/sottod/dns/zone.h"
#include "gossip/node/view_changes.h"
#include "sotto/node.h"

namespace sotto::dns {

class MemberZones {
 public:
  // See Zone for both arguments.
  MemberZones(std::string salt, bool is_partial)
      : salt_(std::move(salt)), is_partial_(is_partial) {}

  // Reads the members that have changed since the last call.
  void Follow(std::shared_ptr<const NodeView> view);
  // A zone that has `name`, or null if the name does not exist. `name` lacks the label "node".
  std::shared_ptr<const Zone> ZoneFor(std::span<const std::string> name);

 private:
  struct Host {
    std::set<std::string> members;     // their names differ only in case
    std::shared_ptr<const Zone> zone;  // built at the first query
  };

  void Update(const std::string& name);

  std::string salt_;
  bool is_partial_;
  std::shared_ptr<const NodeView> view_;
  ViewCursor cursor_;
  std::map<Labels, Host> hosts_;  // by the reversed labels, so a name precedes those below it
};

}  // namespace sotto::dns

#endif  // SOTTO_CMD_SOTTOD_DNS_MEMBER_ZONES_H_
