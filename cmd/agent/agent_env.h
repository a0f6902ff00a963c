// What the agent's reconcilers need from the outside: the clocks, the log and the node.
//
// NodeEnv implements it over a running node. Tests implement it in virtual time.
// Threads: any but the node's own. Errors: those of the Node method with the same name.
#ifndef SOTTO_CMD_AGENT_AGENT_ENV_H_
#define SOTTO_CMD_AGENT_AGENT_ENV_H_

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <stop_token>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/agent/hosts/member_release.h"
#include "gossip/base/log.h"
#include "gossip/node.h"
#include "gossip/node/spread_record.h"

namespace sotto {

// Empty if the view does not list this node.
std::string OwnNameIn(const NodeView& view);

class AgentEnv {
 public:
  using Answers = std::map<std::string, std::string>;  // by member

  virtual ~AgentEnv() = default;

  virtual Instant Now() const = 0;
  virtual int64_t UnixMs() const = 0;
  int64_t UnixS() const { return UnixMs() / 1'000; }
  // Returns false, without waiting further, if the agent is stopping.
  virtual bool Sleep(std::chrono::milliseconds pause) = 0;
  virtual void Log(const LogRecord& record) = 0;

  virtual std::shared_ptr<const NodeView> View() const = 0;
  // The methods below wait for the node. Reconciler::IsDue must check this first.
  virtual bool IsResponsive() const = 0;
  virtual TrustStoreRef Trust() const = 0;
  virtual std::map<std::string, CertificateRef> MemberCertificates() const = 0;
  // As in cmd/agent/certs/ephemeral_members.h.
  virtual std::map<std::string, int64_t> EphemeralDelays() const = 0;
  virtual absl::Status Forget(std::string_view name) = 0;
  virtual std::vector<Refusal> Refusals() const = 0;
  virtual TlsMaterial Tls() const = 0;
  virtual absl::Status ReloadTls(const TlsMaterial& tls) = 0;
  virtual absl::Status MergeRecord(std::string_view lines) = 0;
  // Soon opens a TLS connection to some member. The connection carries the record and the keys.
  virtual void SyncSoon() = 0;
  virtual void CheckRevocation(const std::string& member,
                               const std::vector<Endpoint>& addresses) = 0;

  // Events and queries wait for their budget, as in SendWithinBudget.
  // The event is not coalesced.
  virtual absl::Status SendEvent(std::string_view name, std::string_view payload) = 0;
  // Sends a query and ignores its answers.
  virtual absl::Status Tell(QueryParams params) = 0;

  // The methods below also wait for other members.
  virtual absl::StatusOr<PingResult> Ping(std::string_view member,
                                          std::chrono::milliseconds timeout) = 0;
  // As in gossip/node/spread_record.h.
  virtual absl::StatusOr<RecordSpread> SpreadRecord(std::string_view lines,
                                                    std::chrono::milliseconds timeout,
                                                    ExtraTime extra = ExtraTime::kAwaited) = 0;
  // As AskAndWait.
  virtual absl::StatusOr<Answers> Ask(QueryParams params) = 0;
  // Asks the handlers of `topic` (agent_queries.h). Empty `names`: on all live members.
  absl::StatusOr<Answers> AskAgents(std::string_view topic, std::string_view body,
                                    std::vector<std::string> names = {},
                                    std::chrono::milliseconds timeout = std::chrono::seconds(1));
};

class NodeEnv : public AgentEnv {
 public:
  // The node is borrowed. While it is null, only the clocks and the log work.
  NodeEnv(Node* node, LogSink log) : node_(node), log_(std::move(log)) {}
  void SetNode(Node* node) { node_ = node; }

  // Ends every Sleep and Ask, now and later.
  void Stop() { stop_.request_stop(); }

  Instant Now() const override;
  int64_t UnixMs() const override;
  bool Sleep(std::chrono::milliseconds pause) override;
  void Log(const LogRecord& record) override { log_(record); }
  std::shared_ptr<const NodeView> View() const override { return node_->View(); }
  bool IsResponsive() const override { return node_->IsResponsive(std::chrono::milliseconds(200)); }
  TrustStoreRef Trust() const override { return node_->Trust(); }
  std::map<std::string, CertificateRef> MemberCertificates() const override {
    return node_->MemberCertificates();
  }
  std::map<std::string, int64_t> EphemeralDelays() const override;
  absl::Status Forget(std::string_view name) override { return node_->Forget(name); }
  std::vector<Refusal> Refusals() const override { return node_->Refusals(); }
  TlsMaterial Tls() const override { return node_->Tls(); }
  absl::Status ReloadTls(const TlsMaterial& tls) override { return node_->ReloadTls(tls); }
  absl::Status MergeRecord(std::string_view lines) override { return node_->MergeRecord(lines); }
  void SyncSoon() override { node_->SeekKeys(); }
  void CheckRevocation(const std::string& member, const std::vector<Endpoint>& addresses) override {
    node_->CheckRevocation(member, addresses);
  }
  absl::Status SendEvent(std::string_view name, std::string_view payload) override {
    return SendWithinBudget([&] { return node_->SendEvent(name, payload, /*coalesce=*/false); },
                            SleepUnlessStopped(stop_.get_token()));
  }
  absl::Status Tell(QueryParams params) override {
    return StartQuery(*node_, params, nullptr, nullptr, stop_.get_token());
  }
  absl::StatusOr<PingResult> Ping(std::string_view member,
                                  std::chrono::milliseconds timeout) override {
    return node_->Ping(member, timeout);
  }
  absl::StatusOr<RecordSpread> SpreadRecord(std::string_view lines,
                                            std::chrono::milliseconds timeout,
                                            ExtraTime extra) override {
    return sotto::SpreadRecord(*node_, lines, timeout, extra);
  }
  absl::StatusOr<Answers> Ask(QueryParams params) override;

 private:
  Node* node_;
  const LogSink log_;
  std::stop_source stop_;
};

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_AGENT_ENV_H_
