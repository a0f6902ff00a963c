// Changes a node's cluster keys, and passes keys between members through the KeyCourier
// (docs/internals/rotation.md). Without a courier only SetKeys changes them, and no key is passed.
//
// Ownership: refers to the context, the cipher and the publisher; shares the courier.
// Threads: the node's strand. Errors: a rejected key from a member is recorded as a refusal.
#ifndef SOTTO_GOSSIP_NODE_KEY_EXCHANGE_H_
#define SOTTO_GOSSIP_NODE_KEY_EXCHANGE_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "sotto/certificate.h"
#include "sotto/key_courier.h"
#include "sotto/keyring.h"
#include "sotto/time.h"

namespace sotto {

class NodeCipher;
class NodeContext;
class ViewPublisher;
struct Preamble;

class KeyExchange {
 public:
  // `courier` may be null.
  KeyExchange(NodeContext& context, NodeCipher& cipher, ViewPublisher& views,
              std::shared_ptr<KeyCourier> courier);

  // See the methods of the same names in node.h.
  absl::Status SetKeys(const std::vector<ClusterKeyRef>& keys, KeyId sealing);
  absl::Status RefreshKeys();
  void SeekKeys(std::string_view from = {});
  void DropCourier() { courier_ = nullptr; }

  // Adds this node's keys to its preamble. The caller has set `sealing_key`.
  void DescribeKeys(Preamble* own) const;
  // Passes the number of the peer's sealing key to the courier.
  void NoteKeyNumber(const Preamble& theirs);
  void NoteLabels(const Preamble& theirs);
  // The key, wrapped for this peer. Empty if the peer may not have it.
  std::string OfferKey(KeyId id, const Preamble& theirs) const;
  // The wrapped keys that the peer lacks and may have.
  std::vector<std::string> OffersTo(const Preamble& theirs) const;
  // Installs the keys that `peer` offers. A rejected key does not affect the others.
  void TakeOffers(const std::string& peer, const Preamble& theirs);
  std::string HistoryFor(uint64_t digest) const;
  void MergeHistory(std::string_view history, const Certificate& sender);

  // A peer encrypts with a key that this node lacks. The courier is told at most once a second.
  void NoteUnknownKey(KeyId id);
  // A frame under this key was decrypted. The node switches to the key if it is newer.
  void ConsiderSealing(KeyId id);
  void OnRecordChanged(const ClusterRecord& record);
  // The answer to a `_sotto/keys` query. Nothing if the courier answers later.
  std::optional<std::string> AnswerQuery(const ReceivedQuery& query);

 private:
  // The audit record of docs/key-rotation.md. `previous` is null at the start.
  void LogKeyInUse(const ClusterKeyRef& previous) const;
  void TakeKey(const std::string& peer, const std::string& wrapped, std::string_view labels);

  NodeContext& context_;
  NodeCipher& cipher_;
  ViewPublisher& views_;
  std::shared_ptr<KeyCourier> courier_;
  Instant next_unknown_key_report_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_KEY_EXCHANGE_H_
