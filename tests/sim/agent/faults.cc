// actions.h: the faults. Each ends by itself after a while.
#include <algorithm>
#include <filesystem>
#include <iterator>

#include "absl/strings/str_cat.h"
#include "store/files/file_rules.h"
#include "tests/sim/agent/actions.h"
#include "tests/sim/agent/key_checks.h"
#include "tests/sim/agent/network.h"

namespace sotto::agent_sim {
namespace {

namespace fs = std::filesystem;

constexpr int64_t kHourMs = 3'600'000, kDayMs = 24 * kHourMs;

bool IsRunning(const Host& host) { return host.node != nullptr; }
bool IsRunningHonestly(const Host& host) { return host.node && host.is_honest(); }

void StartLater(World& world, Host& host) {
  world.After(FaultMs(world), [&world, &host] { StartHost(world, host); });
}

void LoseState(World& world, Host& host) {
  host.node = nullptr;
  host.confirmed = {};
  host.has_lost_state = true;
  ++host.state_losses;
  world.disagreed_ms = world.now_ms;  // an earlier agreement says nothing about the new state
}

bool MayLoseHost(const World& world) {
  return std::count_if(world.hosts.begin(), world.hosts.end(), [](const Host& host) {
           return host.is_honest() && !host.may_be_locked_out;
         }) > 2;
}

}  // namespace

int64_t FaultMs(World& world) {
  const int64_t duration_ms = world.Between(1, world.rng.Chance(1, 2) ? 8'000 : 40'000);
  world.faults_end_ms = std::max(world.faults_end_ms, world.now_ms + duration_ms);
  return duration_ms;
}

void Partition(World& world) {
  std::string sides;
  for (Host& host : world.hosts) {
    host.side = world.rng.Chance(1, 3) ? 1 : 0;
    if (host.side == 1) absl::StrAppend(&sides, host.name, " ");
  }
  world.Note("partition", sides);
  world.After(FaultMs(world), [&world] {
    world.Note("partition_over", "");
    for (Host& host : world.hosts) host.side = 0;
  });
}

void BreakLink(World& world) {
  const Host* one = world.Pick(IsRunning);
  const Host* other = world.Pick([one](const Host& host) { return host.node && &host != one; });
  if (other == nullptr) return;
  world.Note("link_broken", absl::StrCat(one->name, " ", other->name));
  world.broken_link = {one->index, other->index};
  world.After(FaultMs(world), [&world] {
    world.Note("link_repaired", "");
    world.broken_link.clear();
  });
}

void Restart(World& world) {
  Host* host = world.Pick(IsRunning);
  if (host == nullptr) return;
  const bool is_clean = world.rng.Chance(1, 3);
  world.Note(is_clean ? "stop" : "crash", host->name);
  if (is_clean) SayGoodbye(*host->node);
  host->node = nullptr;
  StartLater(world, *host);
}

void LosePower(World& world) {
  Host* host = world.Pick(IsRunningHonestly);
  if (host == nullptr) return;
  world.Note("losing_power", host->name);
  host->is_losing_power = true;
  host->storage.writes_left = static_cast<int>(world.Between(1, 12));
  world.After(FaultMs(world), [&world, host] {
    host->is_losing_power = false;
    host->storage.writes_left = Storage::kUnlimited;
    StartHost(world, *host);
  });
}

void FillDisk(World& world) {
  Host* host = world.Pick(IsRunningHonestly);
  if (host == nullptr) return;
  world.Note("disk_full", host->name);
  host->storage.writes_left = 0;
  const bool ends_in_crash = world.rng.Chance(1, 2);
  world.After(FaultMs(world), [&world, host, ends_in_crash] {
    world.Note("disk_free", host->name);
    host->storage.writes_left = Storage::kUnlimited;
    if (ends_in_crash) host->node = nullptr;
    StartHost(world, *host);
  });
}

void CutDatabase(World& world) {
  Host* host = world.Pick(IsRunningHonestly);
  if (host == nullptr || !world.shared_database) return;
  world.Note("database_away", host->name);
  host->storage.is_database_away = true;
  world.After(FaultMs(world), [&world, host] {
    world.Note("database_back", host->name);
    host->storage.is_database_away = host->is_evicted && !host->keeps_access;
  });
}

void RestoreSnapshot(World& world) {
  Host* host = world.Pick(IsRunningHonestly);
  if (host == nullptr) return;
  const std::string copy = absl::StrCat(host->directory, ".", world.now_ms);
  if (fs::exists(copy)) return;
  world.Note("snapshot", host->name);
  fs::copy(host->directory, copy, fs::copy_options::recursive);
  world.After(FaultMs(world), [&world, host, copy, peers = host->peers] {
    if (host->is_gone) return;
    world.Note("restore", host->name);
    LoseState(world, *host);
    host->peers = peers;
    host->database = world.shared_database;
    fs::remove_all(host->directory);
    fs::rename(copy, host->directory);
    if (!host->database) host->database = OpenSqliteFile(host->directory + "/keys.db").value();
    StartHost(world, *host);
  });
}

void DamageFile(World& world) {
  constexpr const char* kFiles[] = {"key-history", "known-keys", "evicted", "roster", "node.state"};
  Host* host = world.Pick(IsRunningHonestly);
  if (host == nullptr) return;
  const std::string file = kFiles[world.rng.Below(std::size(kFiles))];
  const std::string path = absl::StrCat(host->directory, "/", file);
  std::string text = ReadPlainFile(path).value_or("");
  const std::string history = ReadPlainFile(host->directory + "/key-history").value_or("");
  if (text.empty() || history.empty()) return;
  const bool is_deleted = world.rng.Chance(1, 2);
  world.Note(is_deleted ? "file_deleted" : "file_damaged", absl::StrCat(host->name, " ", file));
  const bool was_writable = host->storage.writes_left == Storage::kUnlimited;
  LoseState(world, *host);
  fs::remove(path);
  if (!is_deleted) {
    text.resize(text.size() / 2);
    world.Require(AtomicCreate(path, text + "\1", 0600), "damaging a file");
  }
  StartHost(world, *host);
  // The members and the key table replace these two without any loss.
  if (is_deleted && (file == "roster" || file == "node.state" || !was_writable)) return;
  if (host->node && host->node->reconciler()->parts().ledger.damage().ok()) {
    world.Fail(absl::StrCat("disk: ", host->name, " does not report the loss of ", file));
  }
}

void JumpClock(World& world) {
  constexpr int64_t kJumpsMs[] = {400 * kDayMs, 2 * kHourMs, -2 * kHourMs, -20 * kDayMs};
  const int64_t offset_ms = kJumpsMs[world.rng.Below(std::size(kJumpsMs))];
  const Host* only = world.rng.Chance(2, 3) ? world.Pick(IsRunning) : nullptr;
  const auto set = [&world, only](int64_t to_ms) {
    world.Note("clock_jump", absl::StrCat(only ? only->name : "all", " ", to_ms));
    for (Host& host : world.hosts) {
      if (only == nullptr || only == &host) host.clock_offset_ms = to_ms;
    }
  };
  set(offset_ms);
  world.After(FaultMs(world), [set] { set(0); });
}

void Vanish(World& world) {
  if (MayLoseHost(world))
    Remove(world, *world.Pick([](const Host& one) { return one.is_honest(); }));
}

void Reset(World& world) {
  Host* host = world.Pick(IsRunningHonestly);
  if (host != nullptr && MayLoseHost(world)) ResetHost(world, *host);
}

void ReplaceOldest(World& world) {
  Join(world);
  if (!MayLoseHost(world)) return;
  // A host that is down stays, so that it returns to members that it has never met.
  const auto oldest = std::find_if(world.hosts.begin(), world.hosts.end(), IsRunningHonestly);
  if (oldest != world.hosts.end())
    world.After(2'000, [&world, host = &*oldest] { Remove(world, *host); });
}

}  // namespace sotto::agent_sim
