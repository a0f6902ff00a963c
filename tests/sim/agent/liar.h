// What the lying member of the agent simulation sends. It has a valid certificate and the keys,
// but not the CA key. Threads: none.
#ifndef SOTTO_TESTS_SIM_AGENT_LIAR_H_
#define SOTTO_TESTS_SIM_AGENT_LIAR_H_

#include <string>
#include <string_view>

#include "tests/sim/agent/node.h"

namespace sotto::agent_sim {

// The answer that `asker` gets instead of `truth`.
std::string FalseClaim(SimNode& liar, const SimNode& asker, std::string_view truth);
// Lines for the key history: false marks, ages and key numbers.
std::string FalseHistory(SimNode& liar);
// Sends some members a false order or a forged record, or opens a stream to them.
void Lie(SimNode& liar);

}  // namespace sotto::agent_sim

#endif  // SOTTO_TESTS_SIM_AGENT_LIAR_H_
