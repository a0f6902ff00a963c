#include "gossip/protocol/bus/topic.h"

#include <algorithm>

namespace sotto {

bool IsValidTopic(std::string_view topic) {
  const auto is_alphanumeric = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
  };
  const auto is_allowed = [&](char c) {
    return is_alphanumeric(c) || c == '.' || c == '_' || c == ':' || c == '/' || c == '-';
  };
  return !topic.empty() && topic.size() <= kTopicNameBytesMax && is_alphanumeric(topic.front()) &&
         std::all_of(topic.begin(), topic.end(), is_allowed);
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
