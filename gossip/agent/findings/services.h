// Declares the findings about services and member state. Constant data.
#ifndef SOTTO_GOSSIP_AGENT_FINDINGS_SERVICES_H_
#define SOTTO_GOSSIP_AGENT_FINDINGS_SERVICES_H_

#include "gossip/agent/findings/finding_case.h"
#include "sotto/error_codes.h"

namespace sotto::findings {

inline constexpr FindingKind kServiceFailingKind = {
    .code = codes::kServiceFailing,
    .layer = "services",
    .scope = kCluster,
    .follows = kHostDown,
    .remedy = "Repair the service on $0. To see its check there",
    .command = "sotto services local"};
inline constexpr auto kLocalServiceFailing =
    Case<1>(kServiceFailingKind, "services on this node fail their check: $0");
inline constexpr auto kServiceFailing =
    Case<5>(kServiceFailingKind, "service $0 fails on $1$2; instances served: $3 of $4");

inline constexpr FindingKind kServiceFamily = {
    .code = "SERVICE_*",
    .layer = "services",
    .sentence = "some service instances on $0 are not served"};
inline constexpr auto kLocalServiceStarting =
    Case<1>(kServiceFamily, "services on this node have not passed their check yet: $0")
        .WithCode(codes::kServiceStarting)
        .At(kNote);
inline constexpr auto kLocalServiceDraining =
    Case<1>(kServiceFamily, "services on this node are drained: $0")
        .WithCode(codes::kServiceDraining)
        .At(kNote);
inline constexpr auto kServiceStale = Case<1>(kServiceFamily,
                                              "this node serves stale instances of unreachable "
                                              "members, because their ports accept connections: $0")
                                          .WithCode(codes::kServiceStale)
                                          .At(kNote);
inline constexpr auto kServiceForbidden =
    Case<2>(kServiceFamily, "the members ignore the instance $0: $1")
        .WithCode(codes::kServiceNotPublished);
inline constexpr auto kServiceNotPublished =
    Case<2>(kServiceFamily, "the other members do not see the instance $0: $1")
        .WithCode(codes::kServiceNotPublished);

inline constexpr FindingKind kStateNotReadyKind = {.code = codes::kStateNotReady,
                                                   .layer = "services",
                                                   .follows = kCutOff,
                                                   .sentence = "$0 cannot answer service queries"};
inline constexpr auto kStateNotReady =
    Case<0>(kStateNotReadyKind,
            "this node has not fetched the other members' state, so it cannot serve state or "
            "service queries");

inline constexpr FindingKind kStateSyncFailingKind = {
    .code = codes::kStateSyncFailing,
    .layer = "services",
    .follows = kCutOff,
    .sentence = "$0 cannot fetch the other members' state"};
inline constexpr auto kStateSyncFailing =
    Case<3>(kStateSyncFailingKind,
            "this node's state syncs have failed for $0 s, so state and services may be out of "
            "date. Check TCP to $1. Last error: $2");

}  // namespace sotto::findings

#endif  // SOTTO_GOSSIP_AGENT_FINDINGS_SERVICES_H_
