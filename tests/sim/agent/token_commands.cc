#include "tests/sim/agent/token_commands.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "crypto/pki/certificate_request.h"
#include "gossip/agent/enroll/invite.pb.h"
#include "sotto/coded_error.h"
#include "tests/sim/agent/actions.h"
#include "tests/sim/agent/host_checks.h"
#include "tests/sim/agent/node.h"

namespace sotto::agent_sim {
namespace {

struct JoinKey {
  std::string key_pem, request;
};

// Keys are slow to create, so all runs share these.
const JoinKey& JoinKeyAt(size_t index) {
  static std::map<size_t, JoinKey> keys;
  JoinKey& key = keys[index];
  if (!key.request.empty()) return key;
  WithOwnRandom(index + 1, [&] {
    key.key_pem = CreatePrivateKey(SigningKeyKind::kP256).value();
    key.request = CreateCertificateRequest(key.key_pem, kSession).value();
  });
  return key;
}

// Runs `command`, which returns a StatusOr, and adds its start and its result to the history.
template <typename Command>
auto RunOn(World& world, Host& host, const std::string& kind, const std::string& details,
           const Command& command) {
  decltype(command(AgentOf(host))) result =
      CodedError(absl::StatusCode::kUnavailable, "NODE_NOT_READY", "no answer");
  if (!host.node) return result;
  world.Note(kind, absl::StrCat(details, " on ", host.name));
  AgentParts& agent = AgentOf(host);
  host.node->Run([&] { result = command(agent); });
  if (!host.node) result = CodedError(absl::StatusCode::kUnavailable, "NODE_NOT_READY", "ended");
  world.Note(absl::StrCat(kind, ":", result.ok() ? "ok" : ErrorCode(result.status())), details);
  return result;
}

absl::StatusOr<invite::JoinAnswer> Request(World& world, Host& issuer, const Token& token,
                                           const std::string& name, size_t key) {
  for (Host& former : world.hosts) former.may_be_replaced |= former.name == name;
  invite::JoinRequest request;
  request.set_version(kEnrollVersion);
  request.set_takes_withheld_key(true);
  request.set_secret(std::string(token.value.secret.begin(), token.value.secret.end()));
  request.set_name(name);
  request.set_certificate_request(CertificateRequest(key));
  const std::string id = TokenIdOf(token.value);
  auto answer =
      RunOn(world, issuer, "join", absl::StrCat(name, " with ", id), [&](AgentParts& agent) {
        // As the TLS handshake does, this makes the issuer copy a new group token.
        if (token.value.is_for_group) agent.admissions->HostKey(id).IgnoreError();
        return agent.admissions->Answer(request, kSession);
      });
  if (answer.ok()) CheckAdmission(world, issuer, token, name);
  // The operator switches off a host whose certificate the request may have revoked.
  for (Host& former : world.hosts) {
    if (former.name != name || !former.is_honest()) continue;
    if (answer.ok() || !issuer.node || issuer.node->Refuses(former) ||
        ErrorCode(answer.status()) == "NODE_NOT_READY")
      Remove(world, former);
    former.may_be_replaced = former.is_gone;
  }
  return answer;
}

}  // namespace

const std::string& CertificateRequest(size_t key) { return JoinKeyAt(key).request; }

Token* Invite(World& world, Host& issuer, const InviteParams& params) {
  const auto value =
      RunOn(world, issuer, "invite", params.group + params.name,
            [&](AgentParts& agent) { return agent.groups->Invite(*agent.tokens, params); });
  if (!value.ok()) return nullptr;
  world.Note("token", TokenIdOf(*value));
  Token& token = world.tokens.emplace_back(Token{*value, params, &issuer});
  for (Host& host : world.hosts) {
    if (host.name == params.name && !host.is_evicted) host.tokens.push_back(&token);
  }
  return &token;
}

void Revoke(World& world, Host& issuer, Token& token) {
  const std::string id = TokenIdOf(token.value);
  const auto unconfirmed = RunOn(world, issuer, "revoke", id,
                                 [&](AgentParts& agent) { return agent.admin.RevokeToken(id); });
  if (!unconfirmed.ok()) return;
  token.record_at_revocation = issuer.node->record().Text();
  for (size_t i = 0; i < kIssuers; ++i) {
    const Host& other = world.hosts[i];
    if (!other.is_evicted && std::ranges::count(*unconfirmed, other.name) == 0)
      token.revoked_on[i] = other.state_losses;
  }
}

Host* JoinAs(World& world, Host& issuer, Token& token, const std::string& name) {
  const size_t key = ++world.keys_used;
  const int64_t asked_ms = world.now_ms;
  const auto answer = Request(world, issuer, token, name, key);
  if (!answer.ok()) return nullptr;
  // The model has no name conflicts.
  for (const Host& former : world.hosts) {
    if (former.name == name && !issuer.node->Refuses(former)) return nullptr;
  }
  Host& host =
      AddHost(world, issuer.node->ring().sealing(), {answer->certificate(), JoinKeyAt(key).key_pem},
              answer->authority(), answer->evicted());
  host.side = issuer.side;
  host.has_lost_state = issuer.has_lost_state;
  host.may_be_locked_out = issuer.may_be_locked_out;
  host.seeds.assign(answer->contacts().begin(), answer->contacts().end());
  host.key = key;
  host.admitted_by[issuer.index] = issuer.state_losses;
  host.asked_ms = asked_ms;
  host.answered_ms = world.now_ms;
  host.tokens = {&token};
  if (!token.params.name.empty()) world.Count("named_join");
  StartHost(world, host);
  return &host;
}

std::string TryToken(World& world, Host& issuer, const Token& token, const std::string& name,
                     size_t key) {
  const auto answer = Request(world, issuer, token, name, key);
  return answer.ok() ? "admitted" : ErrorCode(answer.status());
}

void EvictThrough(World& world, Host& issuer, Host& victim) {
  RunOn(world, issuer, "evict", victim.name, [&](AgentParts& agent) {
    for (Host& host : world.hosts) {
      if (host.name != victim.name || host.is_evicted) continue;
      host.is_evicted = true;
      host.storage.is_database_away = world.shared_database != nullptr;
      host.evicted_ms = world.now_ms;
    }
    return agent.admin.Evict({.name = victim.name, .rekey = true});
  }).IgnoreError();
}

void ConfirmAccessRemoved(World& world, Host& issuer, const Host& victim) {
  RunOn(world, issuer, "access_removed", victim.name, [&](AgentParts& agent) {
    return agent.admin.Evict({.name = victim.name, .rekey = true, .access_removed = true});
  }).IgnoreError();
}

void RotateThrough(World& world, Host& host) {
  RunOn(world, host, "rotate", "keys", [](AgentParts& agent) {
    return agent.admin.keys().PrepareKey({.actor = "operator", .automatic = true});
  }).IgnoreError();
}

void ForgetThrough(World& world, Host& host, const Host& absent) {
  RunOn(world, host, "forget", absent.name, [&](AgentParts& agent) {
    world.Release(absent);
    return agent.admin.Forget(absent.name);
  }).IgnoreError();
}

}  // namespace sotto::agent_sim
