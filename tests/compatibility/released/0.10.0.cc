// Uses the public members that 0.10.0 added to those in 0.9.0.cc. It is compiled and linked, but
// does nothing when it runs. Never remove a name.
//
// Each part follows the first header that must declare its names. Designated initializers also fix
// the order of the members.
#include <sotto/node.h>

#include <type_traits>

using namespace sotto;

using Strings = std::vector<std::string>;
using std::optional;
using std::string;

template <typename T, typename... Values>
void Is(const Values&... /*values*/) {
  static_assert((std::is_same_v<T, Values> && ...));
}

static_assert(SOTTO_VERSION_NUMBER >= 1000);

void UseNode(const NodeView& view, const MemberInfo& member, const ServiceInstance& instance) {
  Is<bool>(view.is_minority_from_roster, instance.unchecked);
  Is<optional<Endpoint>>(member.reached_at);
  Is<WatchOptions>(WatchOptions{.answers_queries = true, .takes_earlier_events = false});
}

void UseSharedCheck() {
  const SharedCheck check{.kind = SharedCheck::Kind::kHttp,
                          .port = uint16_t(),
                          .path = string(),
                          .statuses = std::set<uint16_t>(),
                          .timeout_ms = uint32_t()};
  Is<SharedCheck::Kind>(check.kind, SharedCheck::Kind::kPrivate, SharedCheck::Kind::kConnect);
  Is<bool>(check == SharedCheck());
  Is<Service>(Service{.name = "", .port = 1, .tags = Strings(), .check = check});
}

#include <sotto/agent.h>

void UseAgent(const EvictOutcome& outcome) {
  Is<InviteParams>(InviteParams{.allow = string(), .host_group = optional<string>()});
  Is<Strings>(outcome.issuers_down);
  Is<int64_t>(outcome.uncovered_unix_ms);
}

#include <sotto/testing.h>

void UseSimCluster(sotto::testing::SimCluster& sim, uint32_t node) {
  sim.Leave(node, std::function<void(absl::Status)>());
}

int main() {}
