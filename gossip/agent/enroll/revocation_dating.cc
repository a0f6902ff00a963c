#include "gossip/agent/enroll/revocation_dating.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <limits>
#include <map>
#include <set>
#include <vector>

#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/certs/issuer_list.h"
#include "gossip/agent/enroll/group_tokens.h"
#include "gossip/agent/enroll/last_admission.pb.h"
#include "gossip/agent/enroll/replacement.h"
#include "gossip/base/status_macros.h"

namespace sotto {
namespace {

constexpr std::chrono::milliseconds kIssuersAnswerWithin{2'000};
constexpr int kTokensPerQueryMax = 40;  // so that the query and its answer each fit one datagram

void MoveAfter(int64_t admitted_ms, int64_t* revoked_ms) {
  if (admitted_ms >= *revoked_ms && admitted_ms < std::numeric_limits<int64_t>::max()) {
    *revoked_ms = admitted_ms + 1;
  }
}

// Excludes a host that merely has the name of a former issuer.
std::vector<std::string> OtherLiveIssuers(const AgentEnv& env) {
  std::set<std::string> issuers;
  for (const IssuerEntry& issuer : PossibleIssuers(env.Trust()->record())) {
    if (env.AdmittedMsOf(issuer.name) == issuer.admitted_ms) issuers.insert(issuer.name);
  }
  return NamesOfLive(*env.View(), [&](const MemberInfo& member) {
    return !member.is_self && issuers.contains(member.name);
  });
}

// Moves each of `times` after the admissions that the other issuers report for its token.
absl::Status AskOtherIssuers(AgentEnv& env, std::map<std::string, int64_t>* times) {
  const std::vector<std::string> issuers = OtherLiveIssuers(env);
  if (issuers.empty()) return absl::OkStatus();
  for (auto next = times->begin(); next != times->end();) {
    invite::TokenAdmissionsQuery query;
    for (; next != times->end() && query.ids_size() < kTokensPerQueryMax; ++next) {
      query.add_ids(next->first);
    }
    SOTTO_ASSIGN_OR_RETURN(const AgentEnv::Answers answers,
                           env.AskAgents(kTokenAdmissionsTopic, query.SerializeAsString(), issuers,
                                         kIssuersAnswerWithin));
    // A stop ends the query before the answers arrive.
    if (!env.Sleep({})) return absl::CancelledError("the agent is stopping");
    for (const auto& [member, bytes] : answers) {
      invite::TokenAdmissionsAnswer answer;
      if (!std::ranges::binary_search(issuers, member) || !answer.ParseFromString(bytes) ||
          answer.last_admitted_unix_ms_size() != query.ids_size()) {
        continue;
      }
      for (int i = 0; i < query.ids_size(); ++i) {
        MoveAfter(answer.last_admitted_unix_ms(i), &times->at(query.ids(i)));
      }
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status DateRevocations(AgentEnv& env, const std::string& state_dir,
                             Invitations& invitations) {
  std::map<std::string, int64_t> times = ProvisionalRevocationTimes(env.Trust()->record());
  if (times.empty()) return absl::OkStatus();
  SOTTO_ASSIGN_OR_RETURN(const Issuer issuer, Issuer::Require(state_dir, env.Tls().ca_pem));
  SOTTO_RETURN_IF_ERROR(AskOtherIssuers(env, &times));
  SOTTO_ASSIGN_OR_RETURN(auto copies, invitations.GroupCopies());
  for (auto& [id, unix_ms] : times) MoveAfter(copies[id].last_admitted_ms, &unix_ms);
  SOTTO_ASSIGN_OR_RETURN(const std::string lines, FinalRevocations(*env.Trust(), issuer, times));
  return lines.empty() ? absl::OkStatus() : PublishLines(env, lines);
}

std::string AnswerTokenAdmissions(Invitations& invitations, const std::string& body) {
  invite::TokenAdmissionsQuery query;
  if (!query.ParseFromString(body) || query.ids_size() > kTokensPerQueryMax) return {};
  auto copies = invitations.GroupCopies();
  if (!copies.ok()) return {};
  invite::TokenAdmissionsAnswer answer;
  for (const std::string& id : query.ids()) {
    answer.add_last_admitted_unix_ms((*copies)[id].last_admitted_ms);
  }
  return answer.SerializeAsString();
}

}  // namespace sotto
