#include "gossip/protocol/detector/probes.h"

#include <algorithm>
#include <utility>

namespace sotto {

Probe* Probes::Find(uint64_t nonce) {
  const auto it = probes_.find(nonce);
  return it == probes_.end() ? nullptr : &it->second;
}

std::optional<Probe> Probes::Take(uint64_t nonce) {
  auto node = probes_.extract(nonce);
  if (node.empty()) return std::nullopt;
  return std::move(node.mapped());
}

bool Probes::IsProbing(uint32_t member) const {
  return std::any_of(probes_.begin(), probes_.end(),
                     [member](const auto& entry) { return entry.second.member == member; });
}

std::vector<uint64_t> Probes::BegunUntil(Instant latest) const {
  std::vector<uint64_t> nonces;
  for (const auto& [nonce, probe] : probes_) {
    if (probe.started <= latest) nonces.push_back(nonce);
  }
  return nonces;
}

std::vector<uint64_t> Probes::Unanswered(uint32_t member) const {
  std::vector<uint64_t> nonces;
  for (const auto& [nonce, probe] : probes_) {
    if (probe.member == member && probe.indirect && !probe.unsent) nonces.push_back(nonce);
  }
  return nonces;
}

std::vector<uint64_t> Probes::NoteRefused(uint32_t member) {
  std::vector<uint64_t> unsent;
  for (auto& [nonce, probe] : probes_) {
    for (Probe::Asked& asked : probe.relays) {
      if (asked.relay == member) asked.unsent = !asked.nacked;
    }
    if (probe.member != member || probe.indirect) continue;
    probe.unsent = true;
    unsent.push_back(nonce);
  }
  return unsent;
}

bool Probes::IsAnySwallowed() const {
  return std::any_of(probes_.begin(), probes_.end(), [](const auto& entry) {
    const Probe& probe = entry.second;
    // A check uses no relays, so it does not count.
    return !probe.is_check && probe.indirect && probe.IsSwallowed();
  });
}

}  // namespace sotto
