#include "gossip/server/topics/watched_publishers.h"

#include <cstdint>
#include <utility>

#include "absl/strings/str_cat.h"
#include "crypto/secure_random.h"
#include "gossip/agent/findings/daemon.h"
#include "gossip/base/clock.h"
#include "gossip/base/error_details.h"
#include "gossip/base/group_refusal.h"
#include "gossip/base/status_macros.h"
#include "gossip/bus/client_topics.h"
#include "gossip/protocol/nearly_full.h"
#include "gossip/server/admin/json_parts.h"
#include "gossip/server/api/topics/frames.h"
#include "gossip/server/topics/topic_routes.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

// Each API_BUSY of these routes lasts until another client ends.
HttpResponse PublisherProblem(const absl::Status& status) {
  HttpResponse problem = Problem(status);
  if (ErrorCode(status) == codes::kApiBusy) {
    problem.headers.emplace_back(api::kLimitHeader, "publishers");
    problem.close = true;
  }
  return problem;
}

absl::Status TooLateToFinish() {
  return AdvisedError(absl::StatusCode::kFailedPrecondition, codes::kNodeNotReady,
                      "the node has already begun to stop, so subscribers get a gap. Stop the node "
                      "only after this call has returned");
}

}  // namespace

bool IsPublisherRoute(const api::Route* route) {
  return route == &api::kPostPublisher || route == &api::kPostPublisherClose ||
         route == &api::kPostFinish;
}

// The server destroys it when the connection ends.
class WatchedPublishers::Stream final : public HttpStream {
 public:
  Stream(std::shared_ptr<WatchedPublishers> owner, std::atomic<size_t>* size, std::string id,
         std::string first_event)
      : owner_(std::move(owner)), size_(size), id_(std::move(id)), unsent_(std::move(first_event)) {
    ++*size_;
  }
  ~Stream() override {
    owner_->End(id_, /*is_clean=*/false);
    --*size_;
  }

  std::string Take() override { return std::exchange(unsent_, {}); }
  State state() const override { return owner_->open_.contains(id_) ? State::kOpen : State::kOver; }
  // A client need not read the comments.
  bool has_write_deadline() const override { return false; }

 private:
  const std::shared_ptr<WatchedPublishers> owner_;
  std::atomic<size_t>* const size_;
  const std::string id_;
  std::string unsent_;
};

void WatchedPublishers::Serve(AdminBackend& backend, const ApiRequest& request,
                              const std::shared_ptr<HttpCall>& call) {
  const StateAdmin& state = *backend.state();
  topics_ = &ClientTopicsOf(*state.node);
  absl::Status status;
  if (request.target.route == &api::kPostPublisher) {
    status = Open(state, request, call);
  } else if (request.target.route == &api::kPostPublisherClose) {
    status = Close(state, request, *call);
  } else {
    status = Finish(backend, request, *call);
    backend.Audit(api::kPostFinish.path, request.peer_uid, request.peer_pid, status);
  }
  if (!status.ok()) call->Answer(PublisherProblem(status));
}

absl::Status WatchedPublishers::Open(const StateAdmin& state, const ApiRequest& request,
                                     const std::shared_ptr<HttpCall>& call) {
  api::OpenPublisherRequest parameters;
  SOTTO_RETURN_IF_ERROR(api::ParseRequest(request.target, request.body, &parameters));
  if (!parameters.topic.empty()) {
    SOTTO_RETURN_IF_ERROR(ValidateTopic(parameters.topic));
    const std::shared_ptr<const NodeView> view = state.node->View();
    SOTTO_RETURN_IF_ERROR(
        CheckGroupRule(view->rules, view->group, Permission::kTopic, parameters.topic));
  }
  std::atomic<size_t>& size = request.is_application ? app_size_ : admin_size_;
  if (size >= limit_) {
    return CodedError(absl::StatusCode::kUnavailable, codes::kApiBusy,
                      absl::StrCat("this socket already watches ", limit_,
                                   " publishers, which is its limit", LimitHint()));
  }
  // A client must not close another's publisher, not even with an id from before a restart.
  SOTTO_ASSIGN_OR_RETURN(const uint64_t number, RandomSeed64());
  const std::string id = absl::StrCat(absl::Hex(number, absl::kZeroPad16));
  open_[id] = {std::move(parameters.topic), request.peer_pid, call};
  topics_->BlockFinish(true);
  call->ReserveWait(SIZE_MAX);
  const std::string response = Respond(api::kPostPublisher, {state.self, UnixMillis()}, {id});
  call->Stream(
      std::make_shared<Stream>(shared_from_this(), &size, id, ServerEvent("open", response)));
  return absl::OkStatus();
}

