#include "gossip/server/services/state_streams.h"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/admin/json_parts.h"
#include "gossip/server/api/json_text.h"
#include "gossip/server/services/service_json.h"
#include "gossip/state/cluster_state_internals.h"
#include "gossip/state/service_index.h"

namespace sotto {
namespace {

class DocumentStream final : public HttpStream {
 public:
  DocumentStream(const Node& node, std::string self, api::StateStreamRequest request)
      : node_(node), self_(std::move(self)), request_(std::move(request)) {}

  std::string Take() override {
    ClusterStateRef now = node_.State();
    if (!now->ready()) return "";
    const ClusterStateRef before = std::exchange(sent_, std::move(now));
    if (before == nullptr) {
      const auto documents = ListDocuments(*sent_, {request_.prefix, request_.member}, self_);
      if (!documents.ok()) {
        sent_ = nullptr;
        return "";
      }
      return ServerEvent("snapshot",
                         Respond(api::kGetStateStream, {self_, UnixMillis()}, *documents));
    }
    std::string out;
    if (before == sent_) return out;
    for (const StateChange& change : StateChangesBetween(*before, *sent_, request_.prefix)) {
      if (!request_.member.empty() && change.member != request_.member) continue;
      out += ServerEvent("change", api::JsonLine(api::ToJson(ToApi(change))));
    }
    return out;
  }
  State state() const override { return State::kOpen; }

 private:
  const Node& node_;
  const std::string self_;
  const api::StateStreamRequest request_;
  ClusterStateRef sent_;
};

class InstanceStream final : public HttpStream {
 public:
  InstanceStream(const Node& node, std::string self, api::ServicesRequest request)
      : node_(node), self_(std::move(self)), request_(std::move(request)) {}

  std::string Take() override {
    const ClusterStateRef now = node_.State();
    if (!now->ready() || now == seen_) return "";
    const ClusterStateRef before = std::exchange(seen_, now);
    if (before != nullptr && !SelectsAnyOf(ClusterStateInternals::ChangedServices(*before, *now))) {
      return "";
    }
    auto instances = ListInstances(*now, request_);
    if (!instances.ok() || sent_ == *instances) return "";
    const std::vector<api::Instance> list = ToApi(*instances);
    sent_ = *std::move(instances);
    return ServerEvent("snapshot", Respond(api::kGetServicesStream, {self_, UnixMillis()}, list));
  }
  State state() const override { return State::kOpen; }

 private:
  bool SelectsAnyOf(const std::set<std::string>& services) const {
    if (names_.empty()) return !services.empty();
    return std::ranges::any_of(
        names_, [&](const std::string& name) { return services.contains(LowerCaseName(name)); });
  }

  const Node& node_;
  const std::string self_;
  const api::ServicesRequest request_;
  const std::set<std::string> names_ = ServicesNamedBy(request_);
  ClusterStateRef seen_;
  std::optional<std::vector<ServiceInstance>> sent_;
};

// Builds the first event, which can be large, on the thread that creates the stream. It ends
// the stream when the node loses access, so that the client reconnects and learns the reason.
class PreparedStream final : public HttpStream {
 public:
  PreparedStream(std::unique_ptr<HttpStream> stream, StateAccess access)
      : stream_(std::move(stream)), access_(std::move(access)), first_(stream_->Take()) {}

  std::string Take() override {
    std::string events = first_.empty() ? stream_->Take() : std::exchange(first_, {});
    is_over_ = is_over_ || !access_().ok();
    if (is_over_) events.clear();
    return events;
  }
  State state() const override { return is_over_ ? State::kOver : stream_->state(); }

 private:
  const std::unique_ptr<HttpStream> stream_;
  const StateAccess access_;
  std::string first_;
  bool is_over_ = false;
};

}  // namespace

absl::StatusOr<std::shared_ptr<HttpStream>> OpenStateStream(const api::Target& target,
                                                            const Node& node, std::string self,
                                                            const StateAccess& access) {
  SOTTO_RETURN_IF_ERROR(access());
  if (target.route == &api::kGetStateStream) {
    api::StateStreamRequest request;
    SOTTO_RETURN_IF_ERROR(api::ParseRequest(target, "", &request));
    SOTTO_RETURN_IF_ERROR(node.State()->CheckReady());
    return std::make_shared<PreparedStream>(
        std::make_unique<DocumentStream>(node, std::move(self), std::move(request)), access);
  }
  api::ServicesRequest request;
  SOTTO_RETURN_IF_ERROR(api::ParseRequest(target, "", &request));
  SOTTO_RETURN_IF_ERROR(ListInstances(*node.State(), request).status());
  return std::make_shared<PreparedStream>(
      std::make_unique<InstanceStream>(node, std::move(self), std::move(request)), access);
}

}  // namespace sotto
