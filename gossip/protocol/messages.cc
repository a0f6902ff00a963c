#include "gossip/protocol/messages.h"

namespace sotto {
namespace {

// A field of eight fixed bytes with its tag, and the tag and length around the message.
constexpr size_t kFixed64Bytes = 9;
constexpr size_t kFrameBytes = 6;
constexpr size_t kVarintBytes = 11;  // of 64 bits, with its tag

size_t SizeOfEntries(const std::vector<EndedProcess>& entries) {
  constexpr size_t kPresumedFieldsBytes = 5;
  size_t bytes = 0;
  for (const EndedProcess& entry : entries) {
    bytes += kEndedProcessBytesMax - (entry.is_presumed ? 0 : kPresumedFieldsBytes);
  }
  return bytes;
}

size_t SizeOfIds(const std::vector<uint64_t>& ids) {
  return kFrameBytes + 3 + ids.size() * sizeof(uint64_t);
}

struct SizeOf {
  size_t operator()(const Ping&) const { return kFrameBytes + kFixed64Bytes; }
  size_t operator()(const Ack& ack) const {
    return kFrameBytes + (ack.events == 0 ? 2 : 3) * kFixed64Bytes +
           (ack.state == 0 ? 0 : kFixed64Bytes) + (ack.state_starting ? 2 : 0);
  }
  size_t operator()(const Nack&) const { return kFrameBytes + kFixed64Bytes; }
  size_t operator()(const IndirectPing& ping) const {
    return kFrameBytes + kFixed64Bytes + 3 + ping.target.size();
  }
  size_t operator()(const AnswerReceipt&) const { return kFrameBytes + kFixed64Bytes; }
  size_t operator()(const WantOwner& want) const { return kFrameBytes + 3 + want.name.size(); }
  size_t operator()(const AppDatagram& datagram) const {
    return kFrameBytes + 3 + datagram.payload.size();
  }
  size_t operator()(const LeaseDatagram& datagram) const {
    return kFrameBytes + 3 + datagram.payload.size();
  }
  size_t operator()(const StateDelta& delta) const {
    return kFrameBytes + 2 * kFixed64Bytes + 10 + delta.set.size() + delta.unset.size();
  }
  size_t operator()(const EndedProcesses& ended) const {
    return kFrameBytes + 3 * kVarintBytes + SizeOfEntries(ended.entries) +
           SizeOfEntries(ended.oldest);
  }
  size_t operator()(const DirectEvent&) const { return kFrameBytes + kVarintBytes; }
  size_t operator()(const EventReceipt&) const { return kFrameBytes + kFixed64Bytes; }
  size_t operator()(const EventOffer& offer) const { return SizeOfIds(offer.ids); }
  size_t operator()(const WantEvents& request) const { return SizeOfIds(request.ids); }
};

}  // namespace

size_t WireSizeMax(const Message& message) { return std::visit(SizeOf{}, message); }

size_t WireSizeMax(const Statement& statement) {
  return kStatementFrameBytes + statement.bytes.size();
}

}  // namespace sotto
