#include "gossip/wire/wire.h"

#include <google/protobuf/io/coded_stream.h>

#include <algorithm>
#include <cstring>
#include <iterator>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/bytes.h"
#include "gossip/base/check.h"
#include "gossip/base/status_macros.h"
#include "gossip/wire/wire.pb.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

using google::protobuf::io::CodedInputStream;
using internal::CopyExactly;

constexpr uint32_t kPreambleMagic = 0x534f5431;  // "SOT1"
constexpr uint32_t kStreamKindLast = wire::StreamMessage::kEventRowsFieldNumber;
constexpr int kRecursionMax = 4;
constexpr uint32_t kStreamKindState = wire::StreamMessage::kStateRowsFieldNumber;
// The envelope of a statement: a signature and some body.
constexpr size_t kStatementBytesMin = 65;

template <size_t kSize>
void Put(const std::array<uint8_t, kSize>& bytes, std::string* out) {
  out->assign(reinterpret_cast<const char*>(bytes.data()), bytes.size());
}

template <typename Repeated>
std::vector<std::string> Take(Repeated* from) {
  return {std::make_move_iterator(from->begin()), std::make_move_iterator(from->end())};
}

bool IsStatementSize(size_t size) {
  return size >= kStatementBytesMin && size <= kStatementBytesMax;
}

bool IsCertificateSize(size_t size) { return size > 0 && size <= kWireCertificateBytesMax; }

// Parses under a recursion limit; the caller has bounded the length.
template <typename T>
bool Parse(const void* data, size_t size, T* message) {
  CodedInputStream in(static_cast<const uint8_t*>(data), static_cast<int>(size));
  in.SetTotalBytesLimit(static_cast<int>(size));
  in.SetRecursionLimit(kRecursionMax);
  return message->ParseFromCodedStream(&in) && in.ConsumedEntireMessage();
}

// Counts the fields one and two levels down without building them: an empty string takes 2 bytes on
// the wire and forty in memory.
bool HasFieldsAtMost(CodedInputStream* in, size_t max, int levels, size_t* count) {
  constexpr uint32_t kVarint = 0, kFixed64 = 1, kBytes = 2, kFixed32 = 5;
  while (const uint32_t tag = in->ReadTag()) {
    if (++*count > max) return false;
    uint64_t number = 0;
    uint32_t size = 0;
    switch (tag & 7) {
      case kVarint:
        if (!in->ReadVarint64(&number)) return false;
        break;
      case kFixed64:
        if (!in->Skip(8)) return false;
        break;
      case kFixed32:
        if (!in->Skip(4)) return false;
        break;
      case kBytes: {
        if (!in->ReadVarint32(&size) || size > kStreamMessageBytesMax) return false;
        // A field that only a newer node knows is passed over by the parser too.
        if (levels == 0 || ((tag >> 3) > kStreamKindLast && (tag >> 3) != kStreamKindState)) {
          if (!in->Skip(static_cast<int>(size))) return false;
          break;
        }
        const CodedInputStream::Limit limit = in->PushLimit(static_cast<int>(size));
        const bool inner = HasFieldsAtMost(in, max, levels - 1, count);
        const bool whole = in->BytesUntilLimit() == 0;
        in->PopLimit(limit);
        if (!inner || !whole) return false;
        break;
      }
      default:
        return false;
    }
  }
  return true;
}

absl::Status Malformed(std::string_view what) {
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kStreamMalformed, what);
}

absl::Status TooLong(std::string_view what) {
  return CodedError(absl::StatusCode::kResourceExhausted, codes::kMessageTooLong, what);
}

// ---- datagrams ----------------------------------------------------------------------------------

void PutAck(const Ack& ack, wire::Ack* out) {
  out->set_nonce(ack.nonce);
  out->set_set_hash(ack.set_hash);
  out->set_events(ack.events);
  out->set_state(ack.state);
  out->set_state_starting(ack.state_starting);
}

Ack AckOf(const wire::Ack& in) {
  return {in.nonce(), in.set_hash(), in.events(), in.state(), in.state_starting()};
}

using WireEndedList = google::protobuf::RepeatedPtrField<wire::EndedProcess>;

uint64_t EncodeEndedAge(Duration age) {
  return static_cast<uint64_t>(std::min(age, kEndedAgeMax).millis());
}

Duration DecodeEndedAge(uint64_t millis) {
  return Duration::Millis(static_cast<int64_t>(std::min(millis, EncodeEndedAge(kEndedAgeMax))));
}

