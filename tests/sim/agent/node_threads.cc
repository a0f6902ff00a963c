// node.h: the agent's threads and timers, in virtual time.
#include <algorithm>
#include <utility>

#include "tests/sim/agent/host_checks.h"
#include "tests/sim/agent/key_checks.h"
#include "tests/sim/agent/node.h"

namespace sotto::agent_sim {
namespace {

// More key steps than this in a row, each less than 10 ms after the last, are a busy loop.
constexpr int kHastyStepsMax = 200;
constexpr int64_t kCommandMaxMs = 600'000;

struct ProcessEnded : std::exception {};

}  // namespace

SimNode::~SimNode() {
  is_ending_ = true;
  // A task that waits for a mutex runs on until its next wait. It must not write anything.
  const Storage former = std::exchange(host_.storage, {0, true});
  const StorageScope disk(&host_.storage);
  while (!tasks_.empty()) ResumeTasks();
  host_.storage = former;
}

void SimNode::After(int64_t delay_ms, std::function<void(SimNode&)> event) {
  world_.After(delay_ms, [weak = weak_from_this(), run = std::move(event)] {
    const std::shared_ptr<SimNode> self = weak.lock();
    if (self == nullptr) return;
    Host& host = self->host_;
    const StorageScope disk(&host.storage);
    run(*self);
    if (!host.is_losing_power || host.storage.writes_left != 0) return;
    self->world_.Note("lost_power", host.name);
    host.node = nullptr;
  });
}

void SimNode::Spawn(int64_t delay_ms, std::function<void()> work) {
  After(delay_ms, [body = std::move(work)](SimNode& self) {
    self.tasks_.emplace_back([&world = self.world_, body] {
      try {
        body();
      } catch (const ProcessEnded&) {
        world.Count("crash_in_step");
      }
    });
    self.ResumeTasks();
  });
}

void SimNode::Run(const std::function<void()>& command) {
  World& world = world_;
  const std::weak_ptr<SimNode> process = weak_from_this();
  bool is_done = false;
  Spawn(0, [&] {
    command();
    is_done = true;
  });
  if (!world.Wait(kCommandMaxMs, [&] { return is_done || process.expired(); })) {
    world.Fail("a command never ends");
    host_.node = nullptr;  // unwinds the command while its arguments exist
  }
  if (!is_done) world.Note("command_interrupted", "");
}

void SimNode::ResumeTasks() {
  for (Task& task : tasks_) task.Resume();
  tasks_.remove_if([](const Task& task) { return task.is_done(); });
  if (world_.now_ms < mutex_poll_ms_ || std::ranges::none_of(tasks_, &Task::waits_for_mutex))
    return;
  mutex_poll_ms_ = world_.now_ms + 20;
  After(20, &SimNode::ResumeTasks);
}

bool SimNode::Await(int64_t timeout_ms, const std::function<bool()>& is_done) {
  if (!Task::IsInside()) return world_.Wait(timeout_ms, is_done);  // a script has called the agent
  const int64_t until_ms = world_.now_ms + timeout_ms;
  if (timeout_ms > 0) After(timeout_ms, &SimNode::ResumeTasks);
  while (true) {
    if (is_ending_) throw ProcessEnded();
    if (is_done && is_done()) return true;
    if (world_.now_ms >= until_ms) return false;
    Task::Yield();
  }
}

bool SimNode::Sleep(std::chrono::milliseconds pause) {
  Await(pause.count(), nullptr);
  return true;
}

void SimNode::Add(Reconciler* reconciler, std::chrono::milliseconds pause) {
  slots_.push_back({reconciler, pause});
}

void SimNode::TickForever() {
  After(std::chrono::milliseconds(AgentParts::kTickInterval).count(), &SimNode::TickForever);
  agent_->Tick();
}

void SimNode::Tick() {
  for (const Slot& slot : slots_) {
    if (!slot.is_busy && slot.reconciler->IsDue()) Wake(slot.reconciler);
  }
}

void SimNode::Wake(Reconciler* reconciler) {
  Slot& slot = *std::ranges::find(slots_, reconciler, &Slot::reconciler);
  slot.is_woken = true;
  if (std::exchange(slot.is_busy, true)) return;
  Spawn(world_.Between(1, 20), [this, &slot] {
    slot.is_woken = false;
    if (slot.reconciler->Step()) slot.is_woken = true;
    if (agent_ && slot.reconciler == agent_->hosts.get()) CheckAgainstScan(*this);
    After(slot.pause.count(), [&slot](SimNode& self) {
      slot.is_busy = false;
      if (slot.is_woken) self.Wake(slot.reconciler);
    });
  });
}

void SimNode::StepWithin(int64_t pause_ms) {
  const int64_t due_ms = std::max(stepped_ms_ + pause_ms, world_.now_ms + 2);
  if (!agent_ || (step_due_ms_ && *step_due_ms_ <= due_ms)) return;
  step_due_ms_ = due_ms;
  After(due_ms - world_.now_ms, [due_ms](SimNode& self) {
    if (self.step_due_ms_ == due_ms) self.Step();
  });
}

void SimNode::Step() {
  hasty_steps_ = world_.now_ms - stepped_ms_ < 10 ? hasty_steps_ + 1 : 0;
  if (hasty_steps_ > kHastyStepsMax) world_.Fail(host_.name + " steps in a busy loop");
  stepped_ms_ = world_.now_ms;
  step_due_ms_.reset();
  world_.Count("step");
  reconciler()->Step();
  if (reconciler()->parts().orders.may_pass_keys()) is_withholding_keys_ = false;
  if (!host_.storage.is_database_away) read_ms_ = world_.now_ms;
  StepWithin(kPollMs);
  CheckAfterStep(*this);
  ResumeTasks();
}

}  // namespace sotto::agent_sim
