#include "gossip/node/ask_and_wait.h"

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <utility>

#include "gossip/protocol/event.h"
#include "gossip/protocol/events/answer_pace.h"

namespace sotto {
namespace {

// The node normally completes the query. This margin limits the wait if the node stops first.
constexpr std::chrono::milliseconds kMargin{1'000};
// An eviction waits for two queries, and `sotto` gives a request 15 s.
constexpr Duration kExtraTimeMax = Duration::Seconds(5);

// Shared with the node's callbacks, which may run after the caller has stopped waiting.
struct Asking {
  std::mutex mutex;  // held while an answer is processed
  std::condition_variable_any ended;
  bool is_over = false;
};

}  // namespace

size_t CountLive(const NodeView& view) {
  return static_cast<size_t>(std::ranges::count_if(
      view.members, [](const MemberInfo& member) { return IsLiving(member.state); }));
}

bool IsLargeCluster(const NodeView& view) { return CountLive(view) > kUnpacedMembersMax; }

std::chrono::milliseconds ExtendedTimeout(const NodeView& view, const QueryParams& params) {
  if (params.filter != QueryFilter()) return params.timeout;
  const Duration extra = std::min(ExtraQueryTime(CountLive(view)), kExtraTimeMax);
  return params.timeout + std::chrono::milliseconds(extra.millis());
}

absl::Status AskAndWait(Node& node, QueryParams params, const QueryReplyCallback& on_answer,
                        const std::stop_token& stop, ExtraTime extra) {
  const auto asking = std::make_shared<Asking>();
  const std::chrono::milliseconds given = params.timeout;
  if (extra != ExtraTime::kNone) params.timeout = ExtendedTimeout(*node.View(), params);
  const bool returns_early = extra == ExtraTime::kNotAwaited && params.timeout > given;
  const std::chrono::milliseconds patience = returns_early ? given : params.timeout + kMargin;
  params.acks = false;
  const absl::StatusOr<QueryId> begun = node.Query(
      std::move(params),
      [asking, &on_answer](const QueryReply& reply) {
        const std::lock_guard lock(asking->mutex);
        if (!asking->is_over && !reply.is_ack) on_answer(reply);
      },
      [asking](const QuerySummary&) {
        const std::lock_guard lock(asking->mutex);
        asking->is_over = true;
        asking->ended.notify_all();
      });
  if (!begun.ok()) return begun.status();
  std::unique_lock lock(asking->mutex);
  asking->ended.wait_for(lock, stop, patience, [&] { return asking->is_over; });
  asking->is_over = true;
  return absl::OkStatus();
}

}  // namespace sotto