void PutEndedList(const std::vector<EndedProcess>& processes, WireEndedList* out) {
  for (const EndedProcess& process : processes) {
    wire::EndedProcess* entry = out->Add();
    Put(process.boot_id.bytes, entry->mutable_boot_id());
    entry->set_age_ms(EncodeEndedAge(process.age));
    entry->set_is_presumed(process.is_presumed);
    entry->set_silent_ms(
        static_cast<uint32_t>(std::min(process.silent_for, kEndedSilenceMax).millis()));
  }
}

void PutEndedProcesses(const EndedProcesses& ended, wire::EndedProcesses* out) {
  PutEndedList(ended.entries, out->mutable_entries());
  out->set_through(ended.through);
  out->set_confirmed(ended.confirmed);
  out->set_dropped_age_ms(EncodeEndedAge(ended.dropped_age.value_or(Duration())));
  PutEndedList(ended.oldest, out->mutable_oldest());
  out->set_is_last(ended.is_last);
}

bool DecodeEndedList(const WireEndedList& in, std::vector<EndedProcess>* out) {
  for (const wire::EndedProcess& entry : in) {
    EndedProcess process{{}, DecodeEndedAge(entry.age_ms()), entry.is_presumed()};
    if (process.is_presumed) {
      process.silent_for = std::min(Duration::Millis(entry.silent_ms()), kEndedSilenceMax);
    }
    if (!CopyExactly(entry.boot_id(), &process.boot_id.bytes)) return false;
    out->push_back(process);
  }
  return true;
}

std::optional<EndedProcesses> DecodeEndedProcesses(const wire::EndedProcesses& in) {
  EndedProcesses ended{
      .through = in.through(), .confirmed = in.confirmed(), .is_last = in.is_last()};
  if (!DecodeEndedList(in.entries(), &ended.entries)) return std::nullopt;
  if (!DecodeEndedList(in.oldest(), &ended.oldest)) return std::nullopt;
  if (!ended.oldest.empty()) ended.dropped_age = DecodeEndedAge(in.dropped_age_ms());
  return ended;
}

// Of a stream's ping or ack. An invalid list is ignored, and so never confirmed.
template <typename WireProbe>
std::optional<EndedProcesses> EndedProcessesOf(const WireProbe& in) {
  return in.has_ended() ? DecodeEndedProcesses(in.ended()) : std::nullopt;
}

std::vector<uint64_t> EventIdsOf(const wire::EventIds& in) {
  return {in.ids().begin(), in.ids().end()};
}

struct MessageEncoder {
  wire::Message* out;

  void operator()(const Ping& m) const { out->mutable_ping()->set_nonce(m.nonce); }
  void operator()(const Ack& m) const { PutAck(m, out->mutable_ack()); }
  void operator()(const IndirectPing& m) const {
    out->mutable_indirect_ping()->set_nonce(m.nonce);
    out->mutable_indirect_ping()->set_target(m.target);
  }
  void operator()(const Nack& m) const { out->mutable_nack()->set_nonce(m.nonce); }
  void operator()(const WantOwner& m) const { out->mutable_want_owner()->set_name(m.name); }
  void operator()(const AnswerReceipt& m) const {
    out->mutable_answer_receipt()->set_answer(m.answer);
  }
  void operator()(const LeaseDatagram& m) const { out->set_lease(m.payload); }
  void operator()(const AppDatagram& m) const {
    out->mutable_app_datagram()->set_payload(m.payload);
  }
  void operator()(const StateDelta& m) const {
    wire::StateDelta* delta = out->mutable_state_delta();
    delta->set_head(m.head);
    delta->set_base(m.base);
    delta->set_set(m.set);
    delta->set_unset(m.unset);
  }
  void operator()(const EndedProcesses& m) const {
    PutEndedProcesses(m, out->mutable_ended_processes());
  }
  void operator()(const DirectEvent& m) const {
    out->mutable_direct_event()->set_members(m.members);
  }
  void operator()(const EventReceipt& m) const { out->mutable_event_receipt()->set_id(m.id); }
  void operator()(const EventOffer& m) const {
    out->mutable_event_offer()->mutable_ids()->Add(m.ids.begin(), m.ids.end());
  }
  void operator()(const WantEvents& m) const {
    out->mutable_want_events()->mutable_ids()->Add(m.ids.begin(), m.ids.end());
  }
};

