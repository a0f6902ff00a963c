// The timer of one suspicion: Lifeguard's, which starts long and falls with independent
// confirmations. docs/internals/protocol.md, Failure detection, has the formula.
//
// K distinct accusers after the first are expected. With fewer than K + 2 members, or with the
// mechanism switched off, K is 0, and the timer runs for the minimum. Integers only, so that every
// machine gets the same times. Holds no clock: the caller arms a timer for deadline() and asks
// again after each change.
#ifndef SOTTO_GOSSIP_PROTOCOL_MEMBERSHIP_SUSPICION_H_
#define SOTTO_GOSSIP_PROTOCOL_MEMBERSHIP_SUSPICION_H_

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "sotto/options.h"
#include "sotto/time.h"

namespace sotto {

struct SuspicionBounds {
  Duration min;
  Duration max;
  int confirmations = 0;  // K
  // So many in all are heeded, also where K is 0: more than half of those who can accuse, up to
  // K + 1.
  size_t accusers = 0;

  // For a cluster of `members` alive and suspect ones, this node among them.
  static SuspicionBounds For(const ProtocolOptions& options, size_t members);

  // How long the suspicion lasts with `confirmed` of K.
  Duration After(int confirmed) const;
};

class Suspicion {
 public:
  Suspicion(const SuspicionBounds& bounds, Instant start, std::string_view accuser);

  // True if `accuser` is a new one among the first K after the one who began it, or of those who
  // are heeded: only these may move the timer, and only their statements are worth gossiping on.
  bool Confirm(std::string_view accuser);

  // Whether Confirm would be true.
  bool WouldCount(std::string_view accuser) const;

  bool HasAccuser(std::string_view accuser) const;

  // Keeps the suspicion from ending before `until`: this node was not able to listen.
  void Hold(Instant until);
  Instant held_until() const { return hold_until_; }

  Instant deadline() const;

  // When to warn the suspect next, so that nobody dies of one lost word: at a third of the minimum,
  // and then each time after twice as long.
  Instant NextWarning();

  Instant start() const { return start_; }
  const std::string& begun_by() const { return begun_by_; }
  // When it would end had nobody confirmed it.
  Instant latest() const { return start_ + bounds_.max; }
  const SuspicionBounds& bounds() const { return bounds_; }
  // Those that counted: the first, and up to K more; sorted.
  const std::vector<std::string>& accusers() const { return accusers_; }

 private:
  SuspicionBounds bounds_;
  Instant start_;
  Instant hold_until_;
  std::string begun_by_;
  std::vector<std::string> accusers_;
  int warnings_ = 0;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_MEMBERSHIP_SUSPICION_H_
