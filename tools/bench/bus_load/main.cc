// Runs one measurement of tools/bench/bus, and prints it as JSON:
//   bus_loader library|tls|nats|sottod MODE BYTES SINKS SECONDS ADDRESS…
// MODE is rate, single, latency or frozen. With the suffix "+prefix", the library and sottod spread
// the messages over 10,000 topics. MODE can also be send, call, large or all, with a suffix such as
// "+64" for the number in flight.
#include <sys/resource.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <optional>
#include <thread>

#include "absl/strings/str_cat.h"
#include "tools/bench/bus_load/transport.h"

namespace sotto::bench {
namespace {

constexpr int64_t kSecond = 1'000'000'000;
constexpr int64_t kLatencyPeriod = kSecond / 10'000;
constexpr int kRooms = 10'000;
// The publisher stays at most this far ahead, so that no system drops a slow consumer.
constexpr uint64_t kAheadBytes = uint64_t{8} << 20;

struct Load {
  uint64_t Slowest() const {
    uint64_t slowest = UINT64_MAX;
    for (size_t i = 0; i < healthy; ++i) slowest = std::min(slowest, sinks[i].next.load());
    return slowest;
  }

  void AwaitSlowest(uint64_t next) {
    transport.Flush();
    for (const int64_t end = NowNanos() + 20 * kSecond; Slowest() < next;) {
      Require(NowNanos() < end, "the messages did not arrive within 20 s");
      std::this_thread::sleep_for(std::chrono::microseconds(200));
    }
  }

  std::string_view Next(int64_t send_time) {
    std::memcpy(payload.data(), &sent, 8);
    std::memcpy(payload.data() + 8, &send_time, 8);
    ++sent;
    return payload;
  }

  void Publish(int64_t send_time) {
    if (++topic == topics.size()) topic = 0;
    transport.Publish(topics[topic], Next(send_time));
  }

  // Returns the messages per second that every healthy subscriber got.
  double Run(const std::string& mode, int64_t nanos) {
    const uint64_t first = sent;
    const uint64_t ahead = kAheadBytes / payload.size();
    const int64_t start = NowNanos();
    for (int64_t due = start; NowNanos() < start + nanos;) {
      if (mode == "single") {
        Publish(0);
        transport.Confirm();
      } else if (mode == "latency") {
        std::this_thread::sleep_for(std::chrono::nanoseconds((due += kLatencyPeriod) - NowNanos()));
        Publish(NowNanos());
        transport.Flush();
      } else {
        for (int i = 0; i < 256; ++i) Publish(0);
        if (sent > Slowest() + ahead) AwaitSlowest(sent - ahead / 2);
        if (mode == "frozen") queued_max = std::max(queued_max, transport.QueuedBytes());
      }
    }
    AwaitSlowest(sent);
    return static_cast<double>(sent - first) * 1e9 / static_cast<double>(NowNanos() - start);
  }

