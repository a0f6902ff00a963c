#include "gossip/node/send_throttle.h"

#include <algorithm>

namespace sotto {

bool SendThrottle::Admit(Instant now, const std::string& member, const Datagram& datagram) {
  if (datagram.is_member_alive && !datagram.is_lease) return true;
  const Allowance first{.credit = datagram.is_member_alive ? kCredit : 0};
  Allowance& allowance = allowances_.try_emplace(member, first).first->second;
  if (allowance.credit > 0) {
    --allowance.credit;
    return true;
  }
  // The rest of the buffer is for live members, however many others are down.
  if (datagram.is_buffer_nearly_full && !datagram.is_member_alive) return false;
  return allowance.bucket.Take(now, kSilentRate);
}

void SendThrottle::NoteHeard(const std::string& member) {
  const auto allowance = allowances_.find(member);
  if (allowance == allowances_.end()) return;
  allowance->second.credit = std::clamp(allowance->second.credit + 1, kCredit, kCreditMax);
}

}  // namespace sotto
