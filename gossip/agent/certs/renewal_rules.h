// The decisions of certificate renewal: when, with which dates, and whether to accept the result.
//
// No decision lets a wrong clock make a certificate worse. The start date does not depend on the
// clock, and a renewal never moves the expiry date back (decision 0029).
// Threads: pure functions; times are arguments.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_RENEWAL_RULES_H_
#define SOTTO_GOSSIP_AGENT_CERTS_RENEWAL_RULES_H_

#include <cstdint>

#include "absl/status/status.h"
#include "sotto/certificate.h"

namespace sotto {

struct ValidityPeriod {
  int64_t not_before_unix_s = 0;
  int64_t not_after_unix_s = 0;
};

// The dates of a certificate that `authority` signs now. `present` is null for a new host.
ValidityPeriod PlanValidity(const Certificate& authority, const Certificate* present,
                            int64_t now_unix_s);

// The admission time of a new host. It is later than the eviction of its name and than the last
// admission under that name, whatever the clock says. Pass 0 for either if there is none.
int64_t PlanAdmissionMs(int64_t evicted_until_ms, int64_t last_admitted_ms, int64_t now_unix_ms);

// Whether a member asks for a new certificate: `present` is due, or not valid yet.
bool NeedsRenewal(const Certificate& present, int64_t now_unix_s);

// Whether an issuer signs one: it is needed, and `authority` can sign a better one.
bool ShouldRenew(const Certificate& authority, const Certificate& present, int64_t now_unix_s);

// Whether a member replaces `present` with `offered`, which it has verified. `is_of_new_ca`: the
// signer succeeds that of `present`. OUT_OF_RANGE RENEWAL_REFUSED: `offered` is no better.
absl::Status CheckRenewal(const Certificate& present, const Certificate& offered, bool is_of_new_ca,
                          int64_t now_unix_s);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_RENEWAL_RULES_H_
