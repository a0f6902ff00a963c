#include "cmd/sotto/vip/reporter.h"

#include <unistd.h>

#include <algorithm>

#include "cmd/agent/lease/boot_clock.h"
#include "cmd/api/client/older_daemons.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/duration.h"
#include "gossip/base/escape.h"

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

api::VipReport VipReporter::CompatibleReport() const {
  api::VipReport report = report_;
  if (fields_ == Fields::kAll) return report;
  // After a rollback, sottod would publish a claim to the withheld addresses too.
  if (!report.withheld.empty()) report.state = "fault";
  report.devices.clear();
  report.withheld.clear();
  if (fields_ == Fields::kWithoutAddresses) report.addresses.clear();
  return report;
}

void VipReporter::Send(Duration timeout) {
  if (client_.socket_path() == app_socket_) return;
  report_.prepared_for = notice_.shutdown;
  const auto call = [this, give_up = BootNow() + timeout] {
    const Duration left = std::max(give_up - BootNow(), Duration::Millis(1));
    return ApiClient(client_.socket_path(), ToSeconds(left))
        .Call(api::kPostVipReport, CompatibleReport());
  };
  auto response = call();
  if (ErrorCode(response.status()) == codes::kDaemonUnreachable ||
      (response.ok() && response->data.shutdown.empty() && !notice_.shutdown.empty())) {
    fields_ = Fields::kAll;  // a restart may be an upgrade
  }
  while (api::IsUnknownOption(response.status()) && fields_ != Fields::kWithoutAddresses) {
    fields_ = fields_ == Fields::kAll ? Fields::kWithoutDevices : Fields::kWithoutAddresses;
    response = call();
  }
  repeat_at_ = BootNow() + kHolderReportInterval;
  if (ErrorCode(response.status()) == codes::kNotPermitted) app_socket_ = client_.socket_path();
  const bool is_refused = ErrorCode(response.status()) == codes::kLockInvalid;
  if (response.ok() || is_refused) support_ = response.status();
  if (response.ok()) {
    notice_ = response->data;
    // An older sottod also reports no conflict while it is still fetching the members' state.
    if (fields_ != Fields::kAll && !report_.withheld.empty() && notice_.conflict.empty()) {
      notice_.conflict =
          "the running sottod is a release before 0.6.0, which cannot withhold one address";
    }
  } else if (ErrorCode(response.status()) != codes::kDaemonTimeout) {
    // An older sottod does not know the route, and cannot tell whether the voters can write.
    const bool is_older = ErrorCode(response.status()) == codes::kApiUnknownCall;
    notice_ = is_older
                  ? api::VipNotice{.can_grant = true}
                  : api::VipNotice{.conflict = notice_.conflict, .conflicts = notice_.conflicts};
  }
}

}  // namespace sotto::cli
