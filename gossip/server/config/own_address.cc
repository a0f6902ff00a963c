#include "gossip/server/config/own_address.h"

#include <net/if.h>
#include <sys/socket.h>

#include <algorithm>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "gossip/base/host_lookup.h"
#include "gossip/base/mutex.h"
#include "gossip/base/socket_address.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/config/address_flags.h"
#include "gossip/server/config/schema.h"
#include "gossip/server/config/settings.h"
#include "sotto/endpoint_text.h"
#include "sotto/error_codes.h"

namespace sotto {
namespace {

bool IsLinkLocalV4(const Endpoint& ip) { return IsV4(ip) && ip.ip[12] == 169 && ip.ip[13] == 254; }

bool IsLinkLocal(const Endpoint& ip) {
  return !IsV4(ip) && ip.ip[0] == 0xfe && (ip.ip[1] & 0xc0) == 0x80;
}

std::vector<HostView::Address> UsableAddresses(const std::vector<InterfaceEntry>& entries) {
  const FlaggedAddresses flagged = ReadFlaggedAddresses();
  std::vector<HostView::Address> out;
  for (const InterfaceEntry& entry : entries) {
    const std::optional<Endpoint>& ip = entry.ip;
    if (!ip.has_value() || (entry.flags & IFF_UP) == 0) continue;
    if (absl::c_linear_search(flagged.tentative, *ip)) continue;
    out.push_back(
        {entry.label, *ip,
         IsLinkLocal(*ip) || IsLinkLocalV4(*ip) || absl::c_linear_search(flagged.short_lived, *ip),
         absl::c_linear_search(flagged.virtual_ips, *ip)});
  }
  return out;
}

// The listing needs a file descriptor. Its failure does not mean that the host has lost its
// addresses, so the previous result then stays in use.
std::vector<HostView::Address> InterfaceAddresses() {
  struct Latest {
    Mutex mutex;
    std::vector<HostView::Address> addresses ABSL_GUARDED_BY(mutex);
  };
  static Latest* const latest = new Latest;
  const MutexLock lock(latest->mutex);
  if (const auto entries = ListInterfaces()) latest->addresses = UsableAddresses(*entries);
  return latest->addresses;
}

std::vector<Endpoint> LookUp(const std::string& host) { return EndpointsOf(ResolveHost(host), 0); }

// The source address of the route to an address that only documents use. Connecting a UDP socket
// sends nothing.
std::optional<Endpoint> Outward(bool is_ipv6) {
  constexpr uint16_t kPort = 7950;
  const Endpoint there{ParseIp(is_ipv6 ? "2001:db8::1" : "192.0.2.1")->ip, kPort};
  const Descriptor fd = OpenSocketFor(there, SOCK_DGRAM);
  if (!fd.ok() || ConnectSocket(fd.get(), there) != 0) return std::nullopt;
  std::optional<Endpoint> here = LocalEndpoint(fd.get());
  if (here.has_value()) here->port = 0;
  return here;
}

std::string HostText(const Endpoint& ip) {
  const std::string text = ToString(ip);  // with port 0
  return text.substr(0, text.rfind(':'));
}

// The addresses that one name may mean, the best one first; or why there is none.
struct Candidates {
  std::vector<Endpoint> ips;
  std::string why_none;
};

class Chooser {
 public:
  Chooser(const HostView& host, bool must_be_local) : host_(host), must_be_local_(must_be_local) {}

  Candidates Find(const OwnAddress& own) const {
    Candidates out = All(own.address.host, own.wants_ipv6);
    const bool had_any = !out.ips.empty();
    std::erase_if(out.ips, [&own](const Endpoint& ip) {
      return IsLinkLocal(ip) || (own.wants_ipv6 && IsV4(ip));
    });
    std::stable_partition(out.ips.begin(), out.ips.end(),
                          [](const Endpoint& ip) { return IsV4(ip); });
    std::stable_partition(out.ips.begin(), out.ips.end(), std::not_fn(IsLinkLocalV4));
    if (had_any && out.ips.empty()) {
      out.why_none = own.wants_ipv6 ? "the interface has no IPv6 address that other hosts can reach"
                                    : "the interface has no address that other hosts can reach";
    }
    return out;
  }

