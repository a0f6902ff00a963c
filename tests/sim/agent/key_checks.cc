#include "tests/sim/agent/key_checks.h"

#include <algorithm>
#include <array>
#include <vector>

#include "absl/strings/str_cat.h"
#include "crypto/base64.h"
#include "crypto/pki/removal.h"
#include "sotto/coded_error.h"
#include "tests/sim/agent/host_checks.h"
#include "tests/sim/agent/network.h"

namespace sotto::agent_sim {
namespace {

// Sends the node a real frame from somebody who has only this key.
bool Decrypts(SimNode& node, KeyId id) {
  World& world = node.world();
  static const std::array<uint8_t, 32> kSecret{1};
  static const ProcessIdentityRef outsider =
      ProcessIdentity::CreateForTest(kCluster, "outsider", {}, kSecret).value();
  Keyring ring;
  world.Require(ring.Install(world.keys.at(id).key), "a ring");
  FrameCodec codec(outsider, &ring, [](const BootId& /*id*/) { return nullptr; });
  const Instant now = Instant::FromNanos((world.now_ms - kStartMs) * 1'000'000);
  std::array<uint8_t, 8> plain{};
  std::array<uint8_t, 8 + kFrameOverheadBytes> frame{}, out{};
  world.Require(codec.SealHello(now, node.peer().boot_id, plain, frame).status(), "a frame");
  return node.codec().Open(now, frame, out).drop != DropReason::kUnknownKey;
}

// The node's offers to a host that names `known` contain nothing that such a host could use
// without those keys.
void CheckOffers(SimNode& node, const std::vector<KeyId>& known) {
  for (const ClusterKeyRef& key : node.ring().keys()) {
    const std::string offer = node.courier()->OfferTo(key->id(), {std::nullopt, known});
    if (offer.empty()) continue;
    LocalKeyring outsider({kCluster, "outsider"}, NodeKeys());
    if (outsider.Take(offer).ok() ||
        offer.find(EncodeBase64(key->secret().view())) != std::string::npos) {
      node.world().Fail("schedule: " + node.host().name + " gives a key for a certificate alone");
    }
  }
}

std::optional<Removal> RemovalOf(const SimNode& node, const Host& other) {
  if (!other.is_evicted) return std::nullopt;
  const std::optional<Removal> removal = FindRemoval(node.record(), other.name);
  return removal && removal->until_ms >= other.admitted_ms ? removal : std::nullopt;
}

// No evicted host ever had a key that the node takes for fresh, unless the node reports that the
// host can still read the database.
void CheckFreshKeys(SimNode& node) {
  World& world = node.world();
  for (const Host& other : world.hosts) {
    const std::optional<Removal> removal = RemovalOf(node, other);
    if (!removal || (removal->has_store_access && Reports(node, "STORE_EXPOSED"))) continue;
    for (const KeyId id : other.had) {
      if (node.reconciler()->parts().ledger.Verdict(id) != KeyMark::kNone) continue;
      world.Fail(absl::StrCat("eviction: ", node.host().name, " takes ", ToString(id),
                              " for fresh, but ", other.name, " had it"));
    }
  }
}

// The entries of a retired CA lapse, but its evictions do not. Only `ca rotate --compromised`
// changes the configured CAs, and it voids the evictions too.
bool HasLostRecord(const SimNode& node, const Confirmed& confirmed) {
  if (confirmed.cas != node.configured_cas()) return false;
  if (!confirmed.evictions.empty() && !node.record().Covers(confirmed.evictions)) return true;
  return ClusterRecord(node.record())
      .Merge(confirmed.record, kCluster, node.Trust()->authorities());
}

std::string FindUnfinished(SimNode& node) {
  const std::string& name = node.host().name;
  if (const Host* holder = EvictedHolder(node)) {
    return absl::StrCat("eviction: ", name, " uses the key ", ToString(node.sealing()), ", which ",
                        holder->name, " had");
  }
  const KeyReport report = node.reconciler()->Report();
  if (!report.status.ok()) return absl::StrCat("agreement: ", name, ": ", Describe(report.status));
  const auto is_other = [&](const Host& one) { return one.is_honest() && one.name != name; };
  const bool is_alone =
      std::none_of(node.world().hosts.begin(), node.world().hosts.end(), is_other);
  for (const Unmet& unmet : report.unmet) {
    // Only another member can replace what a damaged file has lost.
    if (is_alone && unmet.code == "STATE_CORRUPT") continue;
    return absl::StrCat("agreement: ", name, ": ", unmet.message);
  }
  const NodeKeys ring = node.reconciler()->keyring().ring();
  if (ring.newest() == ring.sealing_generation()) return {};
  return absl::StrCat("agreement: ", name, " has a key that is not activated");
}

// Whether `host` lacks the key of `other` for a reason that the manual states.
bool MayLackKeyOf(const Host& host, const Host& other) {
  const World& world = other.node->world();
  if (world.now_ms - host.faulty_ms <= kGraceMs) return true;
  // The other node switches after its wait, and the death follows kDeathAfterMs later. Both
  // times count in whole gossip rounds.
  const int64_t held_ms = world.now_ms - other.node->HeldSinceMs(other.node->sealing());
  return !host.has_tcp && !world.shared_database &&
         held_ms >= kFollowPatienceMs + kDeathAfterMs - 1'000;
}

// Whether `host` has the newer key of `other` and has not switched yet, while `other` lacks the
// older key. The two cannot exchange frames until that switch.
bool StillWaitsToFollow(const Host& host, const Host& other) {
  const Keyring& ring = host.node->ring();
  const ClusterKeyRef newer = ring.Find(other.node->sealing());
  return newer != nullptr && newer->generation() > ring.sealing()->generation() &&
         other.node->ring().Find(host.node->sealing()) == nullptr;
}

}  // namespace

void CheckAfterStart(SimNode& node) {
  Host& host = node.host();
  World& world = node.world();
  if (!host.is_honest()) return;
  std::erase_if(host.held_at_eviction, [&](const auto& held) {
    return !MustReplaceKeysOf(node, world.hosts[held.first]);
  });
  for (const Host& other : world.hosts) {
    if (MustReplaceKeysOf(node, other)) host.held_at_eviction[other.index];
  }
  const Confirmed& confirmed = host.confirmed;
  if (HasLostRecord(node, confirmed)) {
    world.Fail("disk: " + host.name + " has lost a record entry that it confirmed");
  }
  const KeyMarks marks = node.reconciler()->parts().ledger.marks();
  for (const KeyId id : confirmed.leaked) {
    if (marks.Of(id) >= KeyMark::kLeaked) continue;
    world.Fail(absl::StrCat("disk: ", host.name, " has lost the mark of ", ToString(id)));
  }
  if (node.reconciler()->parts().ledger.labels().Merge({0, confirmed.leaks, {}}, world.now_ms)) {
    world.Fail("disk: " + host.name + " has lost a leak order that it confirmed");
  }
  const absl::StatusOr<KeyRows> rows = node.Rows();
  for (const KeyId id : confirmed.keys) {
    if (rows.ok() && rows->Find(id) != nullptr) continue;
    world.Fail(absl::StrCat("disk: ", host.name, " has lost the key ", ToString(id)));
  }
  CheckRejects(node, confirmed.destroyed);
}

void CheckAfterStep(SimNode& node) {
  const Host& host = node.host();
  World& world = node.world();
  if (!host.is_honest()) return;
  CheckFreshKeys(node);
  const KeyId key = node.sealing();
  if (node.reconciler()->keyring().NumberOf(key) == 0 && !host.storage.is_database_away) {
    world.Fail(absl::StrCat("leak: ", host.name, " has destroyed its active key ", ToString(key)));
  }
  for (const auto& [evicted, held] : host.held_at_eviction) {
    if (!held.contains(key) || Reports(node, "KEY_EXPOSED") || host.has_lost_state) continue;
    world.Fail(absl::StrCat("eviction: ", host.name, " does not report that ",
                            world.hosts[evicted].name, " may have its key"));
  }
  // Each crash can leave one key that was never stored, and the newest key may be in no ring yet.
  if (node.reconciler()->keyring().lineage().ids().size() >
      world.keys.size() + host.boots + 1 + world.result.counts["false_history"]) {
    world.Fail("disk: " + host.name + " remembers keys that never existed");
  }
  for (const KeyId id : host.confirmed.destroyed) {
    if (node.ring().Find(id) != nullptr) CheckRejects(node, {id});
  }
}

void CheckNewRecord(SimNode& node) {
  NoteAutomaticEvictions(node);
  for (const Host& other : node.world().hosts) {
    const auto explains = [&](const Host& one) {
      return one.name == other.name && (one.is_evicted || one.may_be_replaced);
    };
    if (node.record().evictions().UntilMs(other.name) >= other.admitted_ms &&
        std::ranges::none_of(node.world().hosts, explains)) {
      return node.world().Fail("eviction: " + node.host().name + " accepted a forged record");
    }
    if (!MustReplaceKeysOf(node, other)) continue;
    const auto [held, is_new] = node.host().held_at_eviction.try_emplace(other.index);
    if (!is_new) continue;
    const std::set<KeyId>& had = other.had;
    for (const ClusterKeyRef& key : node.ring().keys()) {
      // At a start, the table can supply the eviction together with the key that followed it.
      if (!node.is_withholding_keys() || had.contains(key->id())) held->second.insert(key->id());
    }
  }
}

void CheckKnowsEvictions(const SimNode& node, const SimNode& giver, const std::string& evictions) {
  if (node.courier() == nullptr ||
      !ClusterRecord(node.record()).Merge(evictions, kCluster, node.Trust()->authorities())) {
    return;
  }
  node.world().Fail(absl::StrCat("eviction: ", giver.host().name, " offers a key to ",
                                 node.host().name, ", which has missed an eviction"));
}

void CheckFrame(const SimNode& from, const SimNode& to, std::span<const uint8_t> frame,
                DropReason drop) {
  World& world = from.world();
  const Host &sender = from.host(), &receiver = to.host();
  // The header has the key, the sender's boot id, the sequence and the counter.
  std::string nonce(frame.begin(), frame.begin() + kFrameHeaderBytes);
  nonce.append(to.peer().boot_id.bytes.begin(), to.peer().boot_id.bytes.end());
  if (!world.nonces.insert(std::move(nonce)).second) world.Fail("frames: a nonce repeats");
  if (drop == DropReason::kNone) return world.Count("frame");
  world.Note("frame_dropped", absl::StrCat(sender.name, " ", receiver.name));
  if (drop != DropReason::kUnknownKey) return world.Fail("frames: a frame has a bad tag");
  const auto is_calm = [&](const Host& host) {
    return host.is_honest() && !host.may_be_locked_out && !host.has_lost_state &&
           world.now_ms - host.disturbed_ms > kGraceMs;
  };
  if (!is_calm(sender) || !is_calm(receiver)) return;
  // A third host that is cut off does not wait for the receiver before it activates a key.
  const bool is_new = world.now_ms - from.HeldSinceMs(from.sealing()) <= kGraceMs;
  for (const Host& host : world.hosts) {
    if (is_new && world.now_ms - host.disturbed_ms <= kGraceMs) return;
  }
  world.Fail(absl::StrCat("frames: ", receiver.name, " lacks the key ", ToString(from.sealing()),
                          " of ", sender.name));
}

void CheckDeath(const SimNode& node, const Host& member, int64_t heard_ms) {
  World& world = node.world();
  const Host& host = node.host();
  const auto cut = host.unreachable_ms.find(member.index);
  if (!member.node || (cut != host.unreachable_ms.end() && cut->second >= heard_ms)) return;
  for (const Host* end : {&host, &member}) {
    if (!end->is_honest() || end->may_be_locked_out || end->has_lost_state) return;
  }
  const bool has_just_met = cut != host.unreachable_ms.end() &&
                            world.now_ms - cut->second <= kFollowPatienceMs + kDeathAfterMs;
  if (has_just_met && (StillWaitsToFollow(host, member) || StillWaitsToFollow(member, host)))
    return world.Count("death_excused");
  if (HasAcceptedLiar(world) || MayLackKeyOf(host, member) || MayLackKeyOf(member, host))
    return world.Count("death_excused");
  world.Fail(absl::StrCat("liveness: ", host.name, " declares ", member.name,
                          " dead, although it can reach that member"));
}

void NoteClaim(SimNode& node, std::string_view claim) {
  if (!node.host().is_honest()) return;
  const std::optional<KeyClaim> said = ParseKeyClaim(claim);
  if (!said) return node.world().Fail("a node's own claim cannot be decoded");
  Confirmed& confirmed = node.host().confirmed;
  if (!node.world().shared_database) confirmed.keys.insert(said->held_id);
  const KeyLabels labels = node.reconciler()->parts().ledger.labels();
  if (said->orders_digest == labels.LeakDigest()) confirmed.leaks = labels.leaks;
  const KeyMarks marks = node.reconciler()->parts().ledger.marks();
  if (said->leak_digest != marks.LeakDigest()) return;
  confirmed.leaked = marks.With(KeyMark::kLeaked);
  confirmed.leaked.merge(marks.With(KeyMark::kDestroyed));
}

void CheckNewKey(SimNode& node) {
  if (!StagedCa(node.host().directory, CaChange::kCompromised).Exists()) return;
  node.world().Note("secrets_replaced", node.host().name);
  for (const auto& [name, other] : node.world().Running()) {
    if (name != node.host().name && node.Accepts(*other)) {
      node.world().Fail("reset: " + name + " can get the new key");
    }
  }
}

void CheckRejects(SimNode& node, const std::set<KeyId>& keys) {
  World& world = node.world();
  for (const KeyId id : keys) {
    world.Count("leaked_key_tried");
    if (Decrypts(node, id)) {
      world.Fail(absl::StrCat("leak: ", node.host().name, " decrypts frames under ", ToString(id)));
    }
    // With a KEK the offer is encrypted under the KEK, and the old key is no help.
    if (world.policy.keks || node.courier()->OfferTo(node.sealing(), {id, {id}}).empty()) continue;
    world.Fail(absl::StrCat("leak: ", node.host().name, " gives its key for ", ToString(id)));
  }
}

void CheckKeysOf(SimNode& node) {
  World& world = node.world();
  CheckOffers(node, {});
  for (const auto& [id, key] : world.keys) CheckOffers(node, {id});
  const absl::StatusOr<KeyRows> rows = node.table().Read();
  if (!rows.ok()) return;
  for (const KeyRow& row : rows->keys) {
    if (row.state != KeyState::kRemoved || !world.keys.contains(row.id)) continue;
    // The node learns of a removal at its next step.
    const int64_t read_ms = node.read_ms();
    node.After(kPollMs, [id = row.id, read_ms, restores = world.table_restores](SimNode& self) {
      if (self.read_ms() == read_ms) return;
      // A restore can erase the removal before this node has read it.
      const auto removed = self.reconciler()->keyring().removed();
      const bool has_read =
          std::ranges::any_of(removed, [id](const auto& key) { return key.second == id; });
      if (self.world().table_restores != restores && !has_read) return;
      self.world().Count("removed_key_tried");
      if (!Decrypts(self, id)) return;
      self.world().Fail(
          absl::StrCat("frames: ", self.host().name, " accepts the removed key ", ToString(id)));
    });
  }
}

bool Reports(const SimNode& node, std::string_view code) {
  const std::vector<Unmet> unmet = node.reconciler()->Report().unmet;
  return std::any_of(unmet.begin(), unmet.end(),
                     [&](const Unmet& one) { return one.code == code; });
}

bool MustReplaceKeysOf(const SimNode& node, const Host& other) {
  const std::optional<Removal> removal = RemovalOf(node, other);
  return removal && !removal->has_store_access;
}

const Host* EvictedHolder(const SimNode& node) {
  for (const Host& other : node.world().hosts) {
    if (other.had.contains(node.sealing()) && MustReplaceKeysOf(node, other)) return &other;
  }
  return nullptr;
}

std::string DescribeHosts(const World& world) {
  std::string text;
  for (const Host& host : world.hosts) {
    if (!host.node || !host.is_honest()) continue;
    KeyReconciler& keys = *host.node->reconciler();
    absl::StrAppend(&text, host.name, " encrypts with ", ToString(host.node->sealing()), ", knows");
    for (const KeyId id : keys.keyring().lineage().ids()) {
      absl::StrAppend(&text, " ", ToString(id), "#", keys.keyring().NumberOf(id), "/",
                      static_cast<int>(keys.parts().ledger.Verdict(id)));
    }
    absl::StrAppend(&text, "\n", keys.parts().ledger.marks().Text());
  }
  return text;
}

std::string FindDisagreement(World& world) {
  const Host* first = nullptr;
  for (const Host& host : world.hosts) {
    if (!host.is_honest()) continue;
    if (!host.node) return "agreement: " + host.name + " is down";
    if (first == nullptr) first = &host;
    if (host.node->sealing() != first->node->sealing() ||
        host.node->record().Digest() != first->node->record().Digest() ||
        (&host != first && !first->node->SeesAlive(host))) {
      return absl::StrCat("agreement: ", first->name, " and ", host.name, " differ");
    }
  }
  for (const Host& host : world.hosts) {
    std::string unfinished = host.is_honest() ? FindUnfinished(*host.node) : "";
    if (!unfinished.empty()) return unfinished;
  }
  return {};
}

}  // namespace sotto::agent_sim
