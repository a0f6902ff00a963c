#include "cmd/sotto/vip/reporter.h"

#include <arpa/inet.h>
#include <unistd.h>

#include <algorithm>
#include <array>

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
    std::array<char, INET6_ADDRSTRLEN> text{};
    inet_ntop(address.is_v6() ? AF_INET6 : AF_INET, address.bytes.data(), text.data(), text.size());
    addresses_.emplace_back(text.data());
  }
}

VipReporter::~VipReporter() {
  if (report_.state.empty()) return;
  report_.ttl_s.reset();
  Send(kWithdrawalTimeout);
}

bool VipReporter::ReportHolding(Instant limit) {
  if (report_.state == "holder" && BootNow() < repeat_at_) return false;
  report_.state = "holder";
  report_.problem.clear();
  Send(std::clamp(limit - BootNow(), Duration::Millis(1), kVipReportTimeout));
  return !notice_.shutdown.empty() && notice_.shutdown != report_.prepared_for;
}

void VipReporter::ReportRefusal(const absl::Status& refusal) {
  const bool is_standby = ErrorCode(refusal) == codes::kLockHeld;
  report_.state = is_standby ? "standby" : "fault";
  report_.problem =
      is_standby ? ""
                 : EscapeToAscii(std::string(refusal.message())).substr(0, kVipProblemBytesMax);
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
  const auto call = [this, give_up = BootNow() + timeout] {
    report_.addresses = omits_addresses_ ? api::Strings() : addresses_;
    const Duration left = std::max(give_up - BootNow(), Duration::Millis(1));
    return ApiClient(client_.socket_path(), ToSeconds(left)).Call(api::kPostVipReport, report_);
  };
  auto response = call();
  if (api::IsUnknownOption(response.status())) {
    omits_addresses_ = true;
    response = call();
  } else if (ErrorCode(response.status()) == codes::kDaemonUnreachable ||
             (response.ok() && response->data.shutdown.empty() && !notice_.shutdown.empty())) {
    omits_addresses_ = false;  // a restart may be an upgrade
  }
  repeat_at_ = BootNow() + kHolderReportInterval;
  if (ErrorCode(response.status()) == codes::kNotPermitted) app_socket_ = client_.socket_path();
  if (response.ok()) {
    notice_ = response->data;
  } else if (ErrorCode(response.status()) != codes::kDaemonTimeout) {
    // An older sottod does not know the route, and cannot tell whether the voters can write.
    const bool is_older = ErrorCode(response.status()) == codes::kApiUnknownCall;
    notice_ = {.can_grant = is_older, .conflict = is_older ? "" : notice_.conflict};
  }
}

}  // namespace sotto::cli
