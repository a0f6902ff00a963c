#include "tests/sim/agent/host_checks.h"

#include <algorithm>
#include <optional>
#include <set>
#include <tuple>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "crypto/pki/removal.h"
#include "gossip/agent/diagnostics/member_health.h"
#include "gossip/agent/enroll/group_tokens.h"
#include "gossip/agent/hosts/roster_inputs.h"
#include "tests/sim/agent/actions.h"
#include "tests/sim/agent/key_checks.h"
#include "tests/sim/agent/node.h"

namespace sotto::agent_sim {
namespace {

bool Remembers(const Witnesses& witnesses, const Host& issuer) {
  const auto found = witnesses.find(issuer.index);
  return found != witnesses.end() && found->second == issuer.state_losses;
}

// It judges the newest host of that name in the node's member table.
bool IsPermanentAndUnrevoked(const SimNode& node, const std::string& name) {
  bool result = false;
  for (const auto& [index, member] : node.members()) {
    const Host& other = node.world().hosts[index];
    if (other.name == name) result = other.ephemeral_s == 0 && !node.Refuses(other);
  }
  return result;
}

// The hosts that `sotto members` shows as dead. It leaves out revoked hosts, and ephemeral hosts
// whose CA was retired.
std::set<std::string> DeadAt(const Host& host, bool with_ephemeral) {
  const AgentParts& agent = AgentOf(host);
  std::set<std::string> dead;
  for (const MemberInfo& member : agent.hosts->Dead()) dead.insert(member.name);
  const std::shared_ptr<const NodeView> view = agent.env->View();
  for (const MemberInfo& member : view->members) {
    if (member.state != MemberState::kDead) continue;
    if (member.claims->addresses.empty() && !IsPermanentAndUnrevoked(*host.node, member.name))
      continue;
    if (with_ephemeral || agent.env->EphemeralDelays()[member.name] == 0) dead.insert(member.name);
  }
  return dead;
}

std::string VerdictsOf(const Host& host) {
  AgentParts& agent = AgentOf(host);
  std::string text = absl::StrCat("evicted=", agent.eviction_guard->is_evicted(),
                                  " dead=", absl::StrJoin(DeadAt(host, false), ","));
  const auto tokens = agent.tokens->invitations().List(agent.env->UnixS());
  for (const TokenInfo& token : tokens.value())
    absl::StrAppend(&text, " ", token.id, "=", token.state);
  return text;
}

// Judges by the world, not by what the node believes. Empty if the host is healthy.
std::string FindTrouble(World& world, const Host& host) {
  if (!host.node->is_record_stored()) return "its record is not on disk";
  if (host.is_honest() && EvictedHolder(*host.node)) return "an evicted host had its key";
  size_t reached = 0, missed = 0, accepting = 0, rejecting = 0;
  for (const Host& other : world.hosts) {
    if (host.node->Refuses(other)) continue;
    const Witnesses& companions = host.companions;
    const bool is_known =
        companions.contains(other.index) && companions.at(other.index) == host.state_losses;
    const bool is_linked = other.node && other.side == host.side;
    if (is_linked && !other.node->Refuses(host)) {
      reached += other.ephemeral_s == 0 ? 1 : 0;
      accepting += &other == &host ? 0 : 1;
    } else if (is_known) {
      ++missed;
      rejecting += is_linked ? 1 : 0;
    }
  }
  if (rejecting > 0 && accepting == 0) return "the members reject it";
  if (reached >= missed) return {};
  return absl::StrCat("it reaches ", reached, " of ", reached + missed, " hosts");
}

// Whether the node's record says that the token which `host` presented was revoked by `unix_ms`.
bool WasTokenRevoked(const SimNode& node, const Host& host, int64_t unix_ms) {
  if (host.answered_ms == 0) return false;
  const std::map<std::string, int64_t> times = TokenRevocationTimes(node.record());
  const auto revoked = times.find(TokenIdOf(host.tokens.front()->value));
  return revoked != times.end() && revoked->second <= unix_ms;
}

}  // namespace

void NoteAutomaticEvictions(const SimNode& node) {
  World& world = node.world();
  for (Host& host : world.hosts) {
    const std::optional<Removal> removal = FindRemoval(node.record(), host.name);
    if (host.is_evicted || !removal || removal->until_ms < host.admitted_ms) continue;
    if (!WasTokenRevoked(node, host, host.answered_ms)) continue;
    world.Note("evicted_for_token", host.name);
    host.is_evicted = true;
    host.storage.is_database_away = world.shared_database != nullptr;
    host.evicted_ms = host.admitted_ms;
    host.tokens.resize(1);  // an operator's later token for its name stays valid
  }
}

bool KnowsEviction(const Host& host, const Host& victim) {
  const std::optional<Removal> removal = FindRemoval(host.node->record(), victim.name);
  return victim.is_evicted && removal && removal->until_ms >= victim.evicted_ms &&
         removal->until_ms >= victim.admitted_ms;
}

std::string HealthOf(const Host& host) {
  std::vector<std::string> codes;
  AgentStatus status = AgentOf(host).admin.Status();
  AgentOf(host).admin.AddNodeFindings(&status);
  for (const HealthNote& note : DiagnoseAgent(status)) {
    if (note.level != NoteLevel::kNote) codes.push_back(note.code);
  }
  return absl::StrJoin(codes, ",");
}

void CheckAdmission(World& world, const Host& issuer, const Token& token, const std::string& name) {
  if (Remembers(token.revoked_on, issuer) ||
      issuer.node->record().Covers(token.record_at_revocation)) {
    world.Fail(absl::StrCat("token: ", issuer.name, " accepts a revoked token"));
  }
  for (const Host& victim : world.hosts) {
    if (std::ranges::count(victim.tokens, &token) == 0 || !KnowsEviction(issuer, victim)) continue;
    if (name != victim.name && !Remembers(victim.admitted_by, issuer)) continue;
    world.Fail(absl::StrCat("readmission: ", issuer.name, " admits ", name, " with a token of ",
                            victim.name));
  }
}

void CheckAgainstScan(const SimNode& node) {
  Roster& roster = node.agent().roster();
  NotableMembers& notable = *node.agent().notable_members;
  const std::shared_ptr<const NodeView> view = node.View();
  const auto results_of = [&](const NodeView& shown) {
    UpdateRoster(node, shown, &roster);
    const Roster::Census census = *roster.Get();
    return std::tuple(census.live, census.dead, census.left, census.gone, census.ephemeral,
                      census.is_self_ephemeral, roster.Awaited(), roster.Forgotten(),
                      roster.NamesWith(HostFate::kEvicted), notable.Troubled(shown).size(),
                      notable.FindSharedAddress(shown, {}));
  };
  const auto followed = results_of(*view);
  // A copy has no index.
  if (results_of(NodeView(*view)) != followed) {
    node.world().Fail(absl::StrCat("changes: ", OwnNameIn(*view), " has missed a change"));
  }
  results_of(*view);  // the next step follows the changes again
}

void CheckRestart(World& world, Host& host) {
  const std::string before = VerdictsOf(host);
  world.Note("restart_checked", absl::StrCat(host.name, " ", before));
  host.node = nullptr;
  StartHost(world, host);
  const std::string after = host.node ? VerdictsOf(host) : "no process";
  if (after == before) return;
  world.Fail(absl::StrCat("restart: ", host.name, " had ", before, ", and now has ", after));
}

void CheckHealth(World& world) {
  for (const Host& host : world.hosts) {
    const std::string trouble = host.node ? FindTrouble(world, host) : "";
    if (trouble.empty()) continue;
    world.Count("trouble_checked");
    // That finding lasts until the CA is replaced, and must not hide a missing one.
    const std::string health = HealthOf(host);
    if (!health.empty() && health != "EVICTED_ISSUER") continue;
    world.Fail(absl::StrCat("health: ", host.name, " is HEALTHY, but ", trouble));
  }
}

std::string FindUnhealed(World& world) {
  std::string problem = FindDisagreement(world);
  for (const Host& host : world.hosts) {
    if (!problem.empty() || !host.is_honest()) continue;
    if (WasTokenRevoked(*host.node, host, host.asked_ms)) {
      return absl::StrCat("token: ", host.name, " joined with a revoked token, and is a member");
    }
    // Only permanent members forget ephemeral ones.
    const std::set<std::string> dead = DeadAt(host, host.ephemeral_s == 0);
    const std::string found = dead.empty() ? HealthOf(host) : *dead.begin() + " as dead";
    if (!found.empty()) problem = absl::StrCat("agreement: ", host.name, " reports ", found);
  }
  return problem;
}

}  // namespace sotto::agent_sim