 private:
  Candidates All(const std::string& name, bool is_ipv6) const {
    if (name == kOutwardAddress) return OutwardOnes(is_ipv6);
    Candidates out;
    std::set<std::string> interfaces;
    for (const HostView::Address& address : host_.addresses) {
      if (address.is_virtual) continue;
      interfaces.insert(address.interface);
      if (address.interface == name) out.ips.push_back(address.ip);
    }
    PutLastingFirst(out.ips.begin(), out.ips.end());
    if (!out.ips.empty()) return out;
    out.ips = host_.look_up(name);
    if (out.ips.empty()) {
      out.why_none = absl::StrCat(
          "not a resolvable host name or an interface with an address; available interfaces: ",
          absl::StrJoin(interfaces, ", "));
    } else if (must_be_local_) {
      const std::string elsewhere = HostText(out.ips.front());
      std::erase_if(out.ips, [this](const Endpoint& ip) { return !IsHere(ip); });
      if (out.ips.empty())
        out.why_none =
            absl::StrCat("resolves to ", elsewhere, ", which is not an address of this host");
    }
    return out;
  }

  Candidates OutwardOnes(bool is_ipv6) const {
    Candidates out;
    for (const bool is_v6 : {false, true}) {
      if (is_ipv6 && !is_v6) continue;
      const std::optional<Endpoint> ip = host_.outward(is_v6);
      if (ip.has_value()) out.ips.push_back(LastingAddressFor(host_, *ip));
    }
    const auto routed = static_cast<std::ptrdiff_t>(out.ips.size());
    // Without a route to elsewhere, an address of a network that ends here will do.
    for (const HostView::Address& address : host_.addresses) {
      const bool is_known = std::find(out.ips.begin(), out.ips.end(), address.ip) != out.ips.end();
      if (!is_known && !IsLoopback(address.ip)) out.ips.push_back(address.ip);
    }
    PutLastingFirst(out.ips.begin() + routed, out.ips.end());
    if (out.ips.empty()) out.why_none = "only the loopback interface has an address";
    const auto is_virtual = [this](const Endpoint& ip) { return IsVirtualIp(host_, ip); };
    if (std::erase_if(out.ips, is_virtual) > 0 && out.ips.empty()) {
      out.why_none = "this host has only virtual IP addresses";
    }
    return out;
  }

  void PutLastingFirst(std::vector<Endpoint>::iterator begin,
                       std::vector<Endpoint>::iterator end) const {
    std::stable_partition(
        begin, end, [this](const Endpoint& ip) { return !FindLocal(host_, ip)->is_short_lived; });
  }

  bool IsHere(const Endpoint& ip) const {
    return IsLoopback(ip) || std::any_of(host_.addresses.begin(), host_.addresses.end(),
                                         [&ip](const auto& address) { return address.ip == ip; });
  }

