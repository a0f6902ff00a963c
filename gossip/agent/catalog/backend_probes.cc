#include "gossip/agent/catalog/backend_probes.h"

#include <sys/eventfd.h>

#include <algorithm>
#include <chrono>
#include <memory>
#include <set>

#include "gossip/agent/catalog/socket_check.h"
#include "gossip/state/shared_check.h"

namespace sotto {
namespace {

using BackendResult = BackendProbes::Result;

constexpr Duration kRepeatedCheckPause = Duration::Seconds(2);
// The owner's timeout does not include the network between the hosts.
constexpr Duration kRepeatedCheckTravelTime = Duration::Seconds(2);
constexpr Duration kRepeatedCheckTimeoutMax = Duration::Seconds(30);
// A first result that takes longer counts as not repeated until it arrives. A member is suspect for
// longer than this, so a slow check causes no gap at its death.
constexpr Duration kFirstCheckResultWait = Duration::Millis(1500);

Endpoint CheckedEndpointOf(const BackendProbes::Target& target) {
  return {target.endpoint.ip, target.check.port == 0 ? target.endpoint.port : target.check.port};
}

BackendResult RepeatHttpCheck(const BackendProbes::Target& target, int stop_fd) {
  const SharedCheck& check = target.check;
  const Duration timeout = std::min(Duration::Millis(check.timeout_ms), kRepeatedCheckTimeoutMax);
  const CheckResult result =
      RunSocketCheck({.target = CheckedEndpointOf(target),
                      .timeout = timeout + kRepeatedCheckTravelTime,
                      .path = check.path,
                      .statuses = {check.statuses.begin(), check.statuses.end()}},
                     stop_fd);
  if (result.reason == ServiceReason::kNone) return BackendResult::kPassing;
  // A firewall or an access list may admit only the owner.
  const bool is_blocked = result.is_turned_away && CheckedEndpointOf(target) != target.endpoint;
  const bool is_denied = result.http_status == 401 || result.http_status == 403;
  return is_blocked || is_denied ? BackendResult::kUnchecked : BackendResult::kFailing;
}

bool HasRequestEnded(const std::future<BackendResult>& request) {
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
    http_.try_emplace(KeyOf(target), HttpCheck{.target = target});
  }
  for (auto& [key, check] : before) {
    if (check.request.valid()) abandoned_.push_back(std::move(check.request));
  }
  ports_.SetTargets(ports, now);
}

bool BackendProbes::Advance(Instant now) {
  bool has_changed = ports_.Advance(now);
  for (auto& [key, check] : http_) {
    const Result before = check.result;
    AdvanceHttp(check, now);
    has_changed |= check.result != before;
  }
  StartDueRequests(now);
  return has_changed;
}

void BackendProbes::AdvanceHttp(HttpCheck& check, Instant now) {
  if (check.request.valid() && HasRequestEnded(check.request)) check.result = check.request.get();
  const Result connection = ConnectionTo(check.target.endpoint);
  if (connection == Result::kFailing) {
    // Whatever opens the port next must pass the check first.
    check.result = Result::kFailing;
    check.next_request = now;
  } else if (connection == Result::kPassing && check.result == Result::kPending) {
    check.pending_until = std::min(check.pending_until, now + kFirstCheckResultWait);
    if (now >= check.pending_until) check.result = Result::kUnchecked;
  }
}

// Only a backend that accepts connections gets a request, so a dead host occupies no thread.
void BackendProbes::StartDueRequests(Instant now) {
  std::erase_if(abandoned_, HasRequestEnded);
  size_t running = abandoned_.size();
  std::multimap<Instant, HttpCheck*> due;
  for (auto& [key, check] : http_) {
    if (check.request.valid()) {
      ++running;
    } else if (now >= check.next_request && ConnectionTo(key.first) == Result::kPassing) {
      due.emplace(check.next_request, &check);
    }
  }
  for (auto next = due.begin(); next != due.end() && running < kRequestsMax; ++next, ++running) {
    if (!stop_.ok()) stop_ = Descriptor(eventfd(0, EFD_CLOEXEC));
    HttpCheck& check = *next->second;
    const auto result = std::make_shared<std::promise<Result>>();
    check.request = result->get_future();
    check.next_request = now + kRepeatedCheckPause;
    const auto request = [result, target = check.target, stop_fd = stop_.get()] {
      result->set_value(RepeatHttpCheck(target, stop_fd));
    };
    if (!stop_.ok() || !workers_.Post(request)) result->set_value(Result::kUnchecked);
  }
}

BackendProbes::Result BackendProbes::ConnectionTo(const Endpoint& endpoint) const {
  const auto found = accepts().find(endpoint);
  if (found == accepts().end()) return Result::kPending;
  return found->second ? Result::kPassing : Result::kFailing;
}

BackendProbes::Result BackendProbes::ResultOf(const Target& target) const {
  const Result connection = ConnectionTo(target.endpoint);
  if (connection != Result::kPassing) return connection;
  switch (target.check.kind) {
    case SharedCheck::Kind::kPrivate:
      return Result::kUnchecked;
    case SharedCheck::Kind::kConnect: {
      // A closed check port looks the same as a blocked one.
      const Result check = ConnectionTo(CheckedEndpointOf(target));
      return check == Result::kFailing ? Result::kUnchecked : check;
    }
    case SharedCheck::Kind::kHttp: {
      const auto found = http_.find(KeyOf(target));
      return found == http_.end() ? Result::kPending : found->second.result;
    }
    case SharedCheck::Kind::kUnknown:  // COMPAT(0.9.0): an open port is enough for its instances
      break;
  }
  return Result::kPassing;
}

}  // namespace sotto
