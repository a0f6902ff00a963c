// Any bytes as a batch of messages and as a subscription. A valid batch survives a round trip, and
// the frames of a subscription do not depend on how its bytes are split.
#include <cstdint>
#include <string>
#include <string_view>

#include "gossip/base/check.h"
#include "gossip/server/api/topics/frames.h"

namespace {

namespace api = sotto::api;

std::string RewriteFrames(std::string_view input, size_t piece_bytes) {
  api::TopicFrameReader reader;
  std::string out;
  const auto append = [&out](const api::TopicFrame& frame) { api::AppendFrame(frame, &out); };
  for (size_t at = 0; at < input.size(); at += piece_bytes) {
    if (!reader.Feed(input.substr(at, piece_bytes), append).ok()) return out + "error";
  }
  return out;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  if (const auto messages = api::ParseBatch(input, "t"); messages.ok()) {
    const auto& [payloads, topics] = *messages;
    SOTTO_CHECK(topics.empty() || topics.size() == payloads.size());
    std::string batch;
    for (const std::string_view payload : payloads) api::AppendBatchRecord(payload, &batch);
    SOTTO_CHECK(api::ParseBatch(batch, "t").value().payloads == payloads);
  }
  SOTTO_CHECK(RewriteFrames(input, size) == RewriteFrames(input, 1 + size % 7));

  std::string frame;
  api::AppendFrame({api::TopicFrame::Kind::kMessage, "gw-1", input}, &frame);
  api::AppendFrame({api::TopicFrame::Kind::kMessage, "gw-1", input, "rooms/1"}, &frame);
  if (api::CheckMessageSize(size).ok()) SOTTO_CHECK(RewriteFrames(frame, 5) == frame);
  return 0;
}
