// One process of the rotation simulator: the KeyHost of a production KeyReconciler.
//
// It also calls the KeyCourier and the RecordWriter as KeyExchange and TrustManager do.
// Threads: none.
#ifndef SOTTO_TESTS_SIM_ROTATION_NODE_H_
#define SOTTO_TESTS_SIM_ROTATION_NODE_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/agent/keys/key_reconciler.h"
#include "crypto/frame/frame_codec.h"
#include "crypto/pki/cluster_record.h"
#include "gossip/node/record_writer.h"
#include "tests/sim/rotation_world.h"

namespace sotto::rotation_sim {

// What the agent simulator adds to a process.
class NodeExtension {
 public:
  virtual ~NodeExtension() = default;

  virtual void CompleteView(NodeView* view) const = 0;
  // Whether the node retries this host. Without an extension, it retries all hosts.
  virtual bool Dials(const Host& other) const = 0;
  virtual int64_t AdmittedMsOf(const std::string& member) const = 0;
  virtual std::map<std::string, int64_t> EphemeralDelays() const = 0;
  virtual void OnMember(const Host& other, MemberState state) = 0;
  // The host has rejected this node's certificate.
  virtual void OnRejected(const Host& by) = 0;
};

class SimNode final : public KeyHost, public std::enable_shared_from_this<SimNode> {
 public:
  // An entry of the member table.
  struct Member {
    MemberState state = MemberState::kAlive;
    uint32_t boot = 0;
    bool is_legacy = false;
    int64_t since_ms = 0;
    int64_t heard_ms = 0;
  };

  // Starts a process from the host's files, as sottod does, and sets `host->node`.
  static absl::Status Start(World* world, Host* host);
  SimNode(World* world, Host* host) : world_(*world), host_(*host) {}

  // The event is skipped if this process has ended by then.
  void After(int64_t delay_ms, std::function<void(SimNode&)> event);

  World& world() const { return world_; }
  Host& host() const { return host_; }
  const std::shared_ptr<NodeExtension>& extension() const { return extension_; }
  // Both are null for Role::kLegacy.
  KeyReconciler* reconciler() const { return reconciler_.get(); }
  KeyCourier* courier() const { return reconciler_ ? &reconciler_->gossip() : nullptr; }
  KeyTable& table() const { return *table_; }
  bool knows_labels() const { return reconciler_ && host_.role != Role::kUnlabelled; }
  // Whether this process has offered no key yet, because it had to read the table's orders first.
  bool is_withholding_keys() const { return is_withholding_keys_; }
  // The table's rows as the reconciler plans with them.
  absl::StatusOr<KeyRows> Rows() const;
  const Keyring& ring() const { return ring_; }
  KeyId sealing() const { return ring_.sealing()->id(); }
  int64_t HeldSinceMs(KeyId id) const { return held_since_ms_.at(id); }
  FrameCodec& codec() const { return *codec_; }
  const FramePeer& peer() const { return peer_; }
  // The last step that could read the table.
  int64_t read_ms() const { return read_ms_; }

  // ---- the member table, by Host::index ---------------------------------------------------------
  const std::map<size_t, Member>& members() const { return members_; }
  bool SeesAlive(const Host& other) const;
  void SetMember(size_t index, Member member);
  void SeeAlive(const Host& other);

  // ---- as the node ------------------------------------------------------------------------------
  const ClusterRecord& record() const { return record_; }
  bool Refuses(const Host& other) const;
  bool is_record_stored() const { return writer_.is_durable(); }
  void LearnRecord(std::string_view lines);
  void TakeKey(const std::string& wrapped, const std::string& labels);
  void NoteUnknownKey(KeyId id);
  void ConsiderSealing(KeyId id);
  void OnKeysQuery(const Host& from, uint64_t number, const std::string& payload);
  void OnAnswer(const Host& from, uint64_t number, const std::string& payload);

  // ---- KeyHost ----------------------------------------------------------------------------------
  int64_t UnixMs() const override { return world_.now_ms + host_.clock_offset_ms; }
  int64_t SteadyMs() const override { return world_.now_ms - kStartMs + 1'000'000; }
  void Wake(KeyWake wake) override { StepWithin(static_cast<int64_t>(wake)); }
  void Log(const LogRecord& record) override;
  std::shared_ptr<Database> database() const override { return database_; }
  absl::StatusOr<std::shared_ptr<KeyTable>> Table() override { return table_; }
  std::shared_ptr<const NodeView> View() const override;
  Counters Count() const override { return {}; }
  int64_t AdmittedMsOf(const std::string& member) const override {
    return extension_ ? extension_->AdmittedMsOf(member) : 1;
  }
  std::map<std::string, int64_t> EphemeralDelays() const override {
    return extension_ ? extension_->EphemeralDelays() : KeyHost::EphemeralDelays();
  }
  absl::Status MergeRecord(std::string_view lines) override;
  absl::Status RefreshKeys() override;
  void SeekKeys(std::string_view member) override;
  absl::Status Ask(uint64_t number, std::string payload, std::vector<std::string> names) override;
  void Answer(const QueryId& query, std::string_view payload) override;

 private:
  struct Received {
    std::weak_ptr<SimNode> from;
    uint64_t number = 0;
  };

  absl::Status Open();
  KeyOptions Options(std::shared_ptr<NodeState> state) const;
  absl::Status SetKeys(const KeySet& set);
  void StepWithin(int64_t pause_ms);
  void Step();
  void StoreRecord();
  void TellRecord();
  void EndQuery(uint64_t number);

  World& world_;
  Host& host_;
  std::shared_ptr<Database> database_;
  std::shared_ptr<KeyTable> table_;
  std::unique_ptr<KeyReconciler> reconciler_;
  Keyring ring_;
  std::map<KeyId, int64_t> held_since_ms_;
  FramePeer peer_;
  std::unique_ptr<FrameCodec> codec_;
  ClusterRecord record_;
  RecordWriter writer_;
  std::map<size_t, Member> members_;
  mutable std::shared_ptr<NodeView> view_;  // null: it is out of date

  int64_t stepped_ms_ = 0, read_ms_ = 0;
  std::optional<int64_t> step_due_ms_;
  int hasty_steps_ = 0;
  bool is_withholding_keys_ = false;
  int64_t seek_after_ms_ = 0, unknown_key_after_ms_ = 0, queries_paid_ms_ = 0;
  std::map<uint64_t, std::set<size_t>> silent_;  // who has yet to answer each open query
  std::map<QueryId, Received> received_;
  uint64_t received_count_ = 0;
  std::shared_ptr<NodeExtension> extension_;
};

}  // namespace sotto::rotation_sim

#endif  // SOTTO_TESTS_SIM_ROTATION_NODE_H_
