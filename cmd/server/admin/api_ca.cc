#include "cmd/server/admin/api_ca.h"

#include "cmd/server/text.h"
#include "gossip/base/coded_error.h"

namespace sotto {
namespace {

// In the order of the enums.
constexpr const char* kPhases[] = {"stable", "rotating", "retiring", "resetting", "rejoining"};
constexpr const char* kSteps[] = {"done",       "renewing",        "storing",
                                  "needs_key",  "earlier_release", "down",
                                  "locked_out", "must_rejoin"};

}  // namespace

std::string CaJson(const Observer& observer, const CaStatus& status) {
  api::CaStatus out{.cluster = status.cluster,
                    .phase = kPhases[static_cast<size_t>(status.phase)],
                    .has_key = status.has_key,
                    .shared_store = status.has_shared_store,
                    .kek = status.has_kek};
  for (const CaStatus::Ca& ca : status.cas)
    out.cas.push_back({ca.fingerprint, UtcSeconds(ca.not_after_unix_s)});
  for (const CaStatus::Host& host : status.hosts) {
    out.hosts.push_back({host.name, host.ca, kSteps[static_cast<size_t>(host.step)]});
  }
  if (!status.problem.ok()) out.problem = Shorten(Describe(status.problem));
  return Respond(api::kGetCa, observer, out);
}

}  // namespace sotto
