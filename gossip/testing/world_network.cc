// The world's datagrams: frames bound to a process, hellos, replay windows, and the replay nemesis.
#include <algorithm>
#include <utility>

#include "gossip/testing/world.h"
#include "gossip/testing/world_internal.h"

namespace sotto::sim {
namespace {

// A datagram socket's receive queue, in datagrams: 212,992 B (Linux's default) of about 1 KiB each.
constexpr size_t kSocketQueue = 208;
constexpr uint16_t kPort = 7950;  // as in FakeEndpoint

// Adds a datagram to a socket's queue, or drops it if the queue is full.
template <typename Item>
void Enqueue(std::deque<Item>& queue, Item datagram, WorldCounters& counters) {
  if (queue.size() < kSocketQueue) return queue.push_back(std::move(datagram));
  ++counters.queue_full;
}

// A new message kind does not compile until it has a line here.
struct MessageText {
  std::string operator()(const Ping& m) const { return "ping " + std::to_string(m.nonce % 9973); }
  std::string operator()(const Ack& m) const { return "ack " + std::to_string(m.nonce % 9973); }
  std::string operator()(const IndirectPing& m) const { return "ask " + m.target; }
  std::string operator()(const Nack& m) const { return "nack " + std::to_string(m.nonce % 9973); }
  std::string operator()(const WantOwner& m) const { return "want " + m.name; }
  std::string operator()(const AnswerReceipt& m) const {
    return "receipt " + std::to_string(m.answer % 9973);
  }
  std::string operator()(const AppDatagram& m) const { return "say " + m.payload; }
  std::string operator()(const LeaseDatagram&) const { return "lease"; }
  std::string operator()(const StateDelta& m) const {
    return "delta of " + std::to_string(m.set.size() + m.unset.size()) + " B";
  }
  std::string operator()(const EndedProcesses& m) const {
    return std::to_string(m.entries.size()) + " ended";
  }
  std::string operator()(const DirectEvent& m) const {
    return "direct to " + std::to_string(m.members);
  }
  std::string operator()(const EventReceipt& m) const {
    return "event receipt " + std::to_string(m.id % 9973);
  }
  std::string operator()(const EventOffer& m) const {
    return "offer of " + std::to_string(m.ids.size());
  }
  std::string operator()(const WantEvents& m) const {
    return "request for " + std::to_string(m.ids.size());
  }
};

std::string Describe(const Message& message) { return std::visit(MessageText(), message); }

}  // namespace

std::string Describe(const Statement& statement) {
  static constexpr const char* kWords[] = {"?",      "alive", "leave", "suspect", "dead",
                                           "forget", "event", "query", "answer",  "state"};
  std::string text = kWords[static_cast<size_t>(statement.kind)];
  text += " " + statement.subject + " " + Show(statement.incarnation);
  if (statement.state) text += " version " + Show(Incarnation(statement.state->version));
  if (statement.signer != statement.subject) text += " by " + statement.signer;
  return text;
}

std::string Describe(const Packet& packet) {
  std::string text;
  for (const Message& message : packet.messages) {
    text += (text.empty() ? "" : ", ") + Describe(message);
  }
  for (const StatementRef& statement : packet.statements) {
    text += (text.empty() ? "" : ", ") + Describe(*statement);
  }
  return text;
}

std::optional<uint32_t> World::AddressOf(const Statement& alive) const {
  if (!alive.alive || alive.alive->addresses.empty()) return std::nullopt;
  const Endpoint& address = alive.alive->addresses.front();
  if (address.port != kPort || address.ip[12] != 10) return std::nullopt;
  const uint32_t index =
      uint32_t{address.ip[13]} << 16 | uint32_t{address.ip[14]} << 8 | address.ip[15];
  return index < size() ? std::optional(index) : std::nullopt;
}

void World::Transmit(Node& from, const SendPacket& send) {
  std::optional<MemberInfo> held = from.core->Find(send.to->subject);
  bool living = held && IsLiving(held->state);
  invariants_.OnSend(from.index, send, size(), living);
  std::optional<uint32_t> to = AddressOf(*send.to);
  if (!to) return Fail("scenario", from.name + " sends to no address", {from.index});
  if (from.refuses.contains(*to)) {
    ++counters_.refused;
    Note(from, "refused", *to);
    from.core->HandleSendFailed(Local(from), send.to->subject);
    return;
  }
  Datagram frame;
  frame.from = from.index;
  frame.to = *to;
  frame.from_boot = from.identity.boot_id;
  frame.to_boot = send.to->alive->boot_id;
  for (const StatementRef& statement : send.packet.statements) {
    counters_.bytes += WireSizeMax(*statement);
  }
  CountMessages(send.packet);
  if (send.hello && from.own_alive) {
    ++counters_.hellos;
    Datagram hello = frame;
    hello.hello = from.own_alive;
    hello.counter = ++from.counters[frame.to_boot];
    Note(from, "hello", *to);
    Post(std::make_shared<Datagram>(std::move(hello)));
  }
  if (send.packet.messages.empty() && send.packet.statements.empty()) return;
  frame.packet = std::make_shared<Packet>(send.packet);
  frame.counter = ++from.counters[frame.to_boot];
  Note(from, "send", *to, frame.packet);
  Post(std::make_shared<Datagram>(std::move(frame)));
}

void World::SendRaw(uint32_t from, uint32_t to, Packet packet) {
  Node& sender = At(from);
  if (!sender.core || !At(to).core) return;
  Datagram frame;
  frame.from = from;
  frame.to = to;
  frame.from_boot = sender.identity.boot_id;
  frame.to_boot = At(to).identity.boot_id;
  frame.counter = ++sender.counters[frame.to_boot];
  frame.packet = std::make_shared<Packet>(std::move(packet));
  Post(std::make_shared<Datagram>(std::move(frame)));
}

StatementRef World::SignAs(uint32_t node, const StatementDraft& draft) {
  StatementRef statement = At(node).Sign(draft);
  invariants_.OnSigned(At(node).name, *statement);
  return statement;
}

void World::Post(std::shared_ptr<const Datagram> datagram) {
  Node& from = At(datagram->from);
  if (from.traffic_held) return Enqueue(from.held_sends, std::move(datagram), counters_);
  ++counters_.datagrams;
  if (record_max_ > 0) {
    recorded_.push_back(datagram);
    if (recorded_.size() > record_max_) recorded_.pop_front();
  }
  Network::Fate fate = network_.Draw(datagram->from, datagram->to);
  if (fate.cut) {
    ++counters_.cut;
  } else if (fate.copies == 0) {
    ++counters_.lost;
  } else if (fate.copies == 2) {
    ++counters_.duplicated;
  }
  for (int i = 0; i < fate.copies; ++i) {
    After(fate.delays[static_cast<size_t>(i)], [this, datagram] { Arrive(datagram); });
  }
}

void World::RecordTraffic(size_t keep) { record_max_ = keep; }

void World::Replay(size_t count) {
  for (size_t i = 0; i < count && !recorded_.empty(); ++i) {
    std::shared_ptr<const Datagram> old = recorded_[replays_.Below(recorded_.size())];
    ++counters_.replayed;
    After(replays_.Between(Duration::Micros(1), Duration::Millis(5)), [this, old] { Arrive(old); });
  }
}

void World::Arrive(const std::shared_ptr<const Datagram>& datagram) {
  Node& to = At(datagram->to);
  if (!to.core) return;
  if (to.paused || to.traffic_held) return Enqueue(to.held, datagram, counters_);
  Open(to, *datagram);
}

// What this packet asks for: an answer to each is due beyond all broadcasts.
void World::NoteQuestions(Node& to, const Packet& packet) {
  for (const Message& message : packet.messages) {
    if (auto* want = std::get_if<WantOwner>(&message)) invariants_.OnAsked(to.index, want->name);
  }
  for (const StatementRef& statement : packet.statements) {
    if (IsOfItself(statement->kind)) continue;
    std::optional<MemberInfo> known = to.core->Find(statement->subject);
    // An accusation that was answered long ago deserves that answer.
    if (known && known->incarnation > statement->incarnation) {
      invariants_.OnAsked(to.index, statement->subject);
    }
  }
}

void World::Open(Node& to, const Datagram& datagram) {
  if (!to.core) return;
  // Another process has this address now: its subkey differs, the tag is wrong.
  if (datagram.to_boot != to.identity.boot_id) {
    ++counters_.wrong_boot;
    return;
  }
  if (datagram.hello && to.Rejects(datagram.hello)) return;
  const StatementRef sender =
      datagram.hello ? datagram.hello : to.core->FindBoot(datagram.from_boot);
  if (!sender) {
    ++counters_.unknown_boot;
    Note(to, "drop unknown", datagram.from, datagram.packet);
    return;
  }
  if (!to.windows[datagram.from_boot].Accept(datagram.counter)) {
    ++counters_.replays_dropped;
    return;
  }
  ++counters_.delivered;
  if (datagram.hello) {
    return Input(to, "hello",
                 [&](Protocol& core, Instant now) { core.HandleStatement(now, sender); });
  }
  Note(to, "got", datagram.from, datagram.packet);
  NoteQuestions(to, *datagram.packet);
  Source source{sender->subject, datagram.from_boot};
  Input(to, "packet", [&](Protocol& core, Instant now) {
    // As DatagramPath does with an accusation whose certificate it cannot get.
    for (const StatementRef& one : datagram.packet->statements) {
      if (!to.Rejects(one) || IsOfItself(one->kind) || one->subject != to.name) continue;
      core.HandleUnprovenAccusation(now, source, one->kind, one->incarnation);
    }
    core.HandlePacket(now, source, to.Verified(*datagram.packet));
  });
}

}  // namespace sotto::sim
