// Opens the sockets of the admin API and of monitoring, and reports their problems.
//
// Threads: Open and Serve on the starting thread, and afterwards the other methods from any.
// Ownership: Serve gives the sockets to an AdminServer, which this object must outlive.
#ifndef SOTTO_GOSSIP_SERVER_SERVER_SOCKETS_H_
#define SOTTO_GOSSIP_SERVER_SERVER_SOCKETS_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "gossip/server/admin/admin_server.h"
#include "gossip/server/config/config.h"
#include "gossip/server/log/log.h"
#include "gossip/server/monitor_tls.h"
#include "sotto/health_note.h"

namespace sotto {

// The names that an HTTP request may have in its Host header.
std::vector<std::string> AcceptedHostNames(const Config& config);

class ServerSockets {
 public:
  // `config` is borrowed.
  explicit ServerSockets(const Config& config) : config_(config) {}
  ~ServerSockets();
  ServerSockets(const ServerSockets&) = delete;
  ServerSockets& operator=(const ServerSockets&) = delete;

  // Fails only for admin.socket and http.bind. Trouble with another socket becomes a start note.
  absl::Status Open();
  // Starts to accept clients. Their limits follow from the number of `descriptors`.
  std::unique_ptr<AdminServer> Serve(size_t descriptors, AdminBackend* backend, EventRing* events,
                                     const RealValues& values);

  const std::vector<HealthNote>& start_notes() const { return start_notes_; }
  // Reports deleted sockets, clients that are near their limits, and problems of the HTTPS files.
  void AddNotes(std::vector<HealthNote>* notes);
  // When the certificate of http.bind expires. Nothing without HTTPS.
  std::optional<int64_t> HttpsExpiry() const;
  // As RestoreGroup, for all sockets.
  void RestoreGroups(DaemonLog& log) const;
  // As MonitorTls::Refresh.
  void RefreshTls(DaemonLog& log, bool is_requested);

 private:
  absl::Status OpenMonitor();
  std::shared_ptr<AdminSocket> OpenExtraSocket(const std::string& path, const std::string& group,
                                               const char* setting, const char* code);

  const Config& config_;
  // These four are empty after Serve.
  std::unique_ptr<AdminSocket> admin_;
  std::shared_ptr<AdminSocket> view_, app_;
  int monitor_listener_ = -1;

  std::vector<std::string> monitor_hosts_;
  std::unique_ptr<MonitorTls> monitor_tls_;  // null: plain HTTP
  std::vector<SocketGroup> groups_;
  std::vector<std::pair<std::string, const char*>> extra_sockets_;  // path and health code
  std::vector<HealthNote> start_notes_;
  StreamQuota app_streams_;
  std::shared_ptr<SubscriberPool> admin_subscribers_, app_subscribers_;
  std::shared_ptr<WatchedPublishers> publishers_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_SERVER_SOCKETS_H_
