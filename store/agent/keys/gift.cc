#include "store/agent/keys/gift.h"

#include <utility>

#include "cmd/config/check_config.h"
#include "crypto/base64.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "store/keys/local_server.h"

namespace sotto {

absl::StatusOr<ClusterGift> GiftOf(const Config& config, const KeyAgent& agent) {
  ClusterGift gift;
  gift.profile = config.gossip.profile;
  const KekRingRef keks = agent.policy().keks;
  if (keks != nullptr) gift.kek = EncodeBase64(keks->active()->secret().view());
  if (IsServerStore(config) && !IsLocalServer(config.store.url)) {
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
