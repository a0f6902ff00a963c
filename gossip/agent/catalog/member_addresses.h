// What the stale prober knows about the members' IP addresses. Every Endpoint here has port 0.
//
// Ownership: values. Threads: one at a time. Errors: none.
#ifndef SOTTO_GOSSIP_AGENT_CATALOG_MEMBER_ADDRESSES_H_
#define SOTTO_GOSSIP_AGENT_CATALOG_MEMBER_ADDRESSES_H_

#include <cstddef>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "gossip/node/view_changes.h"
#include "sotto/member.h"
#include "sotto/node.h"

namespace sotto {

// Remembers at which of the watched addresses this node has reached their members. A view has only
// a member's latest address, and none from before a restart.
class WatchedAddresses {
 public:
  using MemberAddress = std::pair<std::string, Endpoint>;

  // A view does not report a change of `reached_at`, so each Advance checks this many addresses.
  static constexpr size_t kChecksPerAdvance = 128;

  // Adds an address that was reached before the start.
  void Remember(MemberAddress address) { reached_.insert(std::move(address)); }
  // Watches these addresses of the member, and forgets its other ones.
  void Watch(const std::string& member, const std::set<Endpoint>& addresses, const NodeView& view);
  // Returns whether it found that another watched address has been reached.
  bool Advance(const NodeView& view);
  bool IsReached(const MemberAddress& address, const NodeView& view) const;

 private:
  std::set<MemberAddress> reached_;
  std::set<MemberAddress> unreached_;
  MemberAddress last_checked_;
};

// Finds the alive members that have some addresses. It scans the view only for a new address, or
// after a change of a member that has or had one of them.
class AddressOwners {
 public:
  // It omits loopback addresses, which all members of a cluster on one machine can share. Of two
  // members with one address, it returns the first by name.
  const std::map<Endpoint, std::string>& Find(std::set<Endpoint> addresses, const NodeView& view);

 private:
  bool IsAffectedBy(const std::string& member, const NodeView& view) const;

  ViewCursor cursor_;
  std::set<Endpoint> addresses_;
  std::map<Endpoint, std::string> owners_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CATALOG_MEMBER_ADDRESSES_H_
