// Pages about issuers and certificate renewal. Sorted by code.
#include "cmd/codes/code_pages_internal.h"

namespace sotto::internal {
namespace {

constexpr CodeInfo kPages[] = {
    {"CA_KEY_REJECTED", "The transfer of the CA key to a new issuer failed a check.",
     "The receiver restarted or renewed its certificate during the transfer, another host uses "
     "its name, or it does not trust this CA. The daemons try again.",
     "Run sotto certs on both hosts and compare the certificates"},
};

}  // namespace

std::span<const CodeInfo> IssuerPages() { return kPages; }

}  // namespace sotto::internal
