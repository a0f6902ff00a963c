#include "gossip/testing/sim_cluster_leases.h"

#include <algorithm>
#include <string>
#include <utility>

namespace sotto::testing {

SimLeases::SimLeases(sim::World& world, ViewOf view_of)
    : world_(world),
      view_of_(std::move(view_of)),
      seeds_(world.options().seed),
      hosts_(world.size()) {}

SimLeases::~SimLeases() {
  for (uint32_t node = 0; node < hosts_.size(); ++node) Stop(node);
}

void SimLeases::Start(uint32_t node) {
  Stop(node);
  LeaseDriver::Host host{
      .name = world_.name(node),
      .seed = seeds_.Next(),
      .now = [this] { return world_.now(); },
      .wake = [this, node] { Post(node, {}, [this, node] { Step(node); }); },
      .view = [this, node] { return view_of_(node); },
      .send = [this, node](const std::string& to,
                           const std::string& bytes) { world_.SendLeaseDatagram(node, to, bytes); },
      .store =
          [this, node](const lease::StoredState& state) {
            Post(node, Duration::Millis(1), [this, node, state] {
              hosts_[node].disk = state;
              hosts_[node].driver->OnStored(true);
            });
          },
      .post = [this, node](std::function<void()> work) { Post(node, {}, std::move(work)); }};
  hosts_[node].driver = std::make_shared<LeaseDriver>(std::move(host), hosts_[node].disk);
  if (hosts_[node].disk.list.exists()) Post(node, {}, [this, node] { Step(node); });
}

void SimLeases::Stop(uint32_t node) {
  Host& host = hosts_[node];
  if (host.driver) host.driver->Stop();
  ++host.process;
  host.wake = Instant::Never();
}

void SimLeases::Receive(uint32_t node, const DeliverLeaseDatagram& datagram) {
  if (!world_.running(node)) return;
  hosts_[node].driver->Receive(datagram.from, datagram.payload,
                               world_.core(node).RuleOf(datagram.from));
}

void SimLeases::Post(uint32_t node, Duration delay, std::function<void()> work) {
  world_.After(delay, [this, node, process = hosts_[node].process, work = std::move(work)] {
    if (hosts_[node].process != process || !world_.running(node)) return;
    if (world_.paused(node)) return Post(node, Duration::Millis(10), work);
    work();
  });
}

void SimLeases::Step(uint32_t node) {
  Host& host = hosts_[node];
  const Instant wake = host.driver->Step();
  if (wake >= host.wake) return;
  host.wake = wake;
  Post(node, std::max(Duration(), wake - world_.now()), [this, node, wake] {
    if (hosts_[node].wake != wake) return;
    hosts_[node].wake = Instant::Never();
    Step(node);
  });
}

}  // namespace sotto::testing
