#include "gossip/node/reached_addresses.h"

#include <cstddef>
#include <variant>

namespace sotto {
namespace {

constexpr Duration kOpenPingAgeMax = Duration::Seconds(5);
constexpr size_t kOpenPingsMax = 4'096;

}  // namespace

void ReachedAddresses::NoteSent(Instant now, const std::string& member, const Endpoint& to,
                                const Packet& packet) {
  for (const auto& message : packet.messages) {
    const auto* ping = std::get_if<Ping>(&message);
    if (ping != nullptr && pings_.size() < kOpenPingsMax) pings_[{member, ping->nonce}] = {to, now};
  }
}

void ReachedAddresses::NoteReceived(const std::string& member, const Endpoint& from,
                                    const Packet& packet) {
  for (const auto& message : packet.messages) {
    const auto* ack = std::get_if<Ack>(&message);
    if (ack == nullptr) continue;
    const auto ping = pings_.extract({member, ack->nonce});
    // The nonce alone is not enough, because the probe also uses it over TCP and through relays.
    if (ping && ping.mapped().to.ip == from.ip) NoteReached(member, from);
  }
}

void ReachedAddresses::NoteReached(const std::string& member, const Endpoint& address) {
  addresses_[member] = {address.ip, 0};
}

void ReachedAddresses::Expire(Instant now,
                              const std::function<bool(const std::string&)>& is_known) {
  std::erase_if(pings_,
                [now](const auto& ping) { return now - ping.second.sent > kOpenPingAgeMax; });
  std::erase_if(addresses_, [&is_known](const auto& entry) { return !is_known(entry.first); });
}

std::optional<Endpoint> ReachedAddresses::AddressOf(const std::string& member) const {
  const auto found = addresses_.find(member);
  if (found == addresses_.end()) return std::nullopt;
  return found->second;
}

}  // namespace sotto
