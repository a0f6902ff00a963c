// Divides sottod's file descriptors among its local clients, and leaves enough for the cluster.
// A pure function.
#ifndef SOTTO_CMD_SERVER_ADMIN_CLIENT_LIMITS_H_
#define SOTTO_CMD_SERVER_ADMIN_CLIENT_LIMITS_H_

#include <algorithm>
#include <cstddef>

#include "gossip/protocol/bus/topic.h"

namespace sotto {

inline constexpr size_t kSubscriptionsMin = 64;
// This is below kTopicsMax, so that applications leave some topics for the operator.
inline constexpr size_t kAppSubscriptionsMax = 1000;

struct ClientLimits {
  size_t admin_subscriptions;
  size_t app_subscriptions;
  size_t pending_connections;  // for each of these two sockets
};

constexpr ClientLimits ClientLimitsFor(size_t descriptors, bool has_app_socket) {
  constexpr size_t kReserved = 640;  // for members, files, checks and the sockets' fixed limits
  constexpr size_t kPendingMax = 1024;
  const size_t spare = descriptors - std::min(descriptors, kReserved);
  const size_t subscriptions = spare / 4 * 3;
  const size_t of_apps = has_app_socket ? subscriptions / 4 * 3 : 0;
  return {std::min<size_t>(kSubscriptionsMin + subscriptions - of_apps, kTopicsMax),
          std::min(kSubscriptionsMin + of_apps, kAppSubscriptionsMax),
          std::min(spare / 8, kPendingMax)};
}

}  // namespace sotto

#endif  // SOTTO_CMD_SERVER_ADMIN_CLIENT_LIMITS_H_
