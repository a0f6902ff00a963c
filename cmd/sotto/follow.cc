#include "cmd/sotto/follow.h"

#include <charconv>
#include <chrono>
#include <string>
#include <utility>

#include "cmd/sotto/complaint.h"
#include "gossip/base/poller.h"
#include "gossip/server/api/client/told_events.h"

namespace sotto::cli {
namespace {

using Clock = std::chrono::steady_clock;

constexpr std::chrono::milliseconds kLookInterval(200);

double SecondsSince(Clock::time_point then) {
  return std::chrono::duration<double>(Clock::now() - then).count();
}

class Following {
 public:
  Following(Context& context, const ApiClient& client, const FollowOptions& options,
            const ApiClient::StreamHandler& handler)
      : context_(context), client_(client), options_(options), next_(options.since) {
    handler_ = handler;
    handler_.on_event = [this, &handler](const api::StreamEvent& event) {
      Note(event);
      const bool repeated = event.event == "event" && told_.IsRepeated(event.data);
      return repeated || handler.on_event(event);
    };
    handler_.on_tick = [this, &handler] {
      return !context_.ReaderGone() && (!handler.on_tick || handler.on_tick());
    };
  }

  absl::Status Run() {
    while (true) {
      is_new_ = true;
      const absl::Status status = client_.Stream({.since = next_}, handler_);
      if (status.ok() || !heard_ || options_.end_with_daemon || !MayPass(status)) return status;
      if (!CameBack(status)) return context_.ReaderGone() ? absl::OkStatus() : status;
    }
  }

 private:
  void Note(const api::StreamEvent& event) {
    if (std::exchange(is_new_, false)) heard_ = Clock::now();
    uint64_t seq = 0;
    const char* end = event.id.data() + event.id.size();
    const auto [rest, error] = std::from_chars(event.id.data(), end, seq);
    if (error == std::errc() && rest == end) next_ = seq + 1;
  }

  bool CameBack(const absl::Status& why) {
    const std::chrono::duration<double> patience(context_.TimeoutOr(FollowOptions::kAwaySeconds));
    const Poller poller(patience, kLookInterval);
    context_.Note("note: " + std::string(why.message()) + "; waiting to reconnect");
    while (!context_.ReaderGone() && poller.Wait()) {
      const auto status = client_.Call(api::kGetStatus);
      if (status.ok()) {
        GoOn(status->data.up_s);
        return true;
      }
      if (!MayPass(status.status())) return false;
    }
    return false;
  }

  // A process that was up before its stream began is the one that was heard.
  void GoOn(double up_s) {
    if (up_s >= SecondsSince(*heard_)) {
      context_.Note("note: reconnected to the node; resuming after the last event received");
      return;
    }
    next_ = 1;
    context_.Note(
        "note: reconnected after the node restarted; events from while it was down are missing");
  }

  Context& context_;
  const ApiClient& client_;
  const FollowOptions options_;
  ApiClient::StreamHandler handler_;
  std::optional<uint64_t> next_;
  api::ToldEvents told_;
  bool is_new_ = true;                      // this connection has brought nothing yet
  std::optional<Clock::time_point> heard_;  // the first event of the last one that did
};

}  // namespace

void AddEndWithDaemon(Verb& verb, bool* target) {
  verb.Switch("--end-with-daemon,--exit-with-daemon", target,
              "Exit with status 4 when the node stops or restarts (default: wait and reconnect)");
}

absl::Status Follow(Context& context, const ApiClient& client, const FollowOptions& options,
                    const ApiClient::StreamHandler& handler) {
  return Following(context, client, options, handler).Run();
}

}  // namespace sotto::cli
