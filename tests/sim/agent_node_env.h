// AgentEnv over a SimNode, and the parts of the node that only the agent simulator models:
// contacts, refusals, and whether the node is isolated or in the minority.
//
// A background step gets its answers at once, or never. A command waits in virtual time, so faults
// and other commands can interrupt it. Threads: none.
#ifndef SOTTO_TESTS_SIM_AGENT_NODE_ENV_H_
#define SOTTO_TESTS_SIM_AGENT_NODE_ENV_H_

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "cmd/agent/agent_env.h"
#include "cmd/agent/agent_queries.h"
#include "tests/sim/agent_cluster.h"

namespace sotto::rotation_sim {

// A command throws this if its simulated process has exited.
struct ProcessEnded {};

class SimEnv final : public AgentEnv {
 public:
  SimEnv(Cluster* cluster, SimNode* node)
      : cluster_(*cluster), world_(node->world()), host_(node->host()), node_(*node) {}

  void CompleteView(NodeView* view) const;
  bool Dials(const Host& other) const;
  void NoteRejection(const Host& by);

  Instant Now() const override { return Instant() + Duration::Millis(world_.now_ms - kStartMs); }
  int64_t UnixMs() const override { return node_.UnixMs(); }
  bool Sleep(std::chrono::milliseconds pause) override;
  void Log(const LogRecord& record) override { node_.Log(record); }
  std::shared_ptr<const NodeView> View() const override { return node_.View(); }
  bool IsResponsive() const override { return true; }
  TrustStoreRef Trust() const override { return cluster_.TrustFor(node_.record()); }
  std::map<std::string, CertificateRef> MemberCertificates() const override;
  std::map<std::string, int64_t> EphemeralDelays() const override;
  absl::Status Forget(std::string_view name) override;
  std::vector<Refusal> Refusals() const override { return refusals_; }
  TlsMaterial Tls() const override;
  absl::Status ReloadTls(const TlsMaterial& tls) override;
  absl::Status MergeRecord(std::string_view lines) override;
  void SyncSoon() override { node_.SeekKeys({}); }
  void CheckRevocation(const std::string& member, const std::vector<Endpoint>& addresses) override;
  absl::Status SendEvent(std::string_view name, std::string_view payload) override;
  absl::Status Tell(QueryParams params) override;
  absl::StatusOr<PingResult> Ping(std::string_view member,
                                  std::chrono::milliseconds timeout) override;
  absl::StatusOr<RecordSpread> SpreadRecord(std::string_view lines,
                                            std::chrono::milliseconds timeout,
                                            ExtraTime extra) override;
  absl::StatusOr<Answers> Ask(QueryParams params) override;

  AgentQueries queries;
  std::vector<std::string> contacts;  // addresses
  bool may_wait = false;              // the caller is a command

 private:
  // The newest host of each name in the member table, this one included.
  std::map<std::string, Host*> Listed() const;
  bool IsLive(const Host& other) const;
  // Whether a query and its answer get through now.
  bool Reaches(const Host& other);
  void SendLines(const std::string& lines);

  Cluster& cluster_;
  World& world_;
  Host& host_;
  SimNode& node_;
  std::vector<Refusal> refusals_;
};

}  // namespace sotto::rotation_sim

#endif  // SOTTO_TESTS_SIM_AGENT_NODE_ENV_H_
