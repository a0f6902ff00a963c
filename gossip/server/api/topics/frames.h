// The bodies of the topic routes (docs/topics.md): a batch of messages to publish, and the frames
// of a subscription. Both have text headers and carry any bytes.
//
// Ownership: results are views into the input. Threads: none. Errors: see each function.
#ifndef SOTTO_GOSSIP_SERVER_API_TOPICS_FRAMES_H_
#define SOTTO_GOSSIP_SERVER_API_TOPICS_FRAMES_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace sotto::api {

// Marks an API_BUSY response that lasts until another client ends, so a quick retry is useless.
inline constexpr char kLimitHeader[] = "Sotto-Limit";

inline constexpr size_t kBatchBytesMax = size_t{2} << 20;

// INVALID_ARGUMENT MESSAGE_TOO_LARGE unless a topic accepts a message of this size.
absl::Status CheckMessageSize(uint64_t bytes);

void AppendBatchRecord(std::string_view payload, std::string* batch);

struct BatchMessages {
  std::vector<std::string_view> payloads;
  std::vector<std::string_view> topics;  // one for each payload, or none if no record names one
};

// `topic` is for the records that name none. INVALID_ARGUMENT API_BAD_REQUEST, MESSAGE_TOO_LARGE.
absl::StatusOr<BatchMessages> ParseBatch(std::string_view batch, std::string_view topic);

struct TopicFrame {
  enum class Kind : uint8_t { kMessage, kGap, kReady };
  Kind kind = Kind::kMessage;
  std::string_view from;     // empty if a gap has no single sender
  std::string_view text;     // the payload of a message, or the reason for a gap
  std::string_view topic{};  // of a message; only a subscription to a prefix names it
};

void AppendFrame(const TopicFrame& frame, std::string* out);
// The first line of a message's frame. The payload and a newline must follow.
void AppendMessageHead(std::string_view from, std::string_view topic, size_t payload_bytes,
                       std::string* out);

// Reads a subscription, however its bytes are split. It skips lines that it does not know.
class TopicFrameReader {
 public:
  // Calls `on_frame` for each frame that `bytes` completes. INTERNAL API_BAD_ANSWER.
  absl::Status Feed(std::string_view bytes, const std::function<void(const TopicFrame&)>& on_frame);

 private:
  std::string unread_;
};

}  // namespace sotto::api

#endif  // SOTTO_GOSSIP_SERVER_API_TOPICS_FRAMES_H_
