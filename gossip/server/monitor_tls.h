// The TLS context of http.bind, which follows changes of its two files.
//
// Threads: safe. Errors: those of MakeWebTls. Unusable files leave the former context in use.
#ifndef SOTTO_GOSSIP_SERVER_MONITOR_TLS_H_
#define SOTTO_GOSSIP_SERVER_MONITOR_TLS_H_

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "gossip/agent/certs/tls_file_watch.h"
#include "gossip/base/mutex.h"
#include "gossip/server/http/web_tls.h"
#include "gossip/server/log/log.h"

namespace sotto {

class MonitorTls {
 public:
  MonitorTls(std::string cert_path, std::string key_path)
      : cert_path_(std::move(cert_path)), key_path_(std::move(key_path)) {}

  absl::Status Load();
  // Loads changed files once two calls have found them equal, or at once if `is_requested`.
  // It logs each unusable version once.
  void Refresh(Instant now, DaemonLog& log, bool is_requested);
  std::shared_ptr<boost::asio::ssl::context> context() const;

  // These two need a successful Load.
  WebTlsDates dates() const { return ServedDates(*context()); }
  // Reports the expiry of the certificate in use, and files that would fail a restart.
  void AddNotes(std::vector<HealthNote>* notes) const;

 private:
  std::string Stamp() const;
  bool IsLoaded(const std::string& stamp) const;
  void Use(std::shared_ptr<boost::asio::ssl::context> context, const std::string& stamp);

  const std::string cert_path_, key_path_;
  TlsFileWatch files_{"http.tls"};
  mutable Mutex mutex_;  // never held during I/O
  std::shared_ptr<boost::asio::ssl::context> context_ ABSL_GUARDED_BY(mutex_);
  std::string loaded_ ABSL_GUARDED_BY(mutex_);  // the stamp of its files
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_MONITOR_TLS_H_
