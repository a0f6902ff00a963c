#include "gossip/server/api/topics/frames.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <optional>

#include "absl/strings/str_cat.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/text.h"
#include "gossip/server/api/request_parser.h"
#include "sotto/coded_error.h"
#include "sotto/topic.h"

namespace sotto::api {
namespace {

constexpr size_t kFrameLineBytesMax = 1024;
constexpr size_t kLengthDigitsMax = 20;
constexpr std::string_view kMessageFrameStart = "message ";
constexpr std::string_view kAnySender = "*";

std::optional<uint64_t> ParseLength(std::string_view text) {
  uint64_t length = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), length);
  if (error != std::errc() || end != text.data() + text.size()) return std::nullopt;
  return length;
}

absl::Status BadFrame() {
  return CodedError(absl::StatusCode::kInternal, codes::kApiBadAnswer,
                    "the subscription contains a malformed frame");
}

void AppendLengthLine(size_t length, std::string* out) {
  std::array<char, kLengthDigitsMax> digits;
  const char* end = std::to_chars(digits.data(), digits.data() + digits.size(), length).ptr;
  out->append(digits.data(), static_cast<size_t>(end - digits.data())).push_back('\n');
}

}  // namespace

absl::Status CheckMessageSize(uint64_t bytes) {
  if (bytes <= kTopicMessageBytesMax) return absl::OkStatus();
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kMessageTooLarge,
                    "a message is larger than 1 MiB");
}

void AppendBatchRecord(std::string_view payload, std::string* batch) {
  AppendLengthLine(payload.size(), batch);
  batch->append(payload).push_back('\n');
}

absl::StatusOr<BatchMessages> ParseBatch(std::string_view batch, std::string_view topic) {
  BatchMessages messages;
  auto& [payloads, topics] = messages;
  while (!batch.empty()) {
    if (payloads.size() == kPublishMessagesMax) {
      return BadRequest(absl::StrCat("the batch has more than ", kPublishMessagesMax, " messages"));
    }
    std::string_view line = TakeUntil(&batch, '\n');
    std::optional<uint64_t> length = ParseLength(line);
    if (!length) {
      topics.resize(payloads.size(), topic);
      topics.push_back(TakeUntil(&line, ' '));
      length = ParseLength(line);
    }
    if (length) SOTTO_RETURN_IF_ERROR(CheckMessageSize(*length));
    if (!length || *length >= batch.size() || batch[*length] != '\n') {
      return BadRequest(absl::StrCat("message ", payloads.size() + 1,
                                     " of the batch is malformed; expected its length in bytes, "
                                     "a newline, the message and a newline"));
    }
    payloads.push_back(batch.substr(0, *length));
    batch.remove_prefix(*length + 1);
  }
  if (!topics.empty()) topics.resize(payloads.size(), topic);
  return messages;
}

void AppendMessageHead(std::string_view from, std::string_view topic, size_t payload_bytes,
                       std::string* out) {
  out->append(kMessageFrameStart).append(from).push_back(' ');
  if (!topic.empty()) out->append(topic).push_back(' ');
  AppendLengthLine(payload_bytes, out);
}

void AppendFrame(const TopicFrame& frame, std::string* out) {
  switch (frame.kind) {
    case TopicFrame::Kind::kMessage:
      AppendMessageHead(frame.from, frame.topic, frame.text.size(), out);
      return out->append(frame.text).push_back('\n');
    case TopicFrame::Kind::kGap:
      out->append("gap ").append(frame.from.empty() ? kAnySender : frame.from).push_back(' ');
      return out->append(frame.text).push_back('\n');
    case TopicFrame::Kind::kReady:
      out->append("ready\n");
  }
}

absl::Status TopicFrameReader::Feed(std::string_view bytes,
                                    const std::function<void(const TopicFrame&)>& on_frame) {
  unread_.append(bytes);
  std::string_view unread = unread_;
  while (true) {
    std::string_view rest = unread;
    std::string_view line = TakeUntil(&rest, '\n');
    if (line.size() > kFrameLineBytesMax) return BadFrame();
    if (line.size() == unread.size()) break;  // the line is incomplete
    const std::string_view kind = TakeUntil(&line, ' ');
    const std::string_view from = TakeUntil(&line, ' ');
    if (kind == "message") {
      const bool has_topic = line.find(' ') != std::string_view::npos;
      const std::string_view topic = has_topic ? TakeUntil(&line, ' ') : std::string_view();
      if (has_topic && !IsValidTopic(topic)) return BadFrame();
      const std::optional<uint64_t> length = ParseLength(line);
      if (!length || *length > kTopicMessageBytesMax) return BadFrame();
      if (rest.size() <= *length) break;
      if (rest[*length] != '\n') return BadFrame();
      on_frame({TopicFrame::Kind::kMessage, from, rest.substr(0, *length), topic});
      rest.remove_prefix(*length + 1);
    } else if (kind == "gap") {
      on_frame({TopicFrame::Kind::kGap, from == kAnySender ? "" : from, line});
    } else if (kind == "ready") {
      on_frame({TopicFrame::Kind::kReady, "", ""});
    }
    unread = rest;
  }
  unread_.erase(0, unread_.size() - unread.size());
  return absl::OkStatus();
}

}  // namespace sotto::api
