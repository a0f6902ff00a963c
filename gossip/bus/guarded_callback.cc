#include "gossip/bus/guarded_callback.h"

#include "gossip/base/fork_watch.h"

namespace sotto {
namespace {

class ClosingSubscription final : public Cluster::Subscription {
 public:
  explicit ClosingSubscription(std::function<void()> close) : close_(std::move(close)) {}

  ~ClosingSubscription() override {
    if (fork_.InChild()) {
      NeverDestroy(std::move(close_));
    } else {
      close_();
    }
  }

 private:
  const ForkGuard fork_;
  std::function<void()> close_;
};

}  // namespace

std::unique_ptr<Cluster::Subscription> MakeSubscription(std::function<void()> close) {
  return std::make_unique<ClosingSubscription>(std::move(close));
}

}  // namespace sotto
