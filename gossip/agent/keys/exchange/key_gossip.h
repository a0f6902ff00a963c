// The node's key courier: hands keys and the key history to members, and answers their questions.
//
// It notes what members report, and wakes the reconciler, which does all work on the disk.
// Threads: the KeyCourier methods run on the node's strand and never block. The others are for the
// reconciler.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_EXCHANGE_KEY_GOSSIP_H_
#define SOTTO_GOSSIP_AGENT_KEYS_EXCHANGE_KEY_GOSSIP_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/agent/agent_env.h"
#include "gossip/agent/hosts/roster.h"
#include "gossip/agent/keys/database/access_removals.h"
#include "gossip/agent/keys/database/evicted_rows.h"
#include "gossip/agent/keys/database/key_store.h"
#include "gossip/agent/keys/database/sharing_watch.h"
#include "gossip/agent/keys/database/table_orders.h"
#include "gossip/agent/keys/exchange/key_query.h"
#include "gossip/agent/keys/exchange/key_removals.h"
#include "gossip/agent/keys/exchange/provenance_exchange.h"
#include "gossip/agent/keys/exchange/shared_row_reports.h"
#include "gossip/agent/keys/key_hosts.h"
#include "gossip/agent/keys/key_settings.h"
#include "gossip/agent/keys/keyring/local_keyring.h"
#include "gossip/agent/keys/revocation/key_ledger.h"
#include "gossip/agent/keys/scheduling/key_scheduler.h"
#include "gossip/base/mutex.h"
#include "sotto/key_courier.h"

namespace sotto {

class KeyGossip final : public KeyCourier {
 public:
  // A key and when this node first heard of it, by the steady clock.
  struct Sighting {
    KeyId id;
    int64_t since_ms = 0;
  };
  // What members have reported.
  struct Reports {
    std::optional<Sighting> in_use;         // a member encrypts with it, and this node does not yet
    std::optional<Sighting> announced;      // a member is spreading it, and will order its use
    std::optional<Sighting> ordered;        // a member says that every live member holds it
    std::optional<Sighting> settled;        // a member says that every live member encrypts with it
    std::vector<std::string> waits_for;     // the members that hold up another node's key change
    absl::Status write_status;              // why this node cannot store keys or marks
    std::optional<KeyRetention> retention;  // ordered on another host; negative once it has passed
  };

  struct Parts {
    const KeySettings& settings;
    AgentEnv& env;
    KeyScheduler& scheduler;
    Roster& roster;
    LocalKeyring& keyring;
    KeyLedger& ledger;
    AccessRemovals& access;
    TableOrders& orders;
    EvictedRows& evicted_rows;
    const SharingWatch& sharing;
    const KeyHosts& hosts;
    const KeyStore& store;
    KeyRemovals& removals;
    SharedRowReports& shared_rows;
    ProvenanceExchange& provenance;
  };

  explicit KeyGossip(const Parts& parts);

  Reports reports() const;
  // This node reports the failure in its answers.
  void SetWriteStatus(absl::Status status);
  // Answers the held questions whose request is done or whose time is up.
  void AnswerHeld();
  // Connects to a member if members have a key that the table did not bring.
  void SeekMissing();
  KeyClaim OwnClaim(KeyId sealing) const;

  // ---- KeyCourier -------------------------------------------------------------------------------
  void Begin(Node* node, const LogSink& log) override { parts_.scheduler.Begin(node, log); }
  void Stop() override { parts_.scheduler.Stop(); }
  KeySet Keys() override;
  absl::Status TakeLabelled(std::string_view wrapped, std::string_view labels) override;
  std::string Labels() override { return parts_.ledger.ExportLabels(); }
  void OnLabels(std::string_view labels) override;
  bool UseNewer(KeyId id) override;
  bool OnUnknownKey(KeyId id) override;
  bool OnKeysAsked(uint64_t generation) override;
  bool MayPass(KeyId id) override { return parts_.keyring.MayPass(id); }
  std::string OfferTo(KeyId id, const KeyPeer& peer) override;
  std::vector<KeyId> KnownKeys() override;
  uint64_t NumberOf(KeyId id) override { return parts_.keyring.NumberOf(id); }
  void OnNumber(KeyId id, uint64_t number) override { parts_.keyring.NoteNumber(id, number); }
  bool OnKeyTold(KeyId id, std::string_view member) override;
  void OnKeyRemoved(KeyId id, std::string_view member) override {
    parts_.removals.OnRemoved(id, member);
  }
  void OnRecord(const ClusterRecord& record) override;
  bool IsExposed(KeyId id) override { return parts_.ledger.marks().Of(id) != KeyMark::kNone; }
  void OnExposed(KeyId id) override { parts_.ledger.MarkExposed(id); }
  uint64_t HistoryDigest() override { return parts_.ledger.Digest(); }
  std::string HistoryFor(uint64_t digest) override;
  void MergeHistory(std::string_view history) override;
  void MergeUnlimitedHistory(std::string_view history) override;
  bool AnswersLater(const ReceivedQuery& query) override;
  std::string Claim(KeyId sealing, uint64_t key_drops) override;

 private:
  struct Held {
    QueryId id;
    std::string from;
    KeyQuery query;
    int64_t until_ms = 0;
  };

  bool MaySeek() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void NotePolicy(const ReceivedQuery& query, const KeyQuery& asked);
  bool IsDone(const KeyQuery& query) const;
  bool NeedsMember(const KeyQuery& query) const;
  bool LacksLabel(const KeyQuery& query) const;
  void Sight(std::optional<Sighting>* sighting, std::optional<KeyId> id) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const Parts parts_;
  mutable Mutex mutex_;
  Reports reports_ ABSL_GUARDED_BY(mutex_);
  int64_t waits_until_ms_ ABSL_GUARDED_BY(mutex_) = 0;
  int64_t retention_heard_ms_ ABSL_GUARDED_BY(mutex_) = 0;
  std::vector<Held> held_ ABSL_GUARDED_BY(mutex_);
  // A key that members reported and that this node lacked at the time.
  uint64_t wanted_generation_ ABSL_GUARDED_BY(mutex_) = 0;
  std::optional<KeyId> wanted_id_ ABSL_GUARDED_BY(mutex_);
  // Forged key ids must not make this node connect without a pause.
  int64_t seek_after_ms_ ABSL_GUARDED_BY(mutex_) = 0;
  int64_t seek_pause_ms_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_EXCHANGE_KEY_GOSSIP_H_
