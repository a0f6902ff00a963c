#include "sotto/topic.h"

#include <algorithm>
#include <array>

namespace sotto {
namespace {

constexpr bool MayStartTopic(char c) {
  return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
}

// The sender and the receiver check the topic of each message, so this is a table.
constexpr std::array<bool, 256> kIsTopicByte = [] {
  std::array<bool, 256> table{};
  for (size_t byte = 0; byte < table.size(); ++byte) {
    const auto c = static_cast<char>(byte);
    table[byte] = MayStartTopic(c) || c == '.' || c == '_' || c == ':' || c == '/' || c == '-';
  }
  return table;
}();

}  // namespace

bool IsValidTopic(std::string_view topic) {
  return !topic.empty() && topic.size() <= kTopicNameBytesMax && MayStartTopic(topic.front()) &&
         std::all_of(topic.begin(), topic.end(), [](uint8_t byte) { return kIsTopicByte[byte]; });
}

std::string_view ToString(GapReason reason) {
  switch (reason) {
    case GapReason::kOverflow:
      return "overflow";
    case GapReason::kSenderGone:
      return "sender_gone";
    case GapReason::kSenderRestarted:
      return "sender_restarted";
    case GapReason::kLateSubscription:
      return "late_subscription";
    case GapReason::kSlowSubscriber:
      return "slow_subscriber";
    case GapReason::kSenderUnreachable:
      return "sender_unreachable";
    case GapReason::kCallbackFailed:
      return "callback_failed";
    case GapReason::kNotMember:
      return "not_member";
    case GapReason::kSenderTooOld:
      return "sender_too_old";
  }
  return "unknown";
}

}  // namespace sotto
