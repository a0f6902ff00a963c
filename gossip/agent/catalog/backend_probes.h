// Tests the backends of lost members. It connects to each, and repeats its owner's check if it can.
//
// Ownership: it starts up to 32 threads for HTTP checks. The destructor interrupts them.
// Threads: one at a time. No call waits for a check.
// Errors: none. A check that gets no thread counts as not repeated.
#ifndef SOTTO_GOSSIP_AGENT_CATALOG_BACKEND_PROBES_H_
#define SOTTO_GOSSIP_AGENT_CATALOG_BACKEND_PROBES_H_

#include <cstddef>
#include <future>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "gossip/agent/catalog/port_probes.h"
#include "gossip/agent/catalog/repeated_check.h"
#include "gossip/agent/catalog/socket_check.h"
#include "gossip/base/descriptor.h"
#include "gossip/base/worker_pool.h"
#include "sotto/member.h"
#include "sotto/service.h"
#include "sotto/time.h"

namespace sotto {

// Whether repeating the check takes more than a connection to the instance's own port.
bool NeedsOwnProbe(const SharedCheck& check);

class BackendProbes {
 public:
  struct Target {
    Endpoint endpoint;
    SharedCheck check;        // it goes to the IP address of `endpoint`
    bool has_passed = false;  // this node has seen the check pass
  };

  ~BackendProbes();

  void SetTargets(const std::vector<Target>& targets, Instant now);
  // Repeats the target's HTTP check at once, and lets that result decide alone.
  void Recheck(const Target& target);
  bool has_targets() const { return ports_.has_targets(); }
  // Starts and finishes probes, and waits at most 20 ms. Returns whether a result has changed.
  bool Advance(Instant now);
  BackendHealth HealthOf(const Target& target) const;
  // The latest result of each connection.
  const std::map<Endpoint, bool>& accepts() const { return ports_.accepts(); }

 private:
  static constexpr size_t kRequestsMax = 32;

  struct HttpCheck {
    Target target;
    RepeatedCheck state{};
    std::future<CheckResult> request{};  // valid while one is queued or running
  };
  using HttpKey = std::pair<Endpoint, std::string>;  // with the encoded check

  static HttpKey KeyOf(const Target& target);
  BackendHealth ConnectionTo(const Endpoint& endpoint) const;
  void AdvanceHttp(HttpCheck& check, Instant now);
  void StartDueRequests(Instant now);
  void StartRequest(HttpCheck& check, Instant now);

  PortProbes ports_;
  std::map<HttpKey, HttpCheck> http_;
  std::vector<std::future<CheckResult>> abandoned_;  // running requests of former targets
  Descriptor stop_;                                  // opened with the first request
  WorkerPool workers_{"sotto-recheck", kRequestsMax};
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CATALOG_BACKEND_PROBES_H_
