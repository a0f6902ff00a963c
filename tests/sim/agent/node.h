// One simulated process: the production AgentParts over a model of the node and the threads.
//
// Keys, certificates, signatures, SQL and the state files are real. The node calls the couriers as
// KeyExchange and TrustManager do. Destroying it is a crash. Threads: none.
#ifndef SOTTO_TESTS_SIM_AGENT_NODE_H_
#define SOTTO_TESTS_SIM_AGENT_NODE_H_

#include <list>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "crypto/frame/frame_codec.h"
#include "gossip/agent/agent_parts.h"
#include "gossip/node/record_writer.h"
#include "tests/sim/agent/task.h"
#include "tests/sim/agent/world.h"

namespace sotto::agent_sim {

class SimNode final : public AgentEnv,
                      public Scheduler,
                      public KeyScheduler,
                      public std::enable_shared_from_this<SimNode> {
 public:
  // An entry of the member table.
  struct Member {
    MemberState state = MemberState::kAlive;
    uint32_t boot = 0;
    int64_t since_ms = 0;
    int64_t heard_ms = 0;
    CertificateRef certificate = nullptr;  // null: this node does not accept it
    std::shared_ptr<const AliveClaims> claims = NoClaims();
  };

  // ---- node.cc: the start and the keys ----------------------------------------------------------

  // Starts a process from the host's files, as sottod does, and sets `host->node`.
  static absl::Status Start(World* world, Host* host);
  SimNode(World* world, Host* host) : world_(*world), host_(*host) {}
  ~SimNode() override;

  World& world() const { return world_; }
  Host& host() const { return host_; }
  AgentParts& agent() const { return *agent_; }
  KeyReconciler* reconciler() const { return agent_ ? agent_->keys.get() : nullptr; }
  KeyCourier* courier() const { return agent_ ? &agent_->keys->gossip() : nullptr; }
  KeyTable& table() const { return *table_; }
  // Whether this process has offered no key yet, because it had to read the table's orders first.
  bool is_withholding_keys() const { return is_withholding_keys_; }
  // The table's rows as the reconciler plans with them.
  absl::StatusOr<ClusterRows> Rows() const;
  const Keyring& ring() const { return ring_; }
  KeyId sealing() const { return ring_.sealing()->id(); }
  int64_t HeldSinceMs(KeyId id) const { return held_since_ms_.at(id); }
  FrameCodec& codec() const { return *codec_; }
  const FramePeer& peer() const { return peer_; }
  // The last step that could read the table.
  int64_t read_ms() const { return read_ms_; }
  void TakeKey(const std::string& wrapped, const std::string& labels);
  void NoteUnknownKey(KeyId id);
  void ConsiderSealing(KeyId id);

  Instant Now() const override { return InstantAt(world_.now_ms); }
  int64_t UnixMs() const override { return world_.now_ms + host_.clock_offset_ms; }
  void Log(const LogRecord& record) override;
  bool IsResponsive() const override { return true; }
  FrameCounts CountFrames() const override { return {}; }
  absl::Status RefreshKeys() override;
  void SyncSoon(std::string_view member) override;

  // ---- node_threads.cc --------------------------------------------------------------------------

  // The event must not wait. It is skipped if this process has ended by then.
  void After(int64_t delay_ms, std::function<void(SimNode&)> event);
  // The work may wait. If the process ends meanwhile, an exception unwinds it.
  void Spawn(int64_t delay_ms, std::function<void()> work);
  // Spawns a command, and runs the world until the command or the process has ended.
  void Run(const std::function<void()>& command);

  using KeyScheduler::Add;
  void Add(Reconciler* reconciler, std::chrono::milliseconds pause) override;
  void Tick() override;
  void Wake(Reconciler* reconciler) override;
  void Wake(KeyWake wake) override { StepWithin(static_cast<int64_t>(wake)); }
  bool Await(int64_t timeout_ms, const std::function<bool()>& is_done) override;
  bool Sleep(std::chrono::milliseconds pause) override;

  // ---- node_members.cc: the member table, by Host::index ----------------------------------------

  const std::map<size_t, Member>& members() const { return members_; }
  const std::vector<std::string>& contacts() const { return contacts_; }
  bool SeesAlive(const Host& other) const;
  void SeeAlive(const Host& other);
  void SetMember(size_t index, Member member);
  // Does nothing if the table lacks the host.
  void SetState(const Host& other, MemberState state);
  // A live member without a host. World::answer_for_crowd answers for it.
  void SetCrowdMember(const std::string& name, CertificateRef certificate);
  // Whether the node retries this host.
  bool Dials(const Host& other) const;
  // The host has rejected this node's certificate as revoked.
  void NoteRejection(const Host& by);

  std::shared_ptr<const NodeView> View() const override;
  std::map<std::string, CertificateRef> MemberCertificates() const override;
  std::map<std::string, int64_t> EphemeralDelaysOf(
      const std::vector<std::string>& names) const override;
  absl::Status Forget(std::string_view name) override;
  std::vector<Refusal> Refusals() const override { return refusals_; }
  void CheckRevocation(const std::string& member, const std::vector<Endpoint>& addresses) override;
  absl::StatusOr<PingResult> Ping(std::string_view member,
                                  std::chrono::milliseconds timeout) override;

  // ---- node_trust.cc ----------------------------------------------------------------------------

  const CertificateRef& certificate() const { return certificate_; }
  const ClusterRecord& record() const { return trust_->record(); }
  const std::string& configured_cas() const { return configured_cas_; }
  bool is_record_stored() const { return writer_.is_durable(); }
  // Whether the record revokes the host's certificates.
  bool Refuses(const Host& other) const;
  // Whether this node's end of a TLS handshake with `peer` succeeds.
  bool Accepts(const SimNode& peer) const;
  void LearnRecord(std::string_view lines);

  TrustStoreRef Trust() const override { return trust_; }
  TlsMaterial Tls() const override { return in_use_; }
  absl::Status ReloadTls(const TlsMaterial& tls) override;
  absl::Status MergeRecord(std::string_view lines) override;
  absl::StatusOr<RecordSpread> SpreadRecord(std::string_view lines,
                                            std::chrono::milliseconds timeout,
                                            ExtraTime extra) override;

  // ---- node_queries.cc --------------------------------------------------------------------------

  void OnQuery(const Host& from, uint64_t number, std::string_view name,
               const std::string& payload);

  absl::Status SendEvent(std::string_view name, std::string_view payload) override;
  absl::Status StartQuery(const QueryParams& params, const QueryReplyCallback& on_reply,
                          const QueryEndCallback& on_end) override;
  absl::StatusOr<Answers> Ask(QueryParams params) override;
  void Answer(const QueryId& query, std::string_view payload) override;

 private:
  struct Slot {
    Reconciler* reconciler = nullptr;
    std::chrono::milliseconds pause{0};
    bool is_busy = false, is_woken = false;
  };
  struct OpenQuery {
    std::set<std::string> silent;
    QueryReplyCallback on_reply;
    QueryEndCallback on_end;
  };
  struct Received {
    std::weak_ptr<SimNode> from;
    uint64_t number = 0;
    bool is_about_keys = false;
  };
  // The last result of Accepts for one host, without the clock.
  struct Handshake {
    uint64_t peer_version = 0;
    bool succeeds = false;
  };

  static Instant InstantAt(int64_t ms) {
    return Instant::FromNanos((ms - kStartMs + 1'000'000) * 1'000'000);
  }

  absl::Status Open();
  absl::Status OpenAgent(const AgentConfig& config, std::shared_ptr<Database> database);
  absl::Status SetKeys(const KeySet& set);

  void ResumeTasks();
  void TickForever();
  void StepWithin(int64_t pause_ms);
  void Step();

  // The newest host of each name in the member table, this one included.
  std::map<std::string, Host*> Listed() const;
  std::shared_ptr<NodeView> MakeView() const;
  void PublishView();

  bool Verifies(const TrustStore& trust, const Certificate& subject,
                const std::vector<RecordEntry>& crosses = {}) const;
  absl::Status Load(std::string ca_pem, const CertificateRef& own, const std::string& lines);
  void DropUntrusted();
  void StoreRecord();
  void AnswerRecordQuery(const ReceivedQuery& query);

  absl::Status TakeQueryToken();
  void AnswerKeysQuery(const ReceivedQuery& query);
  std::string AnswerAgentQuery(const ReceivedQuery& query);
  void OnAnswer(const std::string& from, uint64_t number, const std::string& payload);
  void EndQuery(uint64_t number);

  World& world_;
  Host& host_;
  const int64_t started_ms_ = world_.now_ms;

  std::shared_ptr<KeyTable> table_;
  Keyring ring_;
  std::map<KeyId, int64_t> held_since_ms_;
  FramePeer peer_;
  std::unique_ptr<FrameCodec> codec_;
  bool is_withholding_keys_ = false;
  int64_t seek_after_ms_ = 0, unknown_key_after_ms_ = 0;

  std::list<Task> tasks_;
  std::list<Slot> slots_;
  bool is_ending_ = false;
  int64_t stepped_ms_ = 0, read_ms_ = 0, mutex_poll_ms_ = 0;
  std::optional<int64_t> step_due_ms_;
  int hasty_steps_ = 0;

  std::map<size_t, Member> members_;
  std::map<std::string, CertificateRef> crowd_;
  std::vector<std::string> contacts_;  // addresses
  std::vector<Refusal> refusals_;
  mutable std::shared_ptr<NodeView> view_;  // null: it is out of date
  mutable std::shared_ptr<const NodeView> last_view_;
  bool is_publishing_ = false;

  std::string configured_cas_;
  TlsMaterial in_use_;
  TrustStoreRef trust_;
  CertificateRef certificate_;
  int64_t valid_from_s_ = 0, valid_until_s_ = 0;
  uint64_t tls_version_ = uint64_t{host_.boots} << 32;  // rises with each Load on this host
  mutable std::vector<Handshake> handshakes_;           // by Host::index
  mutable std::vector<char> revoked_;                   // the same
  RecordWriter writer_;

  int64_t queries_paid_ms_ = 0;
  std::map<uint64_t, OpenQuery> open_;
  std::map<QueryId, Received> received_;
  uint64_t received_count_ = 0;

  std::unique_ptr<AgentParts> agent_;
};

// The host must be running.
inline AgentParts& AgentOf(const Host& host) { return host.node->agent(); }

}  // namespace sotto::agent_sim

#endif  // SOTTO_TESTS_SIM_AGENT_NODE_H_