// False for a value that cannot be. A kind that we do not know gives no message.
bool DecodeMessage(const wire::Message& in, std::vector<Message>* out) {
  switch (in.kind_case()) {
    case wire::Message::kPing:
      out->push_back(Ping{in.ping().nonce()});
      return true;
    case wire::Message::kAck:
      out->push_back(AckOf(in.ack()));
      return true;
    case wire::Message::kIndirectPing:
      out->push_back(IndirectPing{in.indirect_ping().nonce(), in.indirect_ping().target()});
      return IsValidMemberName(in.indirect_ping().target());
    case wire::Message::kNack:
      out->push_back(Nack{in.nack().nonce()});
      return true;
    case wire::Message::kWantOwner:
      out->push_back(WantOwner{in.want_owner().name()});
      return IsValidMemberName(in.want_owner().name());
    case wire::Message::kAnswerReceipt:
      out->push_back(AnswerReceipt{in.answer_receipt().answer()});
      return true;
    case wire::Message::kLease:
      out->push_back(LeaseDatagram{in.lease()});
      return in.lease().size() <= kLeaseDatagramBytesMax;
    case wire::Message::kAppDatagram:
      out->push_back(AppDatagram{in.app_datagram().payload()});
      return in.app_datagram().payload().size() <= kAppDatagramBytesMax;
    case wire::Message::kStateDelta: {
      const wire::StateDelta& delta = in.state_delta();
      out->push_back(StateDelta{delta.head(), delta.base(), delta.set(), delta.unset()});
      return true;
    }
    case wire::Message::kEndedProcesses: {
      std::optional<EndedProcesses> ended = DecodeEndedProcesses(in.ended_processes());
      if (!ended) return false;
      out->push_back(*std::move(ended));
      return true;
    }
    case wire::Message::kDirectEvent:
      out->push_back(DirectEvent{in.direct_event().members()});
      return true;
    case wire::Message::kEventReceipt:
      out->push_back(EventReceipt{in.event_receipt().id()});
      return true;
    case wire::Message::kEventOffer:
      out->push_back(EventOffer{EventIdsOf(in.event_offer())});
      return true;
    case wire::Message::kWantEvents:
      out->push_back(WantEvents{EventIdsOf(in.want_events())});
      return true;
    case wire::Message::KIND_NOT_SET:
      return true;
  }
  return true;
}

bool IsWithinLimits(const wire::Packet& packet) {
  return packet.messages_size() <= static_cast<int>(kPacketMessagesMax) &&
         packet.statements_size() <= static_cast<int>(kPacketStatementsMax) &&
         packet.want_certificates_size() <= static_cast<int>(kPacketWantsMax) &&
         packet.certificates_size() <= static_cast<int>(kPacketCertificatesMax) &&
         packet.coordinate().size() <= kCoordinateFieldBytesMax &&
         std::all_of(packet.statements().begin(), packet.statements().end(),
                     [](const std::string& s) { return IsStatementSize(s.size()); }) &&
         std::all_of(packet.certificates().begin(), packet.certificates().end(),
                     [](const std::string& s) { return IsCertificateSize(s.size()); });
}

}  // namespace

std::string EncodePacket(const Packet& packet, std::span<const Hash256> want_certificates,
                         std::span<const std::string> certificates, std::string_view coordinate,
                         uint32_t clock) {
  wire::Packet out;
  for (const Message& message : packet.messages) {
    std::visit(MessageEncoder{out.add_messages()}, message);
  }
  for (const StatementRef& statement : packet.statements) out.add_statements(statement->bytes);
  for (const Hash256& hash : want_certificates) Put(hash.bytes, out.add_want_certificates());
  for (const std::string& der : certificates) out.add_certificates(der);
  out.set_coordinate(coordinate.data(), coordinate.size());
  out.set_clock(clock);
  SOTTO_CHECK(IsWithinLimits(out));
  return out.SerializeAsString();
}

size_t CertificateWireSizeMax(size_t der_bytes) { return der_bytes + 4; }

DropReason DecodePacket(std::span<const uint8_t> bytes, WirePacket* packet) {
  *packet = WirePacket();
  wire::Packet in;
  if (bytes.size() > kDatagramBytesMax || !Parse(bytes.data(), bytes.size(), &in)) {
    return DropReason::kDecode;
  }
  if (!IsWithinLimits(in)) return DropReason::kSemantic;
  for (const wire::Message& message : in.messages()) {
    if (!DecodeMessage(message, &packet->messages)) return DropReason::kSemantic;
  }
  for (const std::string& hash : in.want_certificates()) {
    if (!CopyExactly(hash, &packet->want_certificates.emplace_back().bytes)) {
      return DropReason::kSemantic;
    }
  }
  packet->statements = Take(in.mutable_statements());
  packet->certificates = Take(in.mutable_certificates());
  packet->coordinate = std::move(*in.mutable_coordinate());
  packet->clock = in.clock();
  return DropReason::kNone;
}

