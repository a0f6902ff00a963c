// When many members are silent, a census pings a sample of the cluster at once. The node then knows
// within seconds whether it is in a minority, or gets no acks at all. Normal probing would take one
// interval per member.
//
// This class tracks the sample and the round, and evaluates the acks. The caller sends the pings
// and sets the timer. It reads no clock.
#ifndef SOTTO_GOSSIP_PROTOCOL_DETECTOR_CENSUS_H_
#define SOTTO_GOSSIP_PROTOCOL_DETECTOR_CENSUS_H_

#include <cstddef>
#include <cstdint>
#include <set>
#include <vector>

#include "sotto/time.h"

namespace sotto {

class Census {
 public:
  // The size of the random sample, and the maximum number of pings to a silent member.
  static constexpr size_t kSample = 48;
  static constexpr int kRounds = 5;
  // If the first round gets no ack, this many members are also pinged over TCP.
  static constexpr size_t kStreams = 3;
  static constexpr Duration kEvery = Duration::Seconds(10);
  static constexpr Duration kAgain = Duration::Seconds(5);

  explicit Census(Instant now) : after_(now) {}

  bool IsOpen() const { return !asked_.empty(); }
  bool IsInSecondRound() const { return round_ == 1; }
  bool MayBegin(Instant now) const { return !IsOpen() && now >= after_; }
  // `asked` has the member numbers of a sample of the `living` other live members. The last
  // `ephemeral` of `asked` do not count toward the majority, and are not among `living`.
  void Begin(Instant now, uint64_t nonce, std::vector<uint32_t> asked, size_t living,
             size_t ephemeral = 0, bool counts_self = true);
  // How many leading entries of asked() count toward the majority.
  size_t voters() const { return voters_; }
  const std::vector<uint32_t>& asked() const { return asked_; }
  // A member has joined or returned while the census is open. The sample does not represent it.
  void NoteArrival(uint32_t member);
  const std::set<uint32_t>& arrivals() const { return arrivals_; }
  uint64_t nonce() const { return nonce_; }
  Instant began() const { return began_; }

  bool IsAck(uint32_t member, uint64_t nonce) const;
  // Returns whether to ping over TCP in this round. IsStreamAck() then recognizes those acks.
  bool TakeStreams(bool is_answered);
  bool IsStreamAck(uint64_t nonce) const { return nonce != 0 && nonce == stream_nonce_; }

  // The results since the census began: how many sampled members were heard from, whether any
  // traffic arrived, and whether any of it proved that this node's packets get through.
  // `anybody` also counts earlier traffic that arrived well after the last reply.
  struct Heard {
    size_t members = 0;
    bool anybody = false;
    bool answers = false;
    size_t ephemeral = 0;  // included in `members`
    size_t arrivals = 0;   // of arrivals(); not included in `members`
  };
  // Returns true if the census is complete: enough members responded, or this was the last round.
  // `known` counts the listed members, live or dead, including this node.
  bool EndRound(Instant now, const Heard& heard, size_t known);
  // Call it when TCP gets an ack although UDP got none. Datagrams are being lost, so the missing
  // acks say nothing about the members. Returns true if it closed a census.
  bool EndByStream();
  // Discards the census, since silence during a process pause proves nothing. True: repeat it soon.
  bool Void(Instant now);

  // The last census received traffic but no ack, and no ack has arrived since.
  bool is_unanswered() const { return is_unanswered_; }
  void Answer() { is_unanswered_ = false; }
  // The last census estimated that less than half of the known members are reachable.
  bool few_answer() const { return few_answer_; }
  // In the round that has just ended, some members were silent. With the dead, they are a majority.
  bool IsMostlySilent(Instant now) const { return mostly_silent_at_ == now; }
  void AllowNext(Instant now) { after_ = now; }
  // The next one need not wait for the pace of those that were answered.
  void HurryNext();
  Instant after() const { return after_; }

 private:
  void Close();

  Instant after_;  // earliest start of the next census
  Instant began_;
  std::vector<uint32_t> asked_;  // member numbers; empty while no census is open
  size_t living_ = 0;            // other live members at the start
  uint64_t nonce_ = 0;           // 0 while no census is open
  uint64_t stream_nonce_ = 0;    // of the last census that used TCP
  size_t voters_ = 0;
  std::set<uint32_t> arrivals_;
  Instant mostly_silent_at_ = Instant::Never();
  int round_ = 0;
  bool counts_self_ = true;
  bool is_unanswered_ = false;
  bool few_answer_ = false;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_DETECTOR_CENSUS_H_
