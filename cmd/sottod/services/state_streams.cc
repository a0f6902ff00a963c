#include "cmd/sottod/services/state_streams.h"

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cmd/api/json_text.h"
#include "cmd/sottod/admin/json_parts.h"
#include "cmd/sottod/services/service_json.h"
#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"

namespace sotto {
namespace {

std::string ServerEvent(const char* name, const std::string& json) {
  return absl::StrCat("event: ", name, "\ndata: ", json, "\n\n");
}

class DocumentStream final : public HttpStream {
 public:
  DocumentStream(const Node& node, std::string self, api::StateRequest request)
      : node_(node), self_(std::move(self)), request_(std::move(request)) {}

  std::string Take() override {
    const ClusterStateRef before = std::exchange(sent_, node_.State());
    if (before == nullptr) {
      const auto documents = ListDocuments(*sent_, request_, self_);
      if (!documents.ok()) return "";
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
  const api::StateRequest request_;
  ClusterStateRef sent_;
};

class InstanceStream final : public HttpStream {
 public:
  InstanceStream(const Node& node, std::string self, api::ServicesRequest request)
      : node_(node), self_(std::move(self)), request_(std::move(request)) {}

  std::string Take() override {
    const ClusterStateRef now = node_.State();
    if (std::exchange(revision_, now->services_revision()) == now->services_revision()) return "";
    auto instances = ListInstances(*now, request_);
    if (!instances.ok() || sent_ == *instances) return "";
    const std::vector<api::Instance> list = ToApi(*instances);
    sent_ = *std::move(instances);
    return ServerEvent("snapshot", Respond(api::kGetServicesStream, {self_, UnixMillis()}, list));
  }
  State state() const override { return State::kOpen; }

 private:
  const Node& node_;
  const std::string self_;
  const api::ServicesRequest request_;
  std::optional<uint64_t> revision_;
  std::optional<std::vector<ServiceInstance>> sent_;
};

}  // namespace

absl::StatusOr<std::shared_ptr<HttpStream>> OpenStateStream(const api::Target& target,
                                                            const Node& node, std::string self) {
  if (target.route == &api::kGetStateStream) {
    api::StateRequest request;
    SOTTO_RETURN_IF_ERROR(api::ParseRequest(target, "", &request));
    SOTTO_RETURN_IF_ERROR(node.State()->CheckReady());
    return std::make_shared<DocumentStream>(node, std::move(self), std::move(request));
  }
  api::ServicesRequest request;
  SOTTO_RETURN_IF_ERROR(api::ParseRequest(target, "", &request));
  SOTTO_RETURN_IF_ERROR(ListInstances(*node.State(), request).status());
  return std::make_shared<InstanceStream>(node, std::move(self), std::move(request));
}

}  // namespace sotto
