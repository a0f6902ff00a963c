#include "tests/sim/agent_commands.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "cmd/agent/enroll/invite.pb.h"
#include "gossip/base/coded_error.h"
#include "tests/sim/agent_checks.h"
#include "tests/sim/agent_process.h"
#include "tests/sim/rotation_actions.h"

namespace sotto::rotation_sim {
namespace {

// Runs `command`, which returns a StatusOr, and adds its start and its result to the history.
template <typename Command>
auto RunOn(Cluster& cluster, Host& host, const std::string& kind, const std::string& details,
           const Command& command) {
  decltype(command(AgentOf(host))) result =
      CodedError(absl::StatusCode::kUnavailable, "NODE_NOT_READY", "no answer");
  if (!host.node) return result;
  cluster.world.Note(kind, absl::StrCat(details, " on ", host.name));
  SimAgent& agent = AgentOf(host);
  agent.Run([&] { result = command(agent); });
  cluster.world.Note(absl::StrCat(kind, ":", result.ok() ? "ok" : ErrorCode(result.status())),
                     details);
  return result;
}

absl::StatusOr<invite::JoinAnswer> Request(Cluster& cluster, Host& issuer, const Token& token,
                                           const std::string& name, size_t key) {
  invite::JoinRequest request;
  request.set_version(kEnrollVersion);
  request.set_secret(std::string(token.value.secret.begin(), token.value.secret.end()));
  request.set_name(name);
  request.set_certificate_request(CertificateRequest(key));
  const std::string id = TokenIdOf(token.value);
  auto answer =
      RunOn(cluster, issuer, "join", absl::StrCat(name, " with ", id), [&](SimAgent& agent) {
        // As the TLS handshake does, this makes the issuer copy a new group token.
        if (token.value.is_for_group) agent.admissions.HostKey(id).IgnoreError();
        return agent.admissions.Answer(request, kSession);
      });
  if (answer.ok()) CheckAdmission(cluster, issuer, token, name);
  // The operator switches off a host whose certificate the request may have revoked.
  for (Host& former : cluster.world.hosts) {
    if (former.name != name || !former.is_honest()) continue;
    if (answer.ok() || !issuer.node || issuer.node->Refuses(former) ||
        ErrorCode(answer.status()) == "NODE_NOT_READY")
      Remove(cluster.world, former);
  }
  return answer;
}

}  // namespace

Token* Invite(Cluster& cluster, Host& issuer, const InviteParams& params) {
  const auto value = RunOn(cluster, issuer, "invite", params.group + params.name,
                           [&](SimAgent& agent) { return agent.tokens.Create(params); });
  if (!value.ok()) return nullptr;
  cluster.world.Note("token", TokenIdOf(*value));
  Token& token = cluster.tokens.emplace_back(Token{*value, params, &issuer});
  for (const Host& host : cluster.world.hosts) {
    if (host.name == params.name && !host.is_evicted) cluster.Of(host).tokens.push_back(&token);
  }
  return &token;
}

void Revoke(Cluster& cluster, Host& issuer, Token& token) {
  const std::string id = TokenIdOf(token.value);
  const auto unconfirmed = RunOn(cluster, issuer, "revoke", id,
                                 [&](SimAgent& agent) { return agent.tokens.Revoke(id); });
  if (!unconfirmed.ok()) return;
  token.record_at_revocation = issuer.node->record().Text();
  for (size_t i = 0; i < Cluster::kIssuers; ++i) {
    const Host& other = cluster.world.hosts[i];
    if (!other.is_evicted && std::ranges::count(*unconfirmed, other.name) == 0)
      token.revoked_on[i] = other.state_losses;
  }
}

Host* JoinAs(Cluster& cluster, Host& issuer, Token& token, const std::string& name) {
  const size_t key = ++cluster.keys_used;
  const auto answer = Request(cluster, issuer, token, name, key);
  if (!answer.ok()) return nullptr;
  // The model has no name conflicts.
  for (const Host& former : cluster.world.hosts) {
    if (former.name == name && !issuer.node->Refuses(former)) return nullptr;
  }
  Host& host =
      cluster.Add(answer->certificate(), Certificate::FromPem(answer->certificate()).value(),
                  issuer.node->ring().sealing(), answer->evicted());
  host.side = issuer.side;
  Identity& identity = cluster.Of(host);
  identity.seeds.assign(answer->contacts().begin(), answer->contacts().end());
  identity.key = key;
  identity.admitted_by[issuer.index] = issuer.state_losses;
  identity.tokens = {&token};
  StartHost(cluster.world, host);
  return &host;
}

std::string TryToken(Cluster& cluster, Host& issuer, const Token& token, const std::string& name,
                     size_t key) {
  const auto answer = Request(cluster, issuer, token, name, key);
  return answer.ok() ? "admitted" : ErrorCode(answer.status());
}

void EvictThrough(Cluster& cluster, Host& issuer, Host& victim) {
  RunOn(cluster, issuer, "evict", victim.name, [&](SimAgent& agent) {
    for (Host& host : cluster.world.hosts) {
      if (host.name != victim.name || host.is_evicted) continue;
      host.is_evicted = true;
      cluster.Of(host).evicted_ms = cluster.world.now_ms;
    }
    return agent.evictor.Evict({.name = victim.name, .rekey = true});
  }).IgnoreError();
}

void ForgetThrough(Cluster& cluster, Host& host, const Host& absent) {
  RunOn(cluster, host, "forget", absent.name, [&](SimAgent& agent) {
    cluster.Release(absent);
    absl::StatusOr<bool> result = agent.evictor.ForgetEverywhere(absent.name);
    agent.Wake(&agent.hosts);
    return result;
  }).IgnoreError();
}

}  // namespace sotto::rotation_sim
