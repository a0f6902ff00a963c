// What events and handlers hear of a member that dies again and again: every death at once, but
// after kDeaths of them within kWindow its return only once it has answered for kAnswers.
//
// Whoever listens has then been told last that it is dead: what happens to it meanwhile is not
// told, neither a further death, which would come twice, nor a suspicion; the last change of its
// tags, addresses or process follows its return. The node itself, and the table of members, know
// nothing of this.
// Instants are those of events. Threads: none; no clock.
#ifndef SOTTO_GOSSIP_AGENT_EVENTS_EVENT_DAMPER_H_
#define SOTTO_GOSSIP_AGENT_EVENTS_EVENT_DAMPER_H_

#include <cstddef>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "sotto/event.h"
#include "sotto/time.h"

namespace sotto {

class EventDamper {
 public:
  static constexpr size_t kDeaths = 2;
  static constexpr Duration kWindow = Duration::Minutes(5);
  static constexpr Duration kAnswers = Duration::Seconds(30);

  // What is to be told now; nothing while the member's return is held back. The death after which
  // this begins says so in its detail.
  std::optional<Event> Admit(Event event);
  // Held returns whose members have answered for long enough, each with what changed meanwhile.
  std::vector<Event> TakeDue(Instant now);
  Instant NextDue() const;
  // Events were missed; `members` is the table as it is.
  void Recover(Instant now, const std::vector<MemberInfo>& members);
  // Whose return is held back; sorted.
  std::vector<std::string> Held() const;

 private:
  struct Waiting {
    Event returned;
    std::optional<Event> updated;
    Instant answers_since;  // Never() while it is suspected
  };
  struct Flapper {
    std::deque<Instant> deaths;  // within kWindow
    std::optional<Waiting> waiting;
  };

  std::optional<Event> OnDied(Event event);
  std::optional<Event> OnReturned(Event event);
  static void Forget(Instant now, Flapper* flapper);

  std::map<std::string, Flapper> flappers_;  // members that have died within kWindow, or wait
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_EVENTS_EVENT_DAMPER_H_
