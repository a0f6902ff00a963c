#include "gossip/wire/bus_codec.h"

#include <algorithm>
#include <cstdint>
#include <memory>
#include <numeric>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "gossip/base/check.h"
#include "gossip/base/status_macros.h"
#include "gossip/protocol/bus/pattern.h"
#include "gossip/wire/wire.pb.h"
#include "sotto/coded_error.h"
#include "sotto/topic.h"

namespace sotto::bus {
namespace {

constexpr size_t kSizesBytes = 8;
// No counter gets this far, and adding to it cannot overflow.
constexpr uint64_t kNumberMax = uint64_t{1} << 62;

absl::Status BadFrame(const std::string& what) {
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kStreamMalformed,
                    "the peer sent " + what);
}

void AppendSize(size_t size, std::string* out) {
  for (int shift = 24; shift >= 0; shift -= 8) out->push_back(static_cast<char>(size >> shift));
}

size_t ReadSize(std::string_view bytes) {
  size_t size = 0;
  for (const char byte : bytes.substr(0, 4)) size = size << 8 | static_cast<uint8_t>(byte);
  return size;
}

struct HeaderEncoder {
  wire::BusFrame* out;

  std::string_view operator()(const BatchRef& batch) const {
    wire::BusBatch* header = out->mutable_batch();
    header->set_sequence(batch->sequence);
    header->set_topic(batch->topic);
    if (!batch->topics.empty()) header->set_topics(batch->topics);
    header->set_interest(batch->interest);
    header->mutable_sizes()->Add(batch->sizes.begin(), batch->sizes.end());
    if (batch->last_published) {
      header->set_has_published(true);
      header->set_published_ns_ago(static_cast<uint64_t>(batch->last_published->nanos()));
    }
    return batch->data;
  }
  std::string_view operator()(const Interest& interest) const {
    wire::BusInterest* header = out->mutable_interest();
    header->set_version(interest.version);
    for (const std::string& pattern : interest.topics) {
      std::string* name = IsPrefixPattern(pattern) ? header->add_prefixes() : header->add_topics();
      *name = PatternName(pattern);
    }
    header->set_since(interest.since);
    for (const std::string& pattern : interest.removed) header->add_removed(pattern);
    return {};
  }
  std::string_view operator()(const Message& message) const {
    if (!message.is_call()) {
      out->set_message_id(message.id);
      return *message.payload;
    }
    wire::BusCall* header = out->mutable_call();
    header->set_id(message.id);
    header->set_name(message.call);
    // Rounded up, because the receiver must not give up before the caller does.
    const Duration timeout = message.timeout + Duration::Millis(1) - Duration::Nanos(1);
    header->set_timeout_ms(static_cast<uint32_t>(timeout.millis()));
    return *message.payload;
  }
  std::string_view operator()(const Settled& settled) const {
    out->mutable_settled()->mutable_ids()->Add(settled.ids.begin(), settled.ids.end());
    return {};
  }
  std::string_view operator()(const Ack& ack) const {
    out->mutable_ack()->set_next(ack.next);
    out->mutable_ack()->set_interest(ack.interest);
    out->mutable_ack()->set_has_subscriptions(ack.subscribes);
    // COMPAT(0.10.0): without this field, it sends its whole list after each new subscription.
    out->mutable_ack()->set_takes_changes(true);
    out->mutable_ack()->set_has_room(ack.has_room);
    return {};
  }
  std::string_view operator()(const Receipt& receipt) const {
    out->mutable_receipt()->set_id(receipt.id);
    out->mutable_receipt()->set_verdict(static_cast<uint32_t>(receipt.outcome));
    out->mutable_receipt()->set_error_kind(receipt.error_kind);
    return receipt.data ? std::string_view(*receipt.data) : std::string_view();
  }
};

bool HasValidTopics(const wire::BusBatch& in) {
  std::string_view names = in.topics();
  if (!in.topic().empty()) {
    const std::string_view topic = in.topic();
    return names.empty() && IsValidTopic(in.sizes().empty() ? PatternName(topic) : topic);
  }
  for (int i = 0; i < in.sizes_size(); ++i) {
    if (names.empty()) return false;
    const size_t length = static_cast<uint8_t>(names.front());
    if (length >= names.size() || !IsValidTopic(names.substr(1, length))) return false;
    names.remove_prefix(1 + length);
  }
  return names.empty();
}

absl::Status AddBatch(const wire::BusBatch& in, std::string_view data, std::vector<Frame>* out) {
  const auto count = static_cast<size_t>(in.sizes_size());
  if (count > kBatchMessagesMax) {
    return BadFrame(
        absl::StrCat("a batch of ", count, " messages; the limit is ", kBatchMessagesMax));
  }
  if (std::accumulate(in.sizes().begin(), in.sizes().end(), uint64_t{0}) != data.size()) {
    return BadFrame("a batch whose message sizes do not match its length");
  }
  if (!HasValidTopics(in)) return BadFrame("a batch with an invalid topic");
  if (in.sequence() > kNumberMax || in.published_ns_ago() > kNumberMax) {
    return BadFrame("a batch with an invalid sequence number or age");
  }
  Batch batch{in.sequence(), in.topic(), {in.sizes().begin(), in.sizes().end()}, std::string(data)};
  batch.topics = in.topics();
  batch.interest = in.interest();
  if (in.has_published()) {
    batch.last_published = Duration::Nanos(static_cast<int64_t>(in.published_ns_ago()));
  }
  out->emplace_back(std::make_shared<const Batch>(std::move(batch)));
  return absl::OkStatus();
}

absl::Status AddInterest(const wire::BusInterest& in, std::vector<Frame>* out) {
  const int count = in.topics_size() + in.prefixes_size() + in.removed_size();
  if (static_cast<size_t>(count) > kTopicsMax) {
    return BadFrame(absl::StrCat(count, " subscriptions; the limit is ", kTopicsMax));
  }
  const auto is_pattern = [](std::string_view pattern) {
    return IsValidTopic(PatternName(pattern));
  };
  if (!std::all_of(in.removed().begin(), in.removed().end(), is_pattern) ||
      !std::all_of(in.topics().begin(), in.topics().end(), IsValidTopic) ||
      !std::all_of(in.prefixes().begin(), in.prefixes().end(), IsValidTopic)) {
    return BadFrame("a subscription to an invalid topic");
  }
  Interest interest{in.version(), {in.topics().begin(), in.topics().end()}};
  for (const std::string& prefix : in.prefixes()) interest.topics.insert(PrefixPattern(prefix));
  interest.since = in.since();
  interest.removed.insert(in.removed().begin(), in.removed().end());
  out->emplace_back(std::move(interest));
  return absl::OkStatus();
}

absl::Status AddCall(const wire::BusCall& in, std::string_view data, std::vector<Frame>* out) {
  const Duration timeout = Duration::Millis(in.timeout_ms());
  if (in.id() > kNumberMax || !IsValidTopic(in.name()) || timeout > kCallTimeoutMax) {
    return BadFrame("a call with an invalid id, name or timeout");
  }
  out->emplace_back(
      Message{in.id(), std::make_shared<const std::string>(data), in.name(), timeout});
  return absl::OkStatus();
}

absl::Status AddReceipt(const wire::BusReceipt& in, std::string_view data,
                        std::vector<Frame>* out) {
  if (in.verdict() < std::to_underlying(Outcome::kDelivered) ||
      in.verdict() > std::to_underlying(Outcome::kReplyDropped) || in.error_kind() > UINT8_MAX) {
    return BadFrame("a receipt with an invalid verdict");
  }
  out->emplace_back(Receipt{in.id(), static_cast<Outcome>(in.verdict()),
                            data.empty() ? nullptr : std::make_shared<const std::string>(data),
                            static_cast<uint8_t>(in.error_kind())});
  return absl::OkStatus();
}

absl::Status AddFrame(std::string_view header, std::string_view data, std::vector<Frame>* out) {
  wire::BusFrame in;
  if (!in.ParseFromArray(header.data(), static_cast<int>(header.size()))) {
    return BadFrame("a frame with an invalid header");
  }
  switch (in.kind_case()) {
    case wire::BusFrame::kBatch:
      return AddBatch(in.batch(), data, out);
    case wire::BusFrame::kInterest:
      return AddInterest(in.interest(), out);
    case wire::BusFrame::kMessageId:
      if (in.message_id() > kNumberMax) return BadFrame("a message with an invalid id");
      out->emplace_back(Message{in.message_id(), std::make_shared<const std::string>(data)});
      break;
    case wire::BusFrame::kAck:
      out->emplace_back(Ack{in.ack().next(), in.ack().interest(), in.ack().has_subscriptions(),
                            in.ack().has_room()});
      break;
    case wire::BusFrame::kReceipt:
      return AddReceipt(in.receipt(), data, out);
    case wire::BusFrame::kCall:
      return AddCall(in.call(), data, out);
    case wire::BusFrame::kSettled:
      out->emplace_back(Settled{{in.settled().ids().begin(), in.settled().ids().end()}});
      break;
    case wire::BusFrame::KIND_NOT_SET:
      break;
  }
  return absl::OkStatus();
}

}  // namespace

