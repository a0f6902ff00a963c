#include "cmd/sottod/consul/server.h"

#include <poll.h>
#include <sys/resource.h>

#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "sotto/coded_error.h"

namespace sotto::consul {
namespace {

// How often the server looks for waiting clients that have disconnected.
constexpr std::chrono::seconds kSweepInterval{1};
constexpr std::chrono::milliseconds kForeignIndexWait{1000};
constexpr size_t kWaitingCeiling = 4096;

HttpResponse StatusReply(int http_status, const absl::Status& status) {
  return ErrorReply(http_status, ErrorCode(status), std::string(status.message()));
}

}  // namespace

size_t DefaultWaitingMax() {
  rlimit files{.rlim_cur = 1024, .rlim_max = 1024};
  getrlimit(RLIMIT_NOFILE, &files);
  return static_cast<size_t>(std::min<rlim_t>(files.rlim_cur / 8 * 5, kWaitingCeiling));
}

Server::Server(int listener, ServerOptions options, std::function<Snapshot()> source)
    : options_(std::move(options)),
      hosts_(options_.hosts),
      source_(std::move(source)),
      catalog_(options_.first_index) {
  HttpLimits limits;
  limits.connections_max += options_.waiting_max;
  http_.Listen(listener, limits, this);
}

Server::~Server() { http_.Stop(std::chrono::milliseconds(0)); }

void Server::Wake() {
  if (wake_pending_.exchange(true)) return;
  http_.loop()->Post([this] {
    wake_pending_ = false;
    ServeWaiters();
  });
}

void Server::Handle(HttpRequest request, std::shared_ptr<HttpCall> call) {
  if (!hosts_.Allows(request.host)) {
    return call->Answer(ErrorReply(421, codes::kHttpHostRefused,
                                   absl::StrCat("this node does not accept the HTTP Host header ",
                                                request.host, "; add the name to http.hosts")));
  }
  if (request.method != "GET") {
    HttpResponse refusal =
        ErrorReply(405, codes::kApiMethod,
                   "sotto's Consul API is read-only; register a service with `sotto services add`");
    refusal.allow = "GET, HEAD";
    return call->Answer(refusal);
  }
  absl::StatusOr<Query> query = ParseQuery(request.target, options_.identity.datacenter);
  if (!query.ok()) {
    // Not 404, which Consul's clients take for an empty result.
    const int http_status = absl::IsUnimplemented(query.status()) ? 501 : 400;
    return call->Answer(StatusReply(http_status, query.status()));
  }
  const Route route = query->selection.route;
  if (route == Route::kAgentSelf || route == Route::kDatacenters) {
    return call->Answer(Reply(query->selection, catalog_, options_.identity));
  }
  Refresh();
  ReplaceForeignIndex(*query);
  if (!MustWait(*query)) return call->Answer(ReplyTo(query->selection));
  if (waiters_.size() >= options_.waiting_max) {
    return call->Answer(ErrorReply(
        503, codes::kApiBusy,
        absl::StrCat(waiters_.size(), " queries are already waiting, which is the limit; retry")));
  }
  const Clock::time_point deadline = Clock::now() + query->wait;
  waiters_.push_back({*std::move(query), deadline, std::move(call)});
  ServeWaitersBy(deadline);
}

HttpResponse Server::Refusal(int http_status, std::string_view code, std::string_view message) {
  return ErrorReply(http_status, code, message);
}

void Server::Refresh() {
  const Snapshot now = source_();
  is_starting_ = now.access.ok() && !now.state->ready();
  status_ = now.access.ok() ? now.state->CheckReady() : now.access;
  if (status_.ok()) catalog_.Update(now.state, now.view);
}

// An index from another node does not say what the client has seen. An immediate reply would make
// a watch behind a round-robin proxy spin, and a full wait could hide a change.
void Server::ReplaceForeignIndex(Query& query) const {
  if (!status_.ok() || query.index <= 1) return;  // clients start with 0 or 1
  const uint64_t current = IndexOf(query.selection, catalog_);
  if (query.index >= catalog_.first_index() && query.index <= current) return;
  query.index = current;
  query.wait = std::min(query.wait, kForeignIndexWait);
}

bool Server::MustWait(const Query& query) const {
  return is_starting_ || (status_.ok() && query.index == IndexOf(query.selection, catalog_));
}

HttpResponse Server::ReplyTo(const Selection& selection) const {
  return status_.ok() ? Reply(selection, catalog_, options_.identity) : StatusReply(503, status_);
}

void Server::ServeWaiters() {
  if (waiters_.empty()) return;
  Refresh();
  std::vector<pollfd> sockets;
  sockets.reserve(waiters_.size());
  for (const Waiter& waiter : waiters_) sockets.push_back({waiter.call->socket(), POLLRDHUP, 0});
  poll(sockets.data(), sockets.size(), 0);

  const Clock::time_point now = Clock::now();
  std::map<Selection, HttpResponse> replies;
  std::vector<Waiter> waiters = std::exchange(waiters_, {});
  for (size_t i = 0; i < waiters.size(); ++i) {
    Waiter& waiter = waiters[i];
    if (now >= waiter.deadline || !MustWait(waiter.query)) {
      const auto [reply, is_new] = replies.try_emplace(waiter.query.selection);
      if (is_new) reply->second = ReplyTo(reply->first);
      waiter.call->Answer(reply->second);
    } else if (sockets[i].revents == 0) {
      waiters_.push_back(std::move(waiter));
    }
  }
  if (waiters_.empty()) return;
  ServeWaitersBy(std::ranges::min_element(waiters_, {}, &Waiter::deadline)->deadline);
}

void Server::ServeWaitersBy(Clock::time_point deadline) {
  const Clock::time_point due = std::min(deadline, Clock::now() + kSweepInterval);
  if (timer_ && *timer_ <= due) return;
  timer_ = due;
  http_.loop()->PostAt(due, [this, due] {
    if (timer_ != due) return;  // an earlier timer has replaced this one
    timer_.reset();
    ServeWaiters();
  });
}

}  // namespace sotto::consul
