// Serves the connections of joining hosts: it limits them, runs TLS and logs each outcome.
//
// Threads: safe. Each thread of a small pool serves one host, and excess hosts must retry.
// Ownership: the handler is borrowed from Begin() to Stop().
#ifndef SOTTO_GOSSIP_AGENT_ENROLL_JOIN_SERVER_H_
#define SOTTO_GOSSIP_AGENT_ENROLL_JOIN_SERVER_H_

#include <condition_variable>
#include <map>
#include <memory>
#include <set>
#include <string>

#include "absl/status/statusor.h"
#include "crypto/pki/authority.h"
#include "gossip/base/mutex.h"
#include "gossip/base/worker_pool.h"
#include "sotto/log.h"

namespace sotto {

class GuestChannel;
namespace invite {
class JoinAnswer;
class JoinRequest;
}  // namespace invite

// Both methods may block, and are called from several threads at once.
class JoinHandler {
 public:
  virtual ~JoinHandler() = default;

  // The server's TLS key; empty if there is none. `id` is that of a group token, or empty.
  virtual absl::StatusOr<PemPair> HostKey(const std::string& id) = 0;
  // `session` is the challenge that the request must have signed. An error refuses the host.
  virtual absl::StatusOr<invite::JoinAnswer> Answer(const invite::JoinRequest& request,
                                                    const std::string& session) = 0;
};

class JoinServer {
 public:
  JoinServer(JoinHandler* handler, LogSink log);
  ~JoinServer() { Stop(); }

  // Connections are accepted between these two calls. Stop waits for the requests in progress.
  void Begin();
  void Stop();
  // For NodeOptions::on_guest. It takes over the descriptor.
  void Receive(int fd);

 private:
  bool IsOpen();
  void Serve(int fd);
  void Release(const std::string& address);
  absl::StatusOr<std::unique_ptr<GuestChannel>> ReadRequest(int fd, invite::JoinRequest* request);
  absl::StatusOr<PemPair> HostKeyFor(int fd);

  JoinHandler& handler_;
  const LogSink log_;
  Mutex mutex_;
  bool is_open_ ABSL_GUARDED_BY(mutex_) = false;
  int connections_ ABSL_GUARDED_BY(mutex_) = 0;  // being served or queued
  std::map<std::string, int> by_address_ ABSL_GUARDED_BY(mutex_);
  std::set<int> silent_ ABSL_GUARDED_BY(mutex_);  // connections that have sent no request yet
  std::condition_variable_any released_;
  WorkerPool threads_;  // last, because its work uses the members above
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_ENROLL_JOIN_SERVER_H_
