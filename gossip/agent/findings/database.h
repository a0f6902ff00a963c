// Declares the findings about the database. Constant data.
#ifndef SOTTO_GOSSIP_AGENT_FINDINGS_DATABASE_H_
#define SOTTO_GOSSIP_AGENT_FINDINGS_DATABASE_H_

#include "gossip/agent/findings/finding_case.h"
#include "sotto/error_codes.h"

namespace sotto::findings {

inline constexpr FindingKind kDbFullKind = {.code = codes::kDbFull,
                                            .layer = "database",
                                            .causes = kNoDatabase,
                                            .follows = kNoWrites,
                                            .sentence = "the database of $0 is full"};

inline constexpr FindingKind kDbFamily = {
    .code = "DB_*",
    .layer = "database",
    .causes = kNoDatabase,
    .follows = kNoWrites,
    .sentence = "$0 cannot use the database",
    .remedy = "Repair the database; the node retries by itself. For the usual causes",
    .command = "sotto explain $2"};
inline constexpr auto kDatabaseFailed =
    Case<1>(kDbFamily, "$0; this node keeps using the keys that it loaded earlier");
inline constexpr auto kKeyRowUnusable = kDatabaseFailed.At(kRed);
inline constexpr auto kDatabaseUnwritable =
    Case<1>(kDbFamily, "this node cannot write to its database: $0");

inline constexpr FindingKind kDiscoveryFailedKind = {.code = codes::kDiscoveryFailed,
                                                     .layer = "database",
                                                     .follows = kNoDatabase | kNoWrites,
                                                     .sentence = "peer discovery fails on $0"};
inline constexpr auto kDiscoveryFailed =
    Case<1>(kDiscoveryFailedKind, "peer discovery through the database is failing: $0");
inline constexpr auto kDiscoveryDenied =
    Case<2>(kDiscoveryFailedKind,
            "peer discovery through the database is failing: $0; grant the database user SELECT, "
            "INSERT, UPDATE and DELETE on ClusterDiscovery$1");

inline constexpr FindingKind kStoreExposedKind = {
    .code = codes::kStoreExposed, .layer = "database", .scope = kCluster};

inline constexpr FindingKind kStoreFamily = {
    .code = "STORE_*", .layer = "database", .scope = kPrivate};

}  // namespace sotto::findings

#endif  // SOTTO_GOSSIP_AGENT_FINDINGS_DATABASE_H_
