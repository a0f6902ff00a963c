// The byte that a joining host sends before its TLS handshake. It differs from the first byte of
// TLS, so a listener can distinguish joining hosts from members.
#ifndef SOTTO_GOSSIP_BASE_GUEST_H_
#define SOTTO_GOSSIP_BASE_GUEST_H_

namespace sotto {

inline constexpr char kGuestPreface = 'J';

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_GUEST_H_
