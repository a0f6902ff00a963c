#include "tests/sim/agent/ca_cluster.h"

#include <algorithm>
#include <filesystem>
#include <iterator>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "crypto/pki/ca_rotation.h"
#include "crypto/pki/validity.h"
#include "gossip/agent/certs/renewal_rules.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "tests/sim/agent/actions.h"
#include "tests/sim/agent/runs.h"

namespace sotto::agent_sim {
namespace {

constexpr int64_t kOneDayS = 86'400;

// Whether the host's CA directory holds `ca`.
bool Holds(const Host& host, const Certificate& ca) {
  const absl::StatusOr<Issuer> issuer = Issuer::Open(host.directory);
  return issuer.ok() && issuer->authority().certificate_pem == ToPem(ca);
}

Host& AnyHost(World& world) { return world.hosts[world.rng.Below(world.hosts.size())]; }

Host& AnyIssuer(CaCluster& cluster) {
  Host* issuer = cluster.Pick([&](const Host& host) { return cluster.HasKey(host); });
  return issuer != nullptr ? *issuer : cluster.hosts[0];
}

void AddFaultOrCommand(CaCluster& cluster, int64_t choice) {
  const Host& issuer = AnyIssuer(cluster);
  if (choice == 0) {
    cluster.RotateCa(issuer);
  } else if (choice <= 2) {
    cluster.AddIssuer(issuer, AnyHost(cluster));
  } else if (choice <= 4) {
    cluster.EvictStranger(issuer);
  } else if (choice == 5) {
    cluster.DeleteKey(issuer);
  } else {
    cluster.AddFault();
  }
}

// They are events, because the script itself continues only when no step is waiting.
void RunFaultsAndCommands(CaCluster& cluster, bool rotates) {
  const int64_t steps = cluster.Between(4, 10), rotate_at = rotates ? cluster.Between(0, 2) : -1;
  int64_t at_ms = 0;
  for (int64_t step = 0; step < steps; ++step) {
    const int64_t choice = step == rotate_at ? 0 : cluster.Between(rotates ? 0 : 1, 11);
    cluster.After(at_ms, [&cluster, choice] { AddFaultOrCommand(cluster, choice); });
    at_ms += cluster.Between(30, cluster.rng.Chance(3, 4) ? 1'000 : 10'000);
  }
  cluster.Wait(at_ms);
  cluster.Heal();
}

// The last host is down, cut off or out of disk space until the operator acts.
void RunBlockedRotation(CaCluster& cluster) {
  Host& blocker = cluster.hosts.back();
  cluster.RotateCa(cluster.hosts[0]);
  const uint64_t kind = cluster.rng.Below(3);
  cluster.After(cluster.Between(0, 2'000), [&cluster, &blocker, kind] {
    cluster.Note("blocker", absl::StrCat(blocker.name, " ", kind));
    if (kind == 0) cluster.Crash(blocker);
    if (kind == 1) blocker.side = 1;
    if (kind == 2) blocker.storage.writes_left = 0;
  });
  cluster.Wait(cluster.Between(2'001, 5'000));
  if (cluster.rng.Chance(1, 2)) cluster.Crash(cluster.hosts[0]);
  cluster.Start(cluster.hosts[0]);
  cluster.CheckNamesBlocker(blocker);
  blocker.side = 0;
  blocker.storage = {};
  blocker.is_gone = kind == 0 && cluster.rng.Chance(1, 2);
  if (blocker.is_gone) cluster.LockOut(cluster.hosts[0], blocker);
  cluster.Heal();
}

}  // namespace

CaCluster::CaCluster(uint64_t seed, const Layout& layout) : World(seed) {
  recovery_files_[CaFingerprint(*ClusterAuthority().certificates[0])] = ClusterAuthority().pair;
  rotation = {0, 30'000};
  Found(*this, layout);
  for (size_t i = 0; i < layout.issuers; ++i) issuers_.insert(layout.names.at(i));
}

CaCluster::CaCluster(uint64_t seed, size_t size, size_t issuers, int64_t certificate_age_days)
    : CaCluster(seed, {.hosts = size,
                       .issuers = issuers,
                       .names = {"gw-0", "gw-1", "gw-2"},
                       .certificate_age_days = certificate_age_days}) {
  delay_max_ms = 100;
  Wait(1'100);
}

std::string CaHealthOf(const SimNode& node) {
  std::vector<HealthNote> notes = node.agent().ca->Notes();
  node.agent().issuers->AddNotes(&notes);
  std::string text;
  for (const HealthNote& note : notes) absl::StrAppend(&text, note.code, ": ", note.text, "\n");
  return text;
}

bool CaCluster::HasKey(const Host& host) const {
  return NodeOf(host.name) != nullptr && MayHaveCaKey(host.directory);
}

// ---- commands -----------------------------------------------------------------------------------

void CaCluster::Run(const Host& host, const std::string& name,
                    const std::function<absl::Status(SimNode&)>& command) {
  SimNode* node = NodeOf(host.name);
  if (node == nullptr) return;
  node->Spawn(20, [this, node, name, command] {
    const absl::Status status = command(*node);
    Note(status.ok() ? name : name + "_refused", node->host().name + " " + ErrorCode(status));
  });
}

void CaCluster::RotateCa(const Host& host, bool is_compromised) {
  Run(host, is_compromised ? "ca_reset" : "ca_rotate",
      [this, is_compromised](SimNode& node) -> absl::Status {
        const std::string former = CaFingerprint(*NewestCa(*node.Trust()));
        SOTTO_ASSIGN_OR_RETURN(const CaRecovery next, node.agent().ca->Prepare(is_compromised));
        const std::string text(next.text.view().begin(), next.text.view().end());
        const size_t key = text.rfind("-----BEGIN");
        recovery_files_[next.fingerprint] = {text.substr(0, key), text.substr(key)};
        absl::Status status = node.agent().ca->Rotate({next.fingerprint, {}});
        refused_cas_.insert(next.fingerprint);
        if (!status.ok()) return status;
        refused_cas_.erase(next.fingerprint);
        replaced_cas_.insert(former);
        return status;
      });
}

void CaCluster::AddIssuer(const Host& host, const Host& receiver) {
  Run(host, "issuer_add", [this, &receiver](SimNode& node) -> absl::Status {
    Note("adding_issuer", receiver.name);
    const uint64_t deletions = receiver.ca_key_deletions;
    SOTTO_RETURN_IF_ERROR(node.agent().issuers->Add(receiver.name).status());
    if (receiver.ca_key_deletions == deletions) issuers_.insert(receiver.name);
    return absl::OkStatus();
  });
}

void CaCluster::EvictStranger(const Host& host) {
  Run(host, "evict", [this](SimNode& node) -> absl::Status {
    const std::string name = absl::StrCat("stranger-", now_ms - kStartMs);
    SOTTO_ASSIGN_OR_RETURN(const Issuer issuer,
                           Issuer::Require(node.host().directory, node.Tls().ca_pem));
    SOTTO_ASSIGN_OR_RETURN(
        const std::string line,
        issuer.Evict({kCluster, CertificateRole::kNode, name}, 0, node.UnixMs()));
    SOTTO_ASSIGN_OR_RETURN(const RecordSpread spread,
                           node.SpreadRecord(line, std::chrono::seconds(2), ExtraTime::kAwaited));
    if (!spread.stored.empty()) evicted_.insert(name);
    return absl::OkStatus();
  });
}

void CaCluster::LockOut(const Host& host, const Host& absent) {
  Run(host, "lock_out",
      [&absent](SimNode& node) { return node.agent().ca->Rotate({"", {absent.name}}); });
  Expect(30'000, [&] {
    return IsRotatingCa(*NodeOf(host.name)->Trust()) ? "finish: the lock-out has no effect" : "";
  });
  for (const Host& member : hosts) {
    Run(member, "forget",
        [&absent](SimNode& node) { return node.agent().evictor->Forget(absent.name); });
  }
}

void CaCluster::DeleteKey(const Host& host) {
  Run(host, "key_deleted", [this](SimNode& node) {
    std::filesystem::remove_all(AuthorityFolderIn(node.host().directory));
    issuers_.erase(node.host().name);
    ++node.host().ca_key_deletions;
    has_deleted_key_ = true;
    return absl::OkStatus();
  });
}

void CaCluster::RecoverKey() {
  const CertificateRef newest = NewestCa(*Running().begin()->second->Trust());
  const auto has_copy = [&](const Host& host) {
    return Holds(host, *newest) || StagedCa(host.directory, CaChange::kPlanned).Exists();
  };
  if (!has_deleted_key_ || std::ranges::any_of(hosts, has_copy)) return;
  const Host& chosen = Running().begin()->second->host();
  Note("key_recovered", chosen.name);
  Require(InstallAuthority(chosen.directory, recovery_files_.at(CaFingerprint(*newest))),
          "recovery");
  AddIssuer(chosen, chosen);
}

// ---- faults -------------------------------------------------------------------------------------

void CaCluster::Start(Host& host) { StartHost(*this, host); }

void CaCluster::Crash(const Host& host) {
  Note("crash", host.name);
  hosts[host.index].node = nullptr;
}

void CaCluster::AddFault() {
  constexpr int64_t kJumpsS[] = {900 * kOneDayS, 400 * kOneDayS, -7'200, -60 * kOneDayS};
  Host& host = rng.Chance(1, 2) ? AnyIssuer(*this) : AnyHost(*this);
  const uint64_t kind = rng.Below(11);
  if (kind == 10) return BreakLink(*this);
  if (kind >= 7) return Partition(*this);
  if (kind <= 2) {
    Crash(host);
  } else if (kind <= 4) {
    host.is_losing_power = kind == 3;
    host.storage.writes_left = static_cast<int>(Between(0, 12));
    Note(host.is_losing_power ? "losing_power" : "disk_filling", host.name);
  } else if (kind == 5) {
    host.clock_offset_ms = kJumpsS[rng.Below(std::size(kJumpsS))] * 1'000;
    Note("clock_jump", absl::StrCat(host.name, " ", host.clock_offset_ms));
  } else {
    loss_percent = 20;
    host.storage.is_database_away = true;
    Note("bad_network", host.name);
  }
  After(FaultMs(*this), [this, &host] {
    Note("repaired", host.name);
    loss_percent = 0;
    host.storage = {};
    host.is_losing_power = false;
    host.clock_offset_ms = 0;
    Start(host);
  });
}

void CaCluster::Heal() {
  Wait(std::max<int64_t>(faults_end_ms - now_ms, 0) + 100);
  for (Host& host : hosts) Start(host);
}

// ---- invariants ---------------------------------------------------------------------------------

void CaCluster::Expect(int64_t within_ms, const std::function<std::string()>& violation) {
  for (const int64_t until_ms = now_ms + within_ms; !has_failed();) {
    Wait(3'000);
    const std::string found = violation();
    if (found.empty()) return;
    if (now_ms < until_ms) continue;
    for (const auto& [name, node] : Running()) Note("health", name + " " + CaHealthOf(*node));
    Fail(found);
  }
}

void CaCluster::CheckNamesBlocker(const Host& blocker) {
  Wait(12'000);
  Expect(30'000, [&]() -> std::string {
    for (const auto& [name, node] : Running()) {
      if (node->Trust()->authorities().size() == 1) continue;
      std::string text;
      for (const HealthNote& note : node->agent().ca->Notes()) text += note.text;
      if (text.empty()) return absl::StrCat("blocker: ", name, " hides the rotation");
      if (name == blocker.name || !Holds(node->host(), *NewestCa(*node->Trust()))) continue;
      if (!absl::StrContains(text, blocker.name))
        return absl::StrCat("blocker: ", name, " does not name it");
      Count("blocker_named");
    }
    return "";
  });
}

std::string CaCluster::Unfinished(const SimNode& node) const {
  const std::string& name = node.host().name;
  const TrustStoreRef trust = node.Trust();
  const Certificate& ca = *trust->authorities().front();
  if (refused_cas_.contains(CaFingerprint(ca))) return "refusal: " + name + " trusts that CA";
  if (trust->authorities().size() > 1 || replaced_cas_.contains(CaFingerprint(ca))) {
    return "finish: " + name + " trusts an old CA";
  }
  for (const auto& [other, peer] : Running()) {
    if (!node.Accepts(*peer)) return absl::StrCat("lock-out: ", name, " rejects ", other);
    if (IsIssuer(trust->record(), other, AdmittedMs(*peer->certificate())) !=
        Holds(peer->host(), ca)) {
      return absl::StrCat("issuer: ", name, " is wrong about the key on ", other);
    }
  }
  for (const std::string& stranger : evicted_) {
    if (trust->evictions().UntilMs(stranger) == 0)
      return absl::StrCat("eviction: ", name, " accepts ", stranger);
  }
  if (issuers_.contains(name) && !Holds(node.host(), ca))
    return "issuer: " + name + " lacks the key";
  if (NeedsRenewal(*node.certificate(), now_ms / 1'000))
    return "renewal: " + name + " is still due";
  const std::string health = CaHealthOf(node);
  return health.empty() ? "" : "finish: " + name + " reports " + health.substr(0, health.find(':'));
}

std::string CaCluster::FindUnfinished() const {
  for (const auto& [name, node] : Running()) {
    if (std::string found = Unfinished(*node); !found.empty()) return found;
  }
  return "";
}

void CaCluster::CheckFinishes() {
  const auto violation = [this] {
    RecoverKey();
    return FindUnfinished();
  };
  Expect(400'000, violation);
  // The result must be on disk.
  for (Host& host : hosts) host.node = nullptr;
  Heal();
  Expect(60'000, violation);
}

void CaCluster::CheckReset(const Host& host) {
  Expect(30'000, [&]() -> std::string {
    const SimNode& node = *NodeOf(host.name);
    if (result.counts["secrets_replaced"] == 0 || !Holds(host, *NewestCa(*node.Trust())))
      return "reset: it has not finished";
    for (const auto& [name, peer] : Running()) {
      if (name == host.name) continue;
      if (node.Accepts(*peer)) return "reset: it accepts " + name;
      if (!absl::StrContains(CaHealthOf(node), name)) return "reset: it does not name " + name;
    }
    return "";
  });
}

SimResult RunCa(uint64_t seed) {
  enum Scenario : uint8_t { kRenewal, kBlocked, kCompromised };  // all others rotate under faults
  const uint64_t scenario = seed % 5;
  CaCluster cluster(seed, 3, 1 + seed % 3, scenario == kRenewal ? 500 : 0);
  if (scenario == kBlocked) {
    RunBlockedRotation(cluster);
  } else if (scenario == kCompromised) {
    if (cluster.rng.Chance(1, 3)) cluster.RotateCa(cluster.hosts[0]);
    cluster.Wait(cluster.Between(30, 2'000));
    const Host& chosen = AnyHost(cluster);
    cluster.AddFault();
    cluster.RotateCa(chosen, /*is_compromised=*/true);
    cluster.Wait(cluster.Between(20, 50));
    cluster.AddFault();
    cluster.Heal();
    if (cluster.result.counts["ca_reset"] > 0) {
      cluster.CheckReset(chosen);
      return cluster.result;
    }
  } else {
    RunFaultsAndCommands(cluster, scenario != kRenewal);
  }
  cluster.CheckFinishes();
  return cluster.result;
}

}  // namespace sotto::agent_sim
