#include "gossip/agent/enroll/name_reuse.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "crypto/pki/authority.h"
#include "crypto/sha256.h"
#include "gossip/node/roster_minority.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

constexpr size_t kSuccessorBytes = 16;
// An ephemeral host gets its delay instead of kStartWithinS, but at least this long.
constexpr int64_t kStartWithinMinS = 60;

// The last admission of a name that the issuer knows.
struct LastHost {
  bool is_own = false;
  std::string key_hash;
  int64_t admitted_ms = 0;
};

LastHost LastHostOf(const NameFacts& facts) {
  CertificateRef newest = facts.last_issued;
  if (newest == nullptr ||
      (facts.in_use != nullptr && AdmittedMs(*facts.in_use) > AdmittedMs(*newest))) {
    newest = facts.in_use;
  }
  const std::optional<Invitations::Guest>& former = facts.grant.former;
  if (former && (newest == nullptr || former->admitted_ms > AdmittedMs(*newest))) {
    return {true, former->key_hash, former->admitted_ms};
  }
  if (newest == nullptr) return {};
  const std::string key_hash = KeyHashOf(newest->PublicKeyDer());
  const std::string& group = facts.grant.mark.group;
  const bool is_own =
      group.empty() ? former && former->key_hash == key_hash : GroupMarkOf(*newest).group == group;
  return {is_own, key_hash, AdmittedMs(*newest)};
}

absl::Status Taken(const std::string& message) {
  return CodedError(absl::StatusCode::kPermissionDenied, codes::kNameTaken, message);
}

absl::Status CheckIsGone(const NameFacts& facts, int64_t admitted_ms) {
  const std::string& name = facts.applicant.name;
  const int64_t ephemeral_s = facts.grant.mark.ephemeral_s;
  const bool is_listed =
      facts.state && facts.in_use != nullptr && AdmittedMs(*facts.in_use) >= admitted_ms;
  if (is_listed ? facts.state == MemberState::kDead : facts.is_awaited) {
    return Taken(absl::StrCat(
        "the member ", name, " is down but has not left. Run `sotto forget ", name,
        "` to free the name",
        ephemeral_s == 0
            ? ""
            : absl::StrCat(", or wait until it has been down for ", ephemeral_s, " s")));
  }
  if (facts.is_cut_off) {
    return CodedError(
        absl::StatusCode::kPermissionDenied, codes::kIssuerNotSynced,
        absl::StrCat("the issuer is isolated or in the minority, so it cannot tell whether a host "
                     "named ",
                     name, " is still running"));
  }
  const int64_t reserved_s =
      ephemeral_s == 0 ? kStartWithinS : std::clamp(ephemeral_s, kStartWithinMinS, kStartWithinS);
  int64_t ago_ms = facts.now_unix_ms - admitted_ms;
  // A clock was ahead. Every later admission of the name is dated after that one, too.
  if (ago_ms < -reserved_s * 1'000) ago_ms = facts.admitted_ago_ms.value_or(reserved_s * 1'000);
  const int64_t left_s = reserved_s - ago_ms / 1'000;
  if (is_listed || left_s <= 0) return absl::OkStatus();
  return Taken(absl::StrCat("another host has just joined as ", name,
                            ". If it does not start, the name is free again in ", left_s,
                            " s. `sotto forget` does not shorten this wait"));
}

}  // namespace

std::string KeyHashOf(std::string_view public_key_der) { return Sha256Bytes(public_key_der); }

bool MayBeCutOff(const NodeView& view, const std::map<std::string, int64_t>& delays_s) {
  if (!view.standing.isolated && !IsProtocolMinority(view)) return false;
  return std::ranges::any_of(view.members, [&](const MemberInfo& member) {
    const auto delay = delays_s.find(member.name);
    // An evicted member has no address.
    const bool has_gone = member.state == MemberState::kLeft ||
                          member.state == MemberState::kForgotten ||
                          member.claims->addresses.empty();
    return !member.is_self && !has_gone && (delay == delays_s.end() || delay->second == 0);
  });
}

absl::StatusOr<NameReuse> PlanNameReuse(const NameFacts& facts, const ClusterRecord& record) {
  const Invitations::Guest& applicant = facts.applicant;
  const LastHost last = LastHostOf(facts);
  const int64_t evicted_ms = record.evictions().UntilMs(applicant.name);
  // If the entry covers the last known host, its successor is a host that this issuer has not seen.
  const RecordEntry* entry = record.Find(kSupersededKind, applicant.name);
  const bool has_successor =
      entry != nullptr && entry->version >= std::max(last.admitted_ms, evicted_ms);
  if (has_successor && entry->value == applicant.key_hash.substr(0, kSuccessorBytes)) {
    return NameReuse{true, 0};
  }
  const int64_t admitted_ms = has_successor ? entry->version + 1 : last.admitted_ms;
  if (!last.is_own || (evicted_ms != 0 && evicted_ms >= admitted_ms)) return NameReuse{};
  if (!has_successor && last.key_hash == applicant.key_hash) return NameReuse{true, 0};
  if (absl::Status gone = CheckIsGone(facts, admitted_ms); !gone.ok()) return gone;
  return NameReuse{true, std::max(admitted_ms, facts.now_unix_ms)};
}

RecordEntry SupersededEntry(const Invitations::Guest& successor, int64_t until_ms) {
  return {std::string(kSupersededKind), successor.name, until_ms,
          successor.key_hash.substr(0, kSuccessorBytes)};
}

int64_t SupersededUntilMs(const ClusterRecord& record, std::string_view name) {
  const RecordEntry* entry = record.Find(kSupersededKind, name);
  return entry == nullptr ? 0 : entry->version;
}

}  // namespace sotto