std::string_view EncodeFrame(const Frame& frame, std::string* out) {
  wire::BusFrame header;
  const std::string_view data = std::visit(HeaderEncoder{&header}, frame);
  AppendSize(header.ByteSizeLong(), out);
  AppendSize(data.size(), out);
  SOTTO_CHECK(header.AppendToString(out));  // fails only above 2 GiB
  return data;
}

absl::StatusOr<size_t> DecodeFrames(std::string_view bytes, std::vector<Frame>* out) {
  std::string_view rest = bytes;
  while (rest.size() >= kSizesBytes) {
    const size_t header = ReadSize(rest);
    const size_t data = ReadSize(rest.substr(4));
    if (header > kHeaderBytesMax || data > kTopicMessageBytesMax) {
      return BadFrame(absl::StrCat("a frame with ", header, " bytes of header and ", data,
                                   " bytes of data; the limits are ", kHeaderBytesMax, " and ",
                                   kTopicMessageBytesMax));
    }
    if (rest.size() < kSizesBytes + header + data) break;
    SOTTO_RETURN_IF_ERROR(
        AddFrame(rest.substr(kSizesBytes, header), rest.substr(kSizesBytes + header, data), out));
    rest.remove_prefix(kSizesBytes + header + data);
  }
  return bytes.size() - rest.size();
}

}  // namespace sotto::bus
