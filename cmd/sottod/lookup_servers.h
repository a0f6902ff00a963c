// sottod's DNS server and Consul API. Both are optional, and both wait for an address that the host
// does not have yet.
//
// Threads: AddNotes from any thread, and the other methods on the daemon's.
// Ownership: the arguments are borrowed. Call Stop before the agent is destroyed.
#ifndef SOTTO_CMD_SOTTOD_LOOKUP_SERVERS_H_
#define SOTTO_CMD_SOTTOD_LOOKUP_SERVERS_H_

#include <cstddef>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "cmd/sottod/consul/server.h"
#include "cmd/sottod/dns/server.h"
#include "gossip/server/config/config.h"
#include "gossip/server/log/log.h"
#include "sotto/agent.h"

namespace sotto {

class LookupServers {
 public:
  LookupServers(const Config& config, DaemonLog* log) : config_(config), log_(log) {}

  // Binds the ports. An address that this host does not have is no error.
  absl::Status Open();
  void Start(Agent* agent);
  // Starts the servers whose address has appeared, and reports the others.
  void Retry();
  void OnMembersChanged();
  void Stop();

  // How many files the clients of the Consul API may keep open.
  size_t ReservedDescriptors() const;
  // Adds the bound addresses to the record.
  void Describe(LogRecord* record) const;
  void AddNotes(std::vector<HealthNote>* notes);

 private:
  void StartDns();
  void RetryDns();
  void StartConsul(int listener);
  void RetryConsul();
  void LogNotStarted(const std::string& section, const std::string& bind,
                     const absl::Status& status);
  void LogStarted(const std::string& section, const std::string& bind);

  const Config& config_;
  DaemonLog* const log_;
  Agent* agent_ = nullptr;
  int consul_listener_ = -1;                // between Open and Start
  std::unique_ptr<dns::Server> dns_;        // null if dns.bind is not set, or not bound yet
  std::unique_ptr<consul::Server> consul_;  // likewise for consul.bind
  std::unique_ptr<Node::Subscription> consul_watch_;
  std::mutex bind_errors_mutex_;
  std::map<std::string, HealthNote> bind_errors_;  // by section, as last logged
};

}  // namespace sotto

#endif  // SOTTO_CMD_SOTTOD_LOOKUP_SERVERS_H_
