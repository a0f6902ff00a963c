#include "gossip/server/leases/lease_routes.h"

#include <poll.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "crypto/hkdf.h"
#include "gossip/agent/cost/request_cost.h"
#include "gossip/agent/cost/voter_cost.h"
#include "gossip/agent/findings/costs.h"
#include "gossip/agent/lease/boot_clock.h"
#include "gossip/base/clock.h"
#include "gossip/base/crc32.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/text.h"
#include "gossip/lease/lease_driver.h"
#include "gossip/lease/lease_text.h"
#include "gossip/server/admin/json_parts.h"
#include "gossip/server/leases/vip_monitor.h"
#include "gossip/server/services/service_file.h"
#include "sotto/secret_bytes.h"

namespace sotto {
namespace {

struct LeaseCall {
  LeaseDriver& leases;
  const std::string& self;
  const api::Target& target;
  std::string_view body;
  const LeaseAnswer& answer;
  const LeaseClient& client;

  template <typename R>
  absl::StatusOr<typename R::Request> Parse(const R& route) const {
    if (route.HasBody()) SOTTO_RETURN_IF_ERROR(api::CheckParameterNames(target));
    typename R::Request request;
    SOTTO_RETURN_IF_ERROR(api::ParseRequest(target, body, &request));
    return request;
  }

