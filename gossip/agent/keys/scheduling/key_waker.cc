#include "gossip/agent/keys/scheduling/key_waker.h"

#include <poll.h>
#include <sys/eventfd.h>

#include <algorithm>

#include "store/tables/key_table.h"

namespace sotto {
namespace {

constexpr std::chrono::seconds kListenDeadline{3};
constexpr std::chrono::seconds kListenAgain{30};

}  // namespace

KeyWaker::KeyWaker() : fd_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {}

void KeyWaker::Ring(KeyWake wake) {
  const auto wanted = static_cast<int64_t>(wake);
  int64_t held = wish_ms_.load();
  while ((held < 0 || wanted < held) && !wish_ms_.compare_exchange_weak(held, wanted)) {
  }
  // A counter that is full has woken already.
  static_cast<void>(eventfd_write(fd_.get(), 1));
}

void KeyWaker::Stop() {
  stopped_ = true;
  static_cast<void>(eventfd_write(fd_.get(), 1));
}

void KeyWaker::Wait(Clock::time_point last, std::chrono::milliseconds interval, Database* database,
                    const std::string& cluster) {
  while (!stopped_) {
    const std::chrono::milliseconds wish(wish_ms_.load());
    const Clock::time_point due = last + (wish.count() < 0 ? interval : std::min(interval, wish));
    if (Clock::now() >= due) break;
    Sleep(due, database, cluster);
    eventfd_t drained = 0;
    static_cast<void>(eventfd_read(fd_.get(), &drained));
  }
  wish_ms_ = -1;
}

void KeyWaker::Sleep(Clock::time_point until, Database* database, const std::string& cluster) {
  if (database != nullptr && database->dialect() == SqlDialect::kPostgres) Listen(database);
  if (listener_ == nullptr) {
    pollfd wait{fd_.get(), POLLIN, 0};
    const auto left = std::chrono::ceil<std::chrono::milliseconds>(until - Clock::now());
    poll(&wait, 1, static_cast<int>(std::clamp<int64_t>(left.count(), 0, 60'000)));
    return;
  }
  const absl::StatusOr<std::optional<SqlNotification>> note =
      listener_->WaitForNotification(until, fd_.get());
  if (!note.ok()) {
    listener_ = nullptr;
    return;
  }
  if (note->has_value() && (*note)->payload == cluster) Ring(KeyWake::kNotified);
}

void KeyWaker::Listen(Database* database) {
  if (listener_ != nullptr && listener_->IsUsable()) return;
  listener_ = nullptr;
  if (Clock::now() < listen_after_) return;
  listen_after_ = Clock::now() + kListenAgain;
  absl::StatusOr<std::unique_ptr<SqlConnection>> made =
      database->Connect(Clock::now() + kListenDeadline);
  if (!made.ok()) return;
  if (!(*made)->Listen(kKeysChannel, Clock::now() + kListenDeadline).ok()) return;
  listener_ = *std::move(made);
}

}  // namespace sotto
