#include "cmd/api/client/older_daemons.h"

#include <algorithm>

#include "absl/strings/match.h"
#include "absl/strings/str_join.h"
#include "absl/time/time.h"
#include "crypto/pki/validity.h"
#include "gossip/base/coded_error.h"

namespace sotto::api {
namespace {

// 0 if the text is not a time.
int64_t UnixSecondsOf(const std::string& utc) {
  absl::Time time;
  return absl::ParseTime(absl::RFC3339_full, utc, &time, nullptr) ? absl::ToUnixSeconds(time) : 0;
}

}  // namespace

bool IsReady(const Status& status) {
  if (status.ready.has_value()) return *status.ready;
  const Standing& standing = status.standing;
  if (!standing.announced || standing.leaving || standing.left || standing.name_conflict) {
    return false;
  }
  return std::ranges::none_of(status.notes, [&](const Note& note) {
    return note.code == codes::kLockedOut || note.code == codes::kEvicted ||
           note.code == codes::kNodeUnresponsive ||
           (note.code == codes::kIssuerPending && IsAboutSelf(status, note)) ||
           (note.code == codes::kContactsUnreached && status.members.alive <= 1);
  });
}

std::vector<Finding> FindingsIn(const Status& status, const std::vector<Member>& members) {
  if (status.findings) return *status.findings;
  std::vector<Finding> findings;
  for (const Note& note : status.notes) {
    findings.push_back({note.code, note.level, note.text, note.members, /*local=*/true});
    if (note.level != "note") findings.back().command = "sotto explain " + note.code;
  }
  Strings dead;
  for (const Member& member : members) {
    if (member.state == "dead") dead.push_back(member.name);
  }
  if (dead.empty()) return findings;
  findings.push_back({codes::kMemberDead, "yellow", "dead: " + absl::StrJoin(dead, ", "), dead});
  findings.back().command = "sotto members --all";
  return findings;
}

bool IsAboutSelf(const Status& status, const Note& note) {
  // `ready` and `members` were added in the same release.
  if (status.ready.has_value()) return std::ranges::count(note.members, status.node) > 0;
  return note.text.starts_with(note.code == codes::kCertExpiresSoon ? "the node's certificate "
                                                                    : status.node + " ");
}

std::string ExpiryOf(const Certificate& certificate) {
  if (!certificate.expiry.empty()) return certificate.expiry;
  const ValidityItem item{
      .kind = certificate.use == "crl" ? ValidityKind::kList : ValidityKind::kNode,
      .not_before_unix_s = UnixSecondsOf(certificate.not_before),
      .not_after_unix_s = UnixSecondsOf(certificate.not_after)};
  return std::string(ToString(JudgeExpiry(item, item.not_after_unix_s - certificate.valid_s)));
}

bool IsUnknownOption(const absl::Status& error) {
  return ErrorCode(error) == codes::kApiBadRequest &&
         (absl::StartsWith(error.message(), "unknown JSON field") ||
          absl::StartsWith(error.message(), "unknown query parameter"));
}

absl::Status ExplainOldDaemon(const absl::Status& status) {
  const auto without = [](const std::string& feature) {
    return CodedError(absl::StatusCode::kUnimplemented, codes::kDaemonTooOld,
                      "the running sottod is an older release without " + feature);
  };
  if (IsUnknownOption(status)) return without("this option: " + std::string(status.message()));
  return ErrorCode(status) == codes::kApiUnknownCall ? without("this feature") : status;
}

}  // namespace sotto::api
