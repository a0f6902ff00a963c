#include "tools/bench/crowd/datagrams.h"

#include <algorithm>
#include <array>
#include <boost/asio/buffer.hpp>
#include <memory>
#include <string>
#include <utility>
#include <variant>

#include "gossip/base/bytes.h"
#include "gossip/base/check.h"
#include "gossip/network/udp_transport.h"
#include "gossip/protocol/fixed_point.h"
#include "gossip/wire/wire.h"

namespace sotto::crowd {
namespace {

constexpr size_t kIpAndUdpHeaderBytes = 28;
// The resolution of the join time. The usual probe interval applies after the join.
constexpr Duration kJoinProbeInterval = Duration::Millis(20);

Packet DocumentPacket(const EncodedDocument& document) {
  return {{StateDelta{PrefixOf(document.head->hash), 0, document.entries, ""}}, {document.head}};
}

// As in a real member, the confirmation of ended processes waits for a ping or an ack.
Packet ProbePacket(Member& from, Message probe) {
  Packet packet{{std::move(probe)}, {}};
  if (const uint64_t confirmed = std::exchange(from.ended_to_confirm, 0)) {
    packet.messages.emplace_back(EndedProcesses{.confirmed = confirmed});
  }
  return packet;
}

}  // namespace

void Datagrams::Start(std::function<void(const StatementRef&)> on_query) {
  on_query_ = std::move(on_query);
  ReceiveWaiting();
  Probe();
}

FrameCodec& Datagrams::CodecOf(Member& member) {
  if (const StatementRef& node = members_.node()) {
    node_ = {node->alive->boot_id, node->alive->x25519_public};
  }
  if (!member.codec) {
    member.codec = std::make_unique<FrameCodec>(
        member.signer.identity, &member.ring,
        [this](const BootId& id) { return id == node_.boot_id ? &node_ : nullptr; });
  }
  return *member.codec;
}

bool Datagrams::Loses() {
  const bool is_lost = members_.rng.Below(100) < loss_percent_;
  members_.counters.lost += is_lost ? 1 : 0;
  return is_lost;
}

bool Datagrams::Send(Member& from, const Packet& packet,
                     std::span<const std::string> certificates) {
  if (!members_.node() || !from.is_running() || Loses()) return false;
  std::array<uint8_t, kDatagramBytesMax> frame{};
  const std::string plaintext = EncodePacket(packet, {}, certificates);
  FrameCodec& codec = CodecOf(from);
  const absl::StatusOr<size_t> size = codec.Seal(Now(), node_, internal::BytesOf(plaintext), frame);
  SOTTO_CHECK(size.ok());
  members_.counters.bytes_to_node += *size + kIpAndUdpHeaderBytes;
  sockets_.udp.send_to(boost::asio::buffer(frame, *size),
                       ToUdp(members_.node()->alive->addresses[0]));
  return true;
}

void Datagrams::Gossip(const Packet& packet) {
  const ProtocolOptions& options = members_.options;
  const int copies = options.retransmit_mult * DecimalDigits(members_.all().size() + 1);
  for (int i = 0; i < copies; ++i) {
    sockets_.After(options.gossip_interval * i / options.gossip_fanout,
                   [this, packet] { Send(members_.Random(), packet); });
  }
}

void Datagrams::Announce(Member& member) {
  members_.Announce(member);
  Gossip({{}, {member.alive}});
  Gossip(DocumentPacket(member.document));
}

void Datagrams::Publish(Member& member) {
  members_.Publish(member);
  Gossip(DocumentPacket(member.document));
}

// Each of N members probes one of N others per interval, so the node gets one probe per interval.
void Datagrams::Probe() {
  const bool has_joined = members_.counters.joined_ns != 0;
  members_.counters.probes_late += probe_nonce_ != 0 ? 1 : 0;
  probe_nonce_ = has_joined ? members_.rng.Next() : 0;
  probed_ = Now();
  Member& from = members_.Random();
  if (!Send(from, ProbePacket(from, Ping{probe_nonce_}))) probe_nonce_ = 0;
  members_.counters.probes += probe_nonce_ != 0 ? 1 : 0;
  sockets_.After(has_joined ? members_.options.probe_interval : kJoinProbeInterval,
                 [this] { Probe(); });
}

void Datagrams::ReceiveWaiting() {
  std::array<uint8_t, kDatagramBytesMax> buffer{};
  Endpoint destination;
  while (const size_t size = sockets_.Receive(buffer, &destination)) {
    members_.counters.bytes_from_node += size + kIpAndUdpHeaderBytes;
    if (Member* to = members_.At(destination)) OnFrame(*to, std::span(buffer).first(size));
  }
  sockets_.udp.async_wait(boost::asio::socket_base::wait_read,
                          [this](const boost::system::error_code& closed) {
                            if (!closed) ReceiveWaiting();
                          });
}

void Datagrams::OnFrame(Member& to, std::span<const uint8_t> datagram) {
  std::array<uint8_t, kDatagramBytesMax> plaintext{};
  const OpenedFrame frame = CodecOf(to).Open(Now(), datagram, plaintext);
  if (frame.drop != DropReason::kNone) return;
  if (frame.kind == FrameKind::kHello) {
    WireHello hello;
    if (DecodeHello(frame.plaintext, &hello) == DropReason::kNone) members_.Read(hello.alive);
    return;
  }
  WirePacket packet;
  if (DecodePacket(frame.plaintext, &packet) != DropReason::kNone) return;
  // Acks only measure the node, so loss does not apply to them.
  for (const Message& message : packet.messages) {
    if (const auto* ack = std::get_if<Ack>(&message)) OnAck(*ack);
  }
  if (!to.is_running() || Loses()) return;
  for (const Hash256& hash : packet.want_certificates) {
    if (const CertificateRef one = members_.FindCertificate(hash)) Send(to, {}, {&one->der(), 1});
  }
  for (const std::string& bytes : packet.statements) {
    if (const StatementRef statement = members_.Read(bytes)) OnStatement(statement);
  }
  for (const Message& message : packet.messages) {
    if (const auto* ended = std::get_if<EndedProcesses>(&message)) {
      to.ended_to_confirm = std::max(to.ended_to_confirm, ended->through);
    }
  }
  for (const Message& message : packet.messages) OnMessage(to, message);
}

void Datagrams::OnStatement(const StatementRef& statement) {
  if (statement->kind == StatementKind::kQuery) return on_query_(statement);
  const bool is_death = statement->kind == StatementKind::kDead;
  Member* accused = members_.Find(statement->subject);
  if (accused == nullptr || (!is_death && statement->kind != StatementKind::kSuspect)) return;
  if (!accused->is_running() || statement->incarnation.boot_number() != accused->boot) return;
  members_.counters.deaths += is_death ? 1 : 0;
  if (statement->incarnation != accused->alive->incarnation) return;
  ++members_.counters.suspicions;
  Announce(*accused);
}

void Datagrams::OnMessage(Member& to, const Message& message) {
  if (const auto* ping = std::get_if<Ping>(&message)) {
    Send(to, ProbePacket(to, members_.AckOf(ping->nonce)));
  } else if (const auto* relay = std::get_if<IndirectPing>(&message)) {
    const Member* target = members_.Find(relay->target);
    const bool answers = target != nullptr && target->is_running() && !Loses() && !Loses();
    Send(to, {{answers ? Message(members_.AckOf(relay->nonce)) : Nack{relay->nonce}}, {}});
  } else if (const auto* receipt = std::get_if<AnswerReceipt>(&message)) {
    to.answers.Confirm(receipt->answer, members_.node()->subject);
  }
}

void Datagrams::OnAck(const Ack& ack) {
  const Ack own = members_.AckOf(ack.nonce);
  if (members_.counters.joined_ns == 0 && ack.set_hash == own.set_hash && ack.state == own.state) {
    members_.counters.joined_ns = Now().nanos();
  }
  const bool is_in_time = Now() - probed_ <= members_.options.probe_timeout;
  if (ack.nonce == probe_nonce_ && is_in_time) probe_nonce_ = 0;
}

}  // namespace sotto::crowd
