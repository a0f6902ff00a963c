// Carries the datagrams of the lease protocol (lease/machine.h), which runs outside Protocol.
// It also sends to members that are thought to be dead: only the voters decide about a lease.
//
// Ownership: Protocol owns it. Threads: none. Errors: a datagram that cannot be sent is dropped.
#ifndef SOTTO_GOSSIP_PROTOCOL_LEASE_CHANNEL_H_
#define SOTTO_GOSSIP_PROTOCOL_LEASE_CHANNEL_H_

#include <string>
#include <utility>
#include <variant>

#include "gossip/protocol/extension.h"

namespace sotto {

class LeaseChannel final : public Extension {
 public:
  explicit LeaseChannel(ExtensionHost host) : host_(host) {}

  void Send(MemberEntry* to, std::string payload) {
    if (to == nullptr || !to->alive || (to->alive->alive->capabilities & kCapabilityLeases) == 0) {
      return;
    }
    host_.Send(*to, Message(LeaseDatagram{std::move(payload)}));
  }

  bool OnMessage(const MemberEntry& from, const Message& message) override {
    const auto* datagram = std::get_if<LeaseDatagram>(&message);
    if (datagram != nullptr) host_.Output(DeliverLeaseDatagram{from.name, datagram->payload});
    return datagram != nullptr;
  }

 private:
  ExtensionHost host_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_LEASE_CHANNEL_H_