std::string EncodeHello(std::string_view alive, std::string_view certificate_der, size_t budget) {
  wire::Hello out;
  out.set_alive(alive.data(), alive.size());
  if (!certificate_der.empty()) {
    out.set_certificate(certificate_der.data(), certificate_der.size());
    if (out.ByteSizeLong() > budget) out.clear_certificate();
  }
  return out.SerializeAsString();
}

DropReason DecodeHello(std::span<const uint8_t> bytes, WireHello* hello) {
  *hello = WireHello();
  wire::Hello in;
  if (bytes.size() > kDatagramBytesMax || !Parse(bytes.data(), bytes.size(), &in)) {
    return DropReason::kDecode;
  }
  if (!IsStatementSize(in.alive().size()) || in.certificate().size() > kWireCertificateBytesMax) {
    return DropReason::kSemantic;
  }
  hello->alive = std::move(*in.mutable_alive());
  hello->certificate = std::move(*in.mutable_certificate());
  return DropReason::kNone;
}

// ---- the preamble -------------------------------------------------------------------------------

std::string EncodePreamble(const Preamble& preamble) {
  SOTTO_CHECK(preamble.keys.size() <= kPreambleKeysMax);
  wire::Preamble out;
  out.set_magic(kPreambleMagic);
  out.set_version_min(preamble.version_min);
  out.set_version_max(preamble.version_max);
  out.set_cluster(preamble.cluster);
  out.set_name(preamble.name);
  Put(preamble.boot_nonce, out.mutable_boot_nonce());
  for (const KeyId id : preamble.keys) out.add_keys(id.value);
  if (preamble.sealing_key) {
    out.set_has_sealing(true);
    out.set_sealing_key(preamble.sealing_key->value);
  }
  SOTTO_CHECK(preamble.can_offer.size() <= kPreambleKeysMax);
  SOTTO_CHECK(preamble.offers.size() <= kPreambleOffersMax);
  for (const KeyId id : preamble.can_offer) out.add_can_offer(id.value);
  for (const std::string& offer : preamble.offers) out.add_offers(offer);
  out.set_wants_keys(preamble.wants_keys);
  SOTTO_CHECK(preamble.known_keys.size() <= kPreambleKnownKeysMax);
  for (const KeyId id : preamble.known_keys) out.add_known_keys(id.value);
  out.set_sealing_number(preamble.sealing_number);
  SOTTO_CHECK(preamble.evicted.size() <= kPreambleEvictedBytesMax);
  out.set_evicted_digest(preamble.evicted_digest);
  out.set_tells_evicted(preamble.tells_evicted);
  out.set_evicted(preamble.evicted);
  out.set_more_evicted(preamble.more_evicted);
  out.set_record_digest(preamble.record_digest);
  out.set_history_digest(preamble.history_digest);
  for (const KeyId id : preamble.exposed_keys) out.add_exposed_keys(id.value);
  out.set_key_labels(preamble.key_labels);
  return out.SerializeAsString();
}

absl::StatusOr<Preamble> DecodePreamble(std::string_view bytes) {
  const auto invalid = [](std::string_view what) {
    return CodedError(absl::StatusCode::kInvalidArgument, codes::kPreambleInvalid, what);
  };
  wire::Preamble in;
  if (bytes.size() > kPreambleBytesMax || !Parse(bytes.data(), bytes.size(), &in) ||
      in.magic() != kPreambleMagic) {
    return invalid("the peer did not start with a sotto handshake message");
  }
  Preamble out;
  if (in.version_min() < 1 || in.version_max() > 255 || in.version_min() > in.version_max()) {
    return invalid("the peer's handshake message has an invalid version range");
  }
  out.version_min = static_cast<uint8_t>(in.version_min());
  out.version_max = static_cast<uint8_t>(in.version_max());
  out.cluster = std::move(*in.mutable_cluster());
  out.name = std::move(*in.mutable_name());
  if (!IsValidClusterName(out.cluster) || !IsValidMemberName(out.name)) {
    return invalid("the peer's handshake message has an invalid cluster or node name");
  }
  if (!CopyExactly(in.boot_nonce(), &out.boot_nonce)) {
    return invalid("the peer's handshake message has no boot nonce");
  }
  if (std::max(in.keys_size(), in.exposed_keys_size()) > static_cast<int>(kPreambleKeysMax)) {
    return invalid("the peer's handshake message lists too many keys");
  }
  for (const uint32_t id : in.keys()) out.keys.push_back(KeyId{id});
  if (in.can_offer_size() > static_cast<int>(kPreambleKeysMax) ||
      in.offers_size() > static_cast<int>(kPreambleOffersMax)) {
    return invalid("the peer's handshake message offers too many keys");
  }
  for (const uint32_t id : in.can_offer()) out.can_offer.push_back(KeyId{id});
  for (std::string& offer : *in.mutable_offers()) {
    if (offer.empty() || offer.size() > kPreambleOfferBytesMax) {
      return invalid("the peer's handshake message offers a key with an invalid length");
    }
    out.offers.push_back(std::move(offer));
  }
  out.wants_keys = in.wants_keys();
  if (in.known_keys_size() > static_cast<int>(kPreambleKnownKeysMax)) {
    return invalid("the peer's handshake message lists too many known keys");
  }
  for (const uint32_t id : in.known_keys()) out.known_keys.push_back(KeyId{id});
  out.sealing_number = in.sealing_number();
  out.evicted_digest = in.evicted_digest();
  out.tells_evicted = in.tells_evicted();
  out.evicted = std::move(*in.mutable_evicted());
  out.more_evicted = in.more_evicted();
  out.record_digest = in.record_digest();
  out.history_digest = in.history_digest();
  for (const uint32_t id : in.exposed_keys()) out.exposed_keys.push_back(KeyId{id});
  out.key_labels = in.key_labels();
  if (in.has_sealing()) {
    out.sealing_key = KeyId{in.sealing_key()};
    if (std::find(out.keys.begin(), out.keys.end(), *out.sealing_key) == out.keys.end()) {
      return invalid(
          "the peer's handshake message names an active key that is not in its key list");
    }
  }
  return out;
}

