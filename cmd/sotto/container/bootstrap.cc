// sotto bootstrap: makes one of the waiting issuers create the cluster.
#include "gossip/agent/enroll/bootstrap.h"

#include <boost/json/object.hpp>
#include <chrono>
#include <cstdint>
#include <limits>
#include <memory>
#include <thread>

#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/container/cluster_access.h"
#include "cmd/sotto/container/retry_log.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/verb.h"
#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"

namespace sotto::cli {
namespace {

struct BootstrapFlags {
  AccessFlags access;
  int64_t not_after_unix_s = std::numeric_limits<int64_t>::max();
};

absl::StatusOr<int> BootstrapCluster(Context& context, const BootstrapFlags& flags) {
  const auto done = [&context](bool is_changed, const char* sentence) {
    return PrintDone(context, LocalEnvelope("sotto.bootstrap/1", {{"changed", is_changed}}),
                     sentence);
  };
  SOTTO_ASSIGN_OR_RETURN(const ClusterAccess access, ReadAccess(flags.access));
  if (!access.is_issuer()) {
    return UsageError("`sotto bootstrap` needs the issuer secret",
                      "Set --issuer-secret-file or SOTTO_ISSUER_SECRET.");
  }
  RetryLog retries(context);
  bool has_requested = false;
  while (has_requested || UnixSeconds() <= flags.not_after_unix_s) {
    const absl::StatusOr<BootstrapResult> result =
        TryBootstrap(access.tokens.front(), access.issuers);
    if (result.ok() && *result == BootstrapResult::kClusterExists) {
      return has_requested ? done(true, "Created a new cluster.")
                           : done(false, "The cluster already exists. Nothing was changed.");
    }
    has_requested = has_requested || result.ok();
    const absl::Status unfinished =
        has_requested
            ? CodedError(absl::StatusCode::kUnavailable, codes::kClusterNotCreated,
                         "an issuer was told to create the cluster, and is not serving it yet")
            : result.status();
    SOTTO_ASSIGN_OR_RETURN(const std::chrono::milliseconds pause, retries.Failed(unfinished));
    std::this_thread::sleep_for(pause);
  }
  return done(false, "The time in --not-after has passed. No cluster was created.");
}

}  // namespace

void AddBootstrap(Verb& root) {
  const auto flags = std::make_shared<BootstrapFlags>();
  Verb verb = root.Sub("bootstrap", "Create a cluster from issuers that wait in `sotto run`");
  verb.Details(
      "The issuer with the smallest name creates the cluster after every issuer has confirmed that "
      "it has no state. If an issuer already has a cluster, nothing changes. The command waits for "
      "issuers that do not answer, until --timeout if that is given.");
  AddAccessOptions(verb, &flags->access, "The same list of issuers that `sotto run` was given");
  verb.Number("--not-after", &flags->not_after_unix_s, 0, std::numeric_limits<int64_t>::max(),
              "SECONDS", "Do nothing after this Unix time, so that a replayed job is harmless");
  verb.Example("sotto bootstrap --issuers a,b,c --issuer-secret-file s",
               "Create the cluster of the issuers a, b and c")
      .RunWith(BootstrapCluster, flags);
}

}  // namespace sotto::cli
