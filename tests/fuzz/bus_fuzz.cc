// Decodes the bytes of a bus stream, checks that the frames survive a round trip, and feeds them to
// a machine that subscribes, publishes, sends, calls and serves.
#include <cstddef>
#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "gossip/base/check.h"
#include "gossip/protocol/bus/machine.h"
#include "gossip/wire/bus_codec.h"

namespace sotto::bus {
namespace {

std::string Encode(const std::vector<Frame>& frames) {
  std::string bytes;
  for (const Frame& frame : frames) {
    const std::string_view data = EncodeFrame(frame, &bytes);
    bytes += data;
  }
  return bytes;
}

void CheckRoundTrip(const std::vector<Frame>& frames) {
  const std::string bytes = Encode(frames);
  std::vector<Frame> again;
  SOTTO_CHECK(DecodeFrames(bytes, &again).value_or(SIZE_MAX) == bytes.size());
  SOTTO_CHECK(Encode(again) == bytes);
}

void CheckDelivery(const Member& from, const DeliverTopic& action) {
  if (!action.delivery->batch) return;
  action.delivery->batch->ForEach([&](std::string_view topic, std::string_view) {
    SOTTO_CHECK(IsValidTopic(topic) && PatternMatches(action.topic, topic));
    SOTTO_CHECK(!from.may_use_topic || from.may_use_topic(topic));
  });
}

void Feed(const std::vector<Frame>& frames) {
  Member peer{"b", {{1}}, true};
  if (frames.size() % 2 == 0) peer.may_use_topic = [](auto topic) { return topic != "r/2"; };
  const std::string_view payload = "payload";
  Instant now;
  Machine machine({.queue_bytes = 1'024, .batch_bytes = 16, .write_bytes = 512, .reply_bytes = 16});
  const auto data = std::make_shared<const std::string>(payload);
  machine.SetJoinState(JoinState::kSearching);
  machine.SetJoinState(JoinState::kJoined);
  machine.SetMember(peer);
  for (const char* pattern : {"t", "t*", "r/*", "r/1"}) machine.Subscribe(pattern);
  const StreamId inbound = machine.Accept(peer.name, peer.boot_id, 1).value().stream;
  StreamId outbound = 0;
  std::set<uint64_t> open;
  for (const Frame& frame : frames) {
    machine.At(now += Duration::Millis(100));
    for (const char* topic : {"t", "r/1", "r/2"}) machine.Publish(topic, {&payload, 1});
    for (const char* call : {"", "call"}) {
      open.insert(machine.Send(peer, {.payload = data, .call = call}, now + Duration::Seconds(1)));
    }
    machine.Step();
    for (const Action& action : machine.TakeActions()) {
      if (const auto* dial = std::get_if<DialStream>(&action)) {
        outbound = dial->stream;
        machine.OnOpened(outbound, 1);
      } else if (const auto* message = std::get_if<DeliverMessage>(&action)) {
        const Ticket& ticket = message->ticket;
        if (ticket.is_call) machine.FinishMessage(ticket, {.outcome = Outcome::kDeferred});
        if (ticket.id % 4 != 0) machine.FinishMessage(ticket, {0, Outcome::kDelivered, data});
      } else if (const auto* finished = std::get_if<SendFinished>(&action)) {
        SOTTO_CHECK(open.erase(finished->receipt.id) == 1);
      } else if (const auto* delivered = std::get_if<DeliverTopic>(&action)) {
        CheckDelivery(peer, *delivered);
      }
    }
    std::vector<Frame> written;
    for (const StreamId stream : machine.writable()) machine.Pull(stream, &written);
    CheckRoundTrip(written);
    const bool is_reply =
        std::holds_alternative<Ack>(frame) || std::holds_alternative<Receipt>(frame);
    machine.OnFrame(is_reply ? outbound : inbound, frame);
  }
}

}  // namespace
}  // namespace sotto::bus

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  std::vector<sotto::bus::Frame> frames;
  const auto consumed =
      sotto::bus::DecodeFrames({reinterpret_cast<const char*>(data), size}, &frames);
  SOTTO_CHECK(consumed.value_or(0) <= size);
  sotto::bus::CheckRoundTrip(frames);
  sotto::bus::Feed(frames);
  return 0;
}
