// The admin API's routes for leases. They wait for the voters without occupying a thread, so slow
// commands cannot delay a renewal. The daemon keeps nothing about a client's lease: the handle has
// all of it, which lets the lease survive a restart of the daemon.
//
// Threads: any. Errors: the statuses of sotto/leases.h, and API_BAD_REQUEST.
#ifndef SOTTO_GOSSIP_SERVER_LEASES_LEASE_ROUTES_H_
#define SOTTO_GOSSIP_SERVER_LEASES_LEASE_ROUTES_H_

#include <functional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "gossip/protocol/lease/values.h"
#include "gossip/server/api/request_parser.h"

namespace sotto {

class LeaseDriver;
class VipMonitor;

struct LeaseClient {
  lease::User user;
  VipMonitor* vips = nullptr;  // set for an application, which must yield to `sotto vip`
};

bool IsLeaseRoute(const api::Route* route);

// Whether a majority of the voters can store a new grant, as this node last heard from them.
// Renewals need no write, so they can succeed while this is false. The voter `without` is ignored.
bool CanGrantLease(const LeaseDriver& leases, std::string_view without = {});

// Gets the response's JSON text, and the grant if the response has one. It is called at most once,
// on any thread, and must not block.
using LeaseAnswer = std::function<void(const absl::StatusOr<std::string>&, const lease::Grant&)>;

void AnswerLeaseRequest(LeaseDriver& leases, const api::Target& target, std::string_view body,
                        const LeaseClient& client, const LeaseAnswer& answer);

// Checks a grant after its wait, during which a `sotto vip` may have become ready. It releases the
// lease after an error, and also if the client has closed its Unix socket. Otherwise the other
// hosts would skip a scheduled job that nobody runs.
absl::Status ConfirmGrant(LeaseDriver& leases, const LeaseClient& client, int socket,
                          const lease::Grant& grant);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_LEASES_LEASE_ROUTES_H_
