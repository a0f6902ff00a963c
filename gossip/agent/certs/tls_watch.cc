#include "gossip/agent/certs/tls_watch.h"

#include "absl/strings/str_cat.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_record.h"
#include "sotto/coded_error.h"

namespace sotto {

bool TlsWatch::IsDue() {
  if (env_.Now() < next_) return false;
  // A new certificate would end the node's own eviction, which only an operator may do.
  if (!is_evicted_()) return true;
  // An evicted node skips Step, so the warning ends here.
  files_.Update(env_.Now(), absl::OkStatus());
  return false;
}

bool TlsWatch::Step() {
  const std::string stamp = identity_.ChangedStamp();
  const bool is_settled = files_.HasSettled(env_.Now(), stamp);
  next_ = env_.Now() + (is_settled ? kInterval : Duration::Seconds(1));
  if (stamp.empty() || !is_settled) return false;
  const absl::StatusOr<bool> is_applied = identity_.ReloadChanged(stamp);
  // Refused files may only wait for a reload or for their start date. A node can also start with
  // an expired certificate, but the members then reject it.
  const bool is_conclusive =
      is_applied.ok() || ErrorCode(is_applied.status()) == codes::kCertExpired;
  files_.Update(env_.Now(), is_conclusive ? is_applied.status() : identity_.CheckRestart());
  if (is_applied.value_or(false)) {
    const int64_t left_s = env_.View()->certificate_not_after_unix_s - env_.UnixS();
    env_.Log({LogLevel::kInfo, "tls_files_applied", {{"valid_s", absl::StrCat(left_s)}}});
  } else if (!is_applied.ok() && files_.IsNewRefusal(stamp)) {
    const absl::Status& error = is_applied.status();
    LogRecord record = StatusRecord(LogLevel::kWarn, "tls_files_refused", error);
    // Otherwise the log adds the general advice for the code.
    if (HasOwnAdvice(error)) record.fields.emplace_back("hint", "The node keeps its certificate.");
    env_.Log(record);
  }
  return false;
}

}  // namespace sotto
