// The node's key courier: hands keys and the key history to members, and answers their questions.
//
// It notes what members report, and wakes the reconciler, which does all work on the disk.
// Threads: the KeyCourier methods run on the node's strand and never block. The others are for the
// reconciler.
#ifndef SOTTO_CMD_AGENT_KEYS_EXCHANGE_KEY_GOSSIP_H_
#define SOTTO_CMD_AGENT_KEYS_EXCHANGE_KEY_GOSSIP_H_

#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/agent/keys/exchange/key_query.h"
#include "cmd/agent/keys/key_context.h"
#include "cmd/agent/keys/legacy/key_removals.h"
#include "gossip/key_courier.h"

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
    std::optional<Sighting> in_use;      // a member encrypts with it, and this node does not yet
    std::optional<Sighting> announced;   // a member is spreading it, and will order its use
    std::optional<Sighting> ordered;     // a member says that every live member holds it
    std::optional<Sighting> settled;     // a member says that every live member encrypts with it
    std::vector<std::string> waits_for;  // the members that hold up another node's key change
    absl::Status write_status;           // why this node cannot store keys or marks
  };

  KeyGossip(KeyContext* context, KeyRemovals* removals);

  Reports reports() const;
  // This node reports the failure in its answers.
  void SetWriteStatus(absl::Status status);
  // Answers the held questions whose request is done or whose time is up.
  void AnswerHeld();
  // Connects to a member if members have a key that the table did not bring.
  void SeekMissing();
  KeyClaim OwnClaim(KeyId sealing) const;

  // ---- KeyCourier -------------------------------------------------------------------------------
  void Begin(Node* node, const LogSink& log) override { context_.scheduler.Begin(node, log); }
  void Stop() override { context_.scheduler.Stop(); }
  KeySet Keys() override;
  std::string Offer(KeyId id) override { return OfferTo(id, {}); }
  absl::Status Take(std::string_view wrapped) override { return TakeLabelled(wrapped, {}); }
  absl::Status TakeLabelled(std::string_view wrapped, std::string_view labels) override;
  std::string Labels() override { return context_.ledger.ExportLabels(); }
  void OnLabels(std::string_view labels) override;
  bool UseNewer(KeyId id) override;
  bool OnUnknownKey(KeyId id) override;
  bool OnKeysAsked(uint64_t generation) override;
  bool MayPass(KeyId id) override { return context_.keyring->MayPass(id); }
  std::string OfferTo(KeyId id, const KeyPeer& peer) override;
  std::vector<KeyId> KnownKeys() override;
  uint64_t NumberOf(KeyId id) override { return context_.keyring->NumberOf(id); }
  void OnNumber(KeyId id, uint64_t number) override { context_.keyring->NoteNumber(id, number); }
  bool OnKeyTold(KeyId id, std::string_view member) override;
  void OnKeyRemoved(KeyId id, std::string_view member) override { removals_.OnRemoved(id, member); }
  void OnRecord(const ClusterRecord& record) override;
  bool IsExposed(KeyId id) override { return context_.ledger.marks().Of(id) != KeyMark::kNone; }
  void OnExposed(KeyId id) override { context_.ledger.MarkExposed(id); }
  uint64_t HistoryDigest() override { return context_.ledger.Digest(); }
  std::string HistoryFor(uint64_t digest) override;
  void MergeHistory(std::string_view history) override;
  bool AnswersLater(const ReceivedQuery& query) override;
  std::string Claim(KeyId sealing, uint64_t key_drops) override;

 private:
  struct Held {
    QueryId id;
    std::string from;
    KeyQuery query;
    int64_t until_ms = 0;
  };

  bool MaySeek();
  bool IsDone(const KeyQuery& query) const;
  bool NeedsMember(const KeyQuery& query) const;
  bool LacksLabel(const KeyQuery& query) const;
  void Sight(std::optional<Sighting>* sighting, std::optional<KeyId> id) const;

  KeyContext& context_;
  KeyRemovals& removals_;
  mutable std::mutex mutex_;  // guards what follows
  Reports reports_;
  int64_t waits_until_ms_ = 0;
  std::vector<Held> held_;
  // A key that members reported and that this node lacked at the time.
  uint64_t wanted_generation_ = 0;
  std::optional<KeyId> wanted_id_;
  // Forged key ids must not make this node connect without a pause.
  int64_t seek_after_ms_ = 0;
  int64_t seek_pause_ms_ = 0;
};

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_KEYS_EXCHANGE_KEY_GOSSIP_H_
