#include "gossip/agent/eviction/token_revocation.h"

#include <algorithm>
#include <memory>
#include <set>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "crypto/pki/admission_entries.h"
#include "gossip/agent/enroll/last_admission.h"
#include "sotto/coded_error.h"
#include "sotto/event.h"

namespace sotto {
namespace {

// The query is "NAME UNTIL_MS". The answers are "revoked TOKENS OMITTED NAME...", "failed CODE",
// "pending", "none" and "later CERTIFICATE". A sender counts an unknown answer as "pending".
constexpr char kRevoked[] = "revoked";
constexpr char kFailed[] = "failed";
constexpr char kRevocationPending[] = "pending";
constexpr char kNoIssuer[] = "none";
constexpr std::string_view kLaterPrefix = "later ";
// Leaves room in one datagram for the names of both nodes and a signature.
constexpr size_t kNamesBytesMax = 700;

std::string RevokedAnswer(const RevokedTokens& revoked) {
  std::string names;
  size_t omitted = revoked.admitted.size();
  for (const std::string& name : revoked.admitted) {
    if (names.size() + name.size() >= kNamesBytesMax) break;
    absl::StrAppend(&names, " ", name);
    --omitted;
  }
  return absl::StrCat(kRevoked, " ", revoked.tokens, " ", omitted, names);
}

void AddAnswer(const std::string& member, const std::string& answer, TokenRevocation* result) {
  const std::vector<std::string> words = absl::StrSplit(answer, ' ');
  uint32_t tokens = 0, omitted = 0;
  if (answer.empty()) {
    result->unsupported.push_back(member);
  } else if (words[0] == kFailed && words.size() == 2 && IsValidMemberName(words[1])) {
    result->failed[member] = words[1];
  } else if (words[0] == kRevoked && words.size() >= 3 && absl::SimpleAtoi(words[1], &tokens) &&
             absl::SimpleAtoi(words[2], &omitted)) {
    result->revoked_on.push_back(member);
    result->tokens += tokens;
    result->admitted_omitted += omitted;
    std::copy_if(words.begin() + 3, words.end(), std::back_inserter(result->admitted),
                 [](const std::string& name) { return IsValidMemberName(name); });
  } else if (answer != kNoIssuer) {
    result->pending.push_back(member);
  }
}

// Null if this node knows of no such host, or if the record says that the name was readmitted.
CertificateRef UncoveredAdmission(const AgentEnv& env, const std::string& state_dir,
                                  const std::string& name, int64_t until_ms) {
  const NameHistory history = HistoryOfName(env.Trust()->record(), name);
  if (history.has_successor && history.revoked_until_ms >= until_ms) return nullptr;
  const CertificateRef last = LastAdmissionHere(env, state_dir, name);
  return last != nullptr && AdmittedMs(*last) > until_ms ? last : nullptr;
}

int64_t LatestProvenMs(const TrustStore& trust, const std::string& name,
                       const AgentEnv::Answers& answers) {
  std::set<std::string_view> distinct;
  for (const auto& [member, answer] : answers) {
    if (!answer.starts_with(kLaterPrefix)) continue;
    distinct.insert(std::string_view(answer).substr(kLaterPrefix.size()));
  }
  int64_t latest_ms = 0;
  for (const std::string_view der : distinct) {
    const CertificateRef certificate = ProvenAdmission(trust, name, der);
    if (certificate != nullptr) latest_ms = std::max(latest_ms, AdmittedMs(*certificate));
  }
  return latest_ms;
}

}  // namespace

TokenRevocation AskTokenRevocation(AgentEnv& env, const std::string& name,
                                   std::chrono::milliseconds timeout) {
  const int64_t until_ms = env.Trust()->evictions().UntilMs(name);
  const std::string body = absl::StrCat(name, " ", until_ms);
  // If the query cannot be sent, every member counts as pending.
  const std::map<std::string, std::string> answers =
      env.AskAgents(kRevokeTokensTopic, body, {}, timeout)
          .value_or(std::map<std::string, std::string>());
  TokenRevocation result;
  const std::shared_ptr<const NodeView> view = env.View();
  for (const MemberInfo& member : view->members) {
    if (!IsLiving(member.state) || member.name == name) continue;
    const auto answer = answers.find(member.name);
    AddAnswer(member.name, answer == answers.end() ? kRevocationPending : answer->second, &result);
  }
  const std::set<std::string> admitted(result.admitted.begin(), result.admitted.end());
  result.admitted.assign(admitted.begin(), admitted.end());
  const int64_t latest_ms = LatestProvenMs(*env.Trust(), name, answers);
  if (latest_ms > until_ms) result.uncovered_ms = latest_ms;
  return result;
}

std::string AnswerTokenRevocation(AgentEnv& env, TokenDesk& desk, const std::string& body) {
  const std::pair<std::string, std::string> words = absl::StrSplit(body, ' ');
  const std::string& name = words.first;
  int64_t until_ms = 0;
  if (!absl::SimpleAtoi(words.second, &until_ms) || until_ms <= 0) return kRevocationPending;
  if (const CertificateRef later = UncoveredAdmission(env, desk.state_dir(), name, until_ms)) {
    return std::string(kLaterPrefix) + later->der();
  }
  if (!desk.MayHaveTokens()) return kNoIssuer;
  if (env.Trust()->evictions().UntilMs(name) < until_ms) return kRevocationPending;
  const absl::StatusOr<RevokedTokens> revoked = desk.RevokeTokensOf(name);
  if (!revoked.ok()) return absl::StrCat(kFailed, " ", ErrorCode(revoked.status()));
  if (revoked->tokens > 0 || !revoked->admitted.empty()) {
    env.Log({LogLevel::kInfo,
             "tokens_revoked",
             {{"member", name},
              {"tokens", absl::StrCat(revoked->tokens)},
              {"also_admitted", absl::StrJoin(revoked->admitted, ",")}}});
  }
  return RevokedAnswer(*revoked);
}

}  // namespace sotto
