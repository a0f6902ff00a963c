#include "gossip/node/stream/kept_streams.h"

#include <boost/asio/co_spawn.hpp>
#include <chrono>
#include <cstddef>

#include "gossip/base/clock.h"

namespace sotto {
namespace {

// A stream near its time limit would fail in the middle of the next sync.
bool IsReusable(Conversation& talk) {
  const auto time_left = talk.channel().whole_end() - std::chrono::steady_clock::now();
  return talk.channel().is_open() && time_left >= StreamChannel::kStepTimeout &&
         talk.IsStillTrusted(UnixSeconds());
}

}  // namespace

void KeptStreams::Keep(const std::shared_ptr<Conversation>& talk) {
  // The peer allows only a few streams per name, and probes and messages need them too.
  if (const auto previous = Remove(talk->peer().boot_id)) previous->channel().Close();
  if (kept_.size() == capacity_) {
    if (const auto oldest = kept_.begin()->second.lock()) oldest->channel().Close();
    kept_.erase(kept_.begin());
  }
  talk->CountTraffic();
  const uint64_t id = next_id_++;
  kept_.emplace(id, talk);
  boost::asio::co_spawn(talk->context().executor(), CloseWhenIdle(talk, id), IgnoreOutcome{});
}

std::shared_ptr<Conversation> KeptStreams::Take(const BootId& peer) {
  std::shared_ptr<Conversation> talk = Remove(peer);
  if (!talk) return nullptr;
  if (!IsReusable(*talk)) {
    talk->channel().Close();
    return nullptr;
  }
  talk->channel().CancelWait();
  return talk;
}

std::shared_ptr<Conversation> KeptStreams::Remove(const BootId& peer) {
  for (auto it = kept_.begin(); it != kept_.end(); ++it) {
    std::shared_ptr<Conversation> talk = it->second.lock();
    if (!talk || talk->peer().boot_id != peer) continue;
    kept_.erase(it);
    return talk;
  }
  return nullptr;
}

// A server sends nothing unasked, so any input is the end of the stream.
boost::asio::awaitable<void> KeptStreams::CloseWhenIdle(std::shared_ptr<Conversation> talk,
                                                        uint64_t id) {
  if (!kept_.contains(id)) co_return;
  co_await talk->channel().AwaitInput(idle_timeout_);
  if (kept_.erase(id) > 0) co_await Finish(talk);
}

}  // namespace sotto
