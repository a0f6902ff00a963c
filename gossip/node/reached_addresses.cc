#include "gossip/node/reached_addresses.h"

#include <variant>

#include "absl/status/statusor.h"
#include "crypto/secure_random.h"
#include "sotto/service.h"

namespace sotto {
namespace {

// A new challenge replaces the previous one, so this must exceed a round trip.
constexpr Duration kChallengePause = Duration::Seconds(3);

}  // namespace

std::optional<Ping> ReachedAddresses::NoteReceived(Instant now, const std::string& member,
                                                   const Endpoint& address, const Endpoint& from,
                                                   const Packet& packet) {
  if (from.ip != address.ip || AddressOf(member) == Endpoint{from.ip, 0}) return std::nullopt;
  const auto open = challenges_.find(member);
  const bool is_open = open != challenges_.end();
  for (const auto& message : packet.messages) {
    const auto* ack = std::get_if<Ack>(&message);
    if (ack == nullptr) continue;
    if (is_open && open->second.nonce == ack->nonce && open->second.to.ip == from.ip) {
      challenges_.erase(open);
      NoteReached(member, from);
      return std::nullopt;
    }
  }
  if (offering_.contains(member)) return Challenge(now, member, address);
  unchallenged_.insert(member);
  return std::nullopt;
}

bool ReachedAddresses::NoteState(const StateDocument& document) {
  if (document.entries == nullptr) return false;
  const auto first = document.entries->lower_bound(kServiceKeyPrefix);
  if (first == document.entries->end() || !first->first.starts_with(kServiceKeyPrefix)) {
    return false;
  }
  offering_.insert(document.member);
  return unchallenged_.erase(document.member) > 0;
}

std::optional<Ping> ReachedAddresses::Challenge(Instant now, const std::string& member,
                                                const Endpoint& address) {
  if (AddressOf(member) == Endpoint{address.ip, 0}) return std::nullopt;
  const auto open = challenges_.find(member);
  if (open != challenges_.end() && now < open->second.sent + kChallengePause) return std::nullopt;
  const absl::StatusOr<uint64_t> nonce = RandomSeed64();
  if (!nonce.ok()) return std::nullopt;
  challenges_[member] = {*nonce, address, now};
  return Ping{*nonce};
}

void ReachedAddresses::NoteReached(const std::string& member, const Endpoint& address) {
  const Endpoint ip{address.ip, 0};
  if (std::exchange(addresses_[member], ip) != ip) on_reached_();
}

void ReachedAddresses::Expire(Instant now,
                              const std::function<bool(const std::string&)>& is_known) {
  std::erase_if(challenges_,
                [now](const auto& entry) { return now >= entry.second.sent + kChallengePause; });
  std::erase_if(offering_, std::not_fn(is_known));
  std::erase_if(unchallenged_, std::not_fn(is_known));
  std::erase_if(addresses_, [&is_known](const auto& entry) { return !is_known(entry.first); });
}

std::optional<Endpoint> ReachedAddresses::AddressOf(const std::string& member) const {
  const auto found = addresses_.find(member);
  if (found == addresses_.end()) return std::nullopt;
  return found->second;
}

}  // namespace sotto
