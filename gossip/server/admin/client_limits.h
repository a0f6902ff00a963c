// Divides sottod's file descriptors among its local clients, and leaves enough for the cluster.
// A pure function.
#ifndef SOTTO_GOSSIP_SERVER_ADMIN_CLIENT_LIMITS_H_
#define SOTTO_GOSSIP_SERVER_ADMIN_CLIENT_LIMITS_H_

#include <algorithm>
#include <cstddef>

#include "sotto/topic.h"

namespace sotto {

inline constexpr size_t kSubscriptionsMin = 64;
// This is below kTopicsMax, so that applications leave some topics for the operator.
inline constexpr size_t kAppSubscriptionsMax = 1000;
inline constexpr size_t kPublishersMin = 32;
inline constexpr size_t kPublishersMax = 1024;

struct ClientLimits {
  size_t admin_subscriptions;
  size_t app_subscriptions;
  size_t pending_connections;  // for each of these two sockets
  size_t publishers;           // likewise
};

constexpr ClientLimits ClientLimitsFor(size_t descriptors, bool has_app_socket) {
  constexpr size_t kReserved = 640;  // for members, files, checks and the sockets' fixed limits
  constexpr size_t kPendingMax = 1024;
  const size_t spare = descriptors - std::min(descriptors, kReserved);
  const size_t subscriptions = spare / 4 * 3;
  const size_t of_apps = has_app_socket ? subscriptions / 4 * 3 : 0;
  const size_t admin = std::min<size_t>(kSubscriptionsMin + subscriptions - of_apps, kTopicsMax);
  const size_t app = std::min(kSubscriptionsMin + of_apps, kAppSubscriptionsMax);
  const size_t pending = std::min(spare / 8, kPendingMax);
  // Watched publishers get what the others leave.
  const size_t taken = admin + app - 2 * kSubscriptionsMin + 2 * pending;
  return {admin, app, pending, std::min(kPublishersMin + (spare - taken) / 2, kPublishersMax)};
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_ADMIN_CLIENT_LIMITS_H_
