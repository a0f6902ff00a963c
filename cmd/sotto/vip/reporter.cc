#include "cmd/sotto/vip/reporter.h"

#include <unistd.h>

#include <algorithm>

#include "gossip/agent/lease/boot_clock.h"
#include "gossip/base/duration.h"
#include "gossip/base/escape.h"
#include "gossip/server/api/client/older_daemons.h"
#include "sotto/coded_error.h"

namespace sotto::cli {
namespace {

constexpr double kVipReportTtlS = 5;
constexpr Duration kHolderReportInterval = Duration::Millis(250);
constexpr Duration kVipReportTimeout = Duration::Millis(150);  // it must not delay a renewal much
constexpr Duration kWithdrawalTimeout = Duration::Seconds(2);
constexpr size_t kVipProblemBytesMax = 256;
constexpr size_t kVipServiceBytesMax = 128;

}  // namespace

VipReporter::VipReporter(const ApiClient& client, const CandidateFlags& flags,
                         const std::vector<VirtualAddress>& addresses)
    : client_(client),
      report_{.lock = flags.name,
              .service = EscapeToAscii(flags.service).substr(0, kVipServiceBytesMax),
              .process = static_cast<uint64_t>(getpid()),
              .ttl_s = kVipReportTtlS} {
  for (const VirtualAddress& address : addresses) {
    if (address.is_link_local()) continue;  // each link may have its own holder
    report_.addresses.push_back(address.CanonicalIp());
    report_.devices.push_back(EscapeToAscii(address.device));
  }
}

VipReporter::~VipReporter() {
  if (report_.state.empty()) return;
  report_.ttl_s.reset();
  Send(kWithdrawalTimeout);
}

bool VipReporter::ReportHolding(const AddressSelection& selection, Instant limit) {
  const std::string state = selection.held.empty() ? "fault" : "holder";
  if (report_.state == state && report_.withheld == selection.withheld && BootNow() < repeat_at_)
    return false;
  report_.state = state;
  report_.withheld = selection.withheld;
  report_.problem = selection.problem.empty() && !selection.withheld.empty()
                        ? "`sotto vip` is probing for another holder"
                        : EscapeToAscii(selection.problem).substr(0, kVipProblemBytesMax);
  Send(std::clamp(limit - BootNow(), Duration::Millis(1), kVipReportTimeout));
  return !notice_.shutdown.empty() && notice_.shutdown != report_.prepared_for;
}

void VipReporter::ReportRefusal(const absl::Status& refusal) {
  const bool is_standby = ErrorCode(refusal) == codes::kLockHeld;
  report_.state = is_standby ? "standby" : "fault";
  report_.problem =
      is_standby ? ""
                 : EscapeToAscii(std::string(refusal.message())).substr(0, kVipProblemBytesMax);
  report_.withheld.clear();
  for (const api::VipConflict& conflict : notice_.conflicts)
    report_.withheld.push_back(conflict.address);
  Send(kVipReportTimeout);
}

void VipReporter::FetchNotice() {
  report_.state = "fault";
  report_.ttl_s.reset();
  Send(kWithdrawalTimeout);
  report_.ttl_s = kVipReportTtlS;
}

void VipReporter::Send(Duration timeout) {
  if (client_.socket_path() == app_socket_) return;
  report_.prepared_for = notice_.shutdown;
  const auto response =
      ApiClient(client_.socket_path(), ToSeconds(timeout)).Call(api::kPostVipReport, report_);
  repeat_at_ = BootNow() + kHolderReportInterval;
  if (ErrorCode(response.status()) == codes::kNotPermitted) app_socket_ = client_.socket_path();
  const bool is_refused = ErrorCode(response.status()) == codes::kLockInvalid;
  if (response.ok() || is_refused) support_ = response.status();
  // The candidate waits, because an installer restarts sottod after `sotto vip`.
  const absl::Status explained = api::ExplainOldDaemon(response.status());
  if (ErrorCode(explained) == codes::kDaemonTooOld)
    support_ = NotEligibleError(std::string(explained.message()));
  if (response.ok()) {
    notice_ = response->data;
  } else if (ErrorCode(response.status()) != codes::kDaemonTimeout) {
    notice_ = {.conflict = notice_.conflict, .conflicts = notice_.conflicts};
  }
}

}  // namespace sotto::cli
