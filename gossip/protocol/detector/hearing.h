// Records when this node last received traffic, and when a member last proved that it receives this
// node's traffic. The caller acts on the results. It reads no clock.
#ifndef SOTTO_GOSSIP_PROTOCOL_DETECTOR_HEARING_H_
#define SOTTO_GOSSIP_PROTOCOL_DETECTOR_HEARING_H_

#include <algorithm>
#include <utility>

#include "sotto/standing.h"
#include "sotto/time.h"

namespace sotto {

class Hearing {
 public:
  explicit Hearing(Instant now)
      : heard_(now), answered_(now), datagram_(now), dialled_(now - Duration::Hours(1)) {}

  // Restarts the silence timers, after a period in which the node was not listening or was alone.
  void Restart(Instant now) { heard_ = answered_ = datagram_ = now; }

  // ---- incoming traffic -------------------------------------------------------------------------
  // Records a valid frame or stream. Returns true if this clears hears_nobody().
  bool Hear(Instant now) {
    heard_ = now;
    if (!std::exchange(hears_nobody_, false)) return false;
    if (!is_unanswered_) answered_ = now;  // no ack could arrive during the silence
    datagram_ = resumed_ = now;
    return true;
  }
  Instant heard() const { return heard_; }
  // When the last silence ended. Probes sent during it say nothing about their targets.
  Instant resumed() const { return resumed_; }
  void ConcludeSilence() { hears_nobody_ = true; }
  bool hears_nobody() const { return hears_nobody_; }

  // ---- outgoing traffic -------------------------------------------------------------------------
  // Records that a member receives our packets. Returns true if this clears is_unanswered().
  bool Answer(Instant now) {
    answered_ = now;
    return std::exchange(is_unanswered_, false);
  }
  // Restarts the wait for acks, because no member could send one.
  void ExcuseAnswers(Instant now) { answered_ = now; }
  Instant answered() const { return answered_; }
  // Returns true if the state changed.
  bool ConcludeUnanswered() { return !std::exchange(is_unanswered_, true); }
  bool is_unanswered() const { return is_unanswered_; }

  // Whether the last acks all came over streams. Gossip then fails in at least one direction.
  bool ReliesOnStreams() const { return stream_acks_ == kStreamAcksMax; }
  void NoteStreamAck() { stream_acks_ = std::min(stream_acks_ + 1, kStreamAcksMax); }
  void NoteDatagramAck() { stream_acks_ = 0; }

  bool IsCutOff() const { return hears_nobody_ || is_unanswered_; }

  // ---- reachability of the advertised addresses -------------------------------------------------
  // Call it when a member's datagram arrives, or when there is no member to send one.
  void HearDatagram(Instant now) {
    datagram_ = now;
    inbound_ = Inbound::kFine;
  }
  // A member opened a stream to us.
  void HearDial(Instant now) { dialled_ = now; }
  // Members send datagrams to the addresses in our Alive, never to a packet's source. So if our
  // probes succeed only over TCP, no datagram reaches those addresses. Members then fall back to
  // TCP, which shows whether that reaches us. All evidence is local, so no member can forge it.
  // Returns when to call again.
  Instant WatchInbound(Instant now, Duration patience) {
    if (now < datagram_ + patience) return datagram_ + patience;
    if (now - answered_ < patience) {
      inbound_ = now - dialled_ < patience * 2 ? Inbound::kStreamsOnly : Inbound::kNothing;
    }
    return Instant::Never();
  }
  Inbound inbound() const { return inbound_; }

 private:
  static constexpr int kStreamAcksMax = 3;

  int stream_acks_ = 0;  // since the last ack in a datagram
  Instant heard_;
  Instant resumed_;
  Instant answered_;
  Instant datagram_;
  Instant dialled_;
  bool hears_nobody_ = false;
  bool is_unanswered_ = false;
  Inbound inbound_ = Inbound::kFine;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_DETECTOR_HEARING_H_
