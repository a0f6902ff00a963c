#include "tests/sim/agent/database_checks.h"

#include <algorithm>
#include <optional>
#include <vector>

#include "absl/strings/str_cat.h"
#include "crypto/pki/removal.h"
#include "tests/sim/agent/actions.h"
#include "tests/sim/agent/key_checks.h"

namespace sotto::agent_sim {
namespace {

// Whether the host has read the key that followed the access removal from the table.
bool HasReadRemoval(const Host& host, const Host& evicted) {
  if (!host.node || !host.is_honest() || host.node->read_ms() == 0) return false;
  const std::optional<Removal> removal = FindRemoval(host.node->record(), evicted.name);
  KeyReconciler& keys = *host.node->reconciler();
  const NodeKeys ring = keys.keyring().ring();
  return removal && removal->rekey == evicted.access_removed_ms &&
         !ring.Find(ring.sealing)->provisional &&
         keys.parts().ledger.Verdict(ring.sealing) == KeyMark::kNone;
}

bool AsksForConfirmation(const Host& host) {
  return host.node && host.is_honest() && !host.node->reconciler()->access().Lost().empty();
}

void CheckWitness(World& world, const Host& host, const Host& evicted) {
  Host intruder;
  intruder.database = world.shared_database;
  ReadAllKeys(world, intruder);
  // An empty table is judged only when its repair is due.
  if (intruder.had.empty()) world.notice_after_ms = world.now_ms + 1'000;
  if (host.node->read_ms() > world.notice_after_ms && !Reports(*host.node, "STORE_EXPOSED")) {
    world.Fail(absl::StrCat("login: ", host.name, " has not noticed the login of ", evicted.name));
  }
  const auto may_write = [&](const Host& one) {
    return (!one.is_evicted || one.access_removed_ms == 0 ||
            one.access_removed_ms >= world.restored_ms) &&
           !evicted.login_witnesses.contains(one.index);
  };
  if (std::ranges::any_of(world.hosts, may_write)) return;
  world.Count("restored_login_tried");
  if (intruder.had.contains(host.node->sealing())) {
    world.Fail(absl::StrCat("login: ", evicted.name, " reads the key of ", host.name));
  }
}

}  // namespace

void RestoreLogins(World& world, uint64_t backup) {
  world.notice_after_ms = world.now_ms + 1'000;
  if (backup == 0) return;
  world.restored_ms = world.now_ms;
  for (Host& evicted : world.hosts) {
    evicted.login_witnesses.clear();
    if (backup > evicted.backups_with_login) continue;
    world.Note("login_restored", evicted.name);
    for (const Host& host : world.hosts) {
      if (HasReadRemoval(host, evicted)) evicted.login_witnesses.insert(host.index);
    }
  }
}

void CheckRestoredLogins(World& world) {
  // The restore is a fault that lasts until the table may be repaired.
  if (std::ranges::any_of(world.hosts, AsksForConfirmation)) {
    for (Host& host : world.hosts) host.disturbed_ms = world.now_ms;
  }
  for (Host& evicted : world.hosts) {
    // `--accept-rollback` returns to a key of the backup.
    std::erase_if(evicted.login_witnesses,
                  [&](size_t index) { return world.hosts[index].has_lost_state; });
    for (const size_t index : evicted.login_witnesses) {
      const Host& host = world.hosts[index];
      if (host.node && host.is_honest()) CheckWitness(world, host, evicted);
    }
  }
}

void ConfirmLostRemovals(World& world) {
  const auto host = std::ranges::find_if(world.hosts, AsksForConfirmation);
  if (host == world.hosts.end()) return;
  if (world.table_restores == 0) {
    return world.Fail("login: " + host->name + " reports a restore that never happened");
  }
  for (const std::string& name : host->node->reconciler()->access().Lost()) {
    world.Count("removal_confirmed_again");
    EvictOn(world, *host, *world.Find(name));
  }
}

std::string FindIgnoredManualKey(World& world) {
  for (const auto& entry : world.manual_keys) {
    const KeyId id = entry.first;
    const Host& host = world.hosts[entry.second];
    world.Count("manual_key_checked");
    if (world.keys.at(id).first_used_ms != 0) continue;
    if (!world.shared_database && !host.is_honest()) continue;
    Storage storage;
    const std::vector<KeyEvent> events =
        KeyTable(AccessDatabase(host.database, &storage, false), kCluster).History(1'000).value();
    const auto settles = [id](const KeyEvent& event) {
      return event.id == id && (event.action == "activate" || event.action == "replace" ||
                                event.action == "adopt" || event.action == "skip" ||
                                (event.action == "remove" && event.detail != "was RETIRED"));
    };
    if (std::ranges::none_of(events, settles)) {
      return absl::StrCat("manual: the key ", ToString(id), " is neither used nor reported");
    }
  }
  return {};
}

}  // namespace sotto::agent_sim
