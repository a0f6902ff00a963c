#include "gossip/node/stream/kept_stream.h"

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <chrono>

namespace sotto {
namespace {

constexpr std::chrono::seconds kKeepIdle{3};

}  // namespace

void KeptStream::Keep(const std::shared_ptr<Conversation>& talk) {
  if (const std::shared_ptr<Conversation> previous = talk_.lock()) previous->channel().Close();
  talk->CountTraffic();
  talk_ = talk;
  boost::asio::co_spawn(talk->context().executor(), CloseWhenIdle(talk, ++turn_),
                        boost::asio::detached);
}

std::shared_ptr<Conversation> KeptStream::Take(const BootId& peer) {
  std::shared_ptr<Conversation> talk = talk_.lock();
  if (!talk || talk->peer().boot_id != peer) return nullptr;
  talk_.reset();
  ++turn_;
  talk->channel().CancelWait();
  return talk;
}

// A server sends nothing unasked, so any input is the end of the stream.
boost::asio::awaitable<void> KeptStream::CloseWhenIdle(std::shared_ptr<Conversation> talk,
                                                       uint64_t turn) {
  if (turn != turn_) co_return;
  co_await talk->channel().AwaitInput(kKeepIdle);
  if (turn != turn_) co_return;
  talk_.reset();
  co_await Finish(talk);
}

}  // namespace sotto
