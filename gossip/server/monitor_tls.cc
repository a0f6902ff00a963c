#include "gossip/server/monitor_tls.h"

#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/config/https_expiry.h"
#include "sotto/coded_error.h"
#include "store/files/file_info.h"

namespace sotto {
namespace {

absl::Status CheckServedDates(const std::string& path, const WebTlsDates& dates) {
  const bool has_expired = UnixSeconds() > dates.not_after_unix_s;
  if (!has_expired && UnixSeconds() >= dates.not_before_unix_s) return absl::OkStatus();
  return CodedError(absl::StatusCode::kFailedPrecondition,
                    has_expired ? codes::kCertExpired : codes::kCertNotYetValid,
                    path + (has_expired ? " has expired" : " is not valid yet"));
}

}  // namespace

std::string MonitorTls::Stamp() const { return FileStamp(cert_path_) + ";" + FileStamp(key_path_); }

absl::Status MonitorTls::Load() {
  const std::string stamp = Stamp();
  SOTTO_ASSIGN_OR_RETURN(auto next, MakeWebTls("file:" + cert_path_, "file:" + key_path_));
  Use(std::move(next), stamp);
  return absl::OkStatus();
}

void MonitorTls::Use(std::shared_ptr<boost::asio::ssl::context> context, const std::string& stamp) {
  const MutexLock lock(mutex_);
  context_ = std::move(context);
  loaded_ = stamp;
}

bool MonitorTls::IsLoaded(const std::string& stamp) const {
  const MutexLock lock(mutex_);
  return stamp == loaded_;
}

void MonitorTls::Refresh(Instant now, DaemonLog& log, bool is_requested) {
  const std::string stamp = Stamp();
  const bool is_loaded = IsLoaded(stamp);
  const bool is_settled = files_.HasSettled(now, is_loaded ? "" : stamp);
  if (is_loaded || (!is_settled && !is_requested)) return;
  auto next = MakeWebTls("file:" + cert_path_, "file:" + key_path_);
  files_.Update(now, next.status());  // a start ignores the dates
  const absl::Status status =
      next.ok() ? CheckServedDates(cert_path_, ServedDates(**next)) : next.status();
  if (status.ok()) {
    Use(*std::move(next), stamp);
    return log.Write({LogLevel::kInfo, "http_tls_applied", {}});
  }
  if (!files_.IsNewRefusal(stamp)) return;
  LogRecord record = FailureRecord("http_tls_refused", status);
  // The pages of the codes for wrong dates are about node certificates.
  if (next.ok())
    record.fields.emplace_back(
        "hint",
        "Check the clock, or replace the files of http.tls.cert and http.tls.key. The node keeps "
        "its HTTPS certificate until they are valid.");
  log.Write(record);
}

void MonitorTls::AddNotes(std::vector<HealthNote>* notes) const {
  files_.AddNotes(notes);
  if (auto note = HttpsExpiryNote(cert_path_, dates(), UnixSeconds())) notes->push_back(*note);
}

std::shared_ptr<boost::asio::ssl::context> MonitorTls::context() const {
  const MutexLock lock(mutex_);
  return context_;
}

}  // namespace sotto
