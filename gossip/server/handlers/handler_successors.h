// Decides which handler of a new configuration continues which one of the previous configuration.
//
// Handlers have no names. A handler continues one that has the same triggers, or the same program
// and a common trigger. The pairs with the most similar commands are chosen first.
// Threads: a plain function.
#ifndef SOTTO_GOSSIP_SERVER_HANDLERS_HANDLER_SUCCESSORS_H_
#define SOTTO_GOSSIP_SERVER_HANDLERS_HANDLER_SUCCESSORS_H_

#include <cstddef>
#include <optional>
#include <vector>

#include "gossip/server/config/handlers.h"

namespace sotto {

// For each handler of `before`, the position of its successor in `after`. No two share one.
std::vector<std::optional<size_t>> FindSuccessors(const std::vector<HandlerConfig>& before,
                                                  const std::vector<HandlerConfig>& after);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_HANDLERS_HANDLER_SUCCESSORS_H_
