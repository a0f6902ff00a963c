// Decides which addresses of a group this host may have while another lock uses some of them
// (decision 0053). sottod names the conflicts. If the other lock's hosts may be on another link,
// probes decide. Only the lock's holder probes, because a standby would find its own holder.
//
// Threads: one; no call blocks. Errors: LOCK_NOT_ELIGIBLE.
#ifndef SOTTO_CMD_SOTTO_VIP_ADDRESS_SELECTOR_H_
#define SOTTO_CMD_SOTTO_VIP_ADDRESS_SELECTOR_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "cmd/sotto/vip/address.h"
#include "cmd/sotto/vip/interfaces.h"
#include "cmd/sotto/vip/neighbours.h"
#include "gossip/server/api/leases/messages.h"
#include "sotto/time.h"

namespace sotto::cli {

struct AddressSelection {
  std::vector<VirtualAddress> held;
  std::vector<std::string> withheld;  // as in VipReport
  std::string problem;                // why an address is withheld; empty during the first probes
  bool has_probe_failure = false;     // this host cannot send probes, but another may
};

class AddressSelector {
 public:
  explicit AddressSelector(const std::vector<VirtualAddress>& addresses);

  // Fails if this host has one of the addresses, unless another lock's holder has added it.
  absl::Status CheckNotConfigured(const api::VipNotice& notice, const HostInterfaces& host) const;
  // Fails if the whole group must wait for another lock, whatever probes would find.
  absl::Status CheckAnyAvailable(const api::VipNotice& notice, const HostInterfaces& host) const;

  // The holder calls it several times a second. It sends the probes that are due.
  AddressSelection Select(const api::VipNotice& notice, const HostInterfaces& host, Instant now);
  // Forgets the selection and the probes' results, because another host may get the lock.
  void Reset();

 private:
  enum class Link : uint8_t { kUnknown, kSilent, kAnswered };
  struct Probes {
    Link link = Link::kUnknown;
    int unanswered = 0;  // in a row, including the one in flight
    int unsent = 0;      // in a row
    absl::Status error;  // of the last attempt to send
    Instant next;

    bool HaveFailed() const;
  };
  struct Entry {
    VirtualAddress address;
    bool is_held = false;
    Probes probes{};
  };

  // Returns why the address must be withheld, or "" if the probes have found no reason so far.
  std::string ContinueProbes(Entry& entry, const HostInterfaces::Device& device,
                             const AddressProber::Answers& answers, Instant now);

  std::vector<Entry> entries_;
  AddressProber prober_;
};

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_VIP_ADDRESS_SELECTOR_H_
