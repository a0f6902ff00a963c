#include "cmd/sotto/vip/command.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "cmd/sotto/output/text.h"
#include "cmd/sotto/vip/address_holder.h"
#include "gossip/base/error_codes.h"
#include "gossip/protocol/lease/values.h"
#include "gossip/wire/lease_codec.h"

namespace sotto::cli {
namespace {

struct VipFlags {
  CandidateFlags candidate{.ttl_s = kVipTtlMinS};
  std::vector<std::string> addresses;
};

int RunVip(Context& context, const VipFlags& flags) {
  const auto usage = [&](const std::string& problem) {
    return context.Fail(
        Complaint{kExitUsage, codes::kUsage, problem, {}}.Add("do", "sotto vip --help"));
  };
  if (const char* problem = flags.candidate.Problem()) return usage(problem);
  if (!lease::IsValidLeaseName(flags.candidate.name)) {
    return usage("NAME must be 1 to 64 letters, digits, dots, underscores or hyphens");
  }
  if (flags.candidate.ttl_s < kVipTtlMinS || flags.candidate.ttl() > lease::kTtlMax) {
    return usage("--ttl must be from 3s to 60s");
  }
  std::vector<VirtualAddress> addresses;
  for (const std::string& text : flags.addresses) {
    const auto address = VirtualAddress::Parse(text);
    if (!address) {
      return usage("expected a unicast address and a device, such as 10.0.3.100/24@eth0, got \"" +
                   Escape(text) + "\"");
    }
    if (std::ranges::any_of(addresses, std::bind_front(&VirtualAddress::ConflictsWith, *address))) {
      return usage(address->ip + " is given twice");
    }
    addresses.push_back(*address);
  }
  return HoldAddresses(context, flags.candidate, addresses);
}

}  // namespace

void AddVip(Verb& root) {
  Context& context = root.context();
  const auto flags = std::make_shared<VipFlags>();
  Verb vip = root.Sub("vip", "Keep virtual IP addresses on at most one node at a time");
  vip.Details(
         "Waits for the lock NAME, adds all the addresses, and announces them to the neighbours. "
         "If the lock or a carrier is lost, it removes them and waits again. If it is killed, the "
         "kernel removes them before another node can take over. It needs CAP_NET_ADMIN and "
         "CAP_NET_RAW.")
      .Example("sotto vip vip-web 10.0.3.100/24@eth0 --while-service web",
               "Keep the address on a node whose service web is healthy")
      .Word("NAME", &flags->candidate.name, true, "The name of the lock")
      .Words("ADDRESS", &flags->addresses, 1, 64, "An IPv4 or IPv6 address, as IP[/PREFIX]@DEVICE")
      .Seconds("--ttl", &flags->candidate.ttl_s,
               "Takeover time after a failure, 3s to 60s (default: 3s)")
      .Run([&context, flags] { return RunVip(context, *flags); });
  flags->candidate.AddTo(vip);
}

}  // namespace sotto::cli
