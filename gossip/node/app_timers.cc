#include "gossip/node/app_timers.h"

#include "gossip/node/node_context.h"

namespace sotto {

std::function<void()> AppTimers::Start(std::chrono::milliseconds delay,
                                       std::function<void()> on_time) {
  if (context_.stopped()) return nullptr;
  const uint64_t id = next_id_++;
  const auto on_end = [this, id, on_time = std::move(on_time)](boost::system::error_code) {
    if (timers_->erase(id) > 0) on_time();
  };
  timers_->try_emplace(id, context_.executor(), delay)
      .first->second.async_wait(context_.IfRunning(on_end));
  return [lock = lock_, timers = timers_, id] {
    const std::lock_guard held(*lock);
    timers->erase(id);
  };
}

}  // namespace sotto