  // `convert` makes the response's data from a successful result.
  template <typename R, typename Convert>
  LeaseDriver::Done Reply(const R& route, const Convert& convert) const {
    return [&route, convert, node = self, done = answer](const absl::Status& status,
                                                         const lease::Result& result) {
      if (!status.ok()) return done(status, {});
      done(Respond(route, {node, UnixMillis()}, convert(result)), result.grant);
    };
  }
};

// Changes at each boot of the host, when the clock of the deadlines starts again.
uint64_t KernelBootNumber() {
  static const uint32_t number = Crc32(ReadHostBoot().id);
  return number;
}

// Voters trust the token in a renewal, so a client must not be able to make up a handle. Each node
// has its own key, because the deadline is on its own clock. Returns "" if OpenSSL fails.
std::string HandleOf(const lease::Grant& grant, const std::string& key,
                     uint64_t boot = KernelBootNumber()) {
  const uint64_t epoch_or_acquired_ms =
      grant.is_from_database() ? static_cast<uint64_t>(grant.acquired_ms) : grant.rank.epoch;
  const std::string text = absl::StrCat(
      grant.name, ":", grant.holder, ":", grant.token, ":", grant.ttl.millis(), ":",
      grant.rank.generation, ":", epoch_or_acquired_ms, ":", grant.deadline.nanos(), ":", boot);
  const std::vector<uint8_t> secret(key.begin(), key.end());
  const std::vector<uint8_t> info(text.begin(), text.end());
  std::array<uint8_t, 16> tag{};
  if (!HkdfSha256(secret, {}, info, tag).ok()) return "";
  return absl::StrCat(text, ":", Hex(tag));
}

// Compares in constant time.
bool IsSameHandle(const std::string& a, const std::string& b) {
  return a.size() == b.size() && SecretBytes(std::vector<uint8_t>(a.begin(), a.end())) ==
                                     SecretBytes(std::vector<uint8_t>(b.begin(), b.end()));
}

absl::StatusOr<lease::Grant> GrantOf(const std::string& handle, const std::string& key) {
  const std::vector<std::string> parts = absl::StrSplit(handle, ':');
  std::array<uint64_t, 7> numbers{};
  bool is_valid = parts.size() == numbers.size() + 2;  // with the name and the tag
  for (size_t i = 0; is_valid && i < numbers.size(); ++i) {
    is_valid = absl::SimpleAtoi(parts[i + 1], &numbers[i]);
  }
  lease::Grant grant{.name = parts[0],
                     .holder = numbers[0],
                     .token = numbers[1],
                     .ttl = Duration::Millis(static_cast<uint32_t>(numbers[2])),
                     .rank = {numbers[3], numbers[4]},
                     .deadline = Instant::FromNanos(static_cast<int64_t>(numbers[5]))};
  if (grant.is_from_database()) {
    grant.acquired_ms = static_cast<int64_t>(std::exchange(grant.rank.epoch, 0));
  }
  if (!is_valid || !IsSameHandle(HandleOf(grant, key, numbers[6]), handle)) {
    return api::BadRequest("\"handle\" is not a lease handle of this node");
  }
  // The handle is from before a reboot. The second test helps where the boot ID is hidden.
  if (numbers[6] != KernelBootNumber() || grant.deadline > BootNow() + grant.ttl) {
    grant.deadline = Instant();
  }
  return grant;
}

// The client sent its request before now, so its own deadline cannot be later than the real one.
// A holder must not yield to a waiter while the voters cannot grant the lease.
LeaseDriver::Done ReplyWithLease(const LeaseCall& call) {
  return call.Reply(api::kPostLeaseAcquire,
                    [key = call.leases.handle_key(), can_grant = CanGrantLease(call.leases),
                     received = BootNow()](const lease::Result& result) {
                      const lease::Grant& grant = result.grant;
                      return api::GrantedLease{grant.name, grant.token, HandleOf(grant, key),
                                               Seconds(grant.deadline - received),
                                               can_grant ? result.waiting_priority : 0};
                    });
}

api::LeaseOverview OverviewOf(const lease::Result& result) {
  constexpr const char* kStates[] = {"ok", "no_voters", "no_majority", "needs_reset"};
  const VotersState state = result.is_cut_off
                                ? VotersState::kNoMajority
                                : VotersStateOf(result.list, result.voters, result.had_voters);
  api::LeaseOverview overview{kStates[static_cast<size_t>(state)]};
  for (const lease::VoterStatus& voter : result.voters) {
    const bool is_waiting = voter.code == lease::ReplyCode::kWaiting;
    overview.voters.push_back(
        {voter.name, std::string(VoterStateOf(voter.code)), is_waiting ? Seconds(voter.wait) : 0});
  }
  for (const lease::HeldLease& held : result.leases) {
    overview.leases.push_back({held.name, held.member, held.token, Seconds(held.ttl),
                               Seconds(held.remaining), held.votes >= result.list.majority(),
                               static_cast<uint64_t>(held.age.seconds()), held.is_restored});
  }
  overview.awaited = result.is_awaited;
  if (result.is_from_database) {
    overview.state = result.problem.empty() ? "ok" : "no_majority";
    overview.granted_by = "database";
    overview.problem = result.problem;
    overview.without_setting = result.without_setting;
  }
  return overview;
}

absl::Status CheckClientMayHold(const LeaseClient& client, const std::string& lock) {
  return client.vips == nullptr ? absl::OkStatus() : client.vips->CheckApplicationMayHold(lock);
}

void BeginVoterChange(const LeaseCall& call, const api::LeaseVotersRequest& request) {
  const auto warnings = std::make_shared<std::vector<HealthNote>>();
  const auto reply = call.Reply(api::kPostLeaseVoters, [warnings](const lease::Result& result) {
    if (!result.problem.empty()) {
      warnings->push_back(findings::kLockDatabaseNotChecked.Note(result.problem));
    }
    return api::LeaseVotersNamed{result.list.Names(), Seconds(result.wait), result.is_changed,
                                 result.is_ephemeral, ToApiWarnings(*warnings)};
  });
  const auto change = [&leases = call.leases, request, warnings,
                       reply](const lease::VoterList& current) {
    *warnings = CostOfVoterList(current.Names(), request.voters);
    const absl::Status allowed = CheckCost(*warnings, request.strict);
    if (!allowed.ok()) return reply(allowed, {});
    leases.ChangeVoters(
        {request.voters, request.reset_token_floor, request.gone, request.allow_ephemeral}, reply);
  };
  const lease::VoterList list = call.leases.health().list;
  if (list.exists() || !request.strict) return change(list);
  // A node that has just joined must fetch the list first.
  call.leases.ListLeases(
      [change](const absl::Status&, const lease::Result& result) { change(result.list); });
}

absl::Status BeginLeaseCall(const LeaseCall& call) {
  const api::Route* const route = call.target.route;
  if (route == &api::kGetLeases) {
    SOTTO_RETURN_IF_ERROR(call.Parse(api::kGetLeases).status());
    call.leases.ListLeases(call.Reply(api::kGetLeases, OverviewOf));
  } else if (route == &api::kPostLeaseAcquire) {
    SOTTO_ASSIGN_OR_RETURN(const auto request, call.Parse(api::kPostLeaseAcquire));
    SOTTO_RETURN_IF_ERROR(CheckClientMayHold(call.client, request.name));
    const Duration ttl =
        request.ttl_s ? api::LeaseDuration(*request.ttl_s) : Duration(kDefaultLeaseTtl);
    // The waiter may reach other voters than the holder. Before its first request, it knows none.
    const bool can_win = CanGrantLease(call.leases) || call.leases.health().voters.empty();
    call.leases.Acquire(request.name, ttl, api::LeaseDuration(request.wait_s.value_or(0)),
                        can_win ? static_cast<uint32_t>(request.priority.value_or(0)) : 0,
                        ReplyWithLease(call), call.client.user);
  } else if (route == &api::kPostLeaseVoters) {
    SOTTO_ASSIGN_OR_RETURN(const auto request, call.Parse(api::kPostLeaseVoters));
    BeginVoterChange(call, request);
  } else {
    SOTTO_ASSIGN_OR_RETURN(const auto request, call.Parse(api::kPostLeaseRenew));
    SOTTO_ASSIGN_OR_RETURN(lease::Grant grant, GrantOf(request.handle, call.leases.handle_key()));
    if (route == &api::kPostLeaseRenew) {
      SOTTO_RETURN_IF_ERROR(CheckClientMayHold(call.client, grant.name));
      grant.user = call.client.user;
      call.leases.Renew(grant, ReplyWithLease(call));
    } else {
      call.leases.Release(grant, call.Reply(api::kPostLeaseRelease, [grant](const auto&) {
        return api::ReleasedLease{grant.name};
      }));
    }
  }
  return absl::OkStatus();
}

}  // namespace

bool IsLeaseRoute(const api::Route* route) {
  return route != nullptr && route->path.starts_with(api::kGetLeases.path);
}

bool CanGrantLease(const LeaseDriver& leases, std::string_view without) {
  const LeaseDriver::Health health = leases.health();
  const auto working = std::ranges::count_if(health.voters, [without](const auto& voter) {
    return voter.name != without &&
           (voter.code == lease::ReplyCode::kYes || voter.code == lease::ReplyCode::kWaiting);
  });
  return static_cast<size_t>(working) >= health.list.majority();
}

absl::Status ConfirmGrant(LeaseDriver& leases, const LeaseClient& client, int socket,
                          const lease::Grant& grant) {
  absl::Status status = CheckClientMayHold(client, grant.name);
  pollfd connection{socket, 0, 0};
  const bool is_abandoned = poll(&connection, 1, 0) == 1 && (connection.revents & POLLHUP) != 0;
  if (!status.ok() || is_abandoned) {
    leases.Release(grant, [](const absl::Status&, const lease::Result&) {});
  }
  return status;
}

void AnswerLeaseRequest(LeaseDriver& leases, const api::Target& target, std::string_view body,
                        const LeaseClient& client, const LeaseAnswer& answer) {
  const absl::Status status = BeginLeaseCall({leases, leases.name(), target, body, answer, client});
  if (!status.ok()) answer(status, {});
}

}  // namespace sotto