absl::StatusOr<BootId> CheckPreamble(const Preamble& preamble, std::string_view cluster,
                                     std::string_view certificate_name) {
  if (preamble.cluster != cluster) {
    return CodedError(absl::StatusCode::kPermissionDenied, codes::kClusterMismatch,
                      absl::StrCat("the peer is in cluster ", preamble.cluster,
                                   ", but this node is in cluster ", std::string(cluster)));
  }
  if (preamble.name != certificate_name) {
    return CodedError(
        absl::StatusCode::kPermissionDenied, codes::kCertWrongName,
        absl::StrCat("the peer claims to be ", preamble.name,
                     ", but its certificate was issued to ", std::string(certificate_name)));
  }
  if (preamble.version_min > kFrameVersion || preamble.version_max < kFrameVersion) {
    return CodedError(
        absl::StatusCode::kFailedPrecondition, codes::kVersionMismatch,
        absl::StrCat("the peer supports protocol versions ", preamble.version_min, " to ",
                     preamble.version_max, ", but this node uses version ", kFrameVersion));
  }
  return MakeBootId(preamble.cluster, preamble.name, preamble.boot_nonce);
}

// ---- messages of a stream -----------------------------------------------------------------------

namespace {

absl::Status CheckStatements(const std::vector<std::string>& statements) {
  if (statements.size() > kSyncStatementsMax) {
    return TooLong(absl::StrCat(statements.size(),
                                " membership updates in one message; the limit is ",
                                kSyncStatementsMax));
  }
  for (const std::string& statement : statements) {
    if (!IsStatementSize(statement.size())) {
      return Malformed(absl::StrCat("a membership update has an invalid length of ",
                                    statement.size(), " bytes"));
    }
  }
  return absl::OkStatus();
}

// One rule for what is sent and for what is taken.
struct StreamChecker {
  absl::Status operator()(const SyncRequest& m) const {
    return static_cast<uint8_t>(m.reason) <= static_cast<uint8_t>(SyncReason::kEvents)
               ? absl::OkStatus()
               : Malformed("a sync request has an unknown reason");
  }
  absl::Status operator()(const SyncRows& m) const {
    if (m.dead_names.size() > kSyncDeadNamesMax) {
      return TooLong(absl::StrCat(
          m.dead_names.size(), " member names in one message; the limit is ", kSyncDeadNamesMax));
    }
    for (const std::string& name : m.dead_names) {
      if (!IsValidMemberName(name)) return Malformed("a message contains an invalid member name");
    }
    if (m.ids.size() > kSyncStatementsMax) {
      return TooLong(absl::StrCat(m.ids.size(), " update IDs in one message; the limit is ",
                                  kSyncStatementsMax));
    }
    return CheckStatements(m.statements);
  }
  absl::Status operator()(const SyncTombstones& m) const { return CheckStatements(m.statements); }
  absl::Status operator()(const StreamStatements& m) const { return CheckStatements(m.statements); }
  absl::Status operator()(const WantCertificates& m) const {
    return m.hashes.size() <= kStreamCertificatesMax
               ? absl::OkStatus()
               : TooLong("a message requests too many certificates");
  }
  absl::Status operator()(const CertificateBundle& m) const {
    if (m.ders.size() > kStreamCertificatesMax) {
      return TooLong("a message contains too many certificates");
    }
    for (const std::string& der : m.ders) {
      if (!IsCertificateSize(der.size())) {
        return Malformed(
            absl::StrCat("a certificate has an invalid length of ", der.size(), " bytes"));
      }
    }
    return absl::OkStatus();
  }
  absl::Status operator()(const WantStatement& m) const {
    return IsValidMemberName(m.name) ? absl::OkStatus()
                                     : Malformed("a message contains an invalid member name");
  }
  absl::Status operator()(const EventIds& m) const {
    return m.ids.size() <= kSyncEventsMax ? absl::OkStatus()
                                          : TooLong("a message contains too many user events");
  }
  absl::Status operator()(const EventRows& m) const {
    if (m.statements.size() > kSyncEventsMax || m.wanted.size() > kSyncEventsMax) {
      return TooLong("a message contains too many user events");
    }
    return CheckStatements(m.statements);
  }
  absl::Status operator()(const StreamQuery& m) const {
    const bool is_valid = IsStatementSize(m.query.size()) && IsValidMemberName(m.member);
    return is_valid ? absl::OkStatus() : Malformed("a query has an invalid length or member name");
  }
  absl::Status operator()(const StreamAnswer& m) const {
    const bool is_valid = m.answer.empty() || IsStatementSize(m.answer.size());
    return is_valid ? absl::OkStatus() : Malformed("an answer has an invalid length");
  }
  absl::Status operator()(const KeyHistoryMessage& m) const {
    return m.history.size() <= kKeyHistoryBytesMax ? absl::OkStatus()
                                                   : TooLong("the key history is too long");
  }
  absl::Status operator()(const StateRows& m) const {
    const auto is_too_long = [](const std::string& d) { return d.size() > kStateEncodedBytesMax; };
    if (m.control.summary.size() > kStateSummaryMax || m.control.wanted.size() > kStateBatchMax ||
        m.heads.size() > kStateBatchMax || std::ranges::any_of(m.documents, is_too_long)) {
      return TooLong("a message contains too much member state");
    }
    if (m.heads.size() != m.documents.size()) return Malformed("a state document has no signature");
    return CheckStatements(m.heads);
  }
  template <typename T>
  absl::Status operator()(const T&) const {
    return absl::OkStatus();
  }
};

struct StreamEncoder {
  wire::StreamMessage* out;

