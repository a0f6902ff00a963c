#include "gossip/node/datagram_path.h"

#include <utility>
#include <variant>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "crypto/pki/vouching.h"
#include "gossip/base/bytes.h"
#include "gossip/base/clock.h"
#include "gossip/network/udp_transport.h"
#include "gossip/node/key_exchange.h"
#include "gossip/node/node_cipher.h"
#include "gossip/node/node_context.h"
#include "gossip/node/rtt_estimator.h"
#include "gossip/node/statement_signer.h"
#include "gossip/node/stream/dialer.h"
#include "gossip/wire/statement_codec.h"
#include "gossip/wire/wire.h"
#include "sotto/endpoint_text.h"

namespace sotto {
namespace {

constexpr size_t kCertificateRepliesMax = 4;  // datagrams in reply to one
constexpr Duration kDistrustFor = Duration::Seconds(60);
constexpr Duration kDropLogEvery = Duration::Seconds(1);

ClockSampler::Now ReadClocks() { return {SteadyNow(), static_cast<uint32_t>(UnixSeconds())}; }

}  // namespace

// ---- receiving ----------------------------------------------------------------------------------

void DatagramPath::Receive(const Endpoint& from, std::span<const uint8_t> datagram) {
  NodeStats& stats = context_.stats();
  stats.udp_bytes_received += datagram.size();
  const Instant now = SteadyNow();
  std::array<uint8_t, kDatagramBytesMax + 1> plaintext;
  const OpenedFrame frame = cipher_.Open(now, datagram, plaintext);
  if (frame.drop != DropReason::kNone) {
    CountDrop(frame.drop, from, frame.key_id);
    if (frame.drop == DropReason::kUnknownKey) keys_.NoteUnknownKey(frame.key_id);
    return;
  }
  if (frame.kind == FrameKind::kHello) {
    ++stats.hellos_received;
    ReceiveHello(from, frame.boot_id, frame.plaintext);
  } else {
    ++stats.frames_received;
    const StatementRef sender = context_.protocol().FindBoot(frame.boot_id);
    if (!sender) return CountDrop(DropReason::kUnknownBoot, from, frame.key_id);
    cipher_.NoteValidFrame(frame.boot_id);
    throttle_.NoteHeard(sender->subject);
    keys_.ConsiderSealing(frame.key_id);
    ReceivePacket(from, sender, frame.to_former, frame.plaintext);
  }
  context_.RunActions();
}

void DatagramPath::ReceiveHello(const Endpoint& from, const BootId& boot_id,
                                std::span<const uint8_t> plaintext) {
  WireHello hello;
  const DropReason reason = DecodeHello(plaintext, &hello);
  if (reason != DropReason::kNone) return CountDrop(reason, from);
  if (!hello.certificate.empty()) {
    const auto released = context_.cache().AddCertificate(hello.certificate, UnixSeconds());
    if (!released.ok()) {
      context_.reporter().Refuse(released.status(), ToString(from));
      return CountDrop(DropReason::kUnknownCertificate, from);
    }
    context_.Release(*released);
  }
  const StatementResult result = context_.cache().Resolve(hello.alive, UnixSeconds());
  if (const auto* verified = std::get_if<StatementVerified>(&result)) {
    // A hello carries its sender's own Alive and nothing else.
    const Statement& statement = *verified->statement;
    if (!statement.alive || statement.alive->boot_id != boot_id) {
      return CountDrop(DropReason::kSemantic, from);
    }
    context_.protocol().HandleStatement(SteadyNow(), verified->statement);
  } else if (const auto* dropped = std::get_if<StatementDropped>(&result)) {
    if (!dropped->why.ok()) context_.reporter().Refuse(dropped->why, ToString(from));
    CountDrop(dropped->reason, from);
  }
}

void DatagramPath::ReceivePacket(const Endpoint& from, const StatementRef& sender, bool to_former,
                                 std::span<const uint8_t> plaintext) {
  WirePacket wire;
  const DropReason reason = DecodePacket(plaintext, &wire);
  if (reason != DropReason::kNone) return CountDrop(reason, from);
  for (const std::string& der : wire.certificates) {
    const auto released = context_.cache().AddCertificate(der, UnixSeconds());
    if (released.ok()) {
      context_.Release(*released);
    } else {
      context_.reporter().Refuse(released.status(), sender->subject);
      CountDrop(DropReason::kUnknownCertificate, from);
    }
  }
  // Before the ack in the same packet, because its round trip time is applied to this coordinate.
  if (!wire.coordinate.empty()) rtt_.LearnCoordinate(sender->subject, wire.coordinate);
  Packet packet;
  packet.messages = std::move(wire.messages);
  if (wire.clock != 0) clocks_.Learn(ReadClocks(), sender->subject, packet, wire.clock);
  // A sender that knows only this node's former process could not open a challenge.
  if (!to_former) CheckAddress(from, *sender, packet);
  std::vector<Hash256> missing;
  packet.statements = Verify(from, *sender, wire.statements, &missing);
  const Source source{sender->subject, sender->alive->boot_id, to_former};
  context_.protocol().HandlePacket(SteadyNow(), source, packet);
  SendCertificates(*sender, wire.want_certificates);
  if (!missing.empty()) RequestCertificates(*sender, missing);
}

void DatagramPath::CheckAddress(const Endpoint& from, const Statement& sender,
                                const Packet& packet) {
  if (!context_.reached().NeedsPackets(sender.subject)) return;
  const Endpoint* address = AddressOf(sender);
  if (address == nullptr) return;
  const std::optional<Ping> challenge =
      context_.reached().NoteReceived(SteadyNow(), sender.subject, *address, from, packet);
  if (challenge) Send(sender, EncodePacket({{*challenge}, {}}), false);
}

std::vector<StatementRef> DatagramPath::Verify(const Endpoint& from, const Statement& sender,
                                               const std::vector<std::string>& statements,
                                               std::vector<Hash256>* missing) {
  std::vector<StatementRef> valid;
  const auto distrusted = distrusted_.find(sender.subject);
  if (distrusted != distrusted_.end() && SteadyNow() < distrusted->second) return valid;
  for (const std::string& bytes : statements) {
    StatementResult result =
        context_.cache().ResolveFrom(sender, context_.name(), bytes, UnixSeconds());
    if (auto* verified = std::get_if<StatementVerified>(&result)) {
      valid.push_back(std::move(verified->statement));
    } else if (const auto* needs = std::get_if<StatementNeedsCertificate>(&result)) {
      missing->push_back(needs->certificate);
      if (fetcher_.IsOverdue(SteadyNow(), needs->certificate)) {
        ReportUnverifiedAccusation(sender, bytes);
      }
    } else {
      const auto& dropped = std::get<StatementDropped>(result);
      if (!dropped.why.ok()) context_.reporter().Refuse(dropped.why, sender.subject);
      CountDrop(dropped.reason, from);
      // An honest member relays only verified statements, and each signature check is expensive.
      if (dropped.reason == DropReason::kBadSignature) {
        distrusted_[sender.subject] = SteadyNow() + kDistrustFor;
        break;
      }
    }
  }
  return valid;
}

void DatagramPath::ReportUnverifiedAccusation(const Statement& sender, std::string_view bytes) {
  UnverifiedStatement parsed;
  if (ParseStatement(bytes, &parsed) != DropReason::kNone) return;
  const Statement& statement = parsed.statement;
  if (parsed.cluster != context_.cluster() || statement.subject != context_.name()) return;
  if (IsOfItself(statement.kind)) return;
  context_.protocol().HandleUnprovenAccusation(SteadyNow(),
                                               Source{sender.subject, sender.alive->boot_id},
                                               statement.kind, statement.incarnation);
}

void DatagramPath::CountDrop(DropReason reason, const Endpoint& from, KeyId key_id) {
  ++context_.stats().drops[static_cast<size_t>(reason)];
  DropLog& log = drop_logs_[static_cast<size_t>(reason)];
  ++log.unlogged;
  const Instant now = SteadyNow();
  if (log.last_logged && now - *log.last_logged < kDropLogEvery) return;
  LogFields fields = {{"peer", ToString(from)}, {"reason", std::string(ToString(reason))}};
  if (reason == DropReason::kUnknownKey) {
    const auto append_id = [](std::string* out, const ClusterKeyRef& key) {
      out->append(ToString(key->id()));
    };
    fields.emplace_back("key", ToString(key_id));
    fields.emplace_back("held", absl::StrJoin(cipher_.keyring().keys(), ",", append_id));
  }
  fields.emplace_back("count", absl::StrCat(log.unlogged));
  // These occur in normal operation, after a restart or while the sender's hello is in transit.
  const bool is_normal = reason == DropReason::kUnknownBoot || reason == DropReason::kSessionOld ||
                         reason == DropReason::kReplayDuplicate;
  context_.reporter().Log(is_normal ? LogLevel::kDebug : LogLevel::kWarn, "frame_rejected",
                          std::move(fields));
  log = DropLog{now, 0};
}

int64_t DatagramPath::ClockSkewS(const std::vector<MemberInfo>& members) const {
  return clocks_.SkewS(ReadClocks(), members);
}

void DatagramPath::Expire(Instant now) {
  fetcher_.Expire(now,
                  [this](const Hash256& hash) { return context_.cache().HoldsCertificate(hash); });
  std::erase_if(distrusted_, [&](const auto& entry) { return entry.second < now; });
  throttle_.Clear();
}

// ---- certificates -------------------------------------------------------------------------------

void DatagramPath::SendCertificates(const Statement& to, const std::vector<Hash256>& wanted) {
  size_t sent = 0;
  for (const Hash256& hash : wanted) {
    if (sent == kCertificateRepliesMax) break;  // the member requests the rest again
    const CertificateRef certificate = context_.cache().FindCertificate(hash);
    if (!certificate) continue;
    const std::string ders[] = {certificate->der()};
    // The member fetches a certificate over a stream if it does not fit in a datagram.
    if (CertificateWireSizeMax(ders[0].size()) > context_.options().packet_bytes_max) {
      continue;
    }
    ++sent;
    Send(to, EncodePacket(Packet{}, {}, ders), false);
  }
}

void DatagramPath::RequestCertificates(const Statement& from, const std::vector<Hash256>& missing) {
  // The certificates of one company have about the same size.
  const Certificate& own = signer_.certificate();
  const bool likely_large = IsVouched(own) && CertificateWireSizeMax(own.der().size()) >
                                                  context_.options().packet_bytes_max;
  CertificateFetcher::Requests requests =
      fetcher_.Request(SteadyNow(), from.subject, missing,
                       context_.protocol().RoundTripTo(from.subject), likely_large);
  if (!requests.by_datagram.empty()) {
    Send(from, EncodePacket(Packet{}, requests.by_datagram), false);
  }
  if (requests.by_stream.empty()) return;
  dialer_.FetchCertificates(from, std::move(requests.by_stream),
                            [this, member = from.subject] { fetcher_.EndStream(member); });
}

// ---- sending ------------------------------------------------------------------------------------

void DatagramPath::OnStateChanged(const StateDocument& document) {
  if (!context_.reached().NoteState(document)) return;
  const std::optional<MemberInfo> member = context_.protocol().Find(document.member);
  const StatementRef alive =
      member ? context_.protocol().FindBoot(member->claims->boot_id) : nullptr;
  const Endpoint* address = alive ? AddressOf(*alive) : nullptr;
  if (address == nullptr) return;
  const std::optional<Ping> challenge =
      context_.reached().Challenge(SteadyNow(), document.member, *address);
  if (challenge) Send(*alive, EncodePacket({{*challenge}, {}}), false);
}

const Endpoint* DatagramPath::AddressOf(const Statement& member) const {
  const std::vector<Endpoint>& addresses = member.alive->addresses;
  const auto found = absl::c_find_if(
      addresses, [this](const Endpoint& address) { return transport_.CanReach(address); });
  return found == addresses.end() ? nullptr : &*found;
}

bool DatagramPath::IsThrottled(const SendPacket& action) {
  const Endpoint* address = AddressOf(*action.to);
  if (address == nullptr) return false;
  const SendBacklog backlog = transport_.BacklogFor(*address);
  if (backlog == SendBacklog::kLow) return false;
  const std::optional<MemberInfo> member = context_.protocol().Find(action.to->subject);
  const auto is_lease = [](const Message& message) {
    return std::holds_alternative<LeaseDatagram>(message);
  };
  return !throttle_.Admit(SteadyNow(), action.to->subject,
                          {.is_member_alive = member && member->state == MemberState::kAlive,
                           .is_lease = absl::c_any_of(action.packet.messages, is_lease),
                           .is_buffer_nearly_full = backlog == SendBacklog::kNearlyFull});
}

void DatagramPath::Perform(const SendPacket& action) {
  // The protocol takes this for a lost packet. A failed send would excuse the member's silence.
  if (IsThrottled(action)) return;
  Protocol& protocol = context_.protocol();
  if (action.hello && protocol.own_alive()) {
    const std::string hello = EncodeHello(protocol.own_alive()->bytes, signer_.certificate().der(),
                                          context_.options().packet_bytes_max);
    Send(*action.to, hello, true);
  }
  if (action.packet.messages.empty() && action.packet.statements.empty()) return;
  std::string plaintext = EncodePacket(action.packet);
  const std::string coordinate = rtt_.TakeCoordinate(SteadyNow(), action.packet, plaintext.size());
  const bool has_room = plaintext.size() + kCoordinateWireSizeMax + kClockWireSize <=
                        context_.options().packet_bytes_max;
  const uint32_t clock =
      has_room ? clocks_.ClockFor(ReadClocks(), action.to->subject, action.packet) : 0;
  if (!coordinate.empty() || clock != 0) {
    plaintext = EncodePacket(action.packet, {}, {}, coordinate, clock);
  }
  if (!Send(*action.to, plaintext, false)) {
    protocol.HandleSendFailed(SteadyNow(), action.to->subject);
  }
}

bool DatagramPath::Send(const Statement& to, std::string_view plaintext, bool hello) {
  NodeStats& stats = context_.stats();
  const Endpoint* endpoint = AddressOf(to);
  if (endpoint == nullptr) {
    ++stats.send_errors;
    return false;
  }
  std::array<uint8_t, kDatagramBytesMax> frame;
  const absl::StatusOr<size_t> size = cipher_.Seal({to.alive->boot_id, to.alive->x25519_public},
                                                   hello, internal::BytesOf(plaintext), frame);
  if (!size.ok()) {
    context_.reporter().Log(
        LogLevel::kError, "seal_failed",
        {{"peer", to.subject}, {"error", std::string(size.status().message())}});
    return false;
  }
  ++(hello ? stats.hellos_sent : stats.frames_sent);
  stats.udp_bytes_sent += *size;
  const bool is_sent = transport_.Send(*endpoint, std::span(frame).first(*size));
  stats.send_errors += !is_sent;
  return is_sent;
}

}  // namespace sotto
