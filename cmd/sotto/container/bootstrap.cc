// sotto bootstrap: makes the first of the waiting issuers create the cluster.
#include "store/enroll/bootstrap.h"

#include <boost/json/object.hpp>
#include <chrono>
#include <memory>
#include <thread>

#include "cmd/sotto/container/cluster_access.h"
#include "cmd/sotto/container/commands.h"
#include "cmd/sotto/container/retry_log.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"

namespace sotto::cli {
namespace {

// Returns when an issuer serves a cluster. The result says whether this call ordered it.
absl::StatusOr<bool> BootstrapCluster(Context& context, const AccessFlags& flags) {
  SOTTO_ASSIGN_OR_RETURN(const ClusterAccess access, ReadAccess(flags));
  if (!access.is_issuer()) {
    return UsageError("`sotto bootstrap` needs the issuer secret",
                      "Set --issuer-secret-file or SOTTO_ISSUER_SECRET.");
  }
  RetryLog retries(context);
  bool has_ordered = false;
  while (true) {
    const absl::StatusOr<BootstrapResult> result =
        TryBootstrap(access.tokens.front(), access.issuers);
    if (result.ok() && *result == BootstrapResult::kClusterExists) return has_ordered;
    has_ordered = has_ordered || result.ok();
    const absl::Status unfinished =
        has_ordered ? CodedError(absl::StatusCode::kUnavailable, "CLUSTER_NOT_CREATED",
                                 access.issuers.front() +
                                     " was told to create the cluster, and is not serving it yet")
                    : result.status();
    SOTTO_ASSIGN_OR_RETURN(const std::chrono::milliseconds pause, retries.Failed(unfinished));
    std::this_thread::sleep_for(pause);
  }
}

}  // namespace

void AddBootstrap(Verb& root) {
  Context& context = root.context();
  const auto flags = std::make_shared<AccessFlags>();
  Verb verb = root.Sub("bootstrap", "Create a cluster from issuers that wait in `sotto run`");
  verb.Details(
      "The first issuer creates the cluster after every issuer has confirmed that it has no "
      "state. If an issuer already has a cluster, nothing changes. The command waits for issuers "
      "that do not answer, until --timeout if that is given.");
  AddAccessOptions(verb, flags.get(), "One DNS name or address for each issuer");
  verb.Example("sotto bootstrap --issuers a,b,c --issuer-secret-file s",
               "Create the cluster of the issuers a, b and c")
      .Run([&context, flags] {
        const absl::StatusOr<bool> is_new = BootstrapCluster(context, *flags);
        if (!is_new.ok()) return context.Fail(is_new.status());
        return PrintDone(context, LocalEnvelope("sotto.bootstrap/1", {{"changed", *is_new}}),
                         *is_new ? "Created a new cluster."
                                 : "The cluster already exists. Nothing was changed.");
      });
}

}  // namespace sotto::cli
