#include "cmd/sotto/vip/command.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_join.h"
#include "cmd/sotto/commands/services/state_call.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/vip/address_holder.h"
#include "gossip/protocol/lease/values.h"
#include "gossip/wire/lease_codec.h"
#include "sotto/coded_error.h"
#include "sotto/error_codes.h"

namespace sotto::cli {
namespace {

struct VipFlags {
  CandidateFlags candidate{.ttl_s = kVipTtlMinS};
  std::vector<std::string> addresses;
};

int ListVips(Context& context) {
  using Row = api::VipStatus;
  const auto response = CallStateRoute(context, api::kGetVips, {.all = true});
  if (!response.ok()) return context.Fail(response.status());
  const std::vector<Row>& rows = response->data;
  ListView view;
  view.fields = {
      {"LOCK", Cells(rows, &Row::lock)},
      {"ADDRESSES", Cells(rows, [](const Row& row) { return absl::StrJoin(row.addresses, ","); })},
      {"HOLDER", Cells(rows, &Row::holder)},
      {"STANDBYS", Cells(rows, [](const Row& row) { return absl::StrJoin(row.standbys, ","); })}};
  view.notes = [&rows](size_t row) { return rows[row].faults; };
  view.empty = "No host reports a virtual IP address.";
  const int exit = PrintList(context, response->json, view);
  if (!std::ranges::all_of(rows, &Row::complete)) context.Note("Some members have not reported.");
  return exit;
}

int RunVip(Context& context, const VipFlags& flags) {
  const auto usage = [&](const std::string& problem) {
    return context.FailUsage(problem, "sotto vip --help");
  };
  // `ls` is no subcommand, because a lock can have that name.
  if (flags.addresses.empty()) {
    if (flags.candidate.name == "ls" || flags.candidate.name == "list") return ListVips(context);
    return usage("\"sotto vip\" needs NAME and ADDRESS; `sotto vip ls` lists the addresses");
  }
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
      .Example("sotto vip ls", "List the cluster's addresses with their holders and standbys")
      .Word("NAME", &flags->candidate.name, false, "The name of the lock, or ls without an ADDRESS")
      .Words("ADDRESS", &flags->addresses, 1, 64, "An IPv4 or IPv6 address, as IP[/PREFIX]@DEVICE")
      .Seconds("--ttl", &flags->candidate.ttl_s,
               "Takeover time after a failure, 3s to 60s (default: 3s)")
      .Run([&context, flags] { return RunVip(context, *flags); });
  // With a minimum of 0 words, CLI11 would reject `sotto vip NAME -- ADDRESS`.
  vip.app()->get_option("ADDRESS")->required(false);
  flags->candidate.AddTo(vip);
}

}  // namespace sotto::cli
