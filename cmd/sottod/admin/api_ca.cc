#include "cmd/sottod/admin/api_ca.h"

#include <utility>

#include "cmd/sottod/admin/api_request.h"
#include "cmd/sottod/text.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"

namespace sotto {
namespace {

namespace json = boost::json;

constexpr size_t kLockOutMax = 256;

// In the order of the enums.
constexpr const char* kPhases[] = {"stable", "rotating", "retiring", "resetting", "rejoining"};
constexpr const char* kSteps[] = {"done",       "renewing",        "storing",
                                  "needs_key",  "earlier_release", "down",
                                  "locked_out", "must_rejoin"};

}  // namespace

absl::StatusOr<bool> ParseCaPrepareBody(std::string_view text) {
  SOTTO_ASSIGN_OR_RETURN(const json::object body, JsonBody(text, {"compromised"}));
  return JsonBool(body, "compromised", false);
}

absl::StatusOr<CaRotateOrder> ParseCaRotateBody(std::string_view text) {
  SOTTO_ASSIGN_OR_RETURN(const json::object body, JsonBody(text, {"fingerprint", "lock_out"}));
  CaRotateOrder order;
  if (const json::value* fingerprint = body.if_contains("fingerprint")) {
    if (!fingerprint->is_string()) return BadRequest("\"fingerprint\" must be a string");
    order.fingerprint = fingerprint->get_string().c_str();
  }
  SOTTO_ASSIGN_OR_RETURN(order.lock_out,
                         JsonTexts(body, "lock_out", kLockOutMax, kMemberNameBytesMax));
  for (const std::string& name : order.lock_out) {
    if (!IsValidMemberName(name)) return BadRequest("\"lock_out\" must contain member names");
  }
  return order;
}

std::string CaJson(const Observer& observer, const CaStatus& status) {
  json::array cas, hosts;
  for (const CaStatus::Ca& ca : status.cas) {
    cas.push_back(json::object{{"fingerprint", ca.fingerprint},
                               {"not_after", UtcSeconds(ca.not_after_unix_s)}});
  }
  for (const CaStatus::Host& host : status.hosts) {
    hosts.push_back(json::object{{"name", Text(host.name)},
                                 {"ca", NullIfEmpty(host.ca)},
                                 {"step", kSteps[static_cast<size_t>(host.step)]}});
  }
  json::object data{
      {"cluster", Text(status.cluster)}, {"phase", kPhases[static_cast<size_t>(status.phase)]},
      {"cas", std::move(cas)},           {"hosts", std::move(hosts)},
      {"has_key", status.has_key},       {"shared_store", status.has_shared_store},
      {"kek", status.has_kek},           {"problem", nullptr}};
  if (!status.problem.ok()) data["problem"] = ShortText(Describe(status.problem));
  return Serialize(Envelope("sotto.ca/1", observer, std::move(data)));
}

std::string CaRecoveryJson(const Observer& observer, const CaRecovery& recovery) {
  return Serialize(
      Envelope("sotto.ca_recovery/1", observer,
               json::object{{"fingerprint", recovery.fingerprint}, {"recovery", recovery.text}}));
}

}  // namespace sotto
