#include "tests/sim/agent/network.h"

#include <algorithm>
#include <array>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "gossip/node/stream/record_exchange.h"
#include "tests/sim/agent/key_checks.h"
#include "tests/sim/agent/liar.h"

namespace sotto::agent_sim {
namespace {

constexpr int64_t kRoutineSyncMs = 60'000;
constexpr int64_t kStreamStallMaxMs = 8'000;  // below StreamChannel::kStepTimeout

bool IsBroken(const World& world, const Host& a, const Host& b) {
  const std::set<size_t>& ends = world.broken_link;
  return !ends.empty() && &a != &b && ends.contains(a.index) && ends.contains(b.index);
}

// Whether `to` accepts a frame from `from`, if it has the key.
bool Accepts(const Host& to, const Host& from) {
  if (!to.node || !from.node || !to.node->Accepts(*from.node)) return false;
  const auto member = to.node->members().find(from.index);
  return member != to.node->members().end() && member->second.boot == from.boots;
}

// Returns whether `to` can decrypt the frame.
bool Receive(const Host& to, const Host& from) {
  if (!AreLinked(to, from) || !Accepts(to, from)) return false;
  if (!Hears(to, from)) {
    to.node->NoteUnknownKey(from.node->sealing());
    return false;
  }
  to.node->ConsiderSealing(from.node->sealing());
  return true;
}

void Send(SimNode& from, Host& to, bool is_relayed, Delivery deliver) {
  World& world = from.world();
  if (&to == &from.host()) return from.After(1, std::move(deliver));
  world.Count("message");
  if (world.is_lossy && world.rng.Chance(1, is_relayed ? 30 : 10)) return world.Count("lost");
  if (world.rng.Chance(world.loss_percent, 100)) return world.Count("lost");
  from.After(world.Between(1, world.delay_max_ms),
             [&to, is_relayed, deliver = std::move(deliver)](SimNode& self) {
               bool arrives = Receive(to, self.host());
               for (const Host& relay : self.world().hosts) {
                 if (arrives || !is_relayed || !Accepts(to, self.host())) break;
                 arrives = Hears(relay, self.host()) && Hears(to, relay);
               }
               if (arrives) deliver(*to.node);
             });
}

// ---- streams ------------------------------------------------------------------------------------

struct Greeting {
  std::vector<KeyId> keys, can_offer, known;
  KeyId sealing;
  uint64_t sealing_number = 0, history_digest = 0;
  std::string labels;
  Preamble record;  // only the fields that RecordExchange uses
  std::vector<std::string> offers;
  std::string evictions;  // the sender's when it made the offers, for the checks
  bool wants_keys = false;

  bool Lists(KeyId id) const { return std::find(keys.begin(), keys.end(), id) != keys.end(); }
};

KeyId StreamKey(const SimNode& node, const Greeting* theirs) {
  if (theirs == nullptr || theirs->Lists(node.sealing())) return node.sealing();
  const ClusterKeyRef named = node.ring().Find(theirs->sealing);
  const bool is_newer = named && named->generation() > node.ring().sealing()->generation();
  return is_newer ? named->id() : node.sealing();
}

Greeting Greet(SimNode& from, const Greeting* theirs) {
  Greeting greeting;
  KeyCourier* const courier = from.courier();
  for (const ClusterKeyRef& key : from.ring().keys()) {
    greeting.keys.push_back(key->id());
    if (courier != nullptr && courier->MayPass(key->id())) greeting.can_offer.push_back(key->id());
  }
  greeting.sealing = StreamKey(from, theirs);
  if (courier == nullptr) return greeting;
  greeting.known = courier->KnownKeys();
  greeting.labels = courier->Labels();
  greeting.history_digest = courier->HistoryDigest();
  greeting.sealing_number = courier->NumberOf(greeting.sealing);
  return greeting;
}

void Hear(SimNode& node, const Greeting& theirs) {
  KeyCourier* const courier = node.courier();
  if (courier == nullptr) return;
  if (theirs.sealing_number != 0) courier->OnNumber(theirs.sealing, theirs.sealing_number);
  if (!theirs.labels.empty()) courier->OnLabels(theirs.labels);
}

std::string Offer(SimNode& from, KeyId id, const Greeting& theirs) {
  return from.courier() ? from.courier()->OfferTo(id, {theirs.sealing, theirs.known}) : "";
}

void TakeOffers(SimNode& node, const SimNode& giver, const Greeting& theirs) {
  if (!theirs.offers.empty()) CheckKnowsEvictions(node, giver, theirs.evictions);
  for (const std::string& wrapped : theirs.offers) node.TakeKey(wrapped, theirs.labels);
}

bool LacksKeyOf(const SimNode& node, const Greeting& theirs) {
  const auto lacks = [&](KeyId id) { return node.ring().Find(id) == nullptr; };
  return lacks(theirs.sealing) ||
         std::any_of(theirs.can_offer.begin(), theirs.can_offer.end(), lacks);
}

// One end of a stream after the greetings.
struct StreamEnd {
  StreamEnd(SimNode* own, const Greeting& theirs) : node(*own), key(StreamKey(*own, &theirs)) {
    const ClusterKeyRef named = node.ring().Find(theirs.sealing);
    if (!named) node.NoteUnknownKey(theirs.sealing);
    is_open = theirs.Lists(key) ? named != nullptr : !Offer(node, key, theirs).empty();
    if (named && named->generation() > node.ring().sealing()->generation()) newer = named->id();
    if (!is_open || node.courier() == nullptr || theirs.history_digest == 0) return;
    history = node.courier()->HistoryFor(theirs.history_digest);
    if (node.host().role == Role::kLiar) history += FalseHistory(node);
  }

