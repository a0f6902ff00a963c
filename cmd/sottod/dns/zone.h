// The names below the service domain and their records, without the DNS wire format.
//
//   web             A, AAAA   the served instances of the service web; also SRV
//   _web._tcp       SRV       the same, with ports and weights
//   blue.web        A, AAAA   those with the tag blue; also SRV
//   _web._blue      SRV       the same
//   gw-1.node       A, AAAA   a live member
//   web.all         A, AAAA   also the failing and draining instances of live members
//   _web._tcp.all   SRV       the same
//   0a00030b.addr   A, AAAA   an SRV target
//
// The names of services also exist below "service", as in Consul.
//
// Threads: immutable after construction. Errors: none.
#ifndef SOTTO_CMD_SOTTOD_DNS_ZONE_H_
#define SOTTO_CMD_SOTTOD_DNS_ZONE_H_

#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sotto/member.h"

namespace sotto::dns {

// Labels in lower case, the leftmost first.
using Labels = std::vector<std::string>;

struct ZoneInstance {
  std::string service;
  Endpoint endpoint;
  uint16_t weight = 1;
  bool live = true;  // its member is alive or suspect
  bool passing = true;
  std::vector<std::string> tags{};
  bool is_partial = false;  // its service may have working instances that are not served
  // As in ServiceInstance. They decide whether the names of its tags list it.
  MemberState member_state = MemberState::kAlive;
  bool stale = false;
  bool fallback = false;
  bool unchecked = false;
};

struct ZoneMember {
  std::string name;
  std::vector<Endpoint> addresses;  // empty unless it is alive or suspect
};

struct Target {
  Endpoint endpoint;
  uint16_t weight = 0;
};

// A name that exists. Its lists can be empty, and they have no duplicates.
struct ZoneName {
  std::vector<Target> v4, v6, srv;
  bool is_host = false;     // a service or a member, as opposed to a name that is only a parent
  bool is_limited = false;  // dns.addresses_max applies
  bool is_partial = false;  // see ZoneInstance
};

class Zone {
 public:
  // A truncated answer has the first records of a list. `salt` decides their order, so each node
  // serves its own subset, and that subset is stable while other instances come and go.
  Zone(std::span<const ZoneInstance> instances, std::string_view salt, bool is_partial = false,
       std::span<const ZoneMember> members = {});

  // The node is cut off, so a missing record may exist elsewhere.
  bool is_partial() const { return is_partial_; }

  // `name` is relative to the domain. Returns null if the name does not exist.
  const ZoneName* Find(const Labels& name) const;
  // Those for which IsSharedName holds.
  std::vector<Labels> SharedNames() const;

 private:
  void Add(const ZoneInstance& instance);
  // Creates both names, and adds the instance's records if it is `included`.
  void Offer(const ZoneInstance& instance, const Labels& host, const Labels& srv, bool included);
  void AddTags(std::span<const ZoneInstance> instances);
  void Add(const ZoneMember& member);
  // Also creates the names above it. Some resolvers stop at the first name that does not exist.
  ZoneName& Create(const Labels& name);

  std::map<Labels, ZoneName> names_;
  bool is_partial_;
};

// The only service whose zone can hold records for `name`. It need not exist. This function and
// the next take a name without the suffix "service".
std::string_view ServiceOf(std::span<const std::string> name);
// Whether instances of any service can create the name: an SRV target, or a parent such as "_tcp".
bool IsSharedName(std::span<const std::string> name);
// Removes the optional suffix "service".
std::span<const std::string> WithoutServiceSuffix(const Labels& name);

// Returns no labels if `text` is not a host name. Limits on its length keep the zone small.
Labels HostLabels(const std::string& text);
// The SRV target of an address, relative to the domain.
Labels TargetName(const Endpoint& endpoint);
// The 4 or 16 bytes of an address.
std::string_view AddressBytes(const Endpoint& endpoint);

}  // namespace sotto::dns

#endif  // SOTTO_CMD_SOTTOD_DNS_ZONE_H_
