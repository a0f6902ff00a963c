#include "gossip/server/config/automatic_bind.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "sotto/endpoint_text.h"

namespace sotto {
namespace {

OwnAddress Named(std::string_view name, bool is_ipv6, uint16_t port) {
  return {{std::string(name), port, false}, is_ipv6};
}

// Two IPv6 addresses in one /64 are equally good.
bool IsEquivalent(const Endpoint& one, const Endpoint& other) {
  if (IsV4(one) || IsV4(other)) return one.ip == other.ip;
  return std::equal(one.ip.begin(), one.ip.begin() + 8, other.ip.begin());
}

// "auto" or an interface name that selects `ip`.
std::optional<OwnAddress> NameFor(const HostView& host, const Endpoint& ip, uint16_t port) {
  const HostView::Address* const local = FindLocal(host, ip);
  if (local == nullptr || IsLoopback(ip)) return std::nullopt;
  for (const std::string_view name : {kOutwardAddress, std::string_view(local->interface)}) {
    if (!ParseConfigAddress(name, port).ok() || name.find(':') != std::string_view::npos) continue;
    const OwnAddress own = Named(name, !IsV4(ip), port);
    const std::optional<Endpoint> chosen = ChooseLocal(own, host);
    if (chosen.has_value() && IsEquivalent(*chosen, ip)) return own;
  }
  return std::nullopt;
}

std::optional<Endpoint> DefaultSource(const HostView& host) {
  for (const bool is_ipv6 : {false, true}) {
    const std::optional<Endpoint> ip = host.outward(is_ipv6);
    if (!ip.has_value()) continue;
    const HostView::Address* const local = FindLocal(host, LastingAddressFor(host, *ip));
    if (local != nullptr && !local->is_short_lived) return local->ip;
  }
  return ChooseLocal(Named(kOutwardAddress, false, kDefaultPort), host);
}

}  // namespace

std::vector<std::string> AutomaticBind(const HostView& host, std::optional<Endpoint> source) {
  if (!source.has_value() || IsVirtualIp(host, LastingAddressFor(host, *source))) {
    source = DefaultSource(host);
  }
  if (!source.has_value()) return {ToString(Named(kOutwardAddress, false, kDefaultPort))};
  const Endpoint ip = LastingAddressFor(host, *source);
  const std::optional<OwnAddress> first = NameFor(host, ip, kDefaultPort);
  if (!first.has_value()) return {ToString(Endpoint{ip.ip, kDefaultPort})};
  std::vector<std::string> bind = {ToString(*first)};
  const OwnAddress second{first->address, !first->wants_ipv6};
  const std::optional<Endpoint> other = ChooseLocal(second, host);
  const HostView::Address* const local = other.has_value() ? FindLocal(host, *other) : nullptr;
  if (local != nullptr && !local->is_short_lived && IsV4(local->ip) != IsV4(ip) &&
      local->interface == FindLocal(host, ip)->interface) {
    bind.push_back(ToString(second));
  }
  return bind;
}

std::string LostAddressFix(const HostView& host, const Endpoint& lost) {
  OwnAddress name = Named(kOutwardAddress, !IsV4(lost), lost.port);
  // A new lease is usually in the same /16 (IPv4) or /32 (IPv6).
  std::ptrdiff_t longest_prefix = IsV4(lost) ? 13 : 3;
  for (const HostView::Address& address : host.addresses) {
    const std::ptrdiff_t prefix =
        std::mismatch(lost.ip.begin(), lost.ip.end(), address.ip.ip.begin()).first -
        lost.ip.begin();
    if (prefix <= longest_prefix || IsV4(address.ip) != IsV4(lost)) continue;
    longest_prefix = prefix;
    name = NameFor(host, address.ip, lost.port).value_or(name);
  }
  const std::optional<Endpoint> now = ChooseLocal(name, host);
  return absl::StrCat(
      "in gossip.bind, replace \"", ToString(lost), "\" with \"", ToString(name), "\"",
      now.has_value() ? absl::StrCat(" (now ", ToString(Endpoint{now->ip, lost.port}), ")") : "",
      " and restart the node; it then follows address changes");
}

}  // namespace sotto
