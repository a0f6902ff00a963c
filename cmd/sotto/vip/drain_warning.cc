#include "cmd/sotto/vip/drain_warning.h"

#include <algorithm>
#include <ostream>

#include "cmd/sotto/commands/services/state_call.h"

namespace sotto::cli {
namespace {

bool HasPassingLocalInstance(Context& context, const std::string& service) {
  const auto local = CallStateRoute(context, api::kGetLocalServices);
  return local.ok() && std::ranges::any_of(local->data, [&](const api::LocalInstance& instance) {
           return instance.service == service && instance.status == "passing";
         });
}

}  // namespace

void WarnIfVipHasNoSuccessor(Context& context, const std::string& service) {
  const auto vips = CallStateRoute(context, api::kGetVips);
  if (!vips.ok()) return;
  const auto is_other = [&](const std::string& member) {
    return !member.empty() && member != vips->observer;
  };
  for (const api::VipStatus& vip : vips->data) {
    if (vip.service != service || is_other(vip.holder) ||
        std::ranges::any_of(vip.standbys, is_other) || HasPassingLocalInstance(context, service)) {
      continue;
    }
    context.err() << "warning: no other host is ready to take over " << vip.lock
                  << (vip.complete
                          ? ", so its addresses are down until the service passes here again.\n"
                          : ", but some members have not reported. Check `sotto lock ls`.\n");
    for (const std::string& fault : vip.faults) context.err() << "  " << fault << '\n';
  }
}

}  // namespace sotto::cli
