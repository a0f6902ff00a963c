// Declares the findings about issuers and certificates. Constant data.
#ifndef SOTTO_GOSSIP_AGENT_FINDINGS_CERTIFICATES_H_
#define SOTTO_GOSSIP_AGENT_FINDINGS_CERTIFICATES_H_

#include <string>

#include "gossip/agent/findings/finding_case.h"
#include "sotto/error_codes.h"

namespace sotto::findings {

inline std::string RecoveryAdvice(const std::string& cluster) {
  return "run `sotto issuer add --recovery " + cluster +
         ".recovery` on a member, after you copy the newest recovery file there under that name";
}

// Advice for the hosts that a CA rotation waits for. $0 is the hosts, and $1 the first of them.
inline constexpr char kAdviceForRenewing[] =
    "No new certificate yet: $0. If this lasts, run sotto doctor there and check that an "
    "issuer with the new CA's key is up";
inline constexpr char kAdviceForStoring[] =
    "Not yet stored by: $0. If this lasts, run sotto doctor there";
inline constexpr char kAdviceForNeedsKey[] =
    "No new CA key yet: $0. If this lasts, run sotto issuer add $1 on another issuer";
inline constexpr char kAdviceForEarlierRelease[] =
    "Running an unsupported release: $0. Upgrade sotto there";
inline constexpr char kAdviceForDown[] =
    "Down: $0. Start each host, or run sotto ca rotate --yes-lock-out $1 on an issuer";
// Any of these hosts may be the stolen one, so the operator must choose whom to invite.
inline constexpr char kAdviceForMustRejoin[] =
    "Not rejoined: $0. Run sotto invite NAME here and sotto join TOKEN --new-ca there. For a "
    "stolen host, run sotto evict with its name";
inline constexpr char kAdviceForRotation[] = ". Run sotto ca status on an issuer";

inline constexpr char kRestoreIssuer[] =
    "Start an issuer. If all are lost, copy the newest recovery file to a member as $3.recovery, "
    "and run this beside it";

inline constexpr FindingKind kNoIssuerKind = {.code = codes::kNoIssuer,
                                              .layer = "issuer",
                                              .scope = kCluster,
                                              .causes = kNoRenewal,
                                              .follows = kCutOff,
                                              .remedy = kRestoreIssuer,
                                              .command = "sotto issuer add --recovery $3.recovery",
                                              .needs_unlimited_host = true};
inline constexpr auto kNoIssuer =
    Case<1>(kNoIssuerKind,
            "no member has the CA key, so nobody can renew certificates, invite hosts or evict "
            "members. To restore an issuer, $0");
inline constexpr auto kNoIssuerWithBothCas =
    Case<0>(kNoIssuerKind,
            "no member has the key of sotto's CA, so nobody can renew its certificates, invite "
            "hosts or evict members. Company certificates are not affected");
inline constexpr auto kIssuerMissing =
    Case<2>(kNoIssuerKind,
            "no member has the CA key, so nobody can renew certificates, invite hosts or evict "
            "members. Start the missing issuer ($0), or $1");

inline constexpr FindingKind kIssuerAbsentKind = {
    .code = codes::kIssuerAbsent,
    .layer = "issuer",
    .scope = kCluster,
    .causes = kNoRenewal,
    .follows = kCutOff,
    .remedy = kRestoreIssuer,
    .command = "sotto issuer add --recovery $3.recovery",
    .needs_unlimited_host = true};
inline constexpr auto kIssuerAbsent =
    Case<3>(kIssuerAbsentKind,
            "no issuer (a host with the CA key) has been reachable for more than $0 days, so "
            "certificates are not being renewed. Start the issuer ($1), or $2");

inline constexpr FindingKind kIssuerUnusableKind = {.code = codes::kIssuerUnusable,
                                                    .layer = "issuer"};
inline constexpr auto kIssuerUnusable =
    Case<3>(kIssuerUnusableKind,
            "this node cannot use its CA key: $0. Run `sotto issuer add $1` on another host that "
            "has the CA key, or `sotto issuer add --replace --recovery $2.recovery` here, with the "
            "newest recovery file copied under that name");

inline constexpr FindingKind kEvictedIssuerKind = {
    .code = codes::kEvictedIssuer, .layer = "issuer", .scope = kCluster};
inline constexpr auto kEvictedIssuer =
    Case<1>(kEvictedIssuerKind,
            "an evicted or replaced host may still have the CA key ($0). Its copy can still sign "
            "certificates that this cluster accepts. Run `sotto ca rotate`, or `sotto ca rotate "
            "--compromised` if someone else may have its disk");

inline constexpr FindingKind kIssuerPendingKind = {
    .code = codes::kIssuerPending, .layer = "issuer", .scope = kCluster};
inline constexpr auto kCaKeyUnconfirmed =
    Case<2>(kIssuerPendingKind, "$0 has not confirmed that it has the CA key. $1");
inline constexpr auto kCaKeyNotReceived =
    Case<2>(kIssuerPendingKind, "$0 has not received the CA key yet. $1");

inline constexpr FindingKind kCaFamily = {.code = "CA_*", .layer = "issuer", .scope = kPrivate};
inline constexpr auto kCaRotationFailed =
    Case<1>(kCaFamily, "this host cannot continue to replace the CA, and keeps trying: $0")
        .WithCode(codes::kCaRotationFailed);
inline constexpr auto kCaResetFailed = kCaRotationFailed.At(kRed);
inline constexpr auto kCaRotating =
    Case<1>(kCaFamily, "the CA is being replaced, and the old CA is still trusted$0")
        .WithCode(codes::kCaRotationPending);
inline constexpr auto kCaRetiring = Case<1>(kCaFamily,
                                            "the old CA is retired on this host. Not yet stored "
                                            "by: $0. If this lasts, run sotto doctor there")
                                        .WithCode(codes::kCaRotationPending);
inline constexpr auto kCaRejoinPending =
    Case<1>(kCaFamily, "some hosts still trust the compromised CA$0")
        .WithCode(codes::kCaRejoinPending);

inline constexpr FindingKind kCertExpiredKind = {.code = codes::kCertExpired,
                                                 .layer = "certificate",
                                                 .scope = kPrivate,
                                                 .causes = kRejected | kCutOff,
                                                 .follows = kBadClock};
inline constexpr auto kValidityEnded = Case<2>(kCertExpiredKind, "$0: $1").At(kRed);

inline constexpr FindingKind kCertNotAcceptedKind = {
    .code = codes::kCertNotAccepted,
    .layer = "certificate",
    .causes = kRejected | kCutOff,
    .sentence = "some members do not accept the certificate of $0"};
inline constexpr auto kCertNotAccepted =
    Case<1>(kCertNotAcceptedKind,
            "this node's company certificate is not accepted by $0, so its events, messages and "
            "state do not arrive there. Use the same "
            "sync.tls.members and sync.tls.ca on all nodes");

inline constexpr FindingKind kTlsFilesUnusableKind = {
    .code = codes::kTlsFilesUnusable,
    .layer = "certificate",
    .sentence = "the TLS files on $0 would not work after a restart",
    .remedy = "Repair the files before a restart. To list all defects, run this on $1",
    .command = "sotto config check"};
inline constexpr auto kTlsFilesUnusable =
    Case<3>(kTlsFilesUnusableKind,
            "the changed files of [$0] would not work after a restart: $1 [$2]. The node still "
            "uses its previous certificate");

inline constexpr FindingKind kCertExpiresSoonKind = {
    .code = codes::kCertExpiresSoon,
    .layer = "certificate",
    .follows = kNoRenewal,
    .sentence = "a certificate of $0 expires soon"};
inline constexpr auto kValidityWarning = Case<2>(kCertExpiresSoonKind, "$0: $1");

inline constexpr FindingKind kRenewalOverdueKind = {.code = codes::kRenewalOverdue,
                                                    .layer = "certificate",
                                                    .scope = kCluster,
                                                    .follows = kNoRenewal | kNoWrites};
inline constexpr auto kOverdueWithoutIssuer = Case<2>(
    kRenewalOverdueKind,
    "certificate renewal is overdue for $0. No issuer is known to be running. Start one, or $1");
inline constexpr auto kRenewalOverdue = Case<1>(kRenewalOverdueKind,
                                                "certificate renewal is overdue for $0. Check the "
                                                "clock and `sotto status` there and on an issuer");

inline constexpr FindingKind kRenewalFamily = {
    .code = "RENEWAL_*", .layer = "certificate", .sentence = "certificate renewal fails on $0"};
inline constexpr auto kRenewalUnusable =
    Case<1>(kRenewalFamily, "$0").WithCode(codes::kRenewalFailed);
inline constexpr auto kRenewalBlocked =
    Case<1>(kRenewalFamily,
            "no certificate is renewed under the new CA until every live member trusts it. Waiting "
            "for $0. Check that this host reaches it over TCP. If you changed the CA files by "
            "hand, add the new CA to sync.tls.ca there and reload")
        .WithCode(codes::kRenewalBlocked);
inline constexpr auto kSigningFailed =
    Case<1>(kRenewalFamily, "this node could not sign a certificate, and will retry: $0")
        .WithCode(codes::kRenewalFailed);

inline constexpr FindingKind kCrlFamily = {.code = "CRL_*",
                                           .layer = "certificate",
                                           .sentence = "a revocation list on $0 must be replaced"};
inline constexpr auto kRevocationsKept =
    Case<2>(kCrlFamily,
            "the file of sync.tls.crl has lost $0 of this node's revocations, such as $1. The node "
            "keeps them only until a restart or a reload. Put the current lists into the file, or "
            "run `sotto reload` to drop those revocations")
        .WithCode(codes::kCrlMissing);

inline constexpr FindingKind kHttpsCertExpiresKind = {
    .code = codes::kHttpsCertExpires, .layer = "certificate", .scope = kPrivate, .level = kNote};
inline constexpr auto kHttpsCertExpires =
    Case<2>(kHttpsCertExpiresKind,
            "the HTTPS certificate $0 expires at $1. Clients of http.bind, such as Prometheus, "
            "will then reject it. Renew it");
inline constexpr auto kHttpsCertExpired =
    Case<2>(kHttpsCertExpiresKind,
            "the HTTPS certificate $0 expired at $1, so clients of http.bind, such as Prometheus, "
            "reject it. Renew it");

}  // namespace sotto::findings

#endif  // SOTTO_GOSSIP_AGENT_FINDINGS_CERTIFICATES_H_
