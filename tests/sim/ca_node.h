// One process of the CA simulation: the production certificate reconcilers over a simulated node.
//
// Certificates, signatures, trust stores, the roster and the state files are real. The network, the
// member table and the runner are models, and the record follows gossip/node/trust_manager.cc.
// A step that waits runs the world's other events meanwhile, so a fault can strike in its middle.
// Threads: none.
#ifndef SOTTO_TESTS_SIM_CA_NODE_H_
#define SOTTO_TESTS_SIM_CA_NODE_H_

#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "cmd/agent/certs/ca_keeper.h"
#include "cmd/agent/certs/issuer_service.h"
#include "cmd/agent/certs/tls_identity.h"
#include "tests/sim/rotation_world.h"

namespace sotto::rotation_sim {

class CaNode;

struct CaWorld : World {
  explicit CaWorld(uint64_t seed);
  // Runs events until `is_done` holds or the time has passed, and returns whether it holds.
  bool Wait(
      int64_t timeout_ms, const std::function<bool()>& is_done = [] { return false; });
  // Null while the host is down.
  CaNode* NodeOf(const std::string& name) const;

  std::map<std::string, std::shared_ptr<CaNode>> nodes;  // the running ones
  uint64_t loss_percent = 0;
  // Answers the queries to members that have no host.
  std::function<std::string(const std::string& member, const QueryParams&)> answer_for_crowd;
  // Hosts repeat each other's signature checks, which would take most of a run's time.
  std::map<std::string, TrustStoreRef> trust_stores;
  std::map<std::tuple<uint64_t, Hash256, std::string>, bool> verdicts;
};

class CaNode final : public AgentEnv, public std::enable_shared_from_this<CaNode> {
 public:
  struct Member {
    bool is_alive = true;
    uint32_t boot = 1;
    CertificateRef certificate;
    int64_t since_ms = kStartMs;
    int64_t heard_ms = 0;
  };

  // Starts a process from the host's files, as the agent does.
  static absl::Status Start(CaWorld* world, Host* host);
  CaNode(CaWorld* world, Host* host) : world_(*world), host_(*host) {}

  // The event is skipped, or ends at its next wait, once this process has ended.
  void After(int64_t delay_ms, std::function<void()> event);
  // Runs an operator's command soon, between two CA steps.
  void Command(const std::function<void()>& command);

  Host& host() const { return host_; }
  CaKeeper& ca() const { return *ca_; }
  IssuerService& issuers() const { return *issuers_; }
  const CertificateRef& certificate() const { return certificate_; }
  void SetMember(const std::string& name, Member member);
  // Whether this node's end of a TLS handshake with `peer` succeeds.
  bool Accepts(const CaNode& peer) const;
  // The health notes of the certificate reconcilers, one per line.
  std::string Health() const;

  Instant Now() const override { return InstantOf(world_.now_ms); }
  int64_t UnixMs() const override { return world_.now_ms + host_.clock_offset_ms; }
  bool Sleep(std::chrono::milliseconds pause) override;
  void Log(const LogRecord& record) override;
  std::shared_ptr<const NodeView> View() const override;
  bool IsResponsive() const override { return true; }
  TrustStoreRef Trust() const override { return trust_; }
  std::map<std::string, CertificateRef> MemberCertificates() const override;
  TlsMaterial Tls() const override { return in_use_; }
  absl::Status ReloadTls(const TlsMaterial& tls) override;
  absl::Status MergeRecord(std::string_view lines) override;
  absl::Status Tell(QueryParams params) override {
    return Send(params, std::make_shared<Answers>()).status();
  }
  absl::StatusOr<Answers> Ask(QueryParams params) override;
  absl::StatusOr<RecordSpread> SpreadRecord(std::string_view lines,
                                            std::chrono::milliseconds timeout,
                                            ExtraTime extra) override;
  void SyncSoon() override;
  // The certificate code does not call this.
  void CheckRevocation(const std::string&, const std::vector<Endpoint>&) override { std::abort(); }
  absl::Status Forget(std::string_view name) override;

  // The certificate reconcilers do not use these.
  std::map<std::string, int64_t> EphemeralDelays() const override { return {}; }
  std::vector<Refusal> Refusals() const override { return {}; }
  absl::Status SendEvent(std::string_view /*name*/, std::string_view /*payload*/) override {
    return Unmodelled();
  }
  absl::StatusOr<PingResult> Ping(std::string_view /*member*/,
                                  std::chrono::milliseconds /*timeout*/) override {
    return Unmodelled();
  }
  AgentQueries& queries() { return queries_; }

 private:
  struct Slot {
    Reconciler* reconciler = nullptr;
    std::chrono::milliseconds pause{0};
    bool is_busy = false, is_stepping = false, is_woken = false;
  };

  static Instant InstantOf(int64_t ms) {
    return Instant::FromNanos((ms - kStartMs + 1) * 1'000'000);
  }
  absl::Status Unmodelled();
  absl::Status Open();
  Slot& SlotOf(const Reconciler* reconciler);
  void Wake(Reconciler* reconciler);
  void Tick();
  void LosePowerIfDue();
  void Wait(int64_t timeout_ms, const std::function<bool()>& is_done);

  bool Verifies(const TrustStore& trust, const Certificate& subject,
                const std::vector<RecordEntry>& crosses = {}) const;
  absl::Status Load(std::string ca_pem, const CertificateRef& own, const std::string& record);
  void LearnRecord(std::string_view lines);
  void StoreRecord();

  // Null if the two cannot connect.
  CaNode* Reach(const std::string& name) const;
  void Probe();
  void Sync(const std::string& name);
  absl::Status TakeQueryToken();
  // Returns the number of members that it asked.
  absl::StatusOr<size_t> Send(const QueryParams& query, const std::shared_ptr<Answers>& answers);
  std::string Answer(const std::string& from, const QueryParams& query);

  CaWorld& world_;
  Host& host_;
  std::string configured_cas_;
  TlsMaterial in_use_;
  TrustStoreRef trust_;
  CertificateRef certificate_;
  bool is_record_stored_ = true;
  absl::Status record_status_;
  std::map<std::string, Member> members_;   // this node included
  mutable std::shared_ptr<NodeView> view_;  // null: it is out of date
  bool is_roster_current_ = false;
  int64_t queries_paid_ms_ = 0;

  AgentQueries queries_;
  std::unique_ptr<Roster> roster_;
  std::unique_ptr<TlsIdentity> tls_;
  std::unique_ptr<IssuerService> issuers_;
  std::unique_ptr<CaKeeper> ca_;
  std::vector<Slot> slots_;
};

}  // namespace sotto::rotation_sim

#endif  // SOTTO_TESTS_SIM_CA_NODE_H_
