#include "gossip/agent/agent_env.h"

#include <algorithm>

#include "gossip/agent/certs/ephemeral_members.h"
#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "sotto/certificate.h"
#include "sotto/said.h"

namespace sotto {

std::string OwnNameIn(const NodeView& view) {
  const auto self = std::ranges::find_if(view.members, &MemberInfo::is_self);
  return self == view.members.end() ? "" : self->name;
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

int64_t AgentEnv::AdmittedMsOf(const std::string& member) const {
  const std::map<std::string, CertificateRef> certificates = MemberCertificates();
  const auto found = certificates.find(member);
  return found == certificates.end() ? 0 : AdmittedMs(*found->second);
}

AgentEnv::FrameCounts NodeEnv::CountFrames() const {
  const NodeStats stats = node_->Stats();
  return {stats.frames_sealed, stats.drops[static_cast<size_t>(DropReason::kUnknownKey)] +
                                   stats.drops[static_cast<size_t>(DropReason::kBadTag)]};
}

Instant NodeEnv::Now() const { return SteadyNow(); }

int64_t NodeEnv::UnixMs() const { return UnixMillis(); }

std::map<std::string, int64_t> NodeEnv::EphemeralDelays() const {
  return sotto::EphemeralDelays(*node_);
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
