#include "cmd/sottod/reverse_ping.h"

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"

namespace sotto {
namespace {

using Clock = std::chrono::steady_clock;

// The answer is "UDP TCP": two round-trip times in nanoseconds, or "-" for no reply.
constexpr char kTopic[] = "reverse-ping";
constexpr std::chrono::seconds kPingTimeout{2};
// A ping blocks the node's callbacks, so the next one waits for this multiple of its duration.
constexpr int kPauseFactor = 3;

struct LastPing {
  std::string member;
  std::string answer;
  Clock::time_point next_allowed;
};

std::string TimeText(const std::optional<Duration>& time) {
  return time ? absl::StrCat(time->nanos()) : "-";
}

std::optional<Duration> ParseTime(const std::string& text) {
  int64_t nanos = 0;
  if (!absl::SimpleAtoi(text, &nanos) || nanos < 0) return std::nullopt;
  return Duration::Nanos(nanos);
}

}  // namespace

void ServeReversePings(Node* node, AgentQueries* queries) {
  const auto last = std::make_shared<LastPing>();
  queries->Register(kTopic, [node, last](const std::string& from, const std::string&) {
    const Clock::time_point start = Clock::now();
    if (start < last->next_allowed) return from == last->member ? last->answer : std::string();
    const absl::StatusOr<PingResult> ping = node->Ping(from, kPingTimeout);
    if (!ping.ok()) return std::string();
    const Clock::time_point end = Clock::now();
    *last = {from, absl::StrCat(TimeText(ping->udp), " ", TimeText(ping->tcp)),
             end + (end - start) * kPauseFactor};
    return last->answer;
  });
}

absl::StatusOr<PingResult> AskForReversePing(Node& node, std::string_view member,
                                             std::chrono::milliseconds timeout) {
  const std::string name(member);
  SOTTO_ASSIGN_OR_RETURN(auto answers, AskAgents(node, kTopic, "", {name}, timeout));
  const std::vector<std::string> times = absl::StrSplit(answers[name], ' ');
  if (times.size() != 2) {
    return CodedError(absl::StatusCode::kDeadlineExceeded, "PING_UNANSWERED",
                      absl::StrCat(name,
                                   " did not ping this node. It is not another live member, "
                                   "is busy, or runs a release before 0.2.0"));
  }
  PingResult result;
  result.udp = ParseTime(times[0]);
  result.tcp = ParseTime(times[1]);
  return result;
}

}  // namespace sotto
