// actions.h: the hosts and the operator's commands.
#include <algorithm>
#include <filesystem>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "crypto/base64.h"
#include "crypto/pki/removal.h"
#include "crypto/secure_random.h"
#include "gossip/agent/certs/evicted_file.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/systems_table.h"
#include "tests/sim/agent/actions.h"
#include "tests/sim/agent/key_checks.h"
#include "tests/sim/agent/network.h"

namespace sotto::agent_sim {
namespace {

constexpr char kActor[] = "operator";

// An operator works on a host that belongs to the cluster.
bool TakesCommands(const Host& host) {
  return host.node && host.is_honest() && !host.may_be_locked_out;
}

absl::Status ImportKey(World& world, const std::shared_ptr<SqlConnection>& file,
                       const ClusterKeyRef& key) {
  Storage storage;
  SystemsTable systems(AccessDatabase(file, &storage, true));
  SOTTO_ASSIGN_OR_RETURN(const ClusterKeyRef first, WithGeneration(key, 1));
  return ImportClusterKey(systems, first, world.policy, false).status();
}

// The second half of `evict` and of `keys rotate --now`.
void ReplaceKey(SimNode& node) {
  node.Spawn(0, [&node] {
    const auto prepared = node.agent().admin.keys().ReplaceKey({kActor});
    node.world().Note("replace", node.host().name + " " + ErrorCode(prepared.status()));
  });
}

// The lowest name leads, so most new hosts become the leader.
std::string RandomName(World& world) {
  return absl::StrCat(world.rng.Chance(3, 4) ? "a" : "b", 99 - world.hosts.size());
}

void GossipForever(World& world) {
  world.After(1'000, [&world] { GossipForever(world); });
  RunGossipRound(world);
  UpdateExemptions(world);
}

// Polls as `keys rotate --now` does, and checks its promise when it would exit with 0.
// It goes on after a restart, as `keys status --wait` would.
void AwaitDestruction(World& world, Host& commander, const std::set<KeyId>& older,
                      uint64_t losses) {
  if (!commander.is_honest() || commander.state_losses != losses) return;
  bool is_done = commander.node && !commander.node->reconciler()->parts().ledger.HasLeak();
  if (is_done) {
    const absl::StatusOr<ClusterRows> rows = commander.node->Rows();
    is_done = rows.ok() && commander.node->reconciler()->parts().cleanup.Unconfirmed(*rows).empty();
  }
  if (!is_done) {
    return world.After(500, [&world, &commander, older, losses] {
      AwaitDestruction(world, commander, older, losses);
    });
  }
  const SimNode& node = *commander.node;
  world.Note("rotate_now_done", node.host().name);
  for (Host& host : world.hosts) {
    if (&host != &node.host() && !node.SeesAlive(host)) continue;
    // A restore can undo what the host confirmed a moment ago.
    const bool is_restored = host.has_lost_state && world.now_ms - host.disturbed_ms < kGraceMs;
    if (!host.is_honest() || is_restored) continue;
    host.confirmed.destroyed.insert(older.begin(), older.end());
    if (host.node) CheckRejects(*host.node, older);
  }
}

// Returns the host that took the command; null if there is none.
Host* RotateNowAnywhere(World& world) {
  Host* host = world.Pick(TakesCommands);
  if (host == nullptr) return nullptr;
  const absl::StatusOr<ClusterRows> rows = host->node->Rows();
  std::vector<std::string> down;
  if (rows.ok() && world.rng.Chance(1, 2))
    down = host->node->reconciler()->parts().hosts.Down(*rows);
  RotateNowOn(world, *host, {down.begin(), down.end()});
  return host;
}

// Null if too few honest hosts would be left.
Host* PickVictim(World& world) {
  const auto is_honest = [](const Host& one) { return one.is_honest(); };
  if (std::count_if(world.hosts.begin(), world.hosts.end(), is_honest) < 3) return nullptr;
  return world.Pick([](const Host& one) { return !one.is_evicted; });
}

// No running node has the keys that the table lost, so only an operator can help.
void AcceptRollback(World& world, Host& host) {
  for (const Host& other : world.hosts) {
    if (!other.node || !other.is_honest()) continue;
    // That node repairs the table, or has yet to find out that it cannot.
    if (other.storage.is_database_away || !other.node->reconciler()->Report().status.ok()) return;
  }
  world.Note("accept_rollback", host.name);
  host.accepts_rollback = host.has_lost_state = true;
  host.confirmed.destroyed.clear();
  // This fails unless the table is empty.
  ImportKey(world, host.database, DrawClusterKey(kCluster, 1).value()).IgnoreError();
}

}  // namespace

Host& AddHost(World& world, const ClusterKeyRef& key, const PemPair& identity,
              const std::string& ca_pem, const std::string& record) {
  Host& host = world.hosts.emplace_back();
  host.index = world.hosts.size() - 1;
  const CertificateRef certificate = Certificate::FromPem(identity.certificate_pem).value();
  host.name = certificate->Identity().value().name;
  host.admitted_ms = AdmittedMs(*certificate);
  host.ephemeral_s = GroupMarkOf(*certificate).ephemeral_s;
  host.directory = absl::StrCat(world.directory, "/", host.index);
  std::filesystem::create_directory(host.directory);
  std::filesystem::permissions(host.directory, std::filesystem::perms::owner_all);
  absl::Status status = AtomicWrite(host.directory + "/ca.crt", ca_pem, 0644);
  status.Update(AtomicWrite(host.directory + "/node.crt", identity.certificate_pem, 0644));
  status.Update(AtomicWrite(host.directory + "/node.key", identity.key_pem, 0600));
  if (!record.empty()) status.Update(WriteEvicted(host.directory, record));
  world.Require(status, "creating a host");
  host.database = world.shared_database;
  if (host.database) return host;
  host.database = OpenSqliteFile(host.directory + "/keys.db").value();
  world.Require(ImportKey(world, host.database, key), "importing the key");
  return host;
}

void Found(World& world, const Layout& layout) {
  world.has_discovery = layout.has_discovery;
  world.policy.accept_plain = true;
  if (layout.has_kek) {
    SecretBytes secret(Kek::kKeyBytes);
    world.Require(FillRandom(secret.mutable_view()), "drawing the KEK");
    world.Require(AtomicWrite(world.directory + "/kek", EncodeBase64(secret.view()), 0600),
                  "storing the KEK");
    world.policy.keks = KekRing::Create(Kek::Create(std::move(secret)).value(), {}).value();
  }
  world.Note("found", absl::StrCat(layout.has_shared_store ? "shared store" : "own stores",
                                   world.policy.keks ? ", KEK" : ""));
  const ClusterKeyRef key = DrawClusterKey(kCluster, 1).value();
  if (layout.has_shared_store) {
    world.shared_database = OpenSqliteFile(world.directory + "/keys.db").value();
    world.Require(ImportKey(world, world.shared_database, key), "importing the key");
  }
  world.After(500, [&world] { GossipForever(world); });
  const PemPair& ca = ClusterAuthority().pair;
  for (size_t i = 0; i < layout.hosts; ++i) {
    const std::string name = layout.names.empty() ? RandomName(world) : layout.names.at(i);
    Host& host =
        AddHost(world, key, IssuedPair(name, layout.certificate_age_days), ca.certificate_pem, "");
    if (i > 0) host.seeds = {world.hosts[0].address()};
    if (i < layout.issuers) world.Require(InstallAuthority(host.directory, ca), "the CA key");
    if (i + 1 == layout.hosts) host.role = layout.last_role;
    StartHost(world, host);
    if (world.has_failed()) return;
    if (i > 0) RunStream(*host.node, *world.hosts[0].node, false);
  }
}

void StartHost(World& world, Host& host) {
  // An evicted host has lost its access to a shared database, and cannot start without it.
  const bool has_access = !host.is_evicted || !world.shared_database || host.keeps_access;
  if (host.node || host.is_gone || !has_access) return;
  host.storage = {};
  host.is_losing_power = false;
  host.disturbed_ms = world.now_ms;
  world.Note("start", host.name);
  const absl::Status status = SimNode::Start(&world, &host);
  if (status.ok()) host.failed_starts = 0;
  if (!host.is_honest()) return;
  const std::string code = ErrorCode(status);
  if (world.has_foreign_rows && code == "STORE_OTHER_CLUSTER") {
    return world.After(3'000, [&world, &host] { StartHost(world, host); });
  }
  if (world.table_restores == 0 ||
      (code != "KEY_ROLLBACK" && code != "KEY_RETURNS" && code != "KEY_MISSING")) {
    world.Require(status, "disk: " + host.name + " does not start");
    return;
  }
  world.Note("start_refused", absl::StrCat(host.name, " ", code));
  if (++host.failed_starts > 10) AcceptRollback(world, host);
  world.After(3'000, [&world, &host] { StartHost(world, host); });
}

void Remove(World& world, Host& host) {
  world.Note("vanish", host.name);
  host.is_gone = true;
  host.node = nullptr;
}

bool ResetHost(World& world, Host& host) {
  world.Note("reset", host.name);
  std::map<Host*, uint32_t> boots;  // of the members that must stop waiting for the host
  bool is_confirmed = false;
  host.node->Run([&] {
    for (Host& other : world.hosts) {
      if (other.node && host.node->SeesAlive(other)) boots[&other] = other.boots;
    }
    is_confirmed = AgentOf(host).admin.PrepareReset();
    std::erase_if(boots, [&](const auto& member) {
      return !is_confirmed || !host.node->SeesAlive(*member.first) || !Hears(*member.first, host);
    });
    SayGoodbye(*host.node);
    AgentOf(host).keys->DeleteOwnRow().IgnoreError();  // the database may be down
    world.Release(host);
  });
  Remove(world, host);
  if (!is_confirmed) return false;
  world.After(8'000, [&world, &host, boots] {
    if (std::ranges::count(world.hosts, host.name, &Host::name) > 1) return;
    for (Host& other : world.hosts) {
      if (!other.node || !other.is_honest() || !boots.contains(&other) ||
          boots.at(&other) != other.boots)
        continue;
      world.Count("reset_checked");
      if (std::ranges::count(AgentOf(other).roster().Down(), host.name) == 0) continue;
      world.Fail(absl::StrCat("reset: ", other.name, " still waits for ", host.name));
    }
  });
  return true;
}

void Forget(World& world, const Host& host) {
  for (Host& other : world.hosts) {
    if (!other.node || !other.is_honest()) continue;
    other.peers.erase(host.index);
    const absl::Status status = AgentOf(other).evictor->Forget(host.name);
    if (ErrorCode(status) != "MEMBER_UNKNOWN") world.Require(status, "forgetting a host");
  }
}

void Rotate(World& world) {
  // The evicted host also rotates, together with the members that have not heard of it.
  Host* host = world.Pick([](const Host& one) { return one.node && one.is_evicted; });
  if (host == nullptr || world.rng.Chance(1, 2)) {
    host = world.Pick([](const Host& one) { return one.node != nullptr; });
  }
  if (host != nullptr) RotateOn(world, *host);
}

void RotateOn(World& world, Host& host) {
  const StorageScope scope(&host.storage);
  const auto prepared =
      host.node->reconciler()->parts().driver.Prepare(host.node->table(), {nullptr, true, kActor});
  world.Note("rotate", host.name + " " + ErrorCode(prepared.status()));
}

void ActivateOn(Host& host) {
  SimNode& node = *host.node;
  node.Spawn(0, [&node] {
    const absl::StatusOr<ClusterRows> rows = node.Rows();
    if (!rows.ok() || rows->next() == nullptr) return;
    const absl::Status status = node.agent().admin.keys().ActivateKey(
        {.generation = rows->next()->generation, .actor = kActor});
    node.world().Note("activate:" + (status.ok() ? "ok" : ErrorCode(status)), node.host().name);
  });
}

void RotateInSteps(World& world) {
  Host* host = world.Pick(TakesCommands);
  if (host == nullptr) return;
  const bool is_automatic = world.rng.Chance(1, 3);
  world.Note(is_automatic ? "rotate" : "manual_prepare", host->name);
  host->node->Spawn(0, [host, is_automatic] {
    // A fault can make the command fail.
    AgentOf(*host)
        .admin.keys()
        .PrepareKey({.actor = kActor, .automatic = is_automatic})
        .IgnoreError();
  });
  for (const int64_t delay_max_ms : {150, 2'000, 8'000}) {
    world.After(world.Between(1, delay_max_ms), [&world] {
      if (Host* other = world.Pick(TakesCommands)) ActivateOn(*other);
    });
  }
}

void FinishManualRotations(World& world) {
  if (!world.result.counts.contains("manual_prepare")) return;
  for (Host& host : world.hosts) {
    if (!host.node || !host.is_honest()) continue;
    const absl::StatusOr<ClusterRows> rows = host.node->Rows();
    if (rows.ok() && rows->next() != nullptr && !rows->next()->automatic) ActivateOn(host);
  }
}

void RotateNow(World& world) { RotateNowAnywhere(world); }

void RestartDuringRotateNow(World& world) {
  Host* host = RotateNowAnywhere(world);
  if (host == nullptr) return;
  world.RunUntil(world.now_ms + world.Between(0, world.rng.Chance(1, 2) ? 150 : 1'500));
  world.Note("crash_during_now", host->name);
  host->node = nullptr;
  world.After(FaultMs(world), [&world, host] { StartHost(world, *host); });
}

void RotateNowOn(World& world, Host& host, const std::set<std::string>& lock_out) {
  SimNode& node = *host.node;
  for (Host& other : world.hosts) other.may_be_locked_out |= lock_out.contains(other.name);
  // Every key that exists anywhere, whether or not this host knows it.
  std::set<KeyId> older;
  for (const auto& [id, key] : world.keys) older.insert(id);
  world.Note("rotate_now", absl::StrCat(host.name, " lock-out=", absl::StrJoin(lock_out, ",")));
  const StorageScope scope(&host.storage);
  if (!node.reconciler()->parts().cleanup.Begin(lock_out).ok()) return;
  if (world.rng.Chance(2, 3)) node.After(world.Between(1, 50), ReplaceKey);
  AwaitDestruction(world, host, older, host.state_losses);
}

void EvictHost(World& world, Host& victim) {
  Host* host = world.Pick([&](const Host& one) { return TakesCommands(one) && &one != &victim; });
  // An eviction that was lost must be repeated somewhere.
  if (host == nullptr && (victim.is_evicted || victim.role == Role::kLiar)) {
    host = world.Pick([](const Host& one) { return one.node && one.is_honest(); });
  }
  if (host != nullptr) EvictOn(world, *host, victim);
}

void EvictOn(World& world, Host& host, Host& victim, bool keeps_access) {
  SimNode& node = *host.node;
  const Credentials& authority = *ClusterAuthority().credentials;
  const int64_t until_ms = std::max(node.UnixMs(), victim.admitted_ms);
  const RecordEntry entry =
      EntryFor({victim.name, until_ms, until_ms, keeps_access}, node.record());
  const std::string lines =
      absl::StrCat(SignEviction(authority, kCluster, victim.name, until_ms).value(), "\n",
                   SignRecordEntry(authority, kCluster, entry).value(), "\n");
  world.Note(keeps_access ? "evict_with_access" : "evict",
             absl::StrCat(victim.name, " on ", host.name));
  if (!victim.is_evicted || victim.keeps_access) ReadAllKeys(world, victim);
  victim.keeps_access = keeps_access;
  victim.access_removed_ms = keeps_access ? 0 : until_ms;
  victim.backups_with_login = keeps_access ? 0 : world.result.counts["table_backup"];
  victim.login_witnesses.clear();
  victim.is_evicted = true;
  victim.storage.is_database_away = world.shared_database != nullptr && !keeps_access;
  node.LearnRecord(lines);
  if (world.rng.Chance(1, 4)) return;
  for (Host& other : world.hosts) {
    if (node.SeesAlive(other)) Gossip(node, other, [lines](SimNode& to) { to.LearnRecord(lines); });
  }
  if (world.rng.Chance(2, 3)) node.After(world.Between(1, 200), ReplaceKey);
}

void Evict(World& world) {
  if (Host* victim = PickVictim(world)) EvictHost(world, *victim);
}

void EvictWithAccess(World& world) {
  Host* victim = PickVictim(world);
  Host* host = world.Pick([&](const Host& one) { return TakesCommands(one) && &one != victim; });
  if (victim == nullptr || host == nullptr) return;
  EvictOn(world, *host, *victim, /*keeps_access=*/true);
  world.After(FaultMs(world), [&world, victim] { EvictHost(world, *victim); });
}

void Join(World& world) {
  Host* inviter = world.Pick(TakesCommands);
  if (inviter == nullptr) return;
  // An issuer admits no host while its table is behind.
  if (world.table_restores != 0) {
    const absl::StatusOr<ClusterRows> rows = inviter->node->Rows();
    if (!rows.ok() || rows->active() == nullptr || rows->active()->id != inviter->node->sealing())
      return;
  }
  const TlsMaterial tls = inviter->node->Tls();
  Host& host = AddHost(world, inviter->node->ring().sealing(), IssuedPair(RandomName(world)),
                       tls.ca_pem, tls.evicted);
  host.seeds = {inviter->address()};
  world.Note("join", absl::StrCat(host.name, " through ", inviter->name));
  host.side = inviter->side;
  host.has_lost_state = inviter->has_lost_state;
  StartHost(world, host);
  if (host.node) RunStream(*host.node, *inviter->node, false);
}

}  // namespace sotto::agent_sim
