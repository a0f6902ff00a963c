// The agent's production parts in one simulated process, wired and scheduled as AgentParts does.
//
// Threads: none.
#ifndef SOTTO_TESTS_SIM_AGENT_PROCESS_H_
#define SOTTO_TESTS_SIM_AGENT_PROCESS_H_

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "cmd/agent/enroll/admissions.h"
#include "cmd/agent/eviction/evictor.h"
#include "cmd/agent/hosts/ephemeral_reaper.h"
#include "tests/sim/agent_node_env.h"

namespace sotto::rotation_sim {

class SimAgent final : public NodeExtension {
 public:
  SimAgent(Cluster* cluster, SimNode* node);

  // Runs an operator's command or a join request. Returns false if the process was busy with
  // another one, or if it ended first.
  bool Run(const std::function<void()>& command);
  // As ReconcilerRunner::Wake.
  void Wake(Reconciler* reconciler);
  // As Agent::Problems, without the findings about certificates, leases and member state.
  std::vector<HealthNote> Problems() const;

  void CompleteView(NodeView* view) const override { env.CompleteView(view); }
  bool Dials(const Host& other) const override { return env.Dials(other); }
  int64_t AdmittedMsOf(const std::string& member) const override;
  std::map<std::string, int64_t> EphemeralDelays() const override { return env.EphemeralDelays(); }
  void OnMember(const Host& other, MemberState state) override;
  void OnRejected(const Host& by) override;

  SimEnv env;
  TokenDesk tokens;
  EvictionGuard guard;
  KnownHosts hosts;
  Admissions admissions;
  Evictor evictor;
  EphemeralReaper reaper;

 private:
  struct Slot {
    int64_t rests_until_ms = 0;
    bool is_woken = false;
  };

  // The work counts against the host's disk, and is skipped if the process has ended.
  void After(int64_t delay_ms, std::function<void()> work);
  void Tick();
  void PublishView();

  Cluster& cluster_;
  SimNode& node_;
  const Instant started_ = env.Now();
  std::map<Reconciler*, Slot> slots_;
  bool is_busy_ = false;
};

// The host must be running.
inline SimAgent& AgentOf(const Host& host) {
  return static_cast<SimAgent&>(*host.node->extension());
}

}  // namespace sotto::rotation_sim

#endif  // SOTTO_TESTS_SIM_AGENT_PROCESS_H_
