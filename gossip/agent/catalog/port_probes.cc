#include "gossip/agent/catalog/port_probes.h"

#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <string_view>
#include <utility>

#include "gossip/base/socket_address.h"

namespace sotto {
namespace {

constexpr size_t kPortProbesMax = 64;
constexpr Duration kPortProbeTimeout = Duration::Millis(1500);  // allows for one lost SYN
constexpr Duration kPortProbeRound = Duration::Seconds(2);
constexpr int kPortProbeWaitMs = 20;
// MySQL first resolves the client's address, which can take two resolver timeouts.
constexpr Duration kSlowGreetingTimeout = Duration::Seconds(12);

// A new outage is probed at once, unless a flapping member has had this many.
constexpr int kEarlyProbesMax = 32;

// Some HTTP and TLS servers answer the end of an empty request with an error, and HTTP/2 servers
// begin with their settings. Those are no greetings.
bool HasReceivedGreeting(int fd) {
  std::array<char, 512> buffer{};
  const ssize_t size = recv(fd, buffer.data(), buffer.size(), 0);
  if (size <= 0) return false;
  constexpr std::string_view kTlsAlert = "\x15\x03";
  const std::string_view text(buffer.data(), static_cast<size_t>(size));
  const bool is_http2_settings = text.size() >= 9 && text[0] == 0 && text[3] == 4;
  return !is_http2_settings && !text.starts_with("HTTP/") && !text.starts_with(kTlsAlert);
}

}  // namespace

void PortProbes::SetTargets(const std::set<Endpoint>& targets, Instant now) {
  for (auto& [target, backoff] : greeters_) {
    if (probes_.contains(target)) backoff.last_needed = now;
  }
  std::erase_if(greeters_, [now](const auto& entry) {
    return now >= entry.second.last_needed + kGreetingMemory;
  });
  const auto is_dropped = [&targets](const auto& entry) { return !targets.contains(entry.first); };
  std::erase_if(probes_, is_dropped);
  std::erase_if(accepts_, is_dropped);
  for (const Endpoint& target : targets) {
    if (!probes_.try_emplace(target).second || !IsPaused(target, now)) continue;
    Backoff& backoff = greeters_[target];
    if (backoff.early_probes == kEarlyProbesMax) continue;
    ++backoff.early_probes;
    backoff.next_probe = now;
    backoff.pause = backoff.pause / 2;  // the probe doubles it again
  }
}

bool PortProbes::IsPaused(const Endpoint& target, Instant now) const {
  const auto found = greeters_.find(target);
  return found != greeters_.end() && now < found->second.next_probe;
}

void PortProbes::DoublePause(const Endpoint& target, Instant now) {
  Backoff& backoff = greeters_[target];
  backoff.pause = std::max(backoff.pause, kPortProbeRound) * 2;
  backoff.next_probe = now + backoff.pause;
}

// A new target is probed at once. The others take turns, in one batch per round.
void PortProbes::StartDueProbes(Instant now) {
  const bool is_round = now >= next_round_;
  if (is_round) next_round_ = now + kPortProbeRound;
  size_t room = kPortProbesMax;
  std::set<std::pair<Instant, Endpoint>> waiting;
  for (const auto& [target, probe] : probes_) {
    if (probe.socket.ok()) {
      --room;
    } else if ((is_round || !accepts_.contains(target)) && !IsPaused(target, now)) {
      waiting.emplace(probe.deadline, target);
    }
  }
  for (auto next = waiting.begin(); next != waiting.end() && room > 0; ++next, --room) {
    const Endpoint& target = next->second;
    Descriptor fd = OpenSocketFor(target, SOCK_STREAM | SOCK_NONBLOCK);
    // Advance sees an immediate failure as a hang-up.
    if (fd.ok()) ConnectSocket(fd.get(), target);
    Probe& probe = probes_[target];
    probe.socket = std::move(fd);
    probe.deadline = now + kPortProbeTimeout;
    probe.is_connected = false;
  }
}

bool PortProbes::FinishConnecting(const Endpoint& target, Probe& probe, short events, Instant now) {
  int error = 0;
  socklen_t size = sizeof error;
  getsockopt(probe.socket.get(), SOL_SOCKET, SO_ERROR, &error, &size);
  // A server can accept the connection and reset it before this call.
  const bool accepts = events == POLLOUT || error == ECONNRESET || error == EPIPE;
  const auto [result, is_first] = accepts_.try_emplace(target, accepts);
  const bool has_changed = std::exchange(result->second, accepts) != accepts || is_first;
  if (accepts && !greeters_.contains(target)) {
    // A server that expects a request must not keep a worker waiting for it.
    shutdown(probe.socket.get(), SHUT_WR);
    probe.is_connected = true;
    if (has_changed && probes_.size() <= kPortProbesMax) {
      probe.first_socket = std::exchange(probe.socket, Descriptor());
      probe.first_deadline = now + kSlowGreetingTimeout;
    }
  } else {
    if (accepts) DoublePause(target, now);
    probe.socket = Descriptor();
  }
  return has_changed;
}

void PortProbes::PollFirstSocket(const Endpoint& target, Probe& probe, Instant now) {
  if (!probe.first_socket.ok()) return;
  pollfd event{probe.first_socket.get(), POLLIN, 0};
  if (poll(&event, 1, 0) <= 0 && now < probe.first_deadline) return;
  if (HasReceivedGreeting(event.fd)) DoublePause(target, now);
  probe.first_socket = Descriptor();
}

bool PortProbes::Advance(Instant now) {
  if (probes_.empty()) return false;
  for (auto& [target, probe] : probes_) PollFirstSocket(target, probe, now);
  StartDueProbes(now);
  bool has_changed = false;
  int wait_ms = kPortProbeWaitMs;
  for (auto& [target, probe] : probes_) {
    // A paused target has accepted its last probe.
    if (IsPaused(target, now)) has_changed |= accepts_.try_emplace(target, true).second;
    if (!probe.socket.ok()) continue;
    pollfd event{probe.socket.get(), static_cast<short>(probe.is_connected ? POLLIN : POLLOUT), 0};
    if (poll(&event, 1, std::exchange(wait_ms, 0)) <= 0 && now < probe.deadline) continue;
    if (probe.is_connected) {
      if (HasReceivedGreeting(event.fd)) DoublePause(target, now);
      probe.socket = Descriptor();
    } else {
      has_changed |= FinishConnecting(target, probe, event.revents, now);
    }
  }
  return has_changed;
}

}  // namespace sotto
