// Member state under random faults: documents converge, no version goes back, and no deleted key
// returns.
#include <cstdint>
#include <iterator>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "tests/sim/scenarios.h"

namespace sotto::sim {
namespace {

// Writes documents, and checks every document that a node reports.
//
// "host" changes when an evicted name is reused. "lineage" also changes when the owner loses or
// rolls back its disk, because it may then write a deleted key again. Within a lineage, each key is
// written once and deleted once.
class StateAudit {
 public:
  explicit StateAudit(World& world) : world_(world), owners_(world.size()), seen_(world.size()) {
    world.WatchState([this](uint32_t node, const Action& action) {
      const auto* changed = std::get_if<StateChanged>(&action);
      if (changed && changed->document.entries) Check(node, changed->document);
    });
  }
  ~StateAudit() { world_.WatchState(nullptr); }
  StateAudit(const StateAudit&) = delete;
  StateAudit& operator=(const StateAudit&) = delete;

  // Adds a key, and usually deletes another. Some values do not fit in a datagram.
  void Write(uint32_t node) {
    Rng& rng = world_.rng();
    StateEntries entries = world_.stored_state(node);
    const auto first = entries.lower_bound("z");
    const auto keys = static_cast<uint64_t>(std::distance(first, entries.end()));
    if (rng.Below(5) < keys) entries.erase(std::next(first, static_cast<int64_t>(rng.Below(keys))));
    entries["z" + std::to_string(++serial_)].assign(rng.Chance(1, 8) ? 1'500 : rng.Below(300), 'v');
    if (rng.Chance(1, 20)) owners_[node].backup = entries;
    Store(node, std::move(entries));
  }

  // These three change the disk of a stopped node.
  void LoseDocument(uint32_t node) {
    ++owners_[node].lineage;
    world_.SetState(node, {});
  }
  void RestoreBackup(uint32_t node) {
    ++owners_[node].lineage;
    Store(node, owners_[node].backup);
  }
  void ReplaceHost(uint32_t node) {
    ++owners_[node].host;
    LoseDocument(node);
  }

  // Empty if each node is ready and shows exactly what each owner has written last.
  std::string WhyNotConverged() const {
    const StateEntries none;
    for (uint32_t node = 0; node < world_.size(); ++node) {
      if (!world_.is_state_ready(node)) return world_.name(node) + " is not ready";
      const World::Documents& held = world_.documents(node);
      for (uint32_t owner = 0; owner < world_.size(); ++owner) {
        const auto found = held.find(world_.name(owner));
        const bool is_shown = found != held.end() && found->second.visible;
        if ((is_shown ? *found->second.entries : none) != world_.stored_state(owner)) {
          return world_.name(node) + " lacks the last document of " + world_.name(owner);
        }
      }
    }
    return "";
  }

 private:
  struct Owner {
    int host = 0;
    int lineage = 0;
    StateEntries backup;
  };
  struct Lineage {
    std::set<std::string> keys, deleted;
  };
  // What one process has reported.
  struct Seen {
    BootId process;
    std::map<std::string, uint64_t> versions;  // by host
    std::map<std::string, Lineage> lineages;
  };

  void Store(uint32_t node, StateEntries entries) {
    entries["host"] = world_.name(node) + "/" + std::to_string(owners_[node].host);
    entries["lineage"] = world_.name(node) + "/" + std::to_string(owners_[node].lineage);
    entries["serial"] = std::to_string(++serial_);
    written_[entries["serial"]] = {world_.name(node), entries};
    world_.SetState(node, std::move(entries));
  }

  void Check(uint32_t node, const StateDocument& document) {
    const auto fail = [&](const std::string& invariant, const std::string& text) {
      world_.Fail(invariant, world_.name(node) + " about " + document.member + ": " + text, {node});
    };
    const StateEntries& entries = *document.entries;
    const auto serial = entries.find("serial");
    if (serial == entries.end() ||
        written_[serial->second] != std::pair(document.member, entries)) {
      return fail("forgery", "its owner never wrote this document");
    }
    if (document.visible && !IsLiving(document.member_state)) {
      return fail("visibility", "the document of a member that is gone is visible");
    }
    Seen& seen = seen_[node];
    if (seen.process != world_.boot_id(node)) seen = Seen{world_.boot_id(node), {}, {}};
    const uint64_t before = std::exchange(seen.versions[entries.at("host")], document.version);
    if (document.version < before) {
      return fail("falling version",
                  Show(Incarnation(document.version)) + " after " + Show(Incarnation(before)));
    }
    Lineage& lineage = seen.lineages[entries.at("lineage")];
    for (const std::string& key : std::exchange(lineage.keys, {})) {
      if (!entries.contains(key)) lineage.deleted.insert(key);
    }
    for (const auto& [key, value] : entries) {
      if (lineage.deleted.contains(key))
        return fail("resurrection", "the key " + key + " returned");
      lineage.keys.insert(key);
    }
  }

  World& world_;
  std::vector<Owner> owners_;
  std::vector<Seen> seen_;
  std::map<std::string, std::pair<std::string, StateEntries>> written_;  // by serial
  uint64_t serial_ = 0;
};

class StateChaos {
 public:
  explicit StateChaos(World& world) : world_(world), audit_(world) {}

