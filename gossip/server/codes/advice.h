// The one lookup of advice, by error code and setup. It chooses between the code's page and the
// exceptions in gossip/agent/findings/setup_advice.cc, and fills in the placeholders.
//
// Threads: pure functions. They cannot fail.
#ifndef SOTTO_GOSSIP_SERVER_CODES_ADVICE_H_
#define SOTTO_GOSSIP_SERVER_CODES_ADVICE_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "gossip/base/error_advice.h"

namespace sotto {

// A fix writes each of these as its name in braces, such as {state_dir}. The defaults are the
// examples that `sotto explain` and the reference show.
struct Placeholders {
  uint16_t port = 7950;  // for gossip
  std::string socket = "/run/sotto/admin.sock";
  std::string socket_dir = "/run/sotto";
  std::string state_dir = "/var/lib/sotto";
  std::string log_dir = "/var/log/sotto";
  std::string user = "sotto";
  std::string member = "NAME";  // the member that a request names
  std::string contact;          // a host and a port, as nc takes them; empty: "HOST {port}"
};

// The general `why` and `fix` of a code. Both are empty if it is unknown. `setup` has bits of
// NodeSetup.
ErrorAdvice FindAdvice(std::string_view code, int setup = 0, const Placeholders& values = {});

// The error's own advice, completed with that of its code. An AdvisedError is not completed.
ErrorAdvice AdviceFor(const absl::Status& error, int setup = 0, const Placeholders& values = {});

// The fixes for special setups, each with its condition: "For a replica or an embedded node: ...".
std::vector<std::string> FixesBySetup(std::string_view code);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_CODES_ADVICE_H_
