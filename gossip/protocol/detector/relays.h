// The pings that this node relays for other members (SWIM's ping-req), keyed by its own nonce.
// Their number is limited in total and per prober. It reads no clock.
#ifndef SOTTO_GOSSIP_PROTOCOL_DETECTOR_RELAYS_H_
#define SOTTO_GOSSIP_PROTOCOL_DETECTOR_RELAYS_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

namespace sotto {

struct Relay {
  uint32_t prober = 0;
  uint32_t target = 0;
  uint64_t nonce = 0;  // the prober's
};

class Relays {
 public:
  static constexpr size_t kMax = 1'024;
  static constexpr size_t kOfProberMax = 32;

  bool IsFull(uint32_t prober) const {
    const auto it = of_prober_.find(prober);
    return relays_.size() >= kMax || (it != of_prober_.end() && it->second >= kOfProberMax);
  }
  void Open(uint64_t nonce, const Relay& relay) {
    relays_[nonce] = relay;
    ++of_prober_[relay.prober];
  }
  const Relay* Find(uint64_t nonce) const {
    const auto it = relays_.find(nonce);
    return it == relays_.end() ? nullptr : &it->second;
  }
  // The relay must exist, as it does while its timer is set.
  const Relay& Get(uint64_t nonce) const { return relays_.at(nonce); }
  std::optional<Relay> Take(uint64_t nonce) {
    const auto node = relays_.extract(nonce);
    if (node.empty()) return std::nullopt;
    const Relay relay = node.mapped();
    if (const auto it = of_prober_.find(relay.prober); --it->second == 0) of_prober_.erase(it);
    return relay;
  }
  std::vector<uint64_t> Nonces() const {
    std::vector<uint64_t> nonces;
    for (const auto& [nonce, relay] : relays_) nonces.push_back(nonce);
    return nonces;
  }

 private:
  std::map<uint64_t, Relay> relays_;
  std::map<uint32_t, size_t> of_prober_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_DETECTOR_RELAYS_H_
