// The reasons for dropping a received frame.
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_DROP_REASON_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_DROP_REASON_H_

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace sotto {

// Why a frame or its payload was dropped. Each reason has a counter.
enum class DropReason : uint8_t {
  kNone = 0,
  kTooShort,
  kTooLong,
  kBadVersion,
  kAlgorithmMismatch,
  kOwnFrame,
  kUnknownKey,
  kUnknownBoot,
  kSessionOld,
  kBadCounter,
  kBadTag,
  kReplayDuplicate,
  kReplayOld,
  kDecode,
  kSemantic,
  kBadSignature,
  kUnknownCertificate,
  kRateLimited,
};
inline constexpr size_t kDropReasons = 18;

// "too_short", "replay_duplicate", …: the enumerator in snake case, the label of metrics and
// logs; "none" for kNone.
std::string_view ToString(DropReason reason);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_DROP_REASON_H_
