// The UDP traffic between the simulated members and the real node: probes, gossip and refutations.
//
// Threads: the event loop of `sockets`. Ownership: both arguments are borrowed.
#ifndef SOTTO_TOOLS_BENCH_CROWD_DATAGRAMS_H_
#define SOTTO_TOOLS_BENCH_CROWD_DATAGRAMS_H_

#include <cstdint>
#include <functional>
#include <span>
#include <string>

#include "gossip/protocol/messages.h"
#include "tools/bench/crowd/members.h"
#include "tools/bench/crowd/sockets.h"

namespace sotto::crowd {

class Datagrams {
 public:
  Datagrams(Members& members, Sockets& sockets) : members_(members), sockets_(sockets) {}

  // Starts to receive and to probe. `on_query` gets each copy of a query from the node.
  void Start(std::function<void(const StatementRef&)> on_query);
  // Returns false if the datagram is lost.
  bool Send(Member& from, const Packet& packet, std::span<const std::string> certificates = {});
  // Sends the node as many copies as gossip delivers on average, at the pace of gossip.
  void Gossip(const Packet& packet);
  // These call the method of Members with the same name, and gossip the result.
  void Announce(Member& member);
  void Publish(Member& member);
  // Applies to both directions.
  void set_loss_percent(uint64_t percent) { loss_percent_ = percent; }

 private:
  FrameCodec& CodecOf(Member& member);
  void ReceiveWaiting();
  void OnFrame(Member& to, std::span<const uint8_t> datagram);
  void OnStatement(const StatementRef& statement);
  void OnMessage(Member& to, const Message& message);
  void OnAck(const Ack& ack);
  void Probe();
  bool Loses();

  Members& members_;
  Sockets& sockets_;
  std::function<void(const StatementRef&)> on_query_;
  FramePeer node_;
  uint64_t loss_percent_ = 0;
  uint64_t probe_nonce_ = 0;  // of the probe that awaits its ack; 0 if there is none
  Instant probed_;
};

}  // namespace sotto::crowd

#endif  // SOTTO_TOOLS_BENCH_CROWD_DATAGRAMS_H_
