#include "store/agent/keys/gift.h"

#include <utility>

#include "crypto/base64.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "store/agent/settings.h"

namespace sotto {

absl::StatusOr<ClusterGift> GiftOf(const AgentConfig& config, const KeyAgent& agent) {
  ClusterGift gift;
  gift.profile = config.gossip.profile;
  const KekRingRef keks = agent.policy().keks;
  if (keks != nullptr) gift.kek = EncodeBase64(keks->active()->secret().view());
  if (IsRemoteStore(config)) {
    gift.store_url = config.store.url;
    return gift;
  }
  const NodeKeys ring = agent.ring();
  const NodeKey* sealing = ring.Find(ring.sealing);
  if (sealing == nullptr) {
    return CodedError(absl::StatusCode::kFailedPrecondition, "KEY_MISSING",
                      "the inviting host has no cluster key");
  }
  gift.key = EncodeBase64(sealing->key->secret().view());
  return gift;
}

}  // namespace sotto
