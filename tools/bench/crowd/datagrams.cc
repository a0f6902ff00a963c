#include "tools/bench/crowd/datagrams.h"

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

void Datagrams::Send(Member& from, const Packet& packet) {
  if (!members_.node()) return;
  std::array<uint8_t, kDatagramBytesMax> frame{};
  const std::string plaintext = EncodePacket(packet);
  FrameCodec& codec = CodecOf(from);
  const absl::StatusOr<size_t> size = codec.Seal(Now(), node_, internal::BytesOf(plaintext), frame);
  SOTTO_CHECK(size.ok());
  members_.counters.bytes_to_node += *size + kIpAndUdpHeaderBytes;
  sockets_.udp.send_to(boost::asio::buffer(frame, *size),
                       ToUdp(members_.node()->alive->addresses[0]));
}

void Datagrams::Update(Member& member) {
  members_.Announce(member);
  const int copies = members_.options.retransmit_mult * DecimalDigits(members_.all().size() + 1);
  for (int i = 0; i < copies; ++i) Send(members_.Random(), {{}, {member.alive}});
}

// Each of N members probes one of N others per interval, so the node gets one probe per interval.
void Datagrams::Probe() {
  const bool has_joined = members_.counters.joined_ns != 0;
  members_.counters.probes += has_joined ? 1 : 0;
  members_.counters.probes_late += probe_nonce_ != 0 ? 1 : 0;
  probe_nonce_ = has_joined ? members_.rng.Next() : 0;
  probed_ = Now();
  Send(members_.Random(), {{Ping{probe_nonce_}}, {}});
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
  for (const std::string& bytes : packet.statements) {
    if (const StatementRef statement = members_.Read(bytes)) OnStatement(statement);
  }
  for (const Message& message : packet.messages) OnMessage(to, message);
}

void Datagrams::OnStatement(const StatementRef& statement) {
  if (statement->kind == StatementKind::kQuery) return on_query_(statement);
  const bool is_death = statement->kind == StatementKind::kDead;
  Member* accused = members_.Find(statement->subject);
  if (accused == nullptr || (!is_death && statement->kind != StatementKind::kSuspect)) return;
  members_.counters.deaths += is_death ? 1 : 0;
  if (statement->incarnation != accused->alive->incarnation) return;
  ++members_.counters.suspicions;
  Update(*accused);
}

void Datagrams::OnMessage(Member& to, const Message& message) {
  Counters& counters = members_.counters;
  if (const auto* ping = std::get_if<Ping>(&message)) {
    Send(to, {{Ack{ping->nonce, members_.hash().low}}, {}});
  } else if (const auto* relay = std::get_if<IndirectPing>(&message)) {
    Send(to, {{Ack{relay->nonce, members_.hash().low}}, {}});
  } else if (const auto* receipt = std::get_if<AnswerReceipt>(&message)) {
    to.answers.Confirm(receipt->answer, members_.node()->subject);
  } else if (const auto* ack = std::get_if<Ack>(&message)) {
    if (counters.joined_ns == 0 && ack->set_hash == members_.hash().low) {
      counters.joined_ns = Now().nanos();
    }
    const bool is_in_time = Now() - probed_ <= members_.options.probe_timeout;
    if (ack->nonce == probe_nonce_ && is_in_time) probe_nonce_ = 0;
  }
}

}  // namespace sotto::crowd
