#include "gossip/server/api/leases/messages.h"

#include "gossip/server/api/describe_internal.h"

namespace sotto::api {

SOTTO_MESSAGE(AcquireLeaseRequest, "", SOTTO_FIELD(name),
              SOTTO_FIELD(ttl_s, kOmitIfEmpty,
                          {.minimum = 2, .maximum = 60, .complaint = "must be from 2 to 60"}),
              SOTTO_FIELD(wait_s, kOmitIfEmpty,
                          {.minimum = 0, .maximum = 60, .complaint = "must be from 0 to 60"}),
              SOTTO_FIELD(priority, kOmitIfEmpty,
                          {.minimum = 0, .maximum = 255, .complaint = "must be from 0 to 255"}));

SOTTO_MESSAGE(LeaseHandleRequest, "", SOTTO_FIELD(handle));

SOTTO_MESSAGE(GrantedLease, "granted_lease", SOTTO_FIELD(name), SOTTO_FIELD(token),
              SOTTO_FIELD(handle), SOTTO_FIELD(valid_s), SOTTO_FIELD(waiting_priority, kOptional));

SOTTO_MESSAGE(ReleasedLease, "", SOTTO_FIELD(name));

SOTTO_MESSAGE(LeaseVotersRequest, "", SOTTO_FIELD(voters, 0, {.bytes_max = 128}),
              SOTTO_FIELD(reset_token_floor, kOmitIfEmpty,
                          {.minimum = 0, .complaint = "must be a whole number"}),
              SOTTO_FIELD(gone, kOptional, {.bytes_max = 128, .items_max = 64}),
              SOTTO_FIELD(allow_ephemeral, kOmitIfEmpty), SOTTO_FIELD(strict, kOmitIfEmpty));

SOTTO_MESSAGE(LeaseVotersNamed, "", SOTTO_FIELD(voters), SOTTO_FIELD(wait_s),
              SOTTO_FIELD(changed, kOptional), SOTTO_FIELD(ephemeral, kOptional),
              SOTTO_FIELD(warnings, kOmitIfEmpty));

SOTTO_MESSAGE(LeaseVoter, "lease_voter", SOTTO_FIELD(name),
              SOTTO_FIELD(state, 0,
                          {.values = "voting waiting unreachable lost_state changing resetting "
                                     "disk_failed"}),
              SOTTO_FIELD(wait_s));

SOTTO_MESSAGE(HeldLease, "held_lease", SOTTO_FIELD(name), SOTTO_FIELD(member), SOTTO_FIELD(token),
              SOTTO_FIELD(ttl_s), SOTTO_FIELD(remaining_s), SOTTO_FIELD(confirmed),
              SOTTO_FIELD(age_s, kOptional), SOTTO_FIELD(restored, kOptional));

SOTTO_MESSAGE(LeaseOverview, "",
              SOTTO_FIELD(state, 0, {.values = "ok no_voters no_majority needs_reset"}),
              SOTTO_FIELD(voters), SOTTO_FIELD(leases), SOTTO_FIELD(awaited, kOmitIfEmpty),
              SOTTO_FIELD(granted_by, kOptional, {.values = "voters database"}),
              SOTTO_FIELD(problem, kOmitIfEmpty), SOTTO_FIELD(without_setting, kOmitIfEmpty));

SOTTO_MESSAGE(VipReport, "", SOTTO_FIELD(lock),
              SOTTO_FIELD(state, 0, {.values = "holder standby fault"}),
              SOTTO_FIELD(problem, kOptional, {.bytes_max = 256}),
              SOTTO_FIELD(service, kOptional, {.bytes_max = 128}), SOTTO_FIELD(process, kOptional),
              SOTTO_FIELD(prepared_for, kOptional, {.bytes_max = 16}),
              SOTTO_FIELD(ttl_s, kOmitIfEmpty,
                          {.minimum = 1, .maximum = 60, .complaint = "must be from 1 to 60"}),
              SOTTO_FIELD(addresses, kOmitIfEmpty, {.bytes_max = 45, .items_max = 64}),
              SOTTO_FIELD(devices, kOmitIfEmpty, {.bytes_max = 64, .items_max = 64}),
              SOTTO_FIELD(withheld, kOmitIfEmpty, {.bytes_max = 45, .items_max = 64}));

SOTTO_MESSAGE(VipConflict, "vip_conflict", SOTTO_FIELD(address), SOTTO_FIELD(reason),
              SOTTO_FIELD(may_probe));

SOTTO_MESSAGE(VipNotice, "", SOTTO_FIELD(shutdown, kNullIfEmpty), SOTTO_FIELD(can_grant),
              SOTTO_FIELD(has_successor), SOTTO_FIELD(round_trip_s, kOptional),
              SOTTO_FIELD(conflict, kOmitIfEmpty), SOTTO_FIELD(conflicts, kOmitIfEmpty));

SOTTO_MESSAGE(VipsRequest, "", SOTTO_FIELD(all, kOmitIfEmpty));

SOTTO_MESSAGE(VipStatus, "vip_status", SOTTO_FIELD(lock), SOTTO_FIELD(service, kNullIfEmpty),
              SOTTO_FIELD(holder, kNullIfEmpty), SOTTO_FIELD(standbys), SOTTO_FIELD(faults),
              SOTTO_FIELD(complete), SOTTO_FIELD(addresses, kOptional));

}  // namespace sotto::api
