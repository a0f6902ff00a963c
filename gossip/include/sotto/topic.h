// Topic names, the limits of publishing, and the reasons for a gap.
//
// Ownership: values. Threads: pure functions. Errors: none.
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_TOPIC_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_TOPIC_H_

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace sotto {

inline constexpr size_t kTopicNameBytesMax = 128;
inline constexpr size_t kTopicsMax = 1'024;  // topics and prefixes that one node subscribes to
inline constexpr size_t kTopicMessageBytesMax = size_t{1} << 20;
// The limits of one PublishBatch call.
inline constexpr size_t kPublishBytesMax = size_t{4} << 20;
inline constexpr size_t kPublishMessagesMax = 65'536;

// 1 to kTopicNameBytesMax characters from [A-Za-z0-9._:/-], with a letter or a digit first.
bool IsValidTopic(std::string_view topic);

// A gap means that messages may be missing. It can also come when none is.
enum class GapReason : uint8_t {
  // The sender dropped messages, or this node may have missed some: it was paused or cut off, a
  // publisher came and went unseen, or a group rule changed.
  kOverflow,
  kSenderGone,         // the sender died or left; nothing more comes until it returns
  kSenderRestarted,    // the sender's last messages before the restart may be lost
  kLateSubscription,   // the sender published before it knew of the subscription
  kSlowSubscriber,     // this subscription's queue overflowed
  kSenderUnreachable,  // the sender is alive, but topic traffic between it and this node is stuck
  kCallbackFailed,     // this subscription's callback threw an exception
  kNotMember,          // this node has left, was evicted or lost its name; nothing more comes
  kSenderTooOld,       // no longer reported; programs may still name it
};
inline constexpr size_t kGapReasons = static_cast<size_t>(GapReason::kSenderTooOld) + 1;

// The name in snake case, such as "sender_gone".
std::string_view ToString(GapReason reason);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_TOPIC_H_
