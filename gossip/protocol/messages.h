// The messages of the protocol as plain values. `wire.h` turns them into bytes and back.
#ifndef SOTTO_GOSSIP_PROTOCOL_MESSAGES_H_
#define SOTTO_GOSSIP_PROTOCOL_MESSAGES_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "sotto/statement.h"

namespace sotto {

// "Are you there?" The nonce is 64 random bits; only an ack with the same bits answers it, so a
// recorded or delayed ack proves nothing.
struct Ping {
  uint64_t nonce = 0;
  friend bool operator==(const Ping&, const Ping&) = default;
};

// "I am." Carries 64 bits of the sender's set hash, by which tables are compared at no cost, and
// while its user events are young the digest of these; 0 otherwise, which takes no byte.
struct Ack {
  uint64_t nonce = 0;
  uint64_t set_hash = 0;
  uint64_t events = 0;
  uint64_t state = 0;           // the digest of the state documents; 0 if there are none
  bool state_starting = false;  // the sender may still lack some documents
  friend bool operator==(const Ack&, const Ack&) = default;
};

// "Ping `target` for me, and answer me with this nonce."
struct IndirectPing {
  uint64_t nonce = 0;
  std::string target;
  friend bool operator==(const IndirectPing&, const IndirectPing&) = default;
};

// "I asked as you wished, and heard nothing yet": its absence tells on the prober, not the target.
struct Nack {
  uint64_t nonce = 0;
  friend bool operator==(const Nack&, const Nack&) = default;
};

// "Send me what `name` says of itself": an accusation above the known incarnation came.
struct WantOwner {
  std::string name;
  friend bool operator==(const WantOwner&, const WantOwner&) = default;
};

// "I have your answer": the first 8 bytes of its hash. It is not sent again.
struct AnswerReceipt {
  uint64_t answer = 0;
  friend bool operator==(const AnswerReceipt&, const AnswerReceipt&) = default;
};

// What one application tells another by a datagram, best effort.
inline constexpr size_t kAppDatagramBytesMax = 1'024;
struct AppDatagram {
  std::string payload;
  friend bool operator==(const AppDatagram&, const AppDatagram&) = default;
};

// The changes that lead to a state head in the same packet. It is not signed: the receiver checks
// the result against the head's hash.
struct StateDelta {
  uint64_t head = 0;  // PrefixOf the head statement's hash
  uint64_t base = 0;  // it applies to this version and later ones; 0: `set` is the whole document
  std::string set;    // encoded entries
  std::string unset;  // encoded entries with empty values
  friend bool operator==(const StateDelta&, const StateDelta&) = default;
};

// One encoded message of the lease protocol (lease/values.h). It fits into the smallest packet.
inline constexpr size_t kLeaseDatagramBytesMax = 1'000;
struct LeaseDatagram {
  std::string payload;
  friend bool operator==(const LeaseDatagram&, const LeaseDatagram&) = default;
};

// A process of some member that has ended.
struct EndedProcess {
  BootId boot_id;
  Duration age;              // since a member saw the end
  bool is_presumed = false;  // it did not announce its leave, so it may still be running
  Duration silent_for{};  // if presumed: it was a silent suspect for this long before the verdict
  friend bool operator==(const EndedProcess&, const EndedProcess&) = default;
};
inline constexpr Duration kEndedAgeMax = Duration::Hours(100 * 365 * 24);
// Connected members declare a crashed process dead within this time of each other.
inline constexpr Duration kEndedSilenceMax = Duration::Seconds(3);

// A part of the sender's list of ended processes (ended/ended_exchange.h).
struct EndedProcesses {
  std::vector<EndedProcess> entries{};
  uint64_t through = 0;    // the sender's number of the last entry; 0: nothing to confirm
  uint64_t confirmed = 0;  // the `through` of the receiver's last message, or 0
  // Set if the sender has dropped entries that the receiver has not confirmed: the youngest one's
  // age, and the oldest entries that remain.
  std::optional<Duration> dropped_age{};
  std::vector<EndedProcess> oldest{};
  bool is_last = false;  // the sender has no entry after `through`
  friend bool operator==(const EndedProcesses&, const EndedProcesses&) = default;
};

// The next four deliver user events without gossip (events/direct_delivery.h). An event's id is
// PrefixOf its hash.

// The packet's only statement is a user event, and its sender gives each member a copy.
struct DirectEvent {
  uint32_t members = 0;  // the live members in the sender's list, the sender included
  friend bool operator==(const DirectEvent&, const DirectEvent&) = default;
};

// The receiver of a DirectEvent has stored the event.
struct EventReceipt {
  uint64_t id = 0;
  friend bool operator==(const EventReceipt&, const EventReceipt&) = default;
};

// Recent direct events that the sender of a ping or ack holds.
struct EventOffer {
  std::vector<uint64_t> ids;
  friend bool operator==(const EventOffer&, const EventOffer&) = default;
};

// The offered events that a member lacks.
struct WantEvents {
  std::vector<uint64_t> ids;
  friend bool operator==(const WantEvents&, const WantEvents&) = default;
};

using Message =
    std::variant<Ping, Ack, IndirectPing, Nack, WantOwner, AnswerReceipt, AppDatagram, StateDelta,
                 LeaseDatagram, EndedProcesses, DirectEvent, EventReceipt, EventOffer, WantEvents>;

// One datagram's content. Statements ride behind the messages.
struct Packet {
  std::vector<Message> messages;
  std::vector<StatementRef> statements;
};

// Upper bounds of what each part takes on the wire, by which the core fills a byte budget without
// knowing the encoding; a test of wire.h holds them against real encodings.
size_t WireSizeMax(const Message& message);
size_t WireSizeMax(const Statement& statement);
inline constexpr size_t kPacketOverheadBytes = 4;
inline constexpr size_t kStatementFrameBytes = 6;  // around a statement's own bytes
inline constexpr size_t kEndedProcessBytesMax = 24;

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_MESSAGES_H_
