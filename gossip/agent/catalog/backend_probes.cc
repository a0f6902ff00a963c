#include "gossip/agent/catalog/backend_probes.h"

#include <sys/eventfd.h>

#include <algorithm>
#include <chrono>
#include <memory>
#include <set>

#include "gossip/state/shared_check.h"

namespace sotto {
namespace {

// The owner's timeout does not include the network between the hosts.
constexpr Duration kRepeatedCheckTravelTime = Duration::Seconds(2);
constexpr Duration kRepeatedCheckTimeoutMax = Duration::Seconds(30);

Endpoint CheckedEndpointOf(const BackendProbes::Target& target) {
  return {target.endpoint.ip, target.check.port == 0 ? target.endpoint.port : target.check.port};
}

CheckResult RepeatHttpCheck(const BackendProbes::Target& target, int stop_fd) {
  const SharedCheck& check = target.check;
  const Duration timeout = std::min(Duration::Millis(check.timeout_ms), kRepeatedCheckTimeoutMax);
  return RunSocketCheck({.target = CheckedEndpointOf(target),
                         .timeout = timeout + kRepeatedCheckTravelTime,
                         .path = check.path,
                         .statuses = {check.statuses.begin(), check.statuses.end()}},
                        stop_fd);
}

bool HasRequestEnded(const std::future<CheckResult>& request) {
  return request.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
}

}  // namespace

bool NeedsOwnProbe(const SharedCheck& check) {
  return check.kind == SharedCheck::Kind::kHttp ||
         (check.kind == SharedCheck::Kind::kConnect && check.port != 0);
}

BackendProbes::~BackendProbes() {
  if (stop_.ok()) eventfd_write(stop_.get(), 1);
  workers_.Join();
}

BackendProbes::HttpKey BackendProbes::KeyOf(const Target& target) {
  return {target.endpoint, EncodeSharedCheck(target.check)};
}

void BackendProbes::SetTargets(const std::vector<Target>& targets, Instant now) {
  std::set<Endpoint> ports;
  std::map<HttpKey, HttpCheck> before = std::exchange(http_, {});
  for (const Target& target : targets) {
    ports.insert(target.endpoint);
    if (target.check.kind == SharedCheck::Kind::kConnect) ports.insert(CheckedEndpointOf(target));
    if (target.check.kind != SharedCheck::Kind::kHttp) continue;
    http_.insert(before.extract(KeyOf(target)));
    HttpCheck& check = http_[KeyOf(target)];
    check.target = target;
    if (target.has_passed) check.state.OnEarlierPass();
  }
  for (auto& [key, check] : before) {
    if (check.request.valid()) abandoned_.push_back(std::move(check.request));
  }
  ports_.SetTargets(ports, now);
}

void BackendProbes::Recheck(const Target& target) {
  const auto found = http_.find(KeyOf(target));
  if (found != http_.end()) found->second.state.Recheck();
}

bool BackendProbes::Advance(Instant now) {
  bool has_changed = ports_.Advance(now);
  for (auto& [key, check] : http_) {
    const BackendHealth before = check.state.health();
    AdvanceHttp(check, now);
    has_changed |= check.state.health() != before;
  }
  StartDueRequests(now);
  return has_changed;
}

void BackendProbes::AdvanceHttp(HttpCheck& check, Instant now) {
  const Target& target = check.target;
  if (check.request.valid() && HasRequestEnded(check.request)) {
    const bool has_own_port = CheckedEndpointOf(target) != target.endpoint;
    check.state.OnResult(target.check, check.request.get(), has_own_port);
  }
  const BackendHealth connection = ConnectionTo(target.endpoint);
  if (connection == BackendHealth::kFailing) check.state.OnPortClosed();
  if (connection == BackendHealth::kPassing) check.state.OnPortOpen(now);
}

// Only a backend that accepts connections gets a request, so a dead host occupies no thread.
void BackendProbes::StartDueRequests(Instant now) {
  std::erase_if(abandoned_, HasRequestEnded);
  size_t running = abandoned_.size();
  std::multimap<Instant, HttpCheck*> due;
  for (auto& [key, check] : http_) {
    const Instant next = check.state.next_request();
    if (check.request.valid()) {
      ++running;
    } else if (now >= next && ConnectionTo(key.first) == BackendHealth::kPassing) {
      due.emplace(next, &check);
    }
  }
  for (auto next = due.begin(); next != due.end() && running < kRequestsMax; ++next, ++running) {
    StartRequest(*next->second, now);
  }
}

void BackendProbes::StartRequest(HttpCheck& check, Instant now) {
  if (!stop_.ok()) stop_ = Descriptor(eventfd(0, EFD_CLOEXEC));
  const auto result = std::make_shared<std::promise<CheckResult>>();
  std::future<CheckResult> future = result->get_future();
  const auto request = [result, target = check.target, stop_fd = stop_.get()] {
    result->set_value(RepeatHttpCheck(target, stop_fd));
  };
  check.state.OnRequest(check.target.check, now);
  if (stop_.ok() && workers_.Post(request)) {
    check.request = std::move(future);
  } else {
    check.state.OnNotSent();
  }
}

BackendHealth BackendProbes::ConnectionTo(const Endpoint& endpoint) const {
  const auto found = accepts().find(endpoint);
  if (found == accepts().end()) return BackendHealth::kPending;
  return found->second ? BackendHealth::kPassing : BackendHealth::kFailing;
}

BackendHealth BackendProbes::HealthOf(const Target& target) const {
  const BackendHealth connection = ConnectionTo(target.endpoint);
  if (connection != BackendHealth::kPassing) return connection;
  if (target.check.kind == SharedCheck::Kind::kConnect) {
    // A closed check port looks the same as a blocked one.
    const BackendHealth check = ConnectionTo(CheckedEndpointOf(target));
    return check == BackendHealth::kFailing ? BackendHealth::kUnchecked : check;
  }
  if (target.check.kind != SharedCheck::Kind::kHttp) return BackendHealth::kUnchecked;
  const auto found = http_.find(KeyOf(target));
  return found == http_.end() ? BackendHealth::kPending : found->second.state.health();
}

}  // namespace sotto
