#include "tests/sim/agent_sim.h"

#include <algorithm>
#include <array>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "tests/sim/agent_checks.h"
#include "tests/sim/agent_commands.h"
#include "tests/sim/agent_process.h"
#include "tests/sim/rotation_actions.h"
#include "tests/sim/rotation_network.h"

namespace sotto::rotation_sim {
namespace {

constexpr int kActions = 9;
constexpr int64_t kHealWithinMs = 300'000;

bool IsIssuerHost(const Host& host) { return host.index < Cluster::kIssuers; }
bool TakesOrders(const Host& host) { return IsIssuerHost(host) && host.node && host.is_honest(); }

class AgentRun {
 public:
  explicit AgentRun(uint64_t seed) : cluster_(seed, 2 + seed % 3) {}

  RotationSimResult Execute() {
    cluster_.Run(4'000);
    Disturb();
    Settle();
    Heal();
    return std::move(world_.result);
  }

 private:
  // ---- commands ---------------------------------------------------------------------------------

  std::string NewName() { return absl::StrCat("host", ++names_); }

  Host& IssuerFor(const Token& token) {
    return token.value.is_for_group ? world_.hosts[world_.rng.Below(Cluster::kIssuers)]
                                    : *token.issuer;
  }

  Token* AnyToken() {
    return cluster_.tokens.empty() ? nullptr
                                   : &cluster_.tokens[world_.rng.Below(cluster_.tokens.size())];
  }

  Token* NewToken() {
    Host* const issuer = world_.Pick(TakesOrders);
    if (issuer == nullptr) return nullptr;
    const Host* const member = world_.Pick([](const Host& one) { return !IsIssuerHost(one); });
    const std::array<InviteParams, 4> kinds = {{{.uses = 5},
                                                {.name = member ? member->name : NewName()},
                                                {.group = "permanent"},
                                                {.group = "ephemeral", .ephemeral_s = 20}}};
    return Invite(cluster_, *issuer, kinds[world_.rng.Below(kinds.size())]);
  }

  void AddMember() {
    Token* token = world_.rng.Chance(1, 2) ? AnyToken() : nullptr;
    if (token == nullptr) token = NewToken();
    if (token == nullptr) return;
    const Host* const down =
        world_.Pick([](const Host& one) { return !one.node && !IsIssuerHost(one); });
    std::string name = token->params.name;
    if (name.empty()) name = down != nullptr && world_.rng.Chance(1, 2) ? down->name : NewName();
    JoinAs(cluster_, IssuerFor(*token), *token, name);
  }

  void RevokeAny() {
    if (Token* const token = AnyToken()) Revoke(cluster_, IssuerFor(*token), *token);
  }

  void EvictAny() {
    Host* const issuer = world_.Pick(TakesOrders);
    const bool needs_token = world_.rng.Chance(1, 2);
    Host* const victim = world_.Pick([&](const Host& one) {
      return &one != issuer && one.is_honest() && !(needs_token && cluster_.Of(one).tokens.empty());
    });
    if (issuer != nullptr && victim != nullptr) EvictThrough(cluster_, *issuer, *victim);
  }

  void ForgetAny() {
    Host* const host = world_.Pick([](const Host& one) { return one.node && one.is_honest(); });
    Host* const absent = world_.Pick(
        [](const Host& one) { return !one.node && one.is_honest() && !IsIssuerHost(one); });
    if (host == nullptr || absent == nullptr) return;
    Remove(world_, *absent);
    ForgetThrough(cluster_, *host, *absent);
  }

  // Presents each token that should no longer work.
  void RetryTokens() {
    for (const Token& token : cluster_.tokens) {
      if (token.record_at_revocation.empty()) continue;
      TryToken(cluster_, IssuerFor(token), token,
               token.params.name.empty() ? NewName() : token.params.name, ++cluster_.keys_used);
    }
    for (const Host& host : world_.hosts) {
      if (!host.is_evicted) continue;
      for (const Token* token : cluster_.Of(host).tokens) {
        const std::string name = world_.rng.Chance(2, 3) ? host.name : NewName();
        const size_t key = world_.rng.Chance(1, 3) ? cluster_.Of(host).key : ++cluster_.keys_used;
        TryToken(cluster_, IssuerFor(*token), *token, name, key);
      }
    }
  }

  void AnyFault() {
    constexpr std::array kFaults = {Partition, Partition, Restart,  Restart,
                                    Restart,   LosePower, FillDisk, RestoreSnapshot};
    kFaults[world_.rng.Below(kFaults.size())](world_);
  }

  // ---- phases -----------------------------------------------------------------------------------

  void Disturb() {
    constexpr std::array kChoices = {
        &AgentRun::AddMember,   &AgentRun::RevokeAny, &AgentRun::EvictAny, &AgentRun::ForgetAny,
        &AgentRun::RetryTokens, &AgentRun::AnyFault,  &AgentRun::AnyFault};
    world_.is_lossy = true;
    for (int i = 0; i < kActions && !world_.has_failed(); ++i) {
      // These happen while the command waits.
      if (world_.rng.Chance(1, 3)) world_.After(world_.Between(1, 300), [this] { AnyFault(); });
      if (world_.rng.Chance(1, 16)) world_.After(world_.Between(1, 300), [this] { EvictAny(); });
      (this->*kChoices[i == 1 ? 0 : world_.rng.Below(kChoices.size())])();
      cluster_.Run(world_.Between(1, world_.rng.Chance(1, 4) ? 150 : 8'000));
    }
    cluster_.Run(300);
    world_.is_lossy = false;
    world_.RunUntil(std::max(world_.now_ms, world_.faults_end_ms) + 10'000);
  }

  // These faults last, so that the nodes settle in a damaged cluster.
  void Settle() {
    for (Host& host : world_.hosts) {
      const uint64_t fate = world_.rng.Below(10);
      if (!host.node || fate > 4) continue;
      world_.Note(fate < 2 ? "cut_off" : fate < 4 ? "crash" : "stop", host.name);
      if (fate < 2) host.side = 1;
      if (fate == 4) SayGoodbye(*host.node);
      if (fate >= 2) host.node = nullptr;
    }
    AwaitQuiet();
    CheckHealth(cluster_);
    for (Host& host : world_.hosts) {
      if (host.node && world_.rng.Chance(1, 2) && IsQuiet(host)) CheckRestart(cluster_, host);
    }
    AwaitQuiet();
    CheckHealth(cluster_);
  }

  // A write that has just begun gets time to end. One that keeps failing is left for the checks.
  void AwaitQuiet() {
    cluster_.Run(kSettleMs);
    const auto is_writing = [](const Host& host) {
      return host.node && !host.node->is_record_stored();
    };
    for (int i = 0; i < 5 && std::ranges::any_of(world_.hosts, is_writing); ++i) cluster_.Run(100);
  }

  // A routine sync can bring news at any time.
  bool IsQuiet(const Host& host) const {
    return host.node->is_record_stored() &&
           std::ranges::all_of(host.node->members(), [this](const auto& row) {
             return world_.now_ms - row.second.since_ms > 2'000;
           });
  }

  void Heal() {
    world_.Note("heal", "");
    for (Host& host : world_.hosts) {
      host.side = 0;
      if (!host.node && cluster_.Of(host).ephemeral_s > 0) Remove(world_, host);
      StartHost(world_, host);
    }
    for (int64_t waited_ms = 0; !world_.has_failed(); waited_ms += 5'000) {
      if (waited_ms % 60'000 == 5'000) Repair();
      cluster_.Run(5'000);
      const std::string problem = FindUnhealed(cluster_);
      if (problem.empty()) return RetryTokens();
      if (waited_ms > kHealWithinMs) world_.Fail(problem);
    }
  }

  // The operator repeats lost evictions, forgets the permanent hosts that are gone, and runs
  // `sotto join ADDRESS` on hosts that know no remaining member.
  void Repair() {
    Host& issuer = *world_.Pick(TakesOrders);
    for (Host& host : world_.hosts) {
      const auto is_successor = [&](const Host& one) {
        return one.name == host.name && one.is_honest();
      };
      if (host.is_evicted && !KnowsEviction(cluster_, issuer, host)) {
        EvictThrough(cluster_, issuer, host);
      } else if (host.is_honest() && issuer.node->Refuses(host)) {
        Remove(world_, host);
      } else if (host.is_honest()) {
        if (&host != &issuer && !issuer.node->SeesAlive(host)) Dial(*host.node, issuer);
        DropLostSeeds(host);
      } else if (cluster_.Of(host).ephemeral_s == 0 && world_.Pick(is_successor) == nullptr) {
        ForgetThrough(cluster_, issuer, host);
      }
    }
  }

  // A node rightly warns if none of its contacts exists any longer. The operator corrects
  // gossip.join and restarts it.
  void DropLostSeeds(Host& host) {
    if (HealthOf(host) != "CONTACTS_UNREACHED") return;
    const auto is_contact = [&](const Host& one) {
      return one.is_honest() &&
             std::ranges::count(AgentOf(host).env.contacts, cluster_.AddressOf(one)) > 0;
    };
    if (world_.Pick(is_contact) != nullptr) return;
    cluster_.Of(host).seeds.clear();
    host.node = nullptr;
    StartHost(world_, host);
  }

  Cluster cluster_;
  World& world_ = cluster_.world;
  int names_ = 0;
};

}  // namespace

RotationSimResult RunAgentSim(uint64_t seed) { return AgentRun(seed).Execute(); }

}  // namespace sotto::rotation_sim
