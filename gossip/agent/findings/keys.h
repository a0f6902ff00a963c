// Declares the findings about cluster keys. Constant data.
#ifndef SOTTO_GOSSIP_AGENT_FINDINGS_KEYS_H_
#define SOTTO_GOSSIP_AGENT_FINDINGS_KEYS_H_

#include "gossip/agent/findings/finding_case.h"
#include "sotto/error_codes.h"

namespace sotto::findings {

inline constexpr FindingKind kKeyTroubleKind = {.code = codes::kKeyTrouble,
                                                .layer = "keys",
                                                .scope = kPrivate,
                                                .follows = kRejected,
                                                .level = kRed};
inline constexpr auto kKeyTrouble =
    Case<1>(kKeyTroubleKind,
            "this node could not decrypt packets from known members $0 s ago: they use a different "
            "cluster key. Compare the keys with `sotto keys status`");

inline constexpr FindingKind kKeyFromCacheKind = {.code = codes::kKeyFromCache,
                                                  .layer = "keys",
                                                  .follows = kNoDatabase,
                                                  .sentence = "$0 started with cached keys"};
inline constexpr auto kKeyFromCache = Case<0>(
    kKeyFromCacheKind,
    "this node started with its cached keys and has not been able to read the database since");

inline constexpr FindingKind kKeyExposedKind = {
    .code = codes::kKeyExposed, .layer = "keys", .scope = kCluster};

inline constexpr FindingKind kKeyNotDestroyedKind = {
    .code = codes::kKeyNotDestroyed, .layer = "keys", .scope = kCluster};
inline constexpr auto kKeyLeftInRow =
    Case<2>(kKeyNotDestroyedKind,
            "the Systems row $0 still holds a key of this cluster that has leaked, or that an "
            "evicted host may know. sotto does not write that row, because another program or "
            "cluster may read it. To replace the key, $1")
        .At(kNote);

inline constexpr FindingKind kKeySpreadStalledKind = {.code = codes::kKeySpreadStalled,
                                                      .layer = "keys",
                                                      .scope = kCluster,
                                                      .follows = kNoWrites | kNoDatabase};

inline constexpr FindingKind kPeersNotReachedKind = {
    .code = codes::kPeersNotReached, .layer = "keys", .scope = kCluster, .follows = kCutOff};

inline constexpr FindingKind kSystemsSharedKind = {
    .code = codes::kSystemsShared, .layer = "keys", .scope = kCluster};

inline constexpr FindingKind kKeyFamily = {
    .code = "KEY_*", .layer = "keys", .sentence = "the cluster keys on $0 need attention"};
inline constexpr auto kKeyWorkUnfinished = Case<1>(kKeyFamily, "$0");
inline constexpr auto kKey128Bit =
    Case<0>(kKeyFamily,
            "the cluster key is 128 bits long; `sotto keys rotate` replaces it with a 256-bit key")
        .WithCode(codes::kKey128Bit)
        .At(kNote);
inline constexpr auto kKeyReused =
    Case<1>(kKeyFamily,
            "an earlier cluster in this database had the active key, so its hosts may still know "
            "it. Run `sotto keys rotate`, then restart any other program that reads the row $0")
        .WithCode(codes::kKeyReused)
        .At(kNote);
inline constexpr auto kKeyRowIgnored =
    Case<2>(kKeyFamily,
            "this cluster's key is in the Systems row $0. An UPDATE of $1 does not rotate it")
        .WithCode(codes::kKeyRowIgnored)
        .At(kNote);
inline constexpr auto kKeyChanged =
    Case<2>(kKeyFamily,
            "the Systems row $0 has changed, but no cluster has taken the new value. To rotate "
            "this cluster's key, update the row $1 or run `sotto keys rotate`")
        .WithCode(codes::kKeyChanged)
        .At(kNote);
inline constexpr auto kKeyPlain = Case<0>(kKeyFamily,
                                          "the cluster key is stored unencrypted in the database, "
                                          "although this node has a key-encryption key")
                                      .WithCode(codes::kKeyPlain);

inline constexpr FindingKind kKekFamily = {
    .code = "KEK_*", .layer = "keys", .sentence = "$0 cannot use the key-encryption key"};

}  // namespace sotto::findings

#endif  // SOTTO_GOSSIP_AGENT_FINDINGS_KEYS_H_
