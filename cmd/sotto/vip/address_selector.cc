#include "cmd/sotto/vip/address_selector.h"

#include <algorithm>
#include <optional>

#include "absl/strings/str_cat.h"
#include "cmd/sotto/lock/candidate.h"

namespace sotto::cli {
namespace {

constexpr int kFirstProbes = 3;
constexpr Duration kFirstProbeInterval = Duration::Millis(150);
constexpr Duration kLaterProbeInterval = Duration::Seconds(1);
// The link is also silent during a takeover within the other lock. This outlasts a TTL of 10 s.
constexpr int kProbesAfterAnswer = 12;

std::optional<api::VipConflict> ConflictOfAddress(const VirtualAddress& address,
                                                  const api::VipNotice& notice,
                                                  const HostInterfaces& host) {
  if (notice.conflicts.empty()) return std::nullopt;
  const auto device = host.devices.find(address.device);
  const bool can_probe = device != host.devices.end() && AddressProber::Supports(device->second);
  // Hosts do not report link-local addresses, but groups that overlap may share those too.
  if (address.is_link_local() && can_probe)
    return api::VipConflict{address.ip, notice.conflict, true};
  const auto found =
      std::ranges::find(notice.conflicts, address.CanonicalIp(), &api::VipConflict::address);
  if (found == notice.conflicts.end()) return std::nullopt;
  return api::VipConflict{found->address, found->reason, found->may_probe && can_probe};
}

std::string DescribeConfiguredAddress(const VirtualAddress& address) {
  return address.ip +
         " is already configured on this host, and the holder adds it too. If it stays, remove it "
         "with `ip address delete`";
}

}  // namespace

AddressSelector::AddressSelector(const std::vector<VirtualAddress>& addresses) {
  for (const VirtualAddress& address : addresses) entries_.push_back({address});
}

// An address that exists may be the host's own. Taking it over would later remove it.
absl::Status AddressSelector::CheckNotConfigured(const api::VipNotice& notice,
                                                 const HostInterfaces& host) const {
  for (const Entry& entry : entries_) {
    const VirtualAddress& address = entry.address;
    if (!host.Has(address)) continue;
    if (ConflictOfAddress(address, notice, host) && IsConfiguredAsVirtual(address)) continue;
    return NotEligibleError(DescribeConfiguredAddress(address));
  }
  return absl::OkStatus();
}

absl::Status AddressSelector::CheckAnyAvailable(const api::VipNotice& notice,
                                                const HostInterfaces& host) const {
  if (notice.conflict.empty()) return absl::OkStatus();
  const auto is_taken = [&](const Entry& entry) {
    const auto conflict = ConflictOfAddress(entry.address, notice, host);
    return conflict && !conflict->may_probe;
  };
  const bool waits = std::ranges::all_of(entries_, is_taken);
  return waits ? NotEligibleError(notice.conflict) : absl::OkStatus();
}

AddressSelection AddressSelector::Select(const api::VipNotice& notice, const HostInterfaces& host,
                                         Instant now) {
  const AddressProber::Answers answers = prober_.TakeAnswers(host);
  AddressSelection selection;
  for (Entry& entry : entries_) {
    const VirtualAddress& address = entry.address;
    const auto conflict = ConflictOfAddress(address, notice, host);
    std::string problem;
    bool awaits_probes = false;
    if (conflict && conflict->may_probe) {
      problem = ContinueProbes(entry, host.devices.at(address.device), answers, now);
      if (!problem.empty()) absl::StrAppend(&problem, ", and ", conflict->reason);
      selection.has_probe_failure |= entry.probes.HaveFailed();
      awaits_probes = !entry.is_held && entry.probes.link == Link::kUnknown;
    } else {
      entry.probes = {};
      if (conflict) problem = conflict->reason;
    }
    if (problem.empty() && !entry.is_held && host.Has(address)) {
      problem = IsConfiguredAsVirtual(address)
                    ? "another `sotto vip` on this host has added " + address.ip
                    : DescribeConfiguredAddress(address);
    }
    entry.is_held = problem.empty() && !awaits_probes;
    if (entry.is_held) {
      selection.held.push_back(address);
    } else if (!address.is_link_local()) {
      selection.withheld.push_back(address.CanonicalIp());
    }
    if (selection.problem.empty()) selection.problem = problem;
  }
  return selection;
}

void AddressSelector::Reset() {
  for (Entry& entry : entries_) entry = {entry.address};
}

bool AddressSelector::Probes::HaveFailed() const {
  return link == Link::kUnknown && unsent == kFirstProbes;
}

// The probes never end, because two hosts can find the link silent at the same time.
std::string AddressSelector::ContinueProbes(Entry& entry, const HostInterfaces::Device& device,
                                            const AddressProber::Answers& answers, Instant now) {
  Probes& probes = entry.probes;
  // A packet from before the first probe may be from this lock's previous holder.
  if (probes.unanswered > 0 && answers.contains({device.index, entry.address.bytes})) {
    probes.link = Link::kAnswered;
    probes.unanswered = 0;
  }
  if (now >= probes.next) {
    const int needed = probes.link == Link::kAnswered ? kProbesAfterAnswer : kFirstProbes;
    if (probes.unanswered >= needed) probes.link = Link::kSilent;
    probes.error = prober_.Probe(entry.address, device);
    probes.unanswered = probes.error.ok() ? std::min(probes.unanswered + 1, needed) : 0;
    probes.unsent = probes.error.ok() ? 0 : std::min(probes.unsent + 1, kFirstProbes);
    probes.next = now + (probes.link == Link::kUnknown ? kFirstProbeInterval : kLaterProbeInterval);
  }
  if (probes.link == Link::kAnswered) {
    return "another host answers for " + entry.address.ip + " on " + entry.address.device;
  }
  return probes.HaveFailed() ? absl::StrCat("this host ", probes.error.message()) : "";
}

}  // namespace sotto::cli
