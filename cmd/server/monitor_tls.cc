#include "cmd/server/monitor_tls.h"

#include "gossip/base/status_macros.h"
#include "store/files/file_info.h"

namespace sotto {

std::string MonitorTls::Stamp() const { return FileStamp(cert_path_) + ";" + FileStamp(key_path_); }

absl::Status MonitorTls::Load() {
  const std::string stamp = Stamp();
  SOTTO_ASSIGN_OR_RETURN(auto next, MakeWebTls("file:" + cert_path_, "file:" + key_path_));
  const MutexLock lock(mutex_);
  context_ = std::move(next);
  loaded_ = stamp;
  return absl::OkStatus();
}

void MonitorTls::Refresh(DaemonLog& log, bool is_requested) {
  const std::string stamp = Stamp();
  {
    const MutexLock lock(mutex_);
    const bool is_settled = std::exchange(seen_, stamp) == stamp;
    if (stamp == loaded_ || !(is_settled || is_requested)) return;
  }
  const absl::Status status = Load();
  if (status.ok()) return log.Write({LogLevel::kInfo, "http_tls_applied", {}});
  if (const MutexLock lock(mutex_); std::exchange(refused_, stamp) == stamp) return;
  log.Write(FailureRecord("http_tls_refused", status));
}

std::shared_ptr<boost::asio::ssl::context> MonitorTls::context() const {
  const MutexLock lock(mutex_);
  return context_;
}

}  // namespace sotto
