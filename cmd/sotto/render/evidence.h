// Asks sottod what became of the instances that a held list still has.
//
// Ownership: it borrows the client. Threads: one at a time; calls block.
// Errors: none. If sottod does not answer, the instance counts as failed, so the list keeps it.
#ifndef SOTTO_CMD_SOTTO_RENDER_EVIDENCE_H_
#define SOTTO_CMD_SOTTO_RENDER_EVIDENCE_H_

#include <optional>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/sotto/render/minimum.h"
#include "cmd/sotto/render/removal_watch.h"
#include "gossip/server/api/client/api_client.h"

namespace sotto::cli {

// A node that has started without contact to the cluster may not know all instances. It lists
// the other hosts as dead after about 10 s.
bool IsStartingAlone(const api::Status& node);

class EvidenceSource {
 public:
  explicit EvidenceSource(const api::ApiClient& client) : client_(client) {}

  // A restarted sottod may not have all members' instances yet.
  void OnConnected() { removals_ = RemovalWatch(); }
  // Call it every few seconds. It notices the restarts of members.
  void Review();
  // For one selection from these instances. It asks each question once, and only if it is needed.
  InstanceEvidence For(const std::vector<api::Instance>& instances);

 private:
  bool ReadMembers();
  bool MayExist(const api::Instance& instance);
  InstanceFate FateOf(const api::Instance& instance, bool is_listed);

  // Each is set once the current selection has asked for it.
  struct Answers {
    std::optional<absl::StatusOr<api::Response<api::Status>>> status;
    std::optional<absl::StatusOr<api::Response<api::EvictedMembers>>> evictions;
    std::optional<bool> has_members;
  };

  const api::ApiClient& client_;
  RemovalWatch removals_;
  RemovalWatch::Clock::time_point next_members_;
  Answers answers_;
};

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_RENDER_EVIDENCE_H_
