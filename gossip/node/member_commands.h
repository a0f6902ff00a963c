// The application's commands that change the member list: leave, forget and set tags.
//
// Ownership: refers to the context and the publisher. Threads: the node's strand.
// Errors: see the methods of the same names in node.h.
#ifndef SOTTO_GOSSIP_NODE_MEMBER_COMMANDS_H_
#define SOTTO_GOSSIP_NODE_MEMBER_COMMANDS_H_

#include <chrono>
#include <functional>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "gossip/protocol/action.h"
#include "sotto/member.h"

namespace sotto {

class NodeContext;
class ViewPublisher;

// INVALID_ARGUMENT TAGS_INVALID.
absl::Status SortAndCheckTags(std::vector<Tag>* tags);

class MemberCommands {
 public:
  MemberCommands(NodeContext& context, ViewPublisher& views) : context_(context), views_(views) {}

  // Calls `done` once.
  void Leave(std::chrono::milliseconds timeout, std::function<void(absl::Status)> done);
  absl::Status Forget(std::string_view name);
  absl::Status SetTags(std::vector<Tag> tags);

  void Perform(const LeaveFinished& action);
  // Ends the pending Leave() calls with `status`.
  void FinishLeaves(const absl::Status& status);

 private:
  NodeContext& context_;
  ViewPublisher& views_;
  std::vector<std::function<void(absl::Status)>> leaves_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_MEMBER_COMMANDS_H_
