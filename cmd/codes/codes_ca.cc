// Pages about the replacement of the CA. Sorted by code.
#include "cmd/codes/code_pages_internal.h"

namespace sotto::internal {
namespace {

constexpr CodeInfo kCaPages[] = {
    {"CA_EXPIRED", "The cluster's CA has expired.",
     "Members reject each other's certificates, and the CA cannot sign new ones.",
     "Check this host's clock. If it is right, run sotto ca rotate --compromised on one host, and "
     "rejoin the others with sotto invite NAME and sotto join TOKEN --new-ca."},
    {"CA_EXPIRES_SOON", "The cluster's CA expires in less than three years.",
     "No certificate is valid for longer than its CA. When the CA expires, every member is "
     "isolated.",
     "Run sotto ca rotate on an issuer."},
    {"CA_REJOIN_PENDING", "Some hosts have not rejoined since the CA was compromised.",
     "sotto ca rotate --compromised changes one host only. The others trust the stolen CA and use "
     "the old cluster key until they rejoin.",
     "Run sotto invite NAME here and sotto join TOKEN --new-ca on that host. For a stolen host, "
     "run sotto evict NAME."},
    {"REJOIN_UNFINISHED", "sottod does not start, because a rejoin of this host did not finish.",
     "sotto join was interrupted while it replaced the certificate and the keys, so they may not "
     "belong together.",
     "Run the same sotto join command again. If its token has expired, run sotto invite NAME on an "
     "issuer."},
    {"CA_ROTATION_FAILED", "This host cannot continue to replace the CA.",
     "A step failed, for example because the disk is full or the database is down.",
     "Run sotto ca status to see the failed step, and fix its cause. The daemon retries every few "
     "seconds."},
    {"CA_ROTATION_PENDING", "A CA rotation has not finished.",
     "The old CA stays trusted until every known host has a certificate of the new CA.",
     "sotto ca status shows the hosts. Start a host that is down, or run sotto ca rotate "
     "--yes-lock-out NAME on an issuer."},
    {"CA_ROTATION_REFUSED", "The CA rotation was not started.",
     "A planned rotation needs a valid root CA, and no member may run a release before 0.2.0. "
     "Another replacement may also be in progress.",
     "Check sotto ca status and the versions in sotto members -o wide. Upgrade or forget the "
     "members that run a release before 0.2.0."},
};

}  // namespace

std::span<const CodeInfo> CaPages() { return kCaPages; }

}  // namespace sotto::internal
