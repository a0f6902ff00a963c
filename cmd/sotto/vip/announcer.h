// Tells the neighbours that an address has moved here: an ARP announcement (RFC 5227) or an
// unsolicited neighbour advertisement (RFC 4861).
//
// Threads: one. Errors: VIP_FAILED.
#ifndef SOTTO_CMD_SOTTO_VIP_ANNOUNCER_H_
#define SOTTO_CMD_SOTTO_VIP_ANNOUNCER_H_

#include "absl/status/status.h"
#include "cmd/sotto/vip/address.h"
#include "cmd/sotto/vip/interfaces.h"
#include "gossip/base/descriptor.h"

namespace sotto::cli {

class AddressAnnouncer {
 public:
  // Needs CAP_NET_RAW.
  absl::Status Open();
  // Does nothing on a device that is not Ethernet.
  absl::Status Announce(const VirtualAddress& address, const HostInterfaces::Device& device) const;

 private:
  Descriptor arp_;  // it stays open, because closing a packet socket is slow
};

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_VIP_ANNOUNCER_H_
