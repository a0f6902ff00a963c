// Resolves host names for seeds, databases and everything else.
//
// The system's resolver cannot be interrupted, so a look-up runs on a detached thread that blocks
// all signals. No stop, destructor or exit waits for that thread. A process has one pending look-up
// per name, which all callers share. A forked child starts without any.
// Threads: any. Errors: without an error code, because each caller has its own. NOT_FOUND: the
// resolver found no address. UNAVAILABLE: no thread could start. DEADLINE_EXCEEDED: no answer yet.
#ifndef SOTTO_GOSSIP_BASE_HOST_LOOKUP_H_
#define SOTTO_GOSSIP_BASE_HOST_LOOKUP_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <stop_token>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "sotto/member.h"

namespace sotto {

// IP addresses as text, in the resolver's order, each once. An IP address resolves to itself.
using HostAddresses = absl::StatusOr<std::vector<std::string>>;

// Waits on the calling thread for as long as the resolver takes. It is for setup steps, which have
// no deadline and no stop.
HostAddresses ResolveHost(const std::string& host);

// Empty after an error.
std::vector<Endpoint> EndpointsOf(const HostAddresses& addresses, uint16_t port);

struct LookUpLimits {
  std::chrono::steady_clock::time_point deadline;
  // Added to the deadline if the previous look-up of a name succeeded late, or if `is_first`.
  std::chrono::steady_clock::duration extension{};
  bool is_first = false;      // the caller is starting, and may not get another attempt
  std::stop_token stop = {};  // after a stop request, only a prompt answer is awaited
};

// Looks up all names at once, and returns their results in order. Each call asks the resolver, so
// it follows a name that moves.
//
// Each name gets half of the time until the deadline. A look-up that takes longer is late. The call
// then uses the previous answer for that name, if that was late too and is at most 10 s old.
// It waits for a late look-up only while no name has an address.
std::vector<HostAddresses> LookUpHosts(const std::vector<std::string>& hosts,
                                       const LookUpLimits& limits);

namespace internal {
struct HostLookUp;
}

// A look-up for an event loop. It has no deadline, and the destructor does not wait for it.
class AsyncLookUp {
 public:
  // `on_done` runs once, on any thread, and never after the destructor. It runs under a lock of
  // this module, so it should only wake the owner.
  AsyncLookUp(const std::string& host, std::function<void()> on_done);
  ~AsyncLookUp();
  AsyncLookUp(const AsyncLookUp&) = delete;
  AsyncLookUp& operator=(const AsyncLookUp&) = delete;

  HostAddresses result() const;

 private:
  const std::function<void()> on_done_;
  std::shared_ptr<internal::HostLookUp> look_up_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_HOST_LOOKUP_H_