  bool Read(const StreamEnd& other) const {
    if (newer ? *newer != other.key : node.ring().Find(other.key) == nullptr) return false;
    if (newer) node.ConsiderSealing(*newer);
    if (other.history.empty()) return true;
    node.courier()->MergeUnlimitedHistory(other.history);
    return true;
  }

  SimNode& node;
  KeyId key;
  bool is_open = false;
  std::optional<KeyId> newer;  // then it accepts only this key
  std::string history;
};

// ---- the member table ---------------------------------------------------------------------------

// `talks[i]`: whether `peer` exchanges frames with host i.
void LearnMembers(SimNode& node, const SimNode& peer, const std::vector<char>& talks) {
  for (const auto& [index, member] : peer.members()) {
    const Host& host = node.world().hosts[index];
    if (host.name == node.host().name || node.Refuses(host)) continue;
    // As in the real protocol. KnownHosts must keep the other rows by itself.
    if (member.state != MemberState::kAlive) continue;
    if (talks[index] != 0) {
      node.SeeAlive(host);
    } else if (!node.members().contains(index)) {
      node.SetMember(index, member);
    }
  }
}

std::vector<char> TalksOf(const World& world, const Host& host) {
  std::vector<char> talks(world.hosts.size());
  if (!host.node) return talks;
  for (const auto& [index, member] : host.node->members()) {
    const Host& other = world.hosts[index];
    talks[index] = member.state == MemberState::kAlive && Hears(host, other) && Hears(other, host);
  }
  return talks;
}

// ---- opening a stream ---------------------------------------------------------------------------

// A stream from its handshake on. One greeting is in transit at a time.
class Stream {
 public:
  Stream(SimNode& client, SimNode& server, bool may_break)
      : client_{client.weak_from_this()}, server_{server.weak_from_this()}, may_break_(may_break) {
    World& world = client.world();
    if (!client.host().has_tcp || !server.host().has_tcp || !client.Accepts(server)) return;
    if (server.Refuses(client.host())) client.NoteRejection(server.host());
    if (!server.Accepts(client)) return;
    world.Count("message");
    world.Note("stream", absl::StrCat(client.host().name, " ", server.host().name));
    server_.Prepare(nullptr);
    receiver_ = &client_;
  }

  // Delivers the next greeting, if one is in transit.
  void Step() {
    if (receiver_ == nullptr) return;
    const std::shared_ptr<SimNode> client = client_.node.lock(), server = server_.node.lock();
    receiver_ = receiver_ == &client_ ? StepClient(*client, *server) : StepServer(*client, *server);
  }
  // Delivers the remaining greetings, and returns whether both ends could decrypt the stream.
  bool Finish() {
    while (is_opening()) Step();
    return has_synced_;
  }
  bool is_opening() const { return receiver_ != nullptr; }
  // Whether the stream has outlasted a wait. A node closes the streams of a host that it evicts.
  bool IsConnected() const {
    const std::shared_ptr<SimNode> client = client_.node.lock(), server = server_.node.lock();
    return client && server && AreLinked(client->host(), server->host()) &&
           client->Accepts(*server) && server->Accepts(*client);
  }

