// Feeds a sequence of messages to the only voter of a cluster. Each starts with its length byte.
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "gossip/protocol/lease/machine.h"
#include "gossip/wire/lease_codec.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace sotto::lease;
  std::string_view rest(reinterpret_cast<const char*>(data), size);
  DecodeState(rest);
  sotto::Instant now;
  Machine machine(
      "a", [] { return std::vector<Peer>{{"b"}}; },
      {.id = 1, .list = {{1, 0}, {{"a", 1}}, 0, {}, {1}}}, 1, now);
  machine.holder().AcquireAndRenew(1, "job", kTtlMin);
  while (!rest.empty()) {
    const std::string_view bytes = rest.substr(1, static_cast<uint8_t>(rest[0]));
    rest.remove_prefix(bytes.size() + 1);
    machine.At(now += sotto::Duration::Millis(300));
    if (const std::optional<Message> message = DecodeMessage(bytes)) {
      machine.OnMessage("b", *message);
    }
    if (machine.Run().store) machine.OnStored(true);
  }
  return 0;
}