  Transport& transport;
  Sinks& sinks;
  size_t healthy;
  std::string payload;
  std::vector<std::string> topics{"t"};
  size_t topic = 0;
  uint64_t sent = 0;
  uint64_t queued_max = 0;
};

std::optional<Exchange> ExchangeOf(const std::string& mode, size_t bytes) {
  constexpr std::array kNames = {"send+", "call+", "large+", "all+"};  // by Exchange::Kind
  for (size_t kind = 0; kind < kNames.size(); ++kind) {
    if (!mode.starts_with(kNames[kind])) continue;
    return Exchange{static_cast<Exchange::Kind>(kind), std::stoi(mode.substr(mode.find('+'))),
                    std::string(bytes, 'x')};
  }
  return std::nullopt;
}

std::string Measure(Transport& transport, const Exchange& exchange, int64_t nanos) {
  transport.Repeat(exchange, NowNanos() + kSecond / 10);  // opens the streams
  const std::clock_t cpu = std::clock();
  const int64_t start = NowNanos();
  const auto count = static_cast<double>(transport.Repeat(exchange, start + nanos));
  return absl::StrCat(
      "{\"rate\":", count * 1e9 / static_cast<double>(NowNanos() - start),
      ",\"cpu_us\":", static_cast<double>(std::clock() - cpu) * 1e6 / CLOCKS_PER_SEC / count, "}");
}

std::string Measure(Load& load, const std::string& mode, int64_t nanos) {
  load.Run("rate", kSecond / 10);  // opens the streams
  std::string json = "{";
  if (mode == "frozen") {
    load.transport.Freeze();
    --load.healthy;
    load.Run(mode, kSecond * 3 / 4);  // includes the single pause for the frozen member
  }
  const uint64_t first = load.sent;
  const std::clock_t cpu = std::clock();
  absl::StrAppend(&json, "\"rate\":", load.Run(mode, nanos));
  const double cpu_us = static_cast<double>(std::clock() - cpu) * 1e6 / CLOCKS_PER_SEC;
  uint64_t gaps = 0;
  for (size_t i = 0; i < load.healthy; ++i) gaps += load.sinks[i].gaps;
  std::vector<int64_t>& latencies = load.sinks.front().latencies;
  std::ranges::sort(latencies);
  const int64_t p99 = latencies.empty() ? 0 : latencies[latencies.size() * 99 / 100];
  rusage usage{};
  getrusage(RUSAGE_SELF, &usage);
  return absl::StrCat(json, ",\"cpu_us\":", cpu_us / static_cast<double>(load.sent - first),
                      ",\"p99_us\":", p99 / 1'000, ",\"gaps\":", gaps,
                      ",\"queued_bytes\":", load.queued_max, ",\"peak_rss_kib\":", usage.ru_maxrss,
                      "}");
}

}  // namespace
}  // namespace sotto::bench

int main(int argc, char** argv) {
  using namespace sotto::bench;
  Require(argc >= 6, "usage: bus_loader SYSTEM MODE BYTES SUBSCRIBERS SECONDS ADDRESS...");
  const std::string system = argv[1];
  const size_t bytes = std::strtoul(argv[3], nullptr, 10);
  Sinks sinks(std::strtoul(argv[4], nullptr, 10));
  Require(bytes >= 16 && !sinks.empty(), "a run needs 16 bytes and one subscriber or more");
  const std::vector<std::string> addresses(argv + 6, argv + argc);
  const std::string mode = argv[2];
  const bool uses_prefix = mode.ends_with("+prefix");
  for (Sink& sink : sinks) sink.uses_prefix = uses_prefix;
  std::unique_ptr<Transport> transport;
  if (system == "library") transport = MakeLibrary(sinks);
  if (system == "tls") transport = MakeBareTls(sinks, bytes);
  if (system == "nats") transport = MakeNats(sinks, addresses);
  if (system == "sottod") transport = MakeDaemon(sinks, addresses);
  Require(transport != nullptr, "the system is unknown");
  const int64_t end = NowNanos() + 20 * kSecond;
  while (!std::ranges::all_of(sinks, [](const Sink& sink) { return sink.is_ready.load(); })) {
    Require(NowNanos() < end, "a subscription was not ready within 20 s");
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
  }
  Load load{*transport, sinks, sinks.size(), std::string(bytes, 'x')};
  if (uses_prefix) {
    load.topics.clear();
    for (int i = 0; i < kRooms; ++i) load.topics.push_back(absl::StrCat(kRoomPrefix, i));
  }
  const auto nanos = static_cast<int64_t>(std::strtod(argv[5], nullptr) * 1e9);
  const std::optional<Exchange> exchange = ExchangeOf(mode, bytes);
  const std::string json = exchange ? Measure(*transport, *exchange, nanos)
                                    : Measure(load, mode.substr(0, mode.find('+')), nanos);
  std::puts(json.c_str());
  std::fflush(stdout);
  std::_Exit(0);  // the readers and a frozen node never return
}