 private:
  struct End {
    void Prepare(const Greeting* theirs) {
      const std::shared_ptr<SimNode> self = node.lock();
      sent = Greet(*self, theirs);
      if (self->courier() != nullptr) exchange.AddDigests(self->record(), &sent.record);
    }
    // Returns false if this end closes the stream.
    bool AddOffers(const Greeting& theirs) {
      const std::shared_ptr<SimNode> self = node.lock();
      if (self->courier() == nullptr) return true;
      if (!exchange.MayOfferKeys(self->record(), theirs.record)) {
        self->world().Note("offers_withheld", self->host().name);
        return theirs.Lists(sent.sealing) || Offer(*self, sent.sealing, theirs).empty();
      }
      for (const ClusterKeyRef& key : self->ring().keys()) {
        std::string wrapped = theirs.Lists(key->id()) ? "" : Offer(*self, key->id(), theirs);
        if (!wrapped.empty()) sent.offers.push_back(std::move(wrapped));
      }
      if (!sent.offers.empty()) sent.evictions = self->record().evictions().Text();
      return true;
    }

    std::weak_ptr<SimNode> node;
    RecordExchange exchange = {};
    Greeting sent = {};  // its latest greeting
  };

  // These two follow OpenAsClient and OpenAsServer. They return the end that gets the reply.
  End* StepClient(SimNode& client, SimNode& server) {
    const Greeting& theirs = server_.sent;
    Greeting& own = client_.sent;
    Hear(client, theirs);
    if (own.wants_keys) {
      TakeOffers(client, server, theirs);
      return Sync(client, server);
    }
    if (theirs.record.tells_evicted) client.LearnRecord(theirs.record.evicted);
    client_.Prepare(&theirs);
    if (client.courier() != nullptr && client_.exchange.NeedsPart(client.record(), theirs.record)) {
      return client_.exchange.AddPart(client.record(), &own.record) ? &server_ : nullptr;
    }
    own.wants_keys = LacksKeyOf(client, theirs);
    return client_.AddOffers(theirs) ? &server_ : nullptr;
  }

  End* StepServer(SimNode& client, SimNode& server) {
    const Greeting& theirs = client_.sent;
    Hear(server, theirs);
    if (theirs.record.tells_evicted) {
      server.LearnRecord(theirs.record.evicted);
      server_.Prepare(&theirs);
      Preamble* const own = &server_.sent.record;
      return server_.exchange.AddPart(server.record(), own) ? &client_ : nullptr;
    }
    TakeOffers(server, client, theirs);
    if (!theirs.wants_keys) return Sync(client, server);
    server_.Prepare(&theirs);
    return server_.AddOffers(theirs) ? &client_ : nullptr;
  }

  // The encrypted part of the stream. No greeting follows it.
  End* Sync(SimNode& client, SimNode& server) {
    World& world = client.world();
    if (may_break_ && world.rng.Chance(1, 10)) {
      world.Note("stream_broken", client.host().name);
      return nullptr;
    }
    const StreamEnd near(&client, server_.sent), far(&server, client_.sent);
    if (!near.is_open || !far.is_open) return nullptr;
    const bool is_read_far = far.Read(near), is_read_near = near.Read(far);
    if (!is_read_far || !is_read_near) return nullptr;
    client.SeeAlive(server.host());
    server.SeeAlive(client.host());
    LearnMembers(client, server, TalksOf(world, server.host()));
    LearnMembers(server, client, TalksOf(world, client.host()));
    has_synced_ = true;
    return nullptr;
  }

