// Which of this machine's addresses gossip.bind and gossip.advertise mean where they hold a name.
//
//   "10.0.3.11:7950"       itself
//   "eth0:7950"            an interface's address
//   "gw-1.internal:7950"   a host's
//   "auto:7950"            the one that this machine's way to others begins at
//   "[eth0]:7950"          brackets: its IPv6 address; without, IPv4 where there is one
//
// A name that is listed with and without brackets means each IP version that the host has.
// The choice is made when a node starts. It sends nothing except the lookup of a host name.
#ifndef SOTTO_GOSSIP_SERVER_CONFIG_OWN_ADDRESS_H_
#define SOTTO_GOSSIP_SERVER_CONFIG_OWN_ADDRESS_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "gossip/server/config/address.h"
#include "gossip/server/config/config.h"
#include "sotto/member.h"

namespace sotto {

inline constexpr std::string_view kOutwardAddress = "auto";

struct OwnAddress {
  ConfigAddress address;
  bool wants_ipv6 = false;  // a name in brackets
};

// ADDRESS_INVALID, as ParseConfigAddress.
absl::StatusOr<OwnAddress> ParseOwnAddress(std::string_view text, uint16_t default_port);
std::string ToString(const OwnAddress& own);

// What a machine knows of itself; endpoints without a port.
struct HostView {
  struct Address {
    std::string interface;
    Endpoint ip;
    bool is_short_lived = false;  // temporary, deprecated or link-local
    bool is_virtual = false;      // it can move to another host, so the node never chooses it
  };
  std::vector<Address> addresses;  // of the interfaces that are up, in the kernel's order
  std::function<std::vector<Endpoint>(const std::string& host)> look_up;
  std::function<std::optional<Endpoint>(bool is_ipv6)> outward;
};
HostView LookAtThisHost();

// Null if the host does not have `ip`. The port is ignored.
const HostView::Address* FindLocal(const HostView& host, const Endpoint& ip);

bool IsVirtualIp(const HostView& host, const Endpoint& ip);

// The address that "auto" or an interface name selects, without a port. Nothing for a host name.
std::optional<Endpoint> ChooseLocal(const OwnAddress& own, const HostView& host);

// `ip`, unless it is short-lived and its interface has a lasting address of the same IP version.
Endpoint LastingAddressFor(const HostView& host, const Endpoint& ip);

// Whether `entries` has the name of `own` both with and without brackets.
bool IsDualStackEntry(const OwnAddress& own, const std::vector<std::string>& entries);

// Replaces names in `loaded`'s settings by addresses, and tells each choice in a finding: a note
// ADDRESS_CHOSEN with the other candidates, or an error ADDRESS_NOT_LOCAL. May block on the lookup
// of a host's name.
void ChooseAddresses(ConfigResult* loaded, const HostView& host);

// LoadConfig with addresses chosen on this machine: for who starts a node, or checks that start.
ConfigResult LoadNodeConfig(const ConfigSources& sources);
// The same for a node that runs on what it has bound: a name without an address is no error.
ConfigResult ReloadNodeConfig(const ConfigSources& sources);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_CONFIG_OWN_ADDRESS_H_
