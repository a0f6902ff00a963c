#include "cmd/sotto/vip/address_holder.h"

#include <algorithm>
#include <cerrno>
#include <fstream>
#include <map>
#include <optional>
#include <ostream>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "cmd/sotto/vip/address_selector.h"
#include "cmd/sotto/vip/interfaces.h"
#include "cmd/sotto/vip/neighbours.h"
#include "cmd/sotto/vip/netlink.h"
#include "cmd/sotto/vip/reporter.h"
#include "gossip/agent/lease/boot_clock.h"
#include "gossip/base/status_macros.h"
#include "gossip/protocol/reply_wait.h"
#include "sotto/coded_error.h"

namespace sotto::cli {
namespace {

constexpr Duration kRefreshInterval = Duration::Millis(250);
constexpr Duration kLeaseNeeded = Duration::Millis(2'500);
constexpr Duration kExpiryLead =
    Duration::Millis(30);  // the kernel can expire an address 20 ms early
constexpr Duration kPauseAfterLoss = Duration::Millis(500);  // lets another host go first
constexpr Duration kFirstRepeat = Duration::Millis(250);
constexpr Duration kLongestRepeat = Duration::Seconds(10);
// With this TTL, the addresses survive 6 s without renewals, so a restart needs no preparation.
constexpr Duration kTtlThatCoversRestart = Duration::Seconds(10);
constexpr Duration kRestartTtl = Duration::Seconds(15);
constexpr Duration kSuccessorHeadStart = Duration::Millis(300);

// The longest lifetime in seconds after which an address is gone by `deadline`. The kernel looks
// for expired addresses up to a second late, and its timers can take an eighth longer.
int64_t SafeLifetime(Instant deadline) {
  return ((deadline - BootNow()) * 8 / 9 - Duration::Millis(1'050)).seconds();
}

// A host that cannot add the address must not take the lock from one that can.
absl::Status CheckIpv6Enabled(const VirtualAddress& address) {
  int is_disabled = 1;  // without IPv6, the file is missing
  std::ifstream("/proc/sys/net/ipv6/conf/" + address.device + "/disable_ipv6") >> is_disabled;
  return VipStatus(is_disabled != 0 ? EAFNOSUPPORT : 0,
                   "add " + address.ip + " to " + address.device);
}

// By default, removing a subnet's first IPv4 address also removes the host's later ones.
void KeepSecondaryAddresses(const VirtualAddress& address) {
  if (address.is_v6() || address.prefix == 32) return;
  std::ofstream("/proc/sys/net/ipv4/conf/" + address.device + "/promote_secondaries") << "1\n";
}

bool KeepsSecondaryAddresses(const std::string& device) {
  int is_on = 0;
  std::ifstream("/proc/sys/net/ipv4/conf/" + device + "/promote_secondaries") >> is_on;
  return is_on != 0;
}

class AddressHolder {
 public:
  AddressHolder(Context& context, const CandidateFlags& flags,
                const std::vector<VirtualAddress>& addresses, ApiClient client)
      : context_(context),
        addresses_(addresses),
        ttl_(flags.ttl()),
        candidate_(context, flags, std::move(client)),
        reporter_(candidate_.client(), flags, addresses),
        selector_(addresses) {}

  // Returns OK after a signal.
  absl::Status Run() {
    SOTTO_RETURN_IF_ERROR(CheckNetlinkAccess());
    SOTTO_RETURN_IF_ERROR(announcer_.Open());
    reporter_.FetchNotice();
    while (true) {
      const LockCandidate::Acquisition result = Acquire();
      if (result.signal != 0 || !result.status.ok()) return result.status;
      absl::Status end = Hold();
      SOTTO_RETURN_IF_ERROR(RemoveAll());  // on failure, the lease must outlast the addresses
      if (retake_) {
        if (!ReleaseForRetake(*retake_)) return absl::OkStatus();
        continue;
      }
      const bool is_refused = ErrorCode(end) == codes::kVipFailed && CheckCarriers().ok();
      if (!end.ok()) candidate_.notifier().Enter(candidate_.is_preempted() ? "standby" : "fault");
      candidate_.Release();
      if (end.ok() || is_refused) return end;
      context_.err() << "warning: removed the addresses, because " << end.message() << ".\n"
                     << std::flush;
      if (candidate_.signals().Take(HeadStart(kPauseAfterLoss)) != 0) return absl::OkStatus();
    }
  }

 private:
  // After a planned release, this host asks for the lock once more, in case no other host takes it.
  struct Retake {
    bool defers_to_successor;
    bool uses_restart_ttl;
  };

  LockCandidate::Acquisition Acquire() {
    LockCandidate::Terms terms{
        .needed = kLeaseNeeded,
        .outlasts_errors = true,
        .check = [this] { return CheckAddressesAreFree(); },
        .on_refusal = [this](const absl::Status& status) { reporter_.ReportRefusal(status); }};
    if (const std::optional<Retake> retake = std::exchange(retake_, std::nullopt)) {
      has_restart_ttl_ = retake->uses_restart_ttl;
      LockCandidate::Terms once = terms;
      once.wait = Duration();
      if (has_restart_ttl_) once.shortest_ttl = kRestartTtl;
      LockCandidate::Acquisition result = candidate_.Acquire(once);
      if (result.signal != 0 || result.status.ok()) return result;
    }
    has_restart_ttl_ = false;
    selector_.Reset();
    terms.check = [this] {
      if (!reporter_.notice().shutdown.empty())
        return NotEligibleError("the node is shutting down");
      return CheckAddressesAreFree();
    };
    return candidate_.Acquire(terms);
  }

  // Another host must hear of the release, query the voters, and send its request.
  Duration HeadStart(Duration floor) const {
    const api::VipNotice& notice = reporter_.notice();
    return notice.has_successor ? ReplyWait(floor, api::LeaseDuration(notice.round_trip_s), 2)
                                : floor;
  }

  // Returns false after a signal.
  bool ReleaseForRetake(Retake retake) {
    candidate_.Release();
    if (!retake.defers_to_successor) {
      context_.Note(retake.uses_restart_ttl
                        ? "Taking a longer lease, because the node is restarting."
                        : "Returning to the configured TTL.");
      return true;
    }
    context_.Note("Handing the addresses over, because the node is shutting down.");
    candidate_.notifier().Enter("standby");
    return candidate_.signals().Take(HeadStart(kSuccessorHeadStart)) == 0;
  }

  absl::Status CheckCarriers() {
    SOTTO_ASSIGN_OR_RETURN(host_, HostInterfaces::Read());
    for (const VirtualAddress& address : addresses_) {
      const auto found = host_.devices.find(address.device);
      if (found == host_.devices.end()) return NotEligibleError(address.device + " does not exist");
      if (!found->second.has_carrier) return NotEligibleError(address.device + " has no carrier");
    }
    return absl::OkStatus();
  }

  absl::Status CheckAddressesAreFree() {
    SOTTO_RETURN_IF_ERROR(reporter_.support());
    SOTTO_RETURN_IF_ERROR(CheckCarriers());
    for (const VirtualAddress& address : addresses_) {
      if (address.is_v6()) SOTTO_RETURN_IF_ERROR(CheckIpv6Enabled(address));
    }
    SOTTO_RETURN_IF_ERROR(selector_.CheckNotConfigured(reporter_.notice(), host_));
    return selector_.CheckAnyAvailable(reporter_.notice(), host_);
  }

  // Returns why the addresses must go. OK: a signal, or a planned release that sets retake_.
  absl::Status Hold() {
    expires_ = refresh_at_ = BootNow();
    selection_ = {};
    deadline_after_restart_ = Instant::Never();
    devices_at_start_ = host_.devices;
    std::ranges::for_each(addresses_, KeepSecondaryAddresses);
    SOTTO_RETURN_IF_ERROR(UpdateAddresses());
    while (true) {
      AnnounceIfDue();
      if (!selection_.held.empty()) {
        candidate_.notifier().Enter("holder");
      } else if (!selection_.problem.empty()) {
        candidate_.notifier().Enter("fault");
      }
      const Instant wake =
          std::min({candidate_.NextStep(), expires_, BootNow() + LockCandidate::kCheckInterval});
      if (candidate_.signals().Take(wake - BootNow() + Duration::Millis(1)) != 0) return {};
      SOTTO_RETURN_IF_ERROR(CheckCarriers());
      const std::string reason = candidate_.ReasonToYield(expires_);
      if (!reason.empty()) return NotEligibleError(reason);
      candidate_.RenewIfDue(expires_);
      SOTTO_RETURN_IF_ERROR(UpdateAddresses());
      retake_ =
          reporter_.ReportHolding(selection_, expires_) ? PlanForShutdown() : PlanAfterRestart();
      if (retake_) return {};
      SOTTO_RETURN_IF_ERROR(selector_.CheckAnyAvailable(reporter_.notice(), host_));
      if (selection_.held.empty() && selection_.has_probe_failure &&
          reporter_.notice().has_successor) {
        return NotEligibleError(selection_.problem);
      }
    }
  }

  // Removes the addresses that must be left to another lock, and adds or refreshes the others.
  absl::Status UpdateAddresses() {
    AddressSelection next = selector_.Select(reporter_.notice(), host_, BootNow());
    for (const VirtualAddress& address : selection_.held) {
      if (std::ranges::count(next.held, address) > 0) continue;
      SOTTO_RETURN_IF_ERROR(RemoveKernelAddress(address));
    }
    const AddressSelection previous = std::exchange(selection_, std::move(next));
    if (selection_.held != previous.held) {
      refresh_at_ = announce_at_ = BootNow();
      repeat_ = kFirstRepeat;
    }
    SOTTO_RETURN_IF_ERROR(Refresh());
    PrintChangesSince(previous);
    return absl::OkStatus();
  }

  void PrintChangesSince(const AddressSelection& previous) {
    if (!selection_.problem.empty() && selection_.problem != previous.problem) {
      context_.err() << "warning: withholding an address, because " << selection_.problem << ".\n"
                     << std::flush;
    }
    const size_t count = selection_.held.size();
    if (count == 0 || selection_.held == previous.held) return;
    const std::string share = count == addresses_.size() ? "" : absl::StrCat(count, " of ");
    context_.Note(
        absl::StrCat("Holding ", share, "the addresses with token ", candidate_.token(), "."));
  }

  std::optional<Retake> PlanForShutdown() {
    const api::VipNotice& notice = reporter_.notice();
    const bool restarts = notice.shutdown == "restart";
    const bool stays =
        restarts ? has_restart_ttl_ || ttl_ >= kTtlThatCoversRestart : !notice.has_successor;
    // The renewal shows that a majority still runs. Without one, nobody could get the lock again.
    if (stays || !notice.can_grant || !candidate_.RenewNow(expires_)) return std::nullopt;
    return Retake{.defers_to_successor = notice.has_successor, .uses_restart_ttl = restarts};
  }

  // The longer TTL would slow a takeover. It ends once the new sottod has renewed the lease.
  std::optional<Retake> PlanAfterRestart() {
    const api::VipNotice& notice = reporter_.notice();
    const bool is_over = has_restart_ttl_ && notice.shutdown.empty() && notice.can_grant;
    deadline_after_restart_ =
        is_over ? std::min(deadline_after_restart_, candidate_.deadline()) : Instant::Never();
    if (candidate_.deadline() <= deadline_after_restart_) return std::nullopt;
    return Retake{.defers_to_successor = false, .uses_restart_ttl = false};
  }

  // Removing the primary address promotes the next one. The caller adds this one again.
  absl::Status DemoteIfPrimary(const VirtualAddress& address) const {
    const bool demotes =
        host_.DisplacesOwnAddress(address) && SafeLifetime(candidate_.deadline()) >= 1 &&
        (KeepsSecondaryAddresses(address.device) || KeepsSecondaryAddresses("all"));
    return demotes ? RemoveKernelAddress(address) : absl::OkStatus();
  }

  // Extends the lifetimes as far as the lease allows. It also restores a deleted address.
  absl::Status Refresh() {
    const Instant now = BootNow();
    if (now < refresh_at_) return absl::OkStatus();
    int64_t lifetime_s = SafeLifetime(candidate_.deadline());
    for (const VirtualAddress& address : selection_.held) {
      SOTTO_RETURN_IF_ERROR(DemoteIfPrimary(address));
      lifetime_s = SafeLifetime(candidate_.deadline());  // each call can block, so read the clock
      if (lifetime_s < 1) break;
      SOTTO_RETURN_IF_ERROR(SetKernelAddress(address, static_cast<uint32_t>(lifetime_s)));
    }
    if (lifetime_s >= 1) {
      expires_ = now + Duration::Seconds(lifetime_s) - kExpiryLead;
      refresh_at_ = now + kRefreshInterval;
    }
    if (BootNow() < expires_) return absl::OkStatus();
    return CodedError(absl::StatusCode::kUnavailable, codes::kLockLost, candidate_.DescribeLoss());
  }

  void AnnounceIfDue() {
    if (BootNow() < announce_at_) return;
    absl::Status status;
    for (const VirtualAddress& address : selection_.held) {
      status.Update(announcer_.Announce(address, host_.devices[address.device]));
    }
    // A new IPv6 address can be unusable for a moment, so the first failure is only retried.
    const bool retries = !status.ok() && repeat_ == kFirstRepeat;
    if (!status.ok() && !retries)
      context_.err() << "warning: " << status.message() << ".\n" << std::flush;
    announce_at_ = BootNow() + (retries ? Duration() : repeat_);
    repeat_ = std::min(repeat_ * 2, kLongestRepeat);
  }

  absl::Status RemoveAll() {
    absl::Status status;
    for (const VirtualAddress& address : selection_.held)
      status.Update(RemoveKernelAddress(address));
    SOTTO_RETURN_IF_ERROR(status);
    SOTTO_ASSIGN_OR_RETURN(host_, HostInterfaces::Read());
    for (VirtualAddress address : selection_.held) {
      const int index = devices_at_start_[address.device].index;
      for (const auto& [name, device] : host_.devices) {  // the device may have been renamed
        if (index != 0 && device.index == index) address.device = name;
      }
      if (host_.Has(address)) return VipStatus(EBUSY, "remove " + address.ip);
    }
    return absl::OkStatus();
  }

  Context& context_;
  const std::vector<VirtualAddress>& addresses_;
  const Duration ttl_;
  LockCandidate candidate_;
  VipReporter reporter_;
  AddressSelector selector_;
  AddressSelection selection_;  // of this lease
  AddressAnnouncer announcer_;
  HostInterfaces host_;
  std::map<std::string, HostInterfaces::Device> devices_at_start_;  // of this lease
  std::optional<Retake> retake_;
  bool has_restart_ttl_ = false;
  Instant deadline_after_restart_;
  Instant expires_;  // the kernel keeps the addresses at least until then
  Instant refresh_at_;
  Instant announce_at_;
  Duration repeat_ = kFirstRepeat;
};

}  // namespace

int HoldAddresses(Context& context, const CandidateFlags& flags,
                  const std::vector<VirtualAddress>& addresses) {
  absl::StatusOr<ApiClient> client = context.Client();
  if (!client.ok()) return context.Fail(client.status());
  const absl::Status status = AddressHolder(context, flags, addresses, *std::move(client)).Run();
  return status.ok() ? kExitOk : context.Fail(status);
}

}  // namespace sotto::cli
