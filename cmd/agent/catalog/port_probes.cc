#include "cmd/agent/catalog/port_probes.h"

#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>

#include <cerrno>
#include <cstring>
#include <utility>

#include "gossip/base/endpoint_text.h"

namespace sotto {
namespace {

constexpr size_t kPortProbesMax = 64;
constexpr Duration kPortProbeTimeout = Duration::Millis(1500);  // allows for one lost SYN
constexpr Duration kPortProbeRound = Duration::Seconds(2);
constexpr int kPortProbeWaitMs = 20;

}  // namespace

int StartConnecting(int fd, const Endpoint& target) {
  if (IsV4(target)) {
    sockaddr_in address{.sin_family = AF_INET, .sin_port = htons(target.port)};
    std::memcpy(&address.sin_addr, target.ip.data() + 12, 4);
    return connect(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address);
  }
  sockaddr_in6 address{.sin6_family = AF_INET6, .sin6_port = htons(target.port)};
  std::memcpy(&address.sin6_addr, target.ip.data(), 16);
  return connect(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address);
}

void PortProbes::SetTargets(const std::set<Endpoint>& targets) {
  const auto is_dropped = [&targets](const auto& entry) { return !targets.contains(entry.first); };
  std::erase_if(probes_, is_dropped);
  std::erase_if(accepts_, is_dropped);
  for (const Endpoint& target : targets) probes_[target];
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
    } else if (is_round || !accepts_.contains(target)) {
      waiting.emplace(probe.deadline, target);
    }
  }
  for (auto next = waiting.begin(); next != waiting.end() && room > 0; ++next, --room) {
    const Endpoint& target = next->second;
    Descriptor fd(
        socket(IsV4(target) ? AF_INET : AF_INET6, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
    // Advance sees an immediate failure as a hang-up.
    if (fd.ok()) StartConnecting(fd.get(), target);
    probes_[target] = {std::move(fd), now + kPortProbeTimeout};
  }
}

bool PortProbes::Advance(Instant now) {
  if (probes_.empty()) return false;
  StartDueProbes(now);
  bool has_changed = false;
  int wait_ms = kPortProbeWaitMs;
  for (auto& [target, probe] : probes_) {
    if (!probe.socket.ok()) continue;
    pollfd event{probe.socket.get(), POLLOUT, 0};
    if (poll(&event, 1, std::exchange(wait_ms, 0)) <= 0 && now < probe.deadline) continue;
    int error = 0;
    socklen_t size = sizeof error;
    getsockopt(event.fd, SOL_SOCKET, SO_ERROR, &error, &size);
    // A server can accept the connection and reset it before this call.
    const bool accepts = event.revents == POLLOUT || error == ECONNRESET || error == EPIPE;
    const auto [result, is_first] = accepts_.try_emplace(target, accepts);
    has_changed |= std::exchange(result->second, accepts) != accepts || is_first;
    probe.socket = Descriptor();
  }
  return has_changed;
}

}  // namespace sotto
