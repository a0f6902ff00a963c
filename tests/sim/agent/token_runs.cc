// runs.h: the runs in which hosts join with tokens.
#include <algorithm>
#include <array>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "crypto/pki/removal.h"
#include "tests/sim/agent/actions.h"
#include "tests/sim/agent/ca_cluster.h"
#include "tests/sim/agent/host_checks.h"
#include "tests/sim/agent/key_checks.h"
#include "tests/sim/agent/network.h"
#include "tests/sim/agent/node.h"
#include "tests/sim/agent/runs.h"
#include "tests/sim/agent/token_commands.h"

namespace sotto::agent_sim {
namespace {

constexpr int kActions = 9;
constexpr int64_t kHealWithinMs = 300'000;

bool IsIssuerHost(const Host& host) { return host.index < kIssuers; }
bool TakesOrders(const Host& host) { return IsIssuerHost(host) && host.node && host.is_honest(); }

class TokenRun {
 public:
  TokenRun(uint64_t seed, bool is_combined)
      : world_(seed, TokenLayout(2 + seed % 3, is_combined && seed % 4 == 0)),
        is_combined_(is_combined),
        has_late_host_(seed % 5 == 1) {}

  SimResult Execute() {
    world_.Wait(4'000);
    if (has_late_host_) JoinBehindRevocation();
    Disturb();
    Settle();
    Heal();
    if (!is_combined_ && !world_.has_failed() && world_.rng.Chance(1, 4)) RestartInMinority();
    return std::move(world_.result);
  }

 private:
  // ---- commands ---------------------------------------------------------------------------------

  std::string NewName() { return absl::StrCat("host", ++names_); }

  Host& IssuerFor(const Token& token) {
    return token.value.is_for_group ? world_.hosts[world_.rng.Below(kIssuers)] : *token.issuer;
  }

  Token* AnyToken() {
    return world_.tokens.empty() ? nullptr : &world_.tokens[world_.rng.Below(world_.tokens.size())];
  }

  Token* NewToken() {
    Host* const issuer = world_.Pick(TakesOrders);
    if (issuer == nullptr) return nullptr;
    const Host* const member = world_.Pick([](const Host& one) { return !IsIssuerHost(one); });
    const std::array<InviteParams, 4> kinds = {{{.uses = 5},
                                                {.name = member ? member->name : NewName()},
                                                {.group = "permanent"},
                                                {.group = "ephemeral", .ephemeral_s = 20}}};
    return Invite(world_, *issuer, kinds[world_.rng.Below(kinds.size())]);
  }

  void AddMember() {
    Token* token = world_.rng.Chance(1, 2) ? AnyToken() : nullptr;
    if (token == nullptr) token = NewToken();
    if (token == nullptr) return;
    const Host* const down =
        world_.Pick([](const Host& one) { return !one.node && !IsIssuerHost(one); });
    std::string name = token->params.name;
    if (name.empty()) name = down != nullptr && world_.rng.Chance(1, 2) ? down->name : NewName();
    JoinAs(world_, IssuerFor(*token), *token, name);
  }

  void RevokeAny() {
    if (Token* const token = AnyToken()) Revoke(world_, IssuerFor(*token), *token);
  }

  void EvictAny() {
    Host* const issuer = world_.Pick(TakesOrders);
    const bool needs_token = world_.rng.Chance(1, 2);
    Host* const victim = world_.Pick([&](const Host& one) {
      return &one != issuer && one.is_honest() && !(needs_token && one.tokens.empty());
    });
    if (issuer != nullptr && victim != nullptr) EvictThrough(world_, *issuer, *victim);
  }

  void ForgetAny() {
    Host* const host = world_.Pick([](const Host& one) { return one.node && one.is_honest(); });
    Host* const absent = world_.Pick(
        [](const Host& one) { return !one.node && one.is_honest() && !IsIssuerHost(one); });
    if (host == nullptr || absent == nullptr) return;
    Remove(world_, *absent);
    ForgetThrough(world_, *host, *absent);
  }

  void ResetAny() {
    Host* const host = world_.Pick(
        [](const Host& one) { return one.node && one.is_honest() && !IsIssuerHost(one); });
    if (host != nullptr) ResetHost(world_, *host);
  }

  // Presents each token that should no longer work.
  void RetryTokens() {
    for (const Token& token : world_.tokens) {
      if (token.record_at_revocation.empty()) continue;
      TryToken(world_, IssuerFor(token), token,
               token.params.name.empty() ? NewName() : token.params.name, ++world_.keys_used);
    }
    for (const Host& host : world_.hosts) {
      if (!host.is_evicted) continue;
      for (const Token* token : host.tokens) {
        const std::string name = world_.rng.Chance(2, 3) ? host.name : NewName();
        const size_t key = world_.rng.Chance(1, 3) ? host.key : ++world_.keys_used;
        TryToken(world_, IssuerFor(*token), *token, name, key);
      }
    }
  }

  void AnyFault() {
    constexpr std::array kFaults = {Partition, Partition, BreakLink, Restart,        Restart,
                                    Restart,   LosePower, FillDisk,  RestoreSnapshot};
    const auto fault = kFaults[world_.rng.Below(kFaults.size())];
    // A snapshot from before a CA replacement needs a rejoin.
    (is_combined_ && fault == RestoreSnapshot ? BreakLink : fault)(world_);
  }

  void ChangeKeyOrCa() {
    Host* const issuer = world_.Pick(TakesOrders);
    const uint64_t kind = world_.rng.Below(3);
    if (kind == 0) return RotateNow(world_);
    if (issuer == nullptr) return;
    if (kind == 1) return RotateThrough(world_, *issuer);
    world_.RotateCa(*issuer);
  }

  // ---- phases -----------------------------------------------------------------------------------

  // The partition ends during the faults that follow.
  void JoinBehindRevocation() {
    Host &first = world_.hosts[0], &cut_off = world_.hosts[1];
    Token* const token = Invite(world_, first, {.group = "permanent"});
    if (token == nullptr) return;
    cut_off.side = 1;
    Revoke(world_, first, *token);
    JoinAs(world_, cut_off, *token, NewName());
    const int64_t lasts_ms = world_.Between(1, 20'000);
    world_.faults_end_ms = world_.now_ms + lasts_ms;
    world_.After(lasts_ms, [this] {
      for (Host& host : world_.hosts) host.side = 0;
    });
  }

  void Disturb() {
    constexpr std::array kChoices = {
        &TokenRun::AddMember,   &TokenRun::RevokeAny, &TokenRun::EvictAny, &TokenRun::ForgetAny,
        &TokenRun::RetryTokens, &TokenRun::AnyFault,  &TokenRun::AnyFault, &TokenRun::ResetAny};
    world_.is_lossy = true;
    for (int i = 0; i < kActions && !world_.has_failed(); ++i) {
      // These happen while the command waits.
      if (world_.rng.Chance(1, 3)) world_.After(world_.Between(1, 300), [this] { AnyFault(); });
      if (world_.rng.Chance(1, 16)) world_.After(world_.Between(1, 300), [this] { EvictAny(); });
      if (is_combined_ && world_.rng.Chance(1, 3)) ChangeKeyOrCa();
      const bool joins = i == 1 || (is_combined_ && i == 5);
      (this->*kChoices[joins ? 0 : world_.rng.Below(kChoices.size())])();
      world_.Wait(world_.Between(1, world_.rng.Chance(1, 4) ? 150 : 8'000));
    }
    world_.Wait(300);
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
    CheckHealth(world_);
    for (Host& host : world_.hosts) {
      if (host.storage.is_database_away) continue;  // it could not start
      if (host.node && world_.rng.Chance(1, 2) && IsQuiet(host)) CheckRestart(world_, host);
    }
    AwaitQuiet();
    CheckHealth(world_);
  }

  // A write that has just begun gets time to end. One that keeps failing is left for the checks.
  void AwaitQuiet() {
    world_.Wait(kSettleMs);
    const auto is_writing = [](const Host& host) {
      return host.node && !host.node->is_record_stored();
    };
    for (int i = 0; i < 5 && std::ranges::any_of(world_.hosts, is_writing); ++i) world_.Wait(100);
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
      if (!host.node && host.ephemeral_s > 0) Remove(world_, host);
      StartHost(world_, host);
    }
    for (int64_t waited_ms = 0; !world_.has_failed(); waited_ms += 5'000) {
      if (waited_ms % 30'000 == 5'000) Repair();
      world_.Wait(5'000);
      std::string problem = FindUnhealed(world_);
      if (problem.empty()) problem = world_.FindUnfinished();
      if (problem.empty()) return RetryTokens();
      if (waited_ms > kHealWithinMs) world_.Fail(problem);
    }
  }

  // Two of at least five hosts are cut off together. Neither is isolated, so after a restart only
  // the stored list of dead hosts shows that they are a minority.
  void RestartInMinority() {
    const auto is_in_majority = [](const Host& one) {
      return one.node && one.is_honest() && one.ephemeral_s == 0 && one.side == 0;
    };
    Host& issuer = *world_.Pick(TakesOrders);
    for (auto count = std::ranges::count_if(world_.hosts, is_in_majority); count < 5; ++count) {
      Token* const token = Invite(world_, issuer, {});
      if (token == nullptr || JoinAs(world_, issuer, *token, NewName()) == nullptr) return;
    }
    world_.Wait(10'000);
    for (int i = 0; i < 2; ++i) {
      Host& host = *world_.Pick(is_in_majority);
      world_.Note("minority_cut_off", host.name);
      host.side = 1;
    }
    AwaitQuiet();
    for (Host& host : world_.hosts) {
      if (host.side == 1 && host.node && IsQuiet(host)) CheckRestart(world_, host);
    }
    AwaitQuiet();
    CheckHealth(world_);
  }

  // If nothing else can connect the two hosts, their partition lasts until this command.
  void JoinByAddress(Host& host, Host& issuer) {
    const auto connects = [&](const Host& one) {
      const auto reaches = [&](const Host& end) {
        return &one == &end || one.node->SeesAlive(end) || one.node->Dials(end);
      };
      return one.node && one.is_honest() && reaches(host) && reaches(issuer);
    };
    if (std::ranges::none_of(world_.hosts, connects)) {
      world_.Note("partition_joined", host.name);
      host.disturbed_ms = world_.now_ms;
    }
    Dial(*host.node, issuer);
  }

  // The operator repeats lost evictions, forgets the permanent hosts that are gone, and runs
  // `sotto join ADDRESS` on hosts that know no remaining member.
  void Repair() {
    Host* const safe =
        world_.Pick([](const Host& one) { return TakesOrders(one) && !one.may_be_locked_out; });
    Host& issuer = safe != nullptr ? *safe : *world_.Pick(TakesOrders);
    if (absl::StrContains(HealthOf(issuer), "EVICTED_ISSUER")) world_.RotateCa(issuer);
    for (Host& host : world_.hosts) {
      const auto is_successor = [&](const Host& one) {
        return one.name == host.name && one.is_honest();
      };
      if (host.is_evicted && !KnowsEviction(issuer, host)) {
        EvictThrough(world_, issuer, host);
      } else if (host.is_evicted && !MustReplaceKeysOf(*issuer.node, host)) {
        ConfirmAccessRemoved(world_, issuer, host);
      } else if (host.is_honest() && IsLockedOut(host, issuer)) {
        world_.Count("locked_out");
        Remove(world_, host);
        EvictThrough(world_, issuer, host);
      } else if (host.is_honest() && issuer.node->Refuses(host)) {
        Remove(world_, host);
      } else if (host.is_honest()) {
        if (&host != &issuer && !issuer.node->SeesAlive(host)) JoinByAddress(host, issuer);
        DropLostSeeds(host);
      } else if (host.ephemeral_s == 0 && world_.Pick(is_successor) == nullptr) {
        ForgetThrough(world_, issuer, host);
      }
    }
    for (size_t i = 0; i < kIssuers; ++i) ForgetUnusedAdmissions(world_.hosts[i]);
    ConfirmUnusedEvictions(issuer);
  }

  // An issuer also evicts a host that got in with a revoked token and never started.
  void ConfirmUnusedEvictions(Host& issuer) {
    if (!issuer.node) return;
    for (const Removal& removal : Removals(issuer.node->record())) {
      const auto is_victim = [&](const Host& one) {
        return one.is_evicted && one.name == removal.name;
      };
      if (!removal.has_store_access || std::ranges::any_of(world_.hosts, is_victim)) continue;
      Host unstarted;
      unstarted.name = removal.name;
      ConfirmAccessRemoved(world_, issuer, unstarted);
    }
  }

  // A CA rotation also names the admissions that no host has used.
  void ForgetUnusedAdmissions(Host& issuer) {
    if (!TakesOrders(issuer)) return;
    std::vector<std::string> names;
    issuer.node->Run([&] { names = HostsAt(AgentOf(issuer).ca->Status(), CaStep::kDown); });
    for (const std::string& name : names) {
      if (world_.NodeOf(name) != nullptr) continue;
      world_.Note("forget_unused", name);
      issuer.node->Run([&] { AgentOf(issuer).admin.Forget(name).IgnoreError(); });
    }
  }

  static bool IsLockedOut(const Host& host, const Host& issuer) {
    return &host != &issuer && (host.may_be_locked_out || issuer.may_be_locked_out) &&
           !RunStream(*host.node, *issuer.node, false);
  }

  // A node rightly warns if none of its contacts exists any longer. The operator corrects
  // gossip.join and restarts it.
  void DropLostSeeds(Host& host) {
    if (HealthOf(host) != "CONTACTS_UNREACHED") return;
    const auto is_contact = [&](const Host& one) {
      return one.is_honest() && std::ranges::count(host.node->contacts(), one.address()) > 0;
    };
    if (world_.Pick(is_contact) != nullptr) return;
    host.seeds.clear();
    host.node = nullptr;
    StartHost(world_, host);
  }

  CaCluster world_;
  const bool is_combined_, has_late_host_;
  int names_ = 0;
};

}  // namespace

SimResult RunTokens(uint64_t seed) { return TokenRun(seed, false).Execute(); }

SimResult RunCombined(uint64_t seed) { return TokenRun(seed, true).Execute(); }

}  // namespace sotto::agent_sim
