// Remembers the user events that a reader of the daemon's stream has received. A restarted daemon
// replays earlier events, and the reader should not see them twice.
#ifndef SOTTO_GOSSIP_SERVER_API_CLIENT_TOLD_EVENTS_H_
#define SOTTO_GOSSIP_SERVER_API_CLIENT_TOLD_EVENTS_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <tuple>

namespace sotto::api {

class ToldEvents {
 public:
  // Records an event, given as the API's JSON. Returns true if it replays a recorded event.
  bool IsRepeated(std::string_view event);

 private:
  // Lamport time, sender, name, payload. The time alone repeats after all nodes have restarted.
  using Told = std::tuple<uint64_t, std::string, std::string, std::string>;

  static constexpr size_t kToldMax = 1024;

  std::deque<Told> told_;  // in order of arrival
};

}  // namespace sotto::api

#endif  // SOTTO_GOSSIP_SERVER_API_CLIENT_TOLD_EVENTS_H_
