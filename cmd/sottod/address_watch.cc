#include "cmd/sottod/address_watch.h"

#include "absl/strings/str_cat.h"
#include "sotto/endpoint_text.h"

namespace sotto {
namespace {

bool HasDefaultRoute(const HostView& host, const Endpoint& ip) {
  const std::optional<Endpoint> source = host.outward(!IsV4(ip));
  return source.has_value() && LastingAddressFor(host, *source) == ip;
}

std::string TextOf(const std::optional<Endpoint>& ip, uint16_t port) {
  return ip.has_value() ? ToString(Endpoint{ip->ip, port}) : "no address";
}

}  // namespace

AddressWatch::AddressWatch(const Config::Gossip& written, const HostView& host) {
  for (const std::vector<std::string>* list : {&written.bind, &written.advertise}) {
    for (const std::string& text : *list) {
      const absl::StatusOr<OwnAddress> name = ParseOwnAddress(text, kDefaultPort);
      if (!name.ok() || name->address.is_ip) continue;
      if (!ChooseLocal({name->address, false}, host).has_value()) continue;  // a host name
      Entry entry{*name, std::nullopt, IsDualStackEntry(*name, *list)};
      const std::optional<Endpoint> ip = ChooseLocal(*name, host);
      if (ip.has_value()) {
        const HostView::Address* const local = FindLocal(host, *ip);
        if (local == nullptr || IsLoopback(*ip)) continue;
        entry.used = *local;
        entry.had_default_route = HasDefaultRoute(host, *ip);
      }
      entries_.push_back(std::move(entry));
    }
  }
}

bool AddressWatch::MustMove(const Entry& entry, const HostView& host,
                            const std::optional<Endpoint>& next) {
  const HostView::Address* const target = next.has_value() ? FindLocal(host, *next) : nullptr;
  if (!entry.used.has_value()) return target != nullptr && !target->is_short_lived;
  const HostView::Address* const current = FindLocal(host, entry.used->ip);
  if (target == nullptr) {
    // A dual-stack node that has lost IPv6 continues with IPv4.
    return current == nullptr && entry.is_dual_stack && entry.name.wants_ipv6 &&
           ChooseLocal({entry.name.address, false}, host).has_value();
  }
  if (target == current) return false;
  const bool is_auto = entry.name.address.host == kOutwardAddress;
  const bool is_routed = HasDefaultRoute(host, target->ip);
  // Between two leases, "auto" may select a local bridge that no other host can reach.
  if (target->interface != entry.used->interface && !is_routed) return false;
  if (current == nullptr) return true;
  if (target->is_short_lived) return false;
  // The node started on a fallback, and the address that it prefers has appeared.
  const bool is_preferred = (IsV4(target->ip) && !IsV4(current->ip)) ||
                            (is_auto && is_routed && !entry.had_default_route);
  return current->is_short_lived || is_preferred;
}

std::string AddressWatch::FindChange(const HostView& host) const {
  for (const Entry& entry : entries_) {
    const std::optional<Endpoint> next = ChooseLocal(entry.name, host);
    if (!MustMove(entry, host, next)) continue;
    const uint16_t port = entry.name.address.port;
    const std::optional<Endpoint> used =
        entry.used.has_value() ? std::optional(entry.used->ip) : std::nullopt;
    return absl::StrCat(ToString(entry.name), " changed from ", TextOf(used, port), " to ",
                        TextOf(next, port));
  }
  return {};
}

}  // namespace sotto
