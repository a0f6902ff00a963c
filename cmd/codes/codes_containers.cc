// Pages about `sotto run` and `sotto bootstrap`. Sorted by code.
#include "cmd/codes/code_pages_internal.h"

namespace sotto::internal {
namespace {

constexpr CodeInfo kContainerPages[] = {
    {"BOOTSTRAP_OBSOLETE", "Another issuer created the cluster while this one was down.",
     "This node was interrupted while it created a cluster. Finishing would create a second one.",
     "Delete this node's directory or volume, and start it again. It then joins the cluster."},
    {"BOOTSTRAP_UNCONFIRMED", "No cluster was created, because an issuer has not answered.",
     "A cluster is created only when every issuer confirms that it has no state. An issuer that "
     "is down may have the state of an existing cluster.",
     "Start `sotto run` on every issuer, with the same issuer secret, --cluster and --issuers. "
     "List each issuer once, and give each a unique address. In Kubernetes, delete the waiting "
     "issuer pods after you change their number. If an issuer has state but no CA key, see "
     "`sotto explain ISSUER_PENDING`."},
    {"CLUSTER_NOT_CREATED", "The issuer has no state and is waiting for a cluster.",
     "The cluster is new, or this issuer lost its volume and the other issuers are down.",
     "If an issuer still has its volume, start it. Otherwise run `sotto bootstrap` to create a "
     "new cluster."},
    {"JOIN_SECRET_INVALID", "The join secret cannot be used.",
     "A join secret has at least 32 random characters. The issuer secret and the member secret "
     "must differ.",
     "Generate each secret with `openssl rand -hex 32`."},
};

}  // namespace

std::span<const CodeInfo> ContainerPages() { return kContainerPages; }

}  // namespace sotto::internal
