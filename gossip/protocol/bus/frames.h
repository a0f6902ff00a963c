// What two nodes exchange on a bus stream, and the limits of that exchange
// (docs/internals/protocol.md).
//
// The node that dials sends Batch, Interest, Message and Settled. The other node sends Ack and
// Receipt.
// Ownership: values; payloads are shared and immutable. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_BUS_FRAMES_H_
#define SOTTO_GOSSIP_PROTOCOL_BUS_FRAMES_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "sotto/bus_limits.h"
#include "sotto/time.h"

namespace sotto::bus {

inline constexpr size_t kBatchMessagesMax = 4'096;
// The unconfirmed messages and calls that may be on one stream.
inline constexpr size_t kWindowMessages = 32;
inline constexpr size_t kWindowBytes = size_t{2} << 20;
// The messages of Send() that may wait for one member. Totals are for all members together.
inline constexpr size_t kSendMessagesMax = 256;
inline constexpr size_t kSendBytesMax = size_t{16} << 20;
inline constexpr size_t kSendMessagesTotalMax = 16 * kSendMessagesMax;
inline constexpr size_t kSendBytesTotalMax = 4 * kSendBytesMax;
// The calls that may be open for one member. Their requests count in the byte limits above.
inline constexpr size_t kOpenCallsMax = 1'024;
// The calls of one member that a node remembers. A caller settles its calls late and in groups.
inline constexpr size_t kKeptCallsMax = 4 * kOpenCallsMax;
// One Settled covers this many calls or bytes of replies, so that a small call needs no own frame.
inline constexpr size_t kSettleAfterCalls = 32;
inline constexpr size_t kSettleAfterBytes = size_t{64} << 10;
inline constexpr Duration kCallTimeoutMax = Duration::Minutes(10);

// Consecutive messages. A batch without messages only advances the sequence.
struct Batch {
  uint64_t sequence = 0;  // per receiver, from 1
  std::string topic{};    // of all messages; empty if `topics` names them
  std::vector<uint32_t> sizes{};
  std::string data{};  // the payloads, concatenated
  // Answers a new subscription: how long before it arrived the sender last published to `topic`.
  // In such a batch, `topic` is the subscription's pattern. Without a topic, it is an end mark.
  std::optional<Duration> last_published{};
  // Only a receiver that subscribes to a prefix gets these two. An end mark also has `interest`.
  std::string topics{};   // for each message, one byte of length and the topic
  uint64_t interest = 0;  // the version of the receiver's Interest that selected the messages

  void Add(std::string_view message_topic, std::string_view payload) {
    if (topic.empty()) {
      topics.push_back(static_cast<char>(message_topic.size()));
      topics.append(message_topic);
    }
    sizes.push_back(static_cast<uint32_t>(payload.size()));
    data.append(payload);
  }

  // Calls `visit(topic, payload)` for each message.
  template <typename Visit>
  void ForEach(const Visit& visit) const {
    std::string_view names = topics;
    std::string_view payloads = data;
    std::string_view name = topic;
    for (const uint32_t size : sizes) {
      if (!names.empty()) {
        name = names.substr(1, static_cast<uint8_t>(names.front()));
        names.remove_prefix(1 + name.size());
      }
      visit(name, payloads.substr(0, size));
      payloads.remove_prefix(size);
    }
  }

  // What the batch counts against a queue's limit.
  size_t cost() const {
    return 256 + topic.size() + topics.size() + 4 * sizes.size() + data.size();
  }
};
using BatchRef = std::shared_ptr<const Batch>;

// The patterns that the sender subscribes to (pattern.h).
struct Interest {
  uint64_t version = 0;
  std::set<std::string> topics{};
  // 0: `topics` is the whole list. Otherwise both sets have only the patterns that have changed
  // since this version. They apply to that version and to any later one.
  uint64_t since = 0;
  std::set<std::string> removed{};
};

// A message of Send(), or the request of a call.
struct Message {
  uint64_t id = 0;  // rises
  std::shared_ptr<const std::string> payload{};
  std::string call{};  // the name that the receiver serves; empty for Send()
  Duration timeout{};  // of a call: how much longer the caller waits

  bool is_call() const { return !call.empty(); }
};

// The caller needs no further receipt for these calls.
struct Settled {
  std::vector<uint64_t> ids{};
};

struct Ack {
  uint64_t next = 0;        // all batches below this sequence are settled
  uint64_t interest = 0;    // the Interest version in effect
  bool subscribes = false;  // to any topic
  bool has_room = false;    // for this stream while it is idle
};

// The result of a Message. The values up to kReplyDropped are sent in a Receipt.
enum class Outcome : uint8_t {
  kDelivered = 2,
  kRefused = 3,
  kBusy = 4,
  kFailed = 5,
  // These three are only for calls.
  kDeferred = 6,      // the handler has returned, and a second receipt follows
  kForbidden = 7,     // the caller is limited
  kReplyDropped = 8,  // the handler has replied, but its node had no room for the reply
  kUnreachable,       // never written
  kUnconfirmed,
  kExpiredInQueue,
  kExpiredInFlight,
};

struct Receipt {
  uint64_t id = 0;
  Outcome outcome = Outcome::kRefused;
  // Of a call: the reply, or with kFailed the text of the error. Null stands for an empty one.
  std::shared_ptr<const std::string> data{};
  uint8_t error_kind = 0;  // of a call with kFailed: an absl::StatusCode

  size_t bytes() const { return data ? data->size() : 0; }
};

using Frame = std::variant<BatchRef, Interest, Message, Settled, Ack, Receipt>;

}  // namespace sotto::bus

#endif  // SOTTO_GOSSIP_PROTOCOL_BUS_FRAMES_H_
