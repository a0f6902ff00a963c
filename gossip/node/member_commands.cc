#include "gossip/node/member_commands.h"

#include <algorithm>
#include <boost/asio/steady_timer.hpp>
#include <memory>
#include <utility>

#include "gossip/base/status_macros.h"
#include "gossip/node/member_errors.h"
#include "gossip/node/node_context.h"
#include "gossip/node/view_publisher.h"
#include "sotto/coded_error.h"

namespace sotto {

void MemberCommands::Leave(std::chrono::milliseconds timeout,
                           std::function<void(absl::Status)> done) {
  if (context_.protocol().standing().left) return done(absl::OkStatus());
  const auto timer = std::make_shared<boost::asio::steady_timer>(context_.executor(), timeout);
  const auto once = std::make_shared<std::function<void(absl::Status)>>(std::move(done));
  const auto finish = [once, timer](absl::Status status) {
    timer->cancel();
    if (auto callback = std::exchange(*once, nullptr)) callback(std::move(status));
  };
  leaves_.push_back(finish);
  timer->async_wait([finish](const boost::system::error_code& ec) {
    if (ec) return;
    finish(CodedError(absl::StatusCode::kDeadlineExceeded, codes::kLeaveTimeout,
                      "the node announced that it is leaving, but timed out while repeating the "
                      "announcement, so some members may have missed it"));
  });
  context_.protocol().Leave(SteadyNow());
  context_.RunActions();
}

absl::Status MemberCommands::Forget(std::string_view name) {
  if (name == context_.name()) {
    return CodedError(absl::StatusCode::kFailedPrecondition, codes::kForgetSelf,
                      "a node cannot forget itself (remove itself from its own member list); make "
                      "it leave the cluster instead");
  }
  if (!context_.protocol().Forget(SteadyNow(), name)) {
    return MemberUnknownError(name);
  }
  context_.RunActions();
  return absl::OkStatus();
}

absl::Status SortAndCheckTags(std::vector<Tag>* tags) {
  std::sort(tags->begin(), tags->end());
  if (AreValidTags(*tags)) return absl::OkStatus();
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kTagsInvalid,
                    "tags must have distinct keys made of [A-Za-z0-9._-], printable values, and at "
                    "most 512 bytes in total");
}

absl::Status MemberCommands::SetTags(std::vector<Tag> tags) {
  SOTTO_RETURN_IF_ERROR(SortAndCheckTags(&tags));
  context_.protocol().SetTags(SteadyNow(), std::move(tags));
  context_.RunActions();
  views_.Publish();
  return absl::OkStatus();
}

void MemberCommands::Perform(const LeaveFinished&) {
  views_.Publish();  // the caller of Leave() may read the view next
  FinishLeaves(absl::OkStatus());
}

void MemberCommands::FinishLeaves(const absl::Status& status) {
  for (const auto& done : std::exchange(leaves_, {})) done(status);
}

}  // namespace sotto
