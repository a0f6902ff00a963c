// The admin API on its socket: permissions, which thread answers, and the event streams. HTTP is
// gossip/server/http's, what the calls mean is in admin_routes.h. Its threads serve monitoring,
// too.
//
// Threads: one for all connections, which never blocks; one for status, four for commands, two
// for the commands of applications. Made and stopped by one thread.
// Ownership: backend and events are borrowed and outlive the server.
// Invariant: memory is bounded, whatever clients do: beside HTTP's limits, commands waiting and
// what a slow client has not taken of a query's answer.
#ifndef SOTTO_GOSSIP_SERVER_ADMIN_ADMIN_SERVER_H_
#define SOTTO_GOSSIP_SERVER_ADMIN_ADMIN_SERVER_H_

#include <chrono>
#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "gossip/server/admin/admin_backend.h"
#include "gossip/server/admin/admin_socket.h"
#include "gossip/server/advice.h"
#include "gossip/server/apps/stream_quota.h"
#include "gossip/server/event_ring.h"
#include "gossip/server/http/http_server.h"
#include "gossip/server/topics/subscriber_pool.h"
#include "gossip/server/topics/watched_publishers.h"

namespace sotto {

class AdminServer {
 public:
  struct Options : HttpLimits {
    size_t commands_max = 16;  // running or waiting, for each socket
    // For monitor_handler.h: a listening socket, taken over, or -1; and the names that lead there.
    int monitor_listener = -1;
    std::vector<std::string> monitor_hosts;
    TlsContextSource monitor_tls;              // null: plain HTTP
    bool service_discovery = false;            // also serve /sd there
    RealValues real_values;                    // this node's, for the advice in an error
    std::shared_ptr<AdminSocket> view_socket;  // where one can only look; may be null
    std::shared_ptr<AdminSocket> app_socket;   // for applications; may be null
    std::vector<std::string> app_triggers;     // admin.app_triggers
    StreamQuota* app_streams = nullptr;        // borrowed; null: applications share streams_max
    std::shared_ptr<SubscriberPool> admin_subscribers = std::make_shared<SubscriberPool>();
    std::shared_ptr<SubscriberPool> app_subscribers = std::make_shared<SubscriberPool>();
    std::shared_ptr<WatchedPublishers> publishers = std::make_shared<WatchedPublishers>();
  };

  // Begins to accept on `socket`, which others may have connected to before.
  AdminServer(Options options, std::unique_ptr<AdminSocket> socket, AdminBackend* backend,
              EventRing* events);
  // Stops, and waits for commands that still run.
  ~AdminServer();
  AdminServer(const AdminServer&) = delete;
  AdminServer& operator=(const AdminServer&) = delete;

  // Publishers of topic messages get API_BUSY from now on. Everything else is still served.
  void RefusePublishers();
  // Commands that have not started get NODE_NOT_READY from now on.
  void RefuseCommands();
  // The number of clients on the event stream. Any thread.
  size_t watch_clients() const;
  // Accepts nobody any more, lets answers that are under way go out for up to `grace`, then cuts
  // all. False if a command still runs.
  bool Stop(std::chrono::milliseconds grace);

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_ADMIN_ADMIN_SERVER_H_
