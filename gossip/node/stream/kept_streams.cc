#include "gossip/node/stream/kept_streams.h"

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <chrono>
#include <cstddef>

namespace sotto {
namespace {

constexpr std::chrono::seconds kKeepIdle{3};
constexpr size_t kKeptStreamsMax = 4;

}  // namespace

void KeptStreams::Keep(const std::shared_ptr<Conversation>& talk) {
  if (kept_.size() == kKeptStreamsMax) {
    if (const auto oldest = kept_.begin()->second.lock()) oldest->channel().Close();
    kept_.erase(kept_.begin());
  }
  talk->CountTraffic();
  const uint64_t id = next_id_++;
  kept_.emplace(id, talk);
  boost::asio::co_spawn(talk->context().executor(), CloseWhenIdle(talk, id), boost::asio::detached);
}

std::shared_ptr<Conversation> KeptStreams::Take(const BootId& peer) {
  for (auto it = kept_.begin(); it != kept_.end(); ++it) {
    std::shared_ptr<Conversation> talk = it->second.lock();
    if (!talk || talk->peer().boot_id != peer) continue;
    kept_.erase(it);
    talk->channel().CancelWait();
    return talk;
  }
  return nullptr;
}

// A server sends nothing unasked, so any input is the end of the stream.
boost::asio::awaitable<void> KeptStreams::CloseWhenIdle(std::shared_ptr<Conversation> talk,
                                                        uint64_t id) {
  if (!kept_.contains(id)) co_return;
  co_await talk->channel().AwaitInput(kKeepIdle);
  if (kept_.erase(id) > 0) co_await Finish(talk);
}

}  // namespace sotto