  void operator()(const SyncRequest& m) const {
    wire::SyncRequest* request = out->mutable_sync_request();
    request->set_hash_low(m.set_hash.low);
    request->set_hash_high(m.set_hash.high);
    request->set_reason(static_cast<uint32_t>(m.reason));
    request->set_by_ids(m.by_ids);
  }
  void operator()(const SyncEqual& m) const {
    out->mutable_sync_equal()->set_events(m.events);
    out->mutable_sync_equal()->set_clock(m.clock);
  }
  void operator()(const SyncRows& m) const {
    wire::SyncRows* rows = out->mutable_sync_rows();
    for (const std::string& statement : m.statements) rows->add_statements(statement);
    for (const std::string& name : m.dead_names) rows->add_dead_names(name);
    rows->set_last(m.last);
    rows->set_events(m.events);
    rows->set_clock(m.clock);
    rows->mutable_ids()->Add(m.ids.begin(), m.ids.end());
  }
  void operator()(const SyncTombstones& m) const { Fill(m.statements, out->mutable_tombstones()); }
  void operator()(const SyncDone&) const { out->mutable_sync_done(); }
  void operator()(const WantCertificates& m) const {
    wire::ByteList* list = out->mutable_want_certificates();
    for (const Hash256& hash : m.hashes) Put(hash.bytes, list->add_items());
  }
  void operator()(const CertificateBundle& m) const { Fill(m.ders, out->mutable_certificates()); }
  void operator()(const StreamPing& m) const {
    out->mutable_ping()->set_nonce(m.nonce);
    if (m.ended) PutEndedProcesses(*m.ended, out->mutable_ping()->mutable_ended());
  }
  void operator()(const StreamAck& m) const {
    out->mutable_ack()->set_nonce(m.nonce);
    PutAck(m.complete, out->mutable_ack()->mutable_complete());
    if (m.ended) PutEndedProcesses(*m.ended, out->mutable_ack()->mutable_ended());
  }
  void operator()(const StreamBusy& m) const {
    out->mutable_busy()->set_retry_after_ms(m.retry_after_ms);
  }
  void operator()(const WantStatement& m) const { out->mutable_want_statement()->set_name(m.name); }
  void operator()(const StreamStatements& m) const {
    Fill(m.statements, out->mutable_statements());
  }
  void operator()(const EventIds& m) const {
    out->mutable_event_ids()->mutable_ids()->Add(m.ids.begin(), m.ids.end());
  }
  void operator()(const EventRows& m) const {
    wire::EventRows* rows = out->mutable_event_rows();
    for (const std::string& statement : m.statements) rows->add_statements(statement);
    rows->mutable_wanted()->Add(m.wanted.begin(), m.wanted.end());
    rows->set_clock(m.clock);
  }
  void operator()(const StreamQuery& m) const {
    out->mutable_query()->set_query(m.query);
    out->mutable_query()->set_member(m.member);
  }
  void operator()(const StreamAnswer& m) const {
    out->mutable_answer()->set_answer(m.answer);
    out->mutable_answer()->set_clock(m.clock);
  }
  void operator()(const BusOpen& m) const { out->set_bus_open(m.session); }
  void operator()(const KeyHistoryMessage& m) const { out->set_key_history(m.history); }
  void operator()(const StateRows& m) const {
    wire::StateRows* rows = out->mutable_state_rows();
    rows->set_wants_summary(m.control.wants_summary);
    for (const BootId& id : m.control.wanted) {
      rows->mutable_wanted()->append(id.bytes.begin(), id.bytes.end());
    }
    rows->set_starting(m.control.starting);
    for (const auto& [id, version, head] : m.control.summary) {
      rows->mutable_summary_ids()->append(id.bytes.begin(), id.bytes.end());
      rows->add_summary_versions(version);
      rows->add_summary_heads(head);
    }
    rows->set_answered(m.control.answered);
    for (const std::string& head : m.heads) rows->add_heads(head);
    for (const std::string& document : m.documents) rows->add_documents(document);
  }

