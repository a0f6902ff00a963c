#include "gossip/agent/certs/renewal_rules.h"

#include <algorithm>

#include "crypto/pki/limited_groups.h"
#include "crypto/pki/validity.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

// A new CA signs each eviction again, one millisecond later. That must not reach the next host.
constexpr int64_t kAdmissionGapMs = 1'000;

bool IsBetter(const ValidityPeriod& next, const Certificate& present, int64_t now_unix_s) {
  if (now_unix_s < next.not_before_unix_s || now_unix_s >= next.not_after_unix_s) return false;
  return next.not_after_unix_s > present.not_after_unix_s() ||
         now_unix_s < present.not_before_unix_s();
}

}  // namespace

ValidityPeriod PlanValidity(const Certificate& authority, const Certificate* present,
                            int64_t now_unix_s) {
  int64_t end = std::max(now_unix_s, authority.not_before_unix_s()) + kMemberValidS;
  if (present != nullptr) end = std::max(end, present->not_after_unix_s());
  return {authority.not_before_unix_s(), std::min(end, authority.not_after_unix_s())};
}

int64_t PlanAdmissionMs(int64_t evicted_until_ms, int64_t last_admitted_ms, int64_t now_unix_ms) {
  return std::max(now_unix_ms, std::max(evicted_until_ms, last_admitted_ms) + kAdmissionGapMs);
}

bool NeedsRenewal(const Certificate& present, int64_t now_unix_s) {
  return now_unix_s >= RenewalDueAt(present) || now_unix_s < present.not_before_unix_s();
}

bool ShouldRenew(const Certificate& authority, const Certificate& present, int64_t now_unix_s) {
  return NeedsRenewal(present, now_unix_s) &&
         IsBetter(PlanValidity(authority, &present, now_unix_s), present, now_unix_s);
}

absl::Status CheckRenewal(const Certificate& present, const Certificate& offered, bool is_of_new_ca,
                          int64_t now_unix_s) {
  const ValidityPeriod next{offered.not_before_unix_s(), offered.not_after_unix_s()};
  const bool adds_mark =
      MemberGroupOf(offered).requires_rule && !MemberGroupOf(present).requires_rule;
  if (is_of_new_ca || adds_mark || IsBetter(next, present, now_unix_s)) return absl::OkStatus();
  return CodedError(absl::StatusCode::kOutOfRange, codes::kRenewalRefused,
                    "the new certificate expires no later than the current one");
}

}  // namespace sotto
