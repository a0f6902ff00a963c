#include "gossip/agent/agent_env.h"

#include <algorithm>
#include <ranges>

#include "gossip/agent/certs/ephemeral_members.h"
#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "gossip/node/view_changes.h"
#include "sotto/certificate.h"
#include "sotto/said.h"

namespace sotto {

std::string OwnNameIn(const NodeView& view) {
  const MemberInfo* self = SelfIn(view);
  return self == nullptr ? "" : self->name;
}

bool IsAlone(const NodeView& view) {
  return std::ranges::none_of(view.members, [](const MemberInfo& member) {
    return !member.is_self && IsLiving(member.state);
  });
}

std::vector<std::string> NamesOfLive(const NodeView& view,
                                     const std::function<bool(const MemberInfo&)>& matches) {
  std::vector<std::string> names;
  for (const MemberInfo& member : view.members) {
    if (IsLiving(member.state) && matches(member)) names.push_back(member.name);
  }
  return names;
}

QueryParams AgentQuery(std::string_view topic, std::string_view body) {
  QueryParams ask;
  ask.name = std::string(kAgentQueryName);
  ask.payload = std::string(topic) + "\n" + std::string(body);
  return ask;
}

absl::StatusOr<AgentEnv::Answers> AgentEnv::AskAgents(std::string_view topic, std::string_view body,
                                                      std::vector<std::string> names,
                                                      std::chrono::milliseconds timeout) {
  QueryParams ask = AgentQuery(topic, body);
  ask.filter.names = std::move(names);
  ask.timeout = timeout;
  return Ask(std::move(ask));
}

CertificateRef AgentEnv::CertificateOf(const std::string& member) const {
  return MemberCertificates()[member];
}

int64_t AgentEnv::AdmittedMsOf(const std::string& member) const {
  const CertificateRef certificate = CertificateOf(member);
  return certificate == nullptr ? 0 : AdmittedMs(*certificate);
}

std::map<std::string, int64_t> AgentEnv::EphemeralDelays() const {
  return EphemeralDelaysOf(std::ranges::to<std::vector>(std::views::keys(MemberCertificates())));
}

AgentEnv::FrameCounts NodeEnv::CountFrames() const {
  const NodeStats stats = node_->Stats();
  return {stats.frames_sealed, stats.drops[static_cast<size_t>(DropReason::kUnknownKey)] +
                                   stats.drops[static_cast<size_t>(DropReason::kBadTag)]};
}

Instant NodeEnv::Now() const { return SteadyNow(); }

int64_t NodeEnv::UnixMs() const { return UnixMillis(); }

std::map<std::string, int64_t> NodeEnv::EphemeralDelaysOf(
    const std::vector<std::string>& names) const {
  return sotto::EphemeralDelays(*node_, names);
}

bool NodeEnv::Sleep(std::chrono::milliseconds pause) {
  return SleepUnlessStopped(stop_.get_token())(pause);
}

absl::StatusOr<AgentEnv::Answers> NodeEnv::Ask(QueryParams params) {
  Answers answers;
  SOTTO_RETURN_IF_ERROR(AskAndWait(
      *node_, std::move(params),
      [&](const QueryReply& reply) { answers[reply.from] = reply.payload; }, stop_.get_token()));
  return answers;
}

}  // namespace sotto
