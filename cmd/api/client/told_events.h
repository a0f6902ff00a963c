// The user events that a reader of the daemon's stream has been told: a new process tells those of
// before anew, as history, and nobody wants to read them twice.
#ifndef SOTTO_CMD_API_CLIENT_TOLD_EVENTS_H_
#define SOTTO_CMD_API_CLIENT_TOLD_EVENTS_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <tuple>

namespace sotto::api {

class ToldEvents {
 public:
  // Takes note of one as the API writes it (JSON). True if it is history that was told already.
  bool IsRepeated(std::string_view event);

 private:
  // Lamport time, sender, name, payload. The time alone begins anew where all nodes do.
  using Told = std::tuple<uint64_t, std::string, std::string, std::string>;

  static constexpr size_t kToldMax = 1024;

  std::deque<Told> told_;  // in the order they came
};

}  // namespace sotto::api

#endif  // SOTTO_CMD_API_CLIENT_TOLD_EVENTS_H_