  const HostView& host_;
  const bool must_be_local_;
};

// Whether `own` is the IPv6 half of a dual-stack pair and adds no address on this host.
bool IsRedundant(const OwnAddress& own, const std::vector<std::string>& entries,
                 const Chooser& chooser) {
  if (!own.wants_ipv6 || !IsDualStackEntry(own, entries)) return false;
  const std::vector<Endpoint> ipv6 = chooser.Find(own).ips;
  const std::vector<Endpoint> any = chooser.Find({own.address, false}).ips;
  return ipv6.empty() || (!any.empty() && ipv6.front() == any.front());
}

// Replaces the names in one setting's list.
void ChooseIn(std::string_view key, bool must_be_local, const HostView& host,
              std::vector<std::string>* texts, ConfigResult* loaded) {
  const std::string where = loaded->OriginOf(key);
  const Chooser chooser(host, must_be_local);
  std::erase_if(*texts, [&chooser, entries = *texts](const std::string& text) {
    const absl::StatusOr<OwnAddress> own = ParseOwnAddress(text, kDefaultPort);
    return own.ok() && IsRedundant(*own, entries, chooser);
  });
  bool is_changed = false;
  for (std::string& text : *texts) {
    const absl::StatusOr<OwnAddress> own = ParseOwnAddress(text, kDefaultPort);
    if (!own.ok() || own->address.is_ip) continue;
    const std::string& name = own->address.host;
    const Candidates found = chooser.Find(*own);
    if (found.ips.empty()) {
      loaded->findings.push_back(SettingError(key, codes::kAddressNotLocal, where,
                                              absl::StrCat(name, ": ", found.why_none),
                                              "ip -brief address"));
      continue;
    }
    std::vector<std::string> others;
    for (size_t i = 1; i < found.ips.size(); ++i) others.push_back(HostText(found.ips[i]));
    Endpoint chosen = found.ips.front();
    chosen.port = own->address.port;
    text = ToString(chosen);
    loaded->findings.push_back(
        {FindingLevel::kNote, codes::kAddressChosen, where,
         absl::StrCat(std::string(key), ": ", name, " resolves to ", text,
                      others.empty() ? "" : "; other candidates: " + absl::StrJoin(others, ", ")),
         ""});
    is_changed = true;
  }
  if (!is_changed) return;
  for (ConfigValue& value : loaded->values) {
    if (value.key == key) value.chosen = ToToml(Value(*texts));
  }
  if (std::set<std::string>(texts->begin(), texts->end()).size() == texts->size()) return;
  loaded->findings.push_back(SettingError(key, codes::kConfigContradiction, where,
                                          "two entries resolve to the same address",
                                          "sotto config show gossip"));
}

}  // namespace

absl::StatusOr<OwnAddress> ParseOwnAddress(std::string_view text, uint16_t default_port) {
  OwnAddress out;
  const size_t close = text.find(']');
  std::string name;  // what stands in brackets, if it is no address
  if (text.starts_with('[') && close != std::string_view::npos) name = text.substr(1, close - 1);
  const std::string rest(close == std::string_view::npos ? "" : text.substr(close + 1));
  out.wants_ipv6 = !name.empty() && name.find(':') == std::string::npos &&
                   !ParseIp(name).has_value() && (rest.empty() || rest.front() == ':');
  SOTTO_ASSIGN_OR_RETURN(
      out.address, ParseConfigAddress(out.wants_ipv6 ? absl::StrCat(name, rest) : std::string(text),
                                      default_port));
  return out;
}

std::string ToString(const OwnAddress& own) {
  if (!own.wants_ipv6) return ToString(own.address);
  return absl::StrCat("[", own.address.host, "]:", own.address.port);
}

HostView LookAtThisHost() { return {InterfaceAddresses(), &LookUp, &Outward}; }

const HostView::Address* FindLocal(const HostView& host, const Endpoint& ip) {
  const auto found = std::find_if(host.addresses.begin(), host.addresses.end(),
                                  [&ip](const auto& address) { return address.ip.ip == ip.ip; });
  return found == host.addresses.end() ? nullptr : &*found;
}

bool IsVirtualIp(const HostView& host, const Endpoint& ip) {
  const HostView::Address* const local = FindLocal(host, ip);
  return local != nullptr && local->is_virtual;
}

std::optional<Endpoint> ChooseLocal(const OwnAddress& own, const HostView& host) {
  HostView without_dns = host;
  without_dns.look_up = [](const std::string&) { return std::vector<Endpoint>(); };
  const std::vector<Endpoint> ips = Chooser(without_dns, /*must_be_local=*/true).Find(own).ips;
  if (ips.empty()) return std::nullopt;
  return ips.front();
}

Endpoint LastingAddressFor(const HostView& host, const Endpoint& ip) {
  const HostView::Address* const found = FindLocal(host, ip);
  if (found == nullptr || !found->is_short_lived) return ip;
  Endpoint best = ip;
  std::ptrdiff_t longest_prefix = -1;
  for (const HostView::Address& other : host.addresses) {
    if (other.is_short_lived || other.interface != found->interface) continue;
    const std::ptrdiff_t prefix =
        std::mismatch(ip.ip.begin(), ip.ip.end(), other.ip.ip.begin()).first - ip.ip.begin();
    // The second half of an IPv6 address does not identify the network.
    const std::ptrdiff_t network = IsV4(ip) ? prefix : std::min<std::ptrdiff_t>(prefix, 8);
    if (IsV4(other.ip) != IsV4(ip) || network <= longest_prefix) continue;
    longest_prefix = network;
    best = other.ip;
  }
  return best;
}

bool IsDualStackEntry(const OwnAddress& own, const std::vector<std::string>& entries) {
  const std::string other = ToString(OwnAddress{own.address, !own.wants_ipv6});
  return !own.address.is_ip && std::find(entries.begin(), entries.end(), other) != entries.end();
}

void ChooseAddresses(ConfigResult* loaded, const HostView& host) {
  Config::Gossip& gossip = loaded->config.gossip;
  ChooseIn("gossip.bind", /*must_be_local=*/true, host, &gossip.bind, loaded);
  // Behind NAT it is another machine's.
  ChooseIn("gossip.advertise", /*must_be_local=*/false, host, &gossip.advertise, loaded);
}

ConfigResult LoadNodeConfig(const ConfigSources& sources) {
  ConfigResult loaded = LoadConfig(sources);
  if (loaded.ok()) ChooseAddresses(&loaded, LookAtThisHost());
  return loaded;
}

ConfigResult ReloadNodeConfig(const ConfigSources& sources) {
  ConfigResult loaded = LoadConfig(sources);
  if (!loaded.ok()) return loaded;
  ConfigResult chosen = loaded;
  ChooseAddresses(&chosen, LookAtThisHost());
  return chosen.ok() ? chosen : loaded;
}

}  // namespace sotto
