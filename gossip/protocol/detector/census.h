// A census: when much is silent, many are asked at once, so that a node knows within seconds
// whether it is in the minority of what it knew, or whether nobody answers it at all; probes one by
// one would take as many intervals as there are members.
//
// This is its book: whom it asks, which round it is in, and what the answers mean. The protocol
// sends the pings and arms the timer. No clock.
#ifndef SOTTO_GOSSIP_PROTOCOL_DETECTOR_CENSUS_H_
#define SOTTO_GOSSIP_PROTOCOL_DETECTOR_CENSUS_H_

#include <cstddef>
#include <cstdint>
#include <vector>

#include "gossip/base/time.h"

namespace sotto {

class Census {
 public:
  // So many are drawn and asked; whoever does not answer, as often as this.
  static constexpr size_t kSample = 48;
  static constexpr int kRounds = 5;
  // If the first round brings no answer, so many of them are asked over a stream as well.
  static constexpr size_t kStreams = 3;
  static constexpr Duration kEvery = Duration::Seconds(10);
  static constexpr Duration kAgain = Duration::Seconds(5);

  explicit Census(Instant now) : after_(now) {}

  bool IsOpen() const { return !asked_.empty(); }
  bool MayBegin(Instant now) const { return !IsOpen() && now >= after_; }
  // `asked` are members by number, of `living` others who are alive here.
  // The last `ephemeral` of `asked` do not count toward the majority, and are not among `living`.
  void Begin(Instant now, uint64_t nonce, std::vector<uint32_t> asked, size_t living,
             size_t ephemeral = 0, bool counts_self = true);
  // How many of the first in asked() count toward the majority.
  size_t voters() const { return voters_; }
  const std::vector<uint32_t>& asked() const { return asked_; }
  uint64_t nonce() const { return nonce_; }
  Instant began() const { return began_; }

  bool IsAck(uint32_t member, uint64_t nonce) const;
  // Whether to try streams in this round, whose acks IsStreamAck() then knows.
  bool TakeStreams(bool is_answered);
  bool IsStreamAck(uint64_t nonce) const { return nonce != 0 && nonce == stream_nonce_; }

  // What has come of a round: how many of the asked were heard, and since its beginning whether
  // anybody was heard, and whether anybody showed that ours arrives.
  struct Heard {
    size_t members = 0;
    bool anybody = false;
    bool answers = false;
    size_t ephemeral = 0;  // of `members`
  };
  // True: enough is known, or the last round is over. `known`: the living and the dead that are
  // shown, this node among them.
  bool EndRound(Instant now, const Heard& heard, size_t known);
  // Nobody by datagram, and by stream at once: our datagrams are lost, and that nobody answers them
  // says nothing of the members. True if it ends a census.
  bool EndByStream();
  // What was not heard while this process did not run proves nothing. True: ask again soon.
  bool Void(Instant now);

  // Others were heard in the last one, and none of them answered, nor has any since.
  bool is_unanswered() const { return is_unanswered_; }
  void Answer() { is_unanswered_ = false; }
  // Less than half of those known answered the last one.
  bool few_answer() const { return few_answer_; }
  // A census is running, and most of its sample has been silent so far.
  bool IsMostlySilent() const { return IsOpen() && round_ > 0 && heard_ * 2 < asked_.size(); }
  // The next one need not wait for the pace of those that were answered.
  void HurryNext();
  Instant after() const { return after_; }

 private:
  void Close();

  Instant after_;  // the next one
  Instant began_;
  std::vector<uint32_t> asked_;  // by number; empty while there is none
  size_t living_ = 0;            // how many others were alive here when it began
  uint64_t nonce_ = 0;           // 0 while there is none
  uint64_t stream_nonce_ = 0;    // of the last one that asked over streams
  size_t voters_ = 0;
  size_t heard_ = 0;  // of asked_, at the end of the last round
  int round_ = 0;
  bool counts_self_ = true;
  bool is_unanswered_ = false;
  bool few_answer_ = false;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_DETECTOR_CENSUS_H_
