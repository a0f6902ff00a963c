#include "tests/sim/ca_cluster.h"

#include <algorithm>
#include <filesystem>
#include <iterator>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "cmd/agent/certs/renewal_rules.h"
#include "crypto/pki/ca_rotation.h"
#include "crypto/pki/validity.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "store/files/file_rules.h"
#include "tests/sim/rotation_actions.h"

namespace sotto::rotation_sim {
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

CaCluster::CaCluster(uint64_t seed, size_t size, size_t issuers, int64_t certificate_age_days)
    : CaWorld(seed),
      first_ca_(
          CreateAuthority(kCluster, SigningKeyKind::kP256, kStartMs / 1'000 - 1'000 * kOneDayS)
              .value()) {
  recovery_files_[CaFingerprint(**Certificate::FromPem(first_ca_.certificate_pem))] = first_ca_;
  for (size_t i = 0; i < size; ++i) {
    Host& host = hosts.emplace_back();
    host.index = i;
    host.name = absl::StrCat("gw-", i);
    host.directory = absl::StrCat(directory, "/", host.name);
    const PemPair pair = Issue(host.name, certificate_age_days);
    absl::Status status = MakeFolders(host.directory, 0700);
    status.Update(AtomicWrite(host.directory + "/ca.crt", first_ca_.certificate_pem, 0644));
    status.Update(AtomicWrite(host.directory + "/node.crt", pair.certificate_pem, 0644));
    status.Update(AtomicWrite(host.directory + "/node.key", pair.key_pem, 0600));
    if (i < issuers) {
      status.Update(InstallAuthority(host.directory, first_ca_));
      issuers_.insert(host.name);
    }
    Require(status, "creating a host");
    Start(host);
  }
  Wait(1'100);
}

PemPair CaCluster::Issue(const std::string& name, int64_t age_days) const {
  const int64_t issued_s = kStartMs / 1'000 - age_days * kOneDayS;
  IssueRequest request;
  request.identity = {kCluster, CertificateRole::kNode, name};
  request.admitted_unix_ms = issued_s * 1'000;
  request.not_before_unix_s = issued_s - kBackdateS;
  request.not_after_unix_s = issued_s + kMemberValidS;
  return IssueCertificate(first_ca_, request).value();
}

bool CaCluster::HasKey(const Host& host) const {
  return NodeOf(host.name) != nullptr && MayHaveCaKey(host.directory);
}

// ---- commands -----------------------------------------------------------------------------------

void CaCluster::Run(const Host& host, const std::string& name,
                    const std::function<absl::Status(CaNode&)>& command) {
  CaNode* node = NodeOf(host.name);
  if (node == nullptr) return;
  node->Command([this, node, name, command] {
    const absl::Status status = command(*node);
    Note(status.ok() ? name : name + "_refused", node->host().name + " " + ErrorCode(status));
  });
}

void CaCluster::RotateCa(const Host& host, bool is_compromised) {
  Run(host, is_compromised ? "ca_reset" : "ca_rotate",
      [this, is_compromised](CaNode& node) -> absl::Status {
        const std::string former = CaFingerprint(*NewestCa(*node.Trust()));
        SOTTO_ASSIGN_OR_RETURN(const CaRecovery next, node.ca().Prepare(is_compromised));
        const size_t key = next.text.rfind("-----BEGIN");
        recovery_files_[next.fingerprint] = {next.text.substr(0, key), next.text.substr(key)};
        absl::Status status = node.ca().Rotate({next.fingerprint, {}});
        refused_cas_.insert(next.fingerprint);
        if (!status.ok()) return status;
        refused_cas_.erase(next.fingerprint);
        replaced_cas_.insert(former);
        return status;
      });
}

void CaCluster::AddIssuer(const Host& host, const Host& receiver) {
  Run(host, "issuer_add", [this, &receiver](CaNode& node) -> absl::Status {
    Note("adding_issuer", receiver.name);
    const uint64_t deletions = receiver.state_losses;
    SOTTO_RETURN_IF_ERROR(node.issuers().Add(receiver.name).status());
    if (receiver.state_losses == deletions) issuers_.insert(receiver.name);
    return absl::OkStatus();
  });
}

void CaCluster::EvictStranger(const Host& host) {
  Run(host, "evict", [this](CaNode& node) -> absl::Status {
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
  Run(host, "lock_out", [&absent](CaNode& node) { return node.ca().Rotate({"", {absent.name}}); });
  Expect(30'000, [&] {
    return IsRotatingCa(*NodeOf(host.name)->Trust()) ? "finish: the lock-out has no effect" : "";
  });
  for (const Host& member : hosts) {
    Run(member, "forget", [&absent](CaNode& node) { return node.Forget(absent.name); });
  }
}

void CaCluster::DeleteKey(const Host& host) {
  Run(host, "key_deleted", [this](CaNode& node) {
    std::filesystem::remove_all(AuthorityFolderIn(node.host().directory));
    issuers_.erase(node.host().name);
    ++node.host().state_losses;
    has_deleted_key_ = true;
    return absl::OkStatus();
  });
}

void CaCluster::RecoverKey() {
  const CertificateRef newest = NewestCa(*nodes.begin()->second->Trust());
  const auto has_copy = [&](const Host& host) {
    return Holds(host, *newest) || StagedCa(host.directory, CaChange::kPlanned).Exists();
  };
  if (!has_deleted_key_ || std::ranges::any_of(hosts, has_copy)) return;
  const Host& chosen = nodes.begin()->second->host();
  Note("key_recovered", chosen.name);
  Require(InstallAuthority(chosen.directory, recovery_files_.at(CaFingerprint(*newest))),
          "recovery");
  AddIssuer(chosen, chosen);
}

// ---- faults -------------------------------------------------------------------------------------

void CaCluster::Start(Host& host) {
  if (host.is_gone || NodeOf(host.name) != nullptr) return;
  Note("start", host.name);
  Require(CaNode::Start(this, &host), "lock-out: " + host.name + " cannot start");
}

void CaCluster::Crash(const Host& host) {
  Note("crash", host.name);
  nodes.erase(host.name);
}

void CaCluster::AddFault() {
  constexpr int64_t kJumpsS[] = {900 * kOneDayS, 400 * kOneDayS, -7'200, -60 * kOneDayS};
  Host& host = rng.Chance(1, 2) ? AnyIssuer(*this) : AnyHost(*this);
  const uint64_t kind = rng.Below(10);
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
    for (const auto& [name, node] : nodes) Note("health", name + " " + node->Health());
    Fail(found);
  }
}

void CaCluster::CheckNamesBlocker(const Host& blocker) {
  Wait(12'000);
  Expect(30'000, [&]() -> std::string {
    for (const auto& [name, node] : nodes) {
      if (node->Trust()->authorities().size() == 1) continue;
      std::string text;
      for (const HealthNote& note : node->ca().Notes()) text += note.text;
      if (text.empty()) return absl::StrCat("blocker: ", name, " hides the rotation");
      if (name == blocker.name || !Holds(node->host(), *NewestCa(*node->Trust()))) continue;
      if (!absl::StrContains(text, blocker.name))
        return absl::StrCat("blocker: ", name, " does not name it");
      Count("blocker_named");
    }
    return "";
  });
}

std::string CaCluster::Unfinished(const CaNode& node) const {
  const std::string& name = node.host().name;
  const TrustStoreRef trust = node.Trust();
  const Certificate& ca = *trust->authorities().front();
  if (refused_cas_.contains(CaFingerprint(ca))) return "refusal: " + name + " trusts that CA";
  if (trust->authorities().size() > 1 || replaced_cas_.contains(CaFingerprint(ca))) {
    return "finish: " + name + " trusts an old CA";
  }
  for (const auto& [other, peer] : nodes) {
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
  const std::string health = node.Health();
  return health.empty() ? "" : "finish: " + name + " reports " + health.substr(0, health.find(':'));
}

void CaCluster::CheckFinishes() {
  const auto violation = [this]() -> std::string {
    RecoverKey();
    for (const auto& [name, node] : nodes) {
      if (std::string found = Unfinished(*node); !found.empty()) return found;
    }
    return "";
  };
  Expect(400'000, violation);
  // The result must be on disk.
  nodes.clear();
  Heal();
  Expect(60'000, violation);
}

void CaCluster::CheckReset(const Host& host) {
  Expect(30'000, [&]() -> std::string {
    const CaNode& node = *NodeOf(host.name);
    if (result.counts["secrets_replaced"] == 0 || !Holds(host, *NewestCa(*node.Trust())))
      return "reset: it has not finished";
    for (const auto& [name, peer] : nodes) {
      if (name == host.name) continue;
      if (node.Accepts(*peer)) return "reset: it accepts " + name;
      if (!absl::StrContains(node.Health(), name)) return "reset: it does not name " + name;
    }
    return "";
  });
}

RotationSimResult RunCaSim(uint64_t seed) {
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

}  // namespace sotto::rotation_sim
