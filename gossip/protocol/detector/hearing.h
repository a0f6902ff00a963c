// When this node has last heard others, and when others have last shown that they hear it. It only
// remembers and compares; what follows is the protocol's. No clock.
#ifndef SOTTO_GOSSIP_PROTOCOL_DETECTOR_HEARING_H_
#define SOTTO_GOSSIP_PROTOCOL_DETECTOR_HEARING_H_

#include <algorithm>
#include <utility>

#include "gossip/base/time.h"
#include "gossip/protocol/standing.h"

namespace sotto {

class Hearing {
 public:
  explicit Hearing(Instant now)
      : heard_(now), answered_(now), datagram_(now), dialled_(now - Duration::Hours(1)) {}

  // From now on silence counts: until now this node did not listen, or there was nobody.
  void Restart(Instant now) { heard_ = answered_ = datagram_ = now; }

  // ---- do we hear others? -----------------------------------------------------------------------
  // A valid frame or stream came. True if it ends a silence that was concluded.
  bool Hear(Instant now) {
    heard_ = now;
    if (!std::exchange(hears_nobody_, false)) return false;
    if (!is_unanswered_) answered_ = now;  // until now nobody could answer
    datagram_ = resumed_ = now;
    return true;
  }
  Instant heard() const { return heard_; }
  // When the last silence ended; what was asked in it says nothing of the asked.
  Instant resumed() const { return resumed_; }
  void ConcludeSilence() { hears_nobody_ = true; }
  bool hears_nobody() const { return hears_nobody_; }

  // ---- do others hear us? -----------------------------------------------------------------------
  // A member has shown that what we send arrives. True if it ends what ConcludeUnanswered() said.
  bool Answer(Instant now) {
    answered_ = now;
    return std::exchange(is_unanswered_, false);
  }
  // There is nobody who could answer.
  void ExcuseAnswers(Instant now) { answered_ = now; }
  Instant answered() const { return answered_; }
  // True if it was not concluded before.
  bool ConcludeUnanswered() { return !std::exchange(is_unanswered_, true); }
  bool is_unanswered() const { return is_unanswered_; }

  // Whether the last acks all came over streams. Gossip then fails in at least one direction.
  bool ReliesOnStreams() const { return stream_acks_ == kStreamAcksMax; }
  void NoteStreamAck() { stream_acks_ = std::min(stream_acks_ + 1, kStreamAcksMax); }
  void NoteDatagramAck() { stream_acks_ = 0; }

  bool IsCutOff() const { return hears_nobody_ || is_unanswered_; }

  // ---- do others reach our address? -------------------------------------------------------------
  // A datagram of another member came to an address of ours; or there is nobody to send one.
  void HearDatagram(Instant now) {
    datagram_ = now;
    inbound_ = Inbound::kFine;
  }
  // A member opened a stream to us.
  void HearDial(Instant now) { dialled_ = now; }
  // Answers and all else go to the addresses in our Alive, never to where a packet came from. So
  // where every probe of ours is answered over a stream alone, nobody's datagrams reach these
  // addresses; and who gets no answer by datagram tries a stream. All of it is seen here, so that
  // nobody can claim it. Returns when to look again.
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
