#include "gossip/agent/diagnostics/reverse_ping.h"

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "gossip/base/mutex.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/worker_pool.h"
#include "gossip/node/ask_and_wait.h"
#include "sotto/coded_error.h"
#include "sotto/said.h"

namespace sotto {
namespace {

using Clock = std::chrono::steady_clock;

// The body is an id, which the sender repeats until the answer is no longer kPending. The result is
// "UDP TCP": two round-trip times in nanoseconds, or "-" for no reply.
constexpr char kTopic[] = "reverse-ping";
constexpr char kPending[] = "pending";
constexpr std::chrono::seconds kPingTimeout{2};
// The pauses grow quickly, because each request counts against the rate limit for queries.
constexpr std::chrono::milliseconds kFirstPause{10};
constexpr std::chrono::milliseconds kLongestPause{1'000};
constexpr int kPauseGrowth = 5;

std::string TimeText(const std::optional<Duration>& time) {
  return time ? absl::StrCat(time->nanos()) : "-";
}

std::optional<Duration> ParseTime(const std::string& text) {
  int64_t nanos = 0;
  if (!absl::SimpleAtoi(text, &nanos) || nanos < 0) return std::nullopt;
  return Duration::Nanos(nanos);
}

class Pinger {
 public:
  explicit Pinger(PingFunction ping) : ping_(std::move(ping)) {}

  // Empty while the ping for another request is in progress.
  std::string Answer(const std::string& from, const std::string& id) {
    const MutexLock lock(mutex_);
    if (from == member_ && id == id_) return answer_;
    if (answer_ == kPending || !worker_.Post([this, from] { Ping(from); })) return "";
    member_ = from;
    id_ = id;
    answer_ = kPending;
    return answer_;
  }

 private:
  void Ping(const std::string& member) {
    const absl::StatusOr<PingResult> result = ping_(member, kPingTimeout);
    const MutexLock lock(mutex_);
    answer_ = result.ok() ? absl::StrCat(TimeText(result->udp), " ", TimeText(result->tcp)) : "";
  }

  const PingFunction ping_;
  Mutex mutex_;
  // These three belong to the latest request.
  std::string member_ ABSL_GUARDED_BY(mutex_);
  std::string id_ ABSL_GUARDED_BY(mutex_);
  std::string answer_ ABSL_GUARDED_BY(mutex_);
  WorkerPool worker_{"sotto-ping", 1};  // last, because its work uses the other members
};

QueryParams QueryTo(const std::string& member, std::chrono::milliseconds timeout) {
  QueryParams query;
  query.name = std::string(kAgentQueryName);
  query.filter.names = {member};
  query.timeout = timeout;
  return query;
}

// Repeats the request while the member's ping is in progress and there is time left.
absl::StatusOr<std::string> AwaitAnswer(Node& node, const std::string& member,
                                        std::chrono::milliseconds timeout,
                                        const std::stop_token& stop) {
  const Clock::time_point start = Clock::now();
  const std::string id = absl::StrCat(start.time_since_epoch().count());
  std::chrono::milliseconds left = timeout;
  for (auto pause = kFirstPause;; pause = std::min(pause * kPauseGrowth, kLongestPause)) {
    QueryParams query = QueryTo(member, left);
    query.payload = absl::StrCat(kTopic, "\n", id);
    std::string answer;
    const auto on_answer = [&](const QueryReply& reply) { answer = reply.payload; };
    SOTTO_RETURN_IF_ERROR(AskAndWait(node, std::move(query), on_answer, stop, ExtraTime::kNone));
    if (stop.stop_requested()) return StoppingError();
    left = timeout - pause - std::chrono::ceil<std::chrono::milliseconds>(Clock::now() - start);
    if (answer != kPending || left.count() <= 0) return answer;
    std::this_thread::sleep_for(pause);
  }
}

}  // namespace

PingFunction PingAtAnyDistance(Node* node) {
  return [node](const std::string& member, std::chrono::milliseconds floor) {
    return node->Ping(member, ExtendedTimeout(*node->View(), QueryTo(member, floor)));
  };
}

void ServeReversePings(PingFunction ping, AgentQueries* queries) {
  const auto pinger = std::make_shared<Pinger>(std::move(ping));
  const auto handler = std::bind_front(&Pinger::Answer, pinger);
  queries->Register(kTopic, handler);
  queries->RegisterForLimited(kTopic, handler);
}

absl::StatusOr<PingResult> AskForReversePing(Node& node, std::string_view member,
                                             std::chrono::milliseconds timeout,
                                             const std::stop_token& stop) {
  const std::string name(member);
  SOTTO_ASSIGN_OR_RETURN(const std::string answer, AwaitAnswer(node, name, timeout, stop));
  const std::vector<std::string> times = absl::StrSplit(answer, ' ');
  if (times.size() != 2) {
    return CodedError(absl::StatusCode::kDeadlineExceeded, codes::kPingUnanswered,
                      absl::StrCat(name,
                                   " did not ping this node. It is not another live member, "
                                   "or is busy"));
  }
  return PingResult{.udp = ParseTime(times[0]), .tcp = ParseTime(times[1])};
}

}  // namespace sotto