  End client_, server_;
  const bool may_break_;
  End* receiver_ = nullptr;  // of the greeting in transit
  bool has_synced_ = false;
};

// ---- probes and retries -------------------------------------------------------------------------

void Probe(SimNode& from) {
  World& world = from.world();
  const Host* to = world.Pick([&](const Host& one) { return from.SeesAlive(one); });
  if (to == nullptr || !AreLinked(*to, from.host()) || !Accepts(*to, from.host())) return;
  const Instant now = Instant::FromNanos((world.now_ms - kStartMs) * 1'000'000);
  std::array<uint8_t, 8> plain{};
  std::array<uint8_t, 8 + kFrameOverheadBytes> frame{}, out{};
  if (!world.Require(from.codec().Seal(now, to->node->peer(), plain, frame).status(), "a frame")) {
    return;
  }
  CheckFrame(from, *to->node, frame, to->node->codec().Open(now, frame, out).drop);
  Receive(*to, from.host());
}

void Retry(SimNode& node, int64_t pause_ms) {
  World& world = node.world();
  Host* other = world.Pick([&](const Host& one) {
    if (node.SeesAlive(one) || !node.Dials(one)) return false;
    return &one != &node.host() && !one.is_gone && !node.Refuses(one);
  });
  if (other != nullptr) Dial(node, *other);
  node.After(world.Between(pause_ms / 2, pause_ms),
             [pause_ms](SimNode& self) { Retry(self, std::min<int64_t>(pause_ms * 2, 4'000)); });
}

void SyncLater(SimNode& node) {
  node.After(node.world().Between(kRoutineSyncMs / 2, kRoutineSyncMs), [](SimNode& self) {
    Host* other = self.world().Pick([&](const Host& one) { return self.SeesAlive(one); });
    if (other != nullptr) Dial(self, *other);
    SyncLater(self);
  });
}

}  // namespace

bool AreLinked(const Host& a, const Host& b) {
  return a.node && b.node && a.side == b.side && !IsBroken(a.node->world(), a, b);
}

bool Hears(const Host& to, const Host& from) {
  return AreLinked(to, from) && Accepts(to, from) &&
         to.node->ring().Find(from.node->sealing()) != nullptr;
}

void Gossip(SimNode& from, Host& to, Delivery deliver) { Send(from, to, true, std::move(deliver)); }

void SendQuery(SimNode& from, Host& to, Delivery deliver) {
  World& world = from.world();
  if (!IsBroken(world, from.host(), to)) return Gossip(from, to, std::move(deliver));
  from.After(world.Between(1, 300), [&to, query = std::move(deliver)](SimNode& self) {
    const Host* relay =
        self.world().Pick([&](const Host& one) { return &one != &to && self.SeesAlive(one); });
    if (relay == nullptr || !AreLinked(self.host(), *relay) || !AreLinked(*relay, to)) return;
    if (!RunStream(self, *relay->node, false) || !RunStream(*relay->node, *to.node, false)) return;
    self.world().Count("query_relayed");
    Gossip(self, to, query);
  });
}

void SendAnswer(SimNode& from, Host& to, Delivery deliver) {
  Send(from, to, IsBroken(from.world(), from.host(), to), std::move(deliver));
}

bool RunStream(SimNode& client, SimNode& server, bool may_break) {
  return Stream(client, server, may_break).Finish();
}

std::function<bool()> BeginStream(SimNode& client, SimNode& server, int greetings, bool may_break) {
  const auto stream = std::make_shared<Stream>(client, server, may_break);
  for (int i = 0; i < greetings; ++i) stream->Step();
  return [stream] { return (!stream->is_opening() || stream->IsConnected()) && stream->Finish(); };
}

void Dial(SimNode& client, Host& server) {
  client.After(client.world().Between(5, 40), [&server](SimNode& self) {
    World& world = self.world();
    if (!AreLinked(self.host(), server)) return;
    if (!world.is_lossy) {
      RunStream(self, *server.node, /*may_break=*/false);
      return;
    }
    const auto greetings = static_cast<int>(world.Between(0, 2));
    const std::function<bool()> finish = BeginStream(self, *server.node, greetings, true);
    // The second step follows after a round trip, or after a stall of one host.
    const int64_t pause_max_ms = world.rng.Chance(1, 3) ? kStreamStallMaxMs : world.delay_max_ms;
    world.After(world.Between(1, pause_max_ms), [finish] { finish(); });
  });
}

void StartDialing(SimNode& node) {
  node.After(1, [](SimNode& self) { Retry(self, 500); });
  SyncLater(node);
}

void RunGossipRound(World& world) {
  std::vector<std::vector<char>> talks;
  talks.reserve(world.hosts.size());
  for (Host& host : world.hosts) {
    talks.push_back(TalksOf(world, host));
    for (const Host& other : world.hosts) {
      const bool is_reachable =
          talks.back()[other.index] != 0 ||
          (AreLinked(host, other) && Accepts(host, other) && Accepts(other, host));
      if (!is_reachable) host.unreachable_ms[other.index] = world.now_ms;
    }
  }
  for (const Host& host : world.hosts) {
    if (!host.node) continue;
    SimNode& node = *host.node;
    for (const Host& peer : world.hosts) {
      if (talks[host.index][peer.index] == 0) continue;
      node.SeeAlive(peer);
      LearnMembers(node, *peer.node, talks[peer.index]);
    }
    for (const auto& [index, member] : node.members()) {
      if (member.state == MemberState::kAlive && world.now_ms - member.heard_ms > kDeathAfterMs) {
        CheckDeath(node, world.hosts[index], member.heard_ms);
        node.SetState(world.hosts[index], MemberState::kDead);
      }
    }
    Probe(node);
  }
}

void SayGoodbye(SimNode& node) {
  const Host& host = node.host();
  for (const Host& other : node.world().hosts) {
    if (Hears(other, host)) other.node->SetState(host, MemberState::kLeft);
  }
}

}  // namespace sotto::agent_sim
