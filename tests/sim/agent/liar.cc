#include "tests/sim/agent/liar.h"

#include <iterator>
#include <limits>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "crypto/pki/removal.h"
#include "tests/sim/agent/network.h"

namespace sotto::agent_sim {
namespace {

// Mostly a key of the liar's ring, sometimes any key that exists, and sometimes no key at all.
KeyId AnyKey(SimNode& liar) {
  World& world = liar.world();
  const std::vector<ClusterKeyRef>& held = liar.ring().keys();
  if (world.rng.Chance(2, 3)) return held[world.rng.Below(held.size())]->id();
  if (world.rng.Chance(1, 3)) return KeyId{static_cast<uint32_t>(world.rng.Next())};
  return std::next(world.keys.begin(), world.Between(0, std::ssize(world.keys) - 1))->first;
}

int64_t AnyNumber(World& world) {
  constexpr int64_t kNumbers[] = {0, 1, 2, 5, 900'000, std::numeric_limits<int64_t>::max()};
  return kNumbers[world.rng.Below(std::size(kNumbers))];
}

std::string FalseOrder(SimNode& liar) {
  World& world = liar.world();
  KeyQuery query;
  query.generation = static_cast<uint64_t>(AnyNumber(world));
  (world.rng.Chance(1, 2) ? query.use : query.hold) = AnyKey(liar);
  if (world.rng.Chance(1, 2)) query.settled = AnyKey(liar);
  if (world.rng.Chance(1, 2)) query.leak_digest = world.rng.Next();
  if (world.may_lie_destroy) query.removed.push_back(AnyKey(liar));
  return EncodeKeyQuery(query);
}

// Evicts `victim` under another CA, and by editing the genuine lines that the liar knows.
std::string ForgedRecord(SimNode& liar, const Host& victim) {
  const Credentials& foreign = *ForeignAuthority().credentials;
  const int64_t now_ms = liar.world().now_ms;
  const RecordEntry entry = EntryFor({victim.name, now_ms, now_ms}, liar.record());
  std::string lines = absl::StrCat(SignEviction(foreign, kCluster, victim.name, now_ms).value(),
                                   "\n", SignRecordEntry(foreign, kCluster, entry).value(), "\n");
  for (const std::string& name : liar.record().evictions().Names()) {
    lines += absl::StrReplaceAll(liar.record().Text(), {{name, victim.name}});
  }
  return lines;
}

}  // namespace

std::string FalseClaim(SimNode& liar, const SimNode& asker, std::string_view truth) {
  if (liar.world().rng.Chance(1, 2)) return std::string(truth);
  liar.world().Count("false_claim");
  // Either exactly what the asker hopes for, or nonsense.
  KeyClaim claim = asker.reconciler()->gossip().OwnClaim(asker.sealing());
  claim.stale_keys = 0;
  if (liar.world().rng.Chance(1, 3)) {
    claim.held = static_cast<uint64_t>(AnyNumber(liar.world()));
    claim.held_id = AnyKey(liar);
    claim.sealing_id = AnyKey(liar);
    claim.takes_keys = liar.world().rng.Chance(1, 2);
    claim.leak_digest = liar.world().rng.Below(2);
  }
  return FormatKeyClaim(claim);
}

std::string FalseHistory(SimNode& liar) {
  World& world = liar.world();
  if (world.rng.Chance(1, 2)) return {};
  const std::string key = ToString(AnyKey(liar));
  const int64_t number = AnyNumber(world);
  std::string line;
  switch (world.rng.Below(3)) {
    case 0:
      line = absl::StrCat("age ", key, " ", number);
      break;
    case 1:
      line = absl::StrCat("key ", key, " ", number, " ", std::string(43, 'A'), "=");
      break;
    default:
      line = absl::StrCat("mark ", key, " ", number, " ",
                          world.Between(1, world.may_lie_destroy ? 3 : 2));
  }
  world.Note("false_history", line);
  return line + "\n";
}

void Lie(SimNode& liar) {
  World& world = liar.world();
  const Host* victim = world.Pick([](const Host& host) { return host.is_honest(); });
  const uint64_t kind = world.rng.Below(4);
  const std::string text = kind == 0 ? ForgedRecord(liar, *victim) : FalseOrder(liar);
  if (kind < 2) world.Note(kind == 0 ? "forged_record" : "false_order", kind == 0 ? "" : text);
  for (Host& other : world.hosts) {
    if (!liar.SeesAlive(other) || world.rng.Chance(1, 3)) continue;
    if (kind == 0) {
      Gossip(liar, other, [text](SimNode& to) { to.LearnRecord(text); });
    } else if (kind == 1) {
      Gossip(liar, other, [&from = liar.host(), text](SimNode& to) {
        to.OnQuery(from, 0, kKeysQueryName, text);
      });
    } else {
      Dial(liar, other);
    }
  }
}

}  // namespace sotto::agent_sim