absl::Status WatchedPublishers::Close(const StateAdmin& state, const ApiRequest& request,
                                      HttpCall& call) {
  api::PublisherId publisher;
  SOTTO_RETURN_IF_ERROR(api::ParseRequest(request.target, request.body, &publisher));
  const auto found = open_.find(publisher.id);
  if (found == open_.end()) {
    return AdvisedError(absl::StatusCode::kNotFound, codes::kApiBadRequest,
                        "no open publisher has this id: it was closed, its connection has ended, "
                        "or the node has restarted. Open another one if you publish again");
  }
  const std::shared_ptr<HttpCall> held = found->second.call.lock();
  End(publisher.id, /*is_clean=*/true);
  if (held != nullptr) held->Pump();
  call.Answer({.body = Respond(api::kPostPublisherClose, {state.self, UnixMillis()}, publisher)});
  return absl::OkStatus();
}

absl::Status WatchedPublishers::Finish(AdminBackend& backend, const ApiRequest& request,
                                       HttpCall& call) {
  api::EmptyRequest empty;
  SOTTO_RETURN_IF_ERROR(api::ParseRequest(request.target, request.body, &empty));
  if (backend.Look().is_embedded) {
    return AdvisedError(absl::StatusCode::kPermissionDenied, codes::kNotPermitted,
                        "this node runs inside a program, and a client cannot know what that "
                        "program has yet to publish. Call Topics::Finish() in the program");
  }
  if (is_stopping_) return TooLateToFinish();
  EndDisconnected();
  if (!open_.empty()) {
    const int64_t pid = open_.begin()->second.pid;  // 0 in another pid namespace
    return AdvisedError(
        absl::StatusCode::kUnavailable, codes::kApiBusy,
        absl::StrCat("a publisher is still open", pid > 0 ? absl::StrCat(" in process ", pid) : "",
                     ", so more messages may follow. Close all publishers, and call again"));
  }
  topics_->Finish();
  if (!topics_->IsFinished()) return TooLateToFinish();
  call.Answer({.body = Respond(api::kPostFinish, {backend.state()->self, UnixMillis()}, {})});
  return absl::OkStatus();
}

void WatchedPublishers::End(const std::string& id, bool is_clean) {
  const auto ended = open_.extract(id);
  if (ended.empty() || topics_ == nullptr) return;
  if (!is_clean) topics_->ReportLoss(ended.mapped().topic);
  if (open_.empty()) topics_->BlockFinish(false);
}

// A supervisor calls Finish as soon as its last worker has died.
void WatchedPublishers::EndDisconnected() {
  std::vector<std::string> gone;
  for (const auto& [id, publisher] : open_) {
    const std::shared_ptr<HttpCall> call = publisher.call.lock();
    if (call == nullptr || HasClientGone(*call)) gone.push_back(id);
  }
  for (const std::string& id : gone) End(id, /*is_clean=*/false);
}

const char* WatchedPublishers::LimitHint() const {
  return limit_ < kPublishersMax ? "; for more, raise the node's limit of open files" : "";
}

void WatchedPublishers::AddNotes(std::vector<HealthNote>* notes) const {
  for (const bool of_applications : {false, true}) {
    const size_t open = size(of_applications);
    if (!IsNearlyFull(open, limit_)) continue;
    notes->push_back(findings::kPublishersExhausted.Note(of_applications ? "application" : "admin",
                                                         open, limit_, LimitHint()));
  }
}

}  // namespace sotto
