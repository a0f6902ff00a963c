// What the agent's parts need from the outside: the clocks, the log and the node.
//
// NodeEnv implements it over a running node. Tests implement it in virtual time.
// Threads: any but the node's own. Errors: those of the Node method with the same name.
#ifndef SOTTO_GOSSIP_AGENT_AGENT_ENV_H_
#define SOTTO_GOSSIP_AGENT_AGENT_ENV_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <stop_token>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "gossip/node/node_internals.h"
#include "gossip/node/spread_record.h"
#include "sotto/log.h"
#include "sotto/node.h"

namespace sotto {

// Empty if the view does not list this node.
std::string OwnNameIn(const NodeView& view);
// Whether no other member is alive or suspect.
bool IsAlone(const NodeView& view);
// The sorted names of the alive and suspect members that match. This node can be among them.
std::vector<std::string> NamesOfLive(const NodeView& view,
                                     const std::function<bool(const MemberInfo&)>& matches);
// A query for the handlers of `topic` (agent_queries.h).
QueryParams AgentQuery(std::string_view topic, std::string_view body);

// A member has changed the cluster (events/change_report.h).
struct ClusterChange {
  static constexpr char kEventName[] = "cluster_changed";

  std::string member;
  std::string action;
};

class AgentEnv {
 public:
  using Answers = std::map<std::string, std::string>;  // by member

  struct FrameCounts {
    uint64_t frames_sealed = 0;  // under the active key
    uint64_t key_drops = 0;      // frames dropped because of their key
  };

  virtual ~AgentEnv() = default;

  virtual Instant Now() const = 0;
  int64_t SteadyMs() const { return Now().nanos() / 1'000'000; }
  virtual int64_t UnixMs() const = 0;
  int64_t UnixS() const { return UnixMs() / 1'000; }
  // Returns false, without waiting further, if the agent is stopping.
  virtual bool Sleep(std::chrono::milliseconds pause) = 0;
  virtual void Log(const LogRecord& record) = 0;
  virtual void OnClusterChange(const ClusterChange& /*change*/) {}

  virtual std::shared_ptr<const NodeView> View() const = 0;
  // The methods below wait for the node. Reconciler::IsDue must check this first.
  virtual bool IsResponsive() const = 0;
  virtual TrustStoreRef Trust() const = 0;
  virtual std::map<std::string, CertificateRef> MemberCertificates() const = 0;
  virtual CertificateRef CertificateOf(const std::string& member) const;  // null if it is unknown
  // The admission time in the member's certificate; 0 if it is unknown.
  int64_t AdmittedMsOf(const std::string& member) const;
  // As in gossip/agent/certs/ephemeral_members.h.
  virtual std::map<std::string, int64_t> EphemeralDelaysOf(
      const std::vector<std::string>& names) const = 0;
  // The same for all members, this node included.
  std::map<std::string, int64_t> EphemeralDelays() const;
  virtual absl::Status Forget(std::string_view name) = 0;
  virtual std::vector<Refusal> Refusals() const = 0;
  virtual TlsMaterial Tls() const = 0;
  virtual absl::Status ReloadTls(const TlsMaterial& tls) = 0;
  virtual absl::Status MergeRecord(std::string_view lines) = 0;
  virtual absl::Status RefreshKeys() = 0;
  virtual FrameCounts CountFrames() const = 0;
  // Soon opens a TLS connection, which carries the record and the keys. Empty `member`: to any.
  virtual void SyncSoon(std::string_view member) = 0;
  virtual void CheckRevocation(const std::string& member,
                               const std::vector<Endpoint>& addresses) = 0;

  // Events and queries wait for their budget, as in SendWithinBudget.
  // The event is not coalesced.
  virtual absl::Status SendEvent(std::string_view name, std::string_view payload) = 0;
  // Sends a query without waiting for its answers. Both callbacks may be null.
  virtual absl::Status StartQuery(const QueryParams& params, const QueryReplyCallback& on_reply,
                                  const QueryEndCallback& on_end) = 0;
  // As StartQuery, for a caller that waits for the budget itself.
  virtual absl::Status TryQuery(const QueryParams& params, const QueryReplyCallback& on_reply,
                                const QueryEndCallback& on_end) {
    return StartQuery(params, on_reply, on_end);
  }
  absl::Status Tell(const QueryParams& params) { return StartQuery(params, nullptr, nullptr); }
  // Does nothing if the query has ended.
  virtual void Answer(const QueryId& query, std::string_view payload) = 0;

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
  // `node_log` is used if the constructor got no log.
  void SetNode(Node* node, const LogSink& node_log = nullptr) {
    node_ = node;
    if (!log_) log_ = node_log;
  }
  // Call it before the parts run. `listener` may be null.
  void SetChangeListener(std::function<void(const ClusterChange&)> listener) {
    on_change_ = std::move(listener);
  }

  // Ends every Sleep and Ask, now and later.
  void Stop() { stop_.request_stop(); }
  std::stop_token stop_token() const { return stop_.get_token(); }

  Instant Now() const override;
  int64_t UnixMs() const override;
  bool Sleep(std::chrono::milliseconds pause) override;
  void Log(const LogRecord& record) override { log_(record); }
  void OnClusterChange(const ClusterChange& change) override {
    if (on_change_) on_change_(change);
  }
  std::shared_ptr<const NodeView> View() const override { return node_->View(); }
  bool IsResponsive() const override { return node_->IsResponsive(std::chrono::milliseconds(200)); }
  TrustStoreRef Trust() const override { return node_->Trust(); }
  std::map<std::string, CertificateRef> MemberCertificates() const override {
    return node_->MemberCertificates();
  }
  CertificateRef CertificateOf(const std::string& member) const override {
    return NodeInternals(*node_).CertificatesOf({member})[member];
  }
  std::map<std::string, int64_t> EphemeralDelaysOf(
      const std::vector<std::string>& names) const override;
  absl::Status Forget(std::string_view name) override {
    return NodeInternals(*node_).ApplyForget(name);
  }
  std::vector<Refusal> Refusals() const override { return node_->Refusals(); }
  TlsMaterial Tls() const override { return node_->Tls(); }
  absl::Status ReloadTls(const TlsMaterial& tls) override { return node_->ReloadTls(tls); }
  absl::Status MergeRecord(std::string_view lines) override { return node_->MergeRecord(lines); }
  absl::Status RefreshKeys() override { return node_->RefreshKeys(); }
  FrameCounts CountFrames() const override;
  void SyncSoon(std::string_view member) override { node_->SeekKeys(member); }
  void CheckRevocation(const std::string& member, const std::vector<Endpoint>& addresses) override {
    NodeInternals(*node_).CheckRevocation(member, addresses);
  }
  absl::Status SendEvent(std::string_view name, std::string_view payload) override {
    return SendWithinBudget([&] { return node_->SendEvent(name, payload, /*coalesce=*/false); },
                            SleepUnlessStopped(stop_.get_token()));
  }
  absl::Status StartQuery(const QueryParams& params, const QueryReplyCallback& on_reply,
                          const QueryEndCallback& on_end) override {
    return sotto::StartQuery(*node_, params, on_reply, on_end, stop_.get_token());
  }
  absl::Status TryQuery(const QueryParams& params, const QueryReplyCallback& on_reply,
                        const QueryEndCallback& on_end) override {
    return node_->Query(params, on_reply, on_end).status();
  }
  void Answer(const QueryId& query, std::string_view payload) override {
    node_->Answer(query, payload).IgnoreError();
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
  LogSink log_;
  std::function<void(const ClusterChange&)> on_change_;
  std::stop_source stop_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_AGENT_ENV_H_
