// The systems that the bus benchmark loads, behind one interface.
//
// Ownership: a transport refers to its sinks and lives until the process exits.
// Threads: one publisher; each sink is filled by one thread. Errors: Require() ends the process.
#ifndef SOTTO_TOOLS_BENCH_BUS_LOAD_TRANSPORT_H_
#define SOTTO_TOOLS_BENCH_BUS_LOAD_TRANSPORT_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace sotto::bench {

void Require(bool holds, std::string_view what);
int64_t NowNanos();

// A run uses the topic "t", or many topics under this prefix.
inline constexpr char kRoomPrefix[] = "rooms/";

// One subscriber. A payload starts with its number and its send time, 8 bytes each.
struct Sink {
  void Take(std::string_view payload);

  bool uses_prefix = false;
  std::atomic<uint64_t> next{0};
  std::atomic<uint64_t> gaps{0};  // notices, and numbers out of sequence
  std::atomic<bool> is_ready{false};
  std::vector<int64_t> latencies;  // of the payloads with a send time
};
using Sinks = std::deque<Sink>;

// Requests to the first subscriber, each of which waits for a reply or a receipt.
struct Exchange {
  enum Kind : uint8_t {
    kSend,   // only a receipt
    kEcho,   // the reply is the request
    kLarge,  // the reply has 1 MiB
    kAll,    // every member echoes it
  };
  Kind kind = kEcho;
  int in_flight = 1;  // with 1, the caller blocks for each
  std::string payload;
};

class Transport {
 public:
  virtual ~Transport() = default;
  // It may buffer the message until Flush().
  virtual void Publish(std::string_view topic, std::string_view payload) = 0;
  virtual void Flush() {}
  // Flushes, and waits until the local server has accepted the messages.
  virtual void Confirm() {}
  // Repeats the exchange until `end_nanos`, and returns how many have completed.
  virtual uint64_t Repeat(const Exchange&, int64_t /*end_nanos*/) {
    Require(false, "this system has no requests");
    return 0;
  }
  // Stops the last subscriber's node.
  virtual void Freeze() { Require(false, "this system cannot freeze a node"); }
  virtual uint64_t QueuedBytes() { return 0; }
};

std::unique_ptr<Transport> MakeLibrary(Sinks& sinks);
// One TLS connection on loopback and one AES-GCM pass, without a protocol.
std::unique_ptr<Transport> MakeBareTls(Sinks& sinks, size_t payload_bytes);
// The publisher uses the first address. NATS has ports on 127.0.0.1, and sottod has socket paths.
std::unique_ptr<Transport> MakeNats(Sinks& sinks, const std::vector<std::string>& addresses);
std::unique_ptr<Transport> MakeDaemon(Sinks& sinks, const std::vector<std::string>& addresses);

}  // namespace sotto::bench

#endif  // SOTTO_TOOLS_BENCH_BUS_LOAD_TRANSPORT_H_
