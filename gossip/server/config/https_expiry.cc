#include "gossip/server/config/https_expiry.h"

#include "absl/strings/str_format.h"
#include "absl/time/civil_time.h"
#include "crypto/pki/validity.h"
#include "gossip/agent/findings/certificates.h"

namespace sotto {

std::optional<HealthNote> HttpsExpiryNote(const std::string& path, const WebTlsDates& dates,
                                          int64_t now_unix_s) {
  ValidityItem item;
  item.not_before_unix_s = dates.not_before_unix_s;
  item.not_after_unix_s = dates.not_after_unix_s;
  item.is_outside = true;
  const Expiry expiry = JudgeExpiry(item, now_unix_s);
  if (expiry == Expiry::kOk) return std::nullopt;
  const absl::CivilSecond end = absl::CivilSecond(1970) + dates.not_after_unix_s;
  return (expiry == Expiry::kSoon ? findings::kHttpsCertExpires : findings::kHttpsCertExpired)
      .Note(path, absl::StrFormat("%d-%02d-%02d %02d:%02d UTC", end.year(), end.month(), end.day(),
                                  end.hour(), end.minute()));
}

}  // namespace sotto
