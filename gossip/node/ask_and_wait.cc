#include "gossip/node/ask_and_wait.h"

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "gossip/base/error_details.h"
#include "gossip/node/view_changes.h"
#include "gossip/protocol/events/answer_pace.h"
#include "gossip/protocol/reply_wait.h"
#include "sotto/coded_error.h"
#include "sotto/event.h"

namespace sotto {
namespace {

// The node normally completes the query. This margin limits the wait if the node stops first.
constexpr std::chrono::milliseconds kMargin{1'000};
// An eviction waits for two queries, and `sotto` gives a request 15 s.
constexpr Duration kExtraTimeMax = Duration::Seconds(5);
constexpr std::chrono::milliseconds kBudgetWaitMax{2'000};
constexpr std::chrono::milliseconds kBudgetPause{20};

// Shared with the node's callbacks, which may run after the caller has stopped waiting.
struct Asking {
  std::mutex mutex;  // held while an answer is processed
  std::condition_variable_any ended;
  bool is_over = false;
};

}  // namespace

bool IsLargeCluster(const NodeView& view) { return CountLiving(view) > kUnpacedMembersMax; }

std::chrono::milliseconds ExtendedTimeout(const NodeView& view, const QueryParams& params) {
  const Duration given = Duration::Millis(params.timeout.count());
  const std::vector<std::string>& names = params.filter.names;
  Duration needed = given;
  for (const MemberInfo& member : view.members) {
    const bool is_asked = names.empty() || std::ranges::count(names, member.name) != 0;
    if (!is_asked || !IsLiving(member.state)) continue;
    needed = ReplyWait(needed, member.round_trip, kNewStreamTrips);
  }
  if (params.filter == QueryFilter()) needed += ExtraQueryTime(CountLiving(view));
  return std::chrono::milliseconds(std::min(needed, given + kExtraTimeMax).millis());
}

absl::Status StoppingError() {
  return AdvisedError(absl::StatusCode::kUnavailable, codes::kNodeNotReady,
                      "the node is shutting down; try again after it has started");
}

SleepFunction SleepUnlessStopped(std::stop_token stop) {
  return [stop = std::move(stop)](std::chrono::milliseconds pause) {
    std::mutex unshared;
    std::unique_lock lock(unshared);
    std::condition_variable_any().wait_for(lock, stop, pause, [] { return false; });
    return !stop.stop_requested();
  };
}

absl::Status SendWithinBudget(const std::function<absl::Status()>& send,
                              const SleepFunction& pause) {
  for (std::chrono::milliseconds waited{0};; waited += kBudgetPause) {
    absl::Status status = send();
    const std::string code = ErrorCode(status);
    const bool is_refused = code == codes::kEventRateLimited || code == codes::kQueryLimit;
    if (!is_refused || waited >= kBudgetWaitMax || !pause(kBudgetPause)) return status;
  }
}

absl::Status StartQuery(Node& node, const QueryParams& params, const QueryReplyCallback& on_reply,
                        const QueryEndCallback& on_end, const std::stop_token& stop) {
  return SendWithinBudget([&] { return node.Query(params, on_reply, on_end).status(); },
                          SleepUnlessStopped(stop));
}

absl::Status AskAndWait(Node& node, QueryParams params, const QueryReplyCallback& on_answer,
                        const std::stop_token& stop, ExtraTime extra) {
  const auto asking = std::make_shared<Asking>();
  const std::chrono::milliseconds given = params.timeout;
  if (extra != ExtraTime::kNone) params.timeout = ExtendedTimeout(*node.View(), params);
  const bool returns_early = extra == ExtraTime::kNotAwaited && params.timeout > given;
  const std::chrono::milliseconds patience = returns_early ? given : params.timeout + kMargin;
  params.acks = false;
  absl::Status begun = StartQuery(
      node, params,
      [asking, &on_answer](const QueryReply& reply) {
        const std::lock_guard lock(asking->mutex);
        if (!asking->is_over && !reply.is_ack) on_answer(reply);
      },
      [asking](const QuerySummary&) {
        const std::lock_guard lock(asking->mutex);
        asking->is_over = true;
        asking->ended.notify_all();
      },
      stop);
  if (!begun.ok()) return begun;
  std::unique_lock lock(asking->mutex);
  asking->ended.wait_for(lock, stop, patience, [&] { return asking->is_over; });
  asking->is_over = true;
  return absl::OkStatus();
}

}  // namespace sotto