  void Run() {
    constexpr uint64_t kFaults = 12;
    for (uint32_t node = 0; node < world_.size(); node += 2) audit_.Write(node);
    if (!StartAgreed(world_)) return;
    const uint64_t absence_at = world_.rng().Below(kFaults);
    for (uint64_t i = 0; i < kFaults && !world_.failed(); ++i) {
      if (i == absence_at) StayAwayForThirtyDays();
      InjectFault();
      WriteFor(world_.rng().Between(Duration::Millis(100), Duration::Seconds(8)));
    }
    world_.network().MendAll();
    world_.network().SetAll({});
    for (uint32_t node = 0; node < world_.size(); ++node) Revive(node);
    if (!world_.ExpectAgreement(world_.HealBound() * 2, "after the faults")) return;
    world_.RunUntil([this] { return audit_.WhyNotConverged().empty(); }, Duration::Seconds(45));
    const std::string why = audit_.WhyNotConverged();
    std::vector<uint32_t> concerned;
    for (uint32_t node = 0; node < world_.size(); ++node) {
      if (why.starts_with(world_.name(node) + " ")) concerned.push_back(node);
    }
    if (!why.empty()) world_.Fail("no convergence", why, concerned);
  }

 private:
  uint32_t AnyNode() { return static_cast<uint32_t>(world_.rng().Below(world_.size())); }
  bool IsWorking(uint32_t node) const { return world_.running(node) && !world_.paused(node); }

  void WriteFor(Duration span) {
    const Instant end = world_.now() + span;
    while (world_.now() < end && !world_.failed()) {
      const uint32_t node = AnyNode();
      if (IsWorking(node)) audit_.Write(node);
      world_.RunFor(world_.rng().Between(Duration(), Duration::Millis(1'200)));
    }
  }

  void Revive(uint32_t node) {
    world_.Resume(node);
    if (!world_.running(node)) return world_.Restart(node);
    const Standing standing = world_.core(node).standing();
    if (standing.leaving || standing.left) world_.Restart(node);
  }

  void Partition() {
    std::vector<std::vector<uint32_t>> sides(2);
    for (uint32_t node = 0; node < world_.size(); ++node) {
      sides[world_.rng().Below(2)].push_back(node);
    }
    world_.network().MendAll();
    world_.network().Split(sides);
  }

  void RestartDamaged(uint32_t node) {
    world_.Crash(node);
    const uint64_t damage = world_.rng().Below(3);
    if (damage == 0) {
      audit_.LoseDocument(node);
    } else {
      audit_.RestoreBackup(node);
    }
    constexpr BootFile kFiles[] = {BootFile::kKept, BootFile::kLost, BootFile::kRolledBack};
    world_.Restart(node, kFiles[damage]);
  }

  void InjectFault() {
    const uint32_t node = AnyNode();
    switch (world_.rng().Below(12)) {
      case 0:
      case 1:
        return Partition();
      case 2:
        return world_.network().MendAll();
      case 3:
        return world_.network().SetAll({.loss_percent = static_cast<int>(world_.rng().Below(30)),
                                        .duplicate_percent = 10,
                                        .delay_max = Duration::Millis(40)});
      case 4:
        return world_.Crash(node);
      case 5:
        return world_.Leave(node);
      case 6:
        return world_.Pause(node);
      case 7:
        return world_.Restart(node);
      case 8:
        return RestartDamaged(node);
      case 9:
        world_.Evict(node, Duration::Seconds(3));
        return audit_.ReplaceHost(node);
      case 10:
        if (IsWorking(node)) world_.RenewCertificate(node);
        return;
      default:
        for (uint32_t other = 0; other < world_.size(); ++other) Revive(other);
    }
  }

  // One node is stopped, suspended or cut off while the others change their documents. The others
  // are suspended for the idle part of the 30 days, which keeps a seed cheap. Their rows of absent
  // members expire when they resume.
  void StayAwayForThirtyDays() {
    const uint32_t absent = AnyNode();
    Revive(absent);
    WriteFor(Duration::Seconds(3));
    const uint64_t how = world_.rng().Below(3);
    if (how == 0) world_.Crash(absent);
    if (how == 1) world_.Pause(absent);
    if (how == 2) world_.network().Isolate(absent);
    WriteFor(Duration::Seconds(10));
    const uint32_t other = AnyNode();
    if (other != absent) world_.Restart(other);
    WriteFor(Duration::Seconds(5));
    std::vector<uint32_t> working;
    for (uint32_t node = 0; node < world_.size(); ++node) {
      if (IsWorking(node)) working.push_back(node);
    }
    for (const uint32_t node : working) world_.Pause(node);
    world_.RunFor(Duration::Hours(int64_t{30} * 24));
    for (const uint32_t node : working) world_.Resume(node);
    WriteFor(Duration::Seconds(3));
    world_.network().MendAll();
    Revive(absent);
  }

  World& world_;
  StateAudit audit_;
};

}  // namespace

const std::vector<Scenario>& StateScenarios() {
  static const std::vector<Scenario> kAll = {
      {"state_chaos", "documents converge, no version goes back, no deleted key returns", 5, 2,
       [](World& world) { StateChaos(world).Run(); }},
  };
  return kAll;
}

}  // namespace sotto::sim