  static void Fill(const std::vector<std::string>& from, wire::ByteList* to) {
    for (const std::string& item : from) to->add_items(item);
  }
};

absl::StatusOr<StreamMessage> TakeStateRows(wire::StateRows& in) {
  constexpr size_t kIdBytes = sizeof(BootId::bytes);
  const auto id_at = [](const std::string& ids, size_t index) {
    BootId id;
    std::memcpy(id.bytes.data(), ids.data() + index * kIdBytes, kIdBytes);
    return id;
  };
  if (in.wanted().size() % kIdBytes != 0 || in.summary_heads_size() != in.summary_versions_size() ||
      in.summary_ids().size() != static_cast<size_t>(in.summary_versions_size()) * kIdBytes) {
    return Malformed("a message contains an invalid list of state versions");
  }
  StateControl control{in.wants_summary(), {}, in.starting(), {}, in.answered()};
  for (size_t i = 0; i < in.wanted().size() / kIdBytes; ++i) {
    control.wanted.push_back(id_at(in.wanted(), i));
  }
  for (int i = 0; i < in.summary_versions_size(); ++i) {
    control.summary.push_back({id_at(in.summary_ids(), static_cast<size_t>(i)),
                               in.summary_versions(i), in.summary_heads(i)});
  }
  return StateRows{std::move(control), Take(in.mutable_heads()), Take(in.mutable_documents())};
}

SyncRows TakeSyncRows(wire::SyncRows& in) {
  return {Take(in.mutable_statements()),
          Take(in.mutable_dead_names()),
          in.last(),
          in.events(),
          in.clock(),
          {in.ids().begin(), in.ids().end()}};
}

EventRows TakeEventRows(wire::EventRows& in) {
  return {Take(in.mutable_statements()), {in.wanted().begin(), in.wanted().end()}, in.clock()};
}

absl::StatusOr<StreamMessage> TakeMessage(wire::StreamMessage& in) {
  switch (in.kind_case()) {
    case wire::StreamMessage::kSyncRequest: {
      const wire::SyncRequest& m = in.sync_request();
      if (m.reason() > 255) return Malformed("a sync request has an unknown reason");
      return SyncRequest{
          {m.hash_low(), m.hash_high()}, static_cast<SyncReason>(m.reason()), m.by_ids()};
    }
    case wire::StreamMessage::kSyncEqual:
      return SyncEqual{in.sync_equal().events(), in.sync_equal().clock()};
    case wire::StreamMessage::kSyncRows:
      return TakeSyncRows(*in.mutable_sync_rows());
    case wire::StreamMessage::kTombstones:
      return SyncTombstones{Take(in.mutable_tombstones()->mutable_items())};
    case wire::StreamMessage::kSyncDone:
      return SyncDone{};
    case wire::StreamMessage::kWantCertificates: {
      WantCertificates out;
      for (const std::string& hash : in.want_certificates().items()) {
        if (!CopyExactly(hash, &out.hashes.emplace_back().bytes)) {
          return Malformed("a message contains an invalid certificate hash");
        }
      }
      return out;
    }
    case wire::StreamMessage::kCertificates:
      return CertificateBundle{Take(in.mutable_certificates()->mutable_items())};
    case wire::StreamMessage::kPing:
      return StreamPing{in.ping().nonce(), EndedProcessesOf(in.ping())};
    case wire::StreamMessage::kAck:
      return StreamAck{in.ack().nonce(), AckOf(in.ack().complete()), EndedProcessesOf(in.ack())};
    case wire::StreamMessage::kBusy:
      return StreamBusy{in.busy().retry_after_ms()};
    case wire::StreamMessage::kWantStatement:
      return WantStatement{in.want_statement().name()};
    case wire::StreamMessage::kStatements:
      return StreamStatements{Take(in.mutable_statements()->mutable_items())};
    case wire::StreamMessage::kEventIds:
      return EventIds{{in.event_ids().ids().begin(), in.event_ids().ids().end()}};
    case wire::StreamMessage::kEventRows:
      return TakeEventRows(*in.mutable_event_rows());
    case wire::StreamMessage::kKeyHistory:
      return KeyHistoryMessage{std::move(*in.mutable_key_history())};
    case wire::StreamMessage::kStateRows:
      return TakeStateRows(*in.mutable_state_rows());
    case wire::StreamMessage::kQuery:
      return StreamQuery{in.query().query(), in.query().member()};
    case wire::StreamMessage::kAnswer:
      return StreamAnswer{in.answer().answer(), in.answer().clock()};
    case wire::StreamMessage::kBusOpen:
      return BusOpen{in.bus_open()};
    case wire::StreamMessage::KIND_NOT_SET:
      break;
  }
  return CodedError(absl::StatusCode::kUnimplemented, codes::kMessageUnknown,
                    "the peer sent a message type that this version does not support");
}

}  // namespace

