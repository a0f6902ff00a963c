#include "cmd/server/monitor_tls.h"

#include <algorithm>

#include "crypto/pki/certificate.h"
#include "gossip/base/clock.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "store/files/file_info.h"
#include "store/files/secret_text.h"

namespace sotto {
namespace {

// Other defects of the file are left to MakeWebTls.
absl::Status CheckServedDates(const std::string& path) {
  const auto all = Certificate::AllFromPem(ReadPemFile(path).value_or(""));
  if (!all.ok()) return absl::OkStatus();
  const auto leaf = std::ranges::find_if_not(*all, &Certificate::IsAuthority);
  if (leaf == all->end()) return absl::OkStatus();
  const bool has_expired = UnixSeconds() > (*leaf)->not_after_unix_s();
  if (!has_expired && UnixSeconds() >= (*leaf)->not_before_unix_s()) return absl::OkStatus();
  return CodedError(absl::StatusCode::kFailedPrecondition,
                    has_expired ? codes::kCertExpired : codes::kCertNotYetValid,
                    path + (has_expired ? " has expired" : " is not valid yet"));
}

}  // namespace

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
  absl::Status status = CheckServedDates(cert_path_);
  if (status.ok()) status = Load();
  if (status.ok()) return log.Write({LogLevel::kInfo, "http_tls_applied", {}});
  if (const MutexLock lock(mutex_); std::exchange(refused_, stamp) == stamp) return;
  log.Write(FailureRecord("http_tls_refused", status));
}

std::shared_ptr<boost::asio::ssl::context> MonitorTls::context() const {
  const MutexLock lock(mutex_);
  return context_;
}

}  // namespace sotto