absl::StatusOr<std::string> EncodeStreamMessage(const StreamMessage& message) {
  SOTTO_RETURN_IF_ERROR(std::visit(StreamChecker{}, message));
  wire::StreamMessage out;
  std::visit(StreamEncoder{&out}, message);
  if (out.ByteSizeLong() > kStreamMessageBytesMax) {
    return TooLong(absl::StrCat("the message is ", out.ByteSizeLong(), " bytes long; the limit is ",
                                kStreamMessageBytesMax));
  }
  return out.SerializeAsString();
}

absl::StatusOr<StreamMessage> DecodeStreamMessage(std::string_view bytes) {
  if (bytes.size() > kStreamMessageBytesMax) {
    return TooLong(absl::StrCat("the message is ", bytes.size(), " bytes long; the limit is ",
                                kStreamMessageBytesMax));
  }
  CodedInputStream scan(reinterpret_cast<const uint8_t*>(bytes.data()),
                        static_cast<int>(bytes.size()));
  size_t fields = 0;
  constexpr size_t kFieldsMax = kSyncStatementsMax + kSyncDeadNamesMax + 16;
  if (!HasFieldsAtMost(&scan, kFieldsMax, 1, &fields)) {
    return fields > kFieldsMax ? TooLong("the message has too many fields")
                               : Malformed("the data is not a valid sotto message");
  }
  wire::StreamMessage in;
  if (!Parse(bytes.data(), bytes.size(), &in)) {
    return Malformed("the data is not a valid sotto message");
  }
  absl::StatusOr<StreamMessage> out = TakeMessage(in);
  if (!out.ok()) return out;
  SOTTO_RETURN_IF_ERROR(std::visit(StreamChecker{}, *out));
  return out;
}

std::vector<SyncRows> SplitSyncRows(SyncRows rows, size_t bytes_max) {
  std::vector<SyncRows> parts(1);
  size_t used = 0;
  const auto room_for = [&](const std::string& item, size_t count_max, auto list) {
    const size_t size = item.size() + 8;
    if (used + size > bytes_max || (parts.back().*list).size() >= count_max) {
      parts.back().last = false;
      parts.emplace_back();
      used = 0;
    }
    used += size;
  };
  for (std::string& statement : rows.statements) {
    room_for(statement, kSyncStatementsMax, &SyncRows::statements);
    parts.back().statements.push_back(std::move(statement));
  }
  for (std::string& name : rows.dead_names) {
    room_for(name, kSyncDeadNamesMax, &SyncRows::dead_names);
    parts.back().dead_names.push_back(std::move(name));
  }
  parts.back().events = rows.events;
  parts.back().clock = rows.clock;
  parts.back().ids = std::move(rows.ids);
  return parts;
}

}  // namespace sotto
