#include "tools/bench/crowd/churn.h"

#include <string>

#include "gossip/base/status_macros.h"

namespace sotto::crowd {
namespace {

// Assumptions about the members' own failure detection, which is not simulated.
constexpr Duration kSuspectedAfter = Duration::Seconds(2);
constexpr Duration kDeadAfter = Duration::Seconds(5);
constexpr int kAccusers = 3;

}  // namespace

absl::Status Churn::Apply(std::string_view change, std::string_view name) {
  if (change == "join") {
    SOTTO_ASSIGN_OR_RETURN(Member* const added, members_.Add());
    datagrams_.Announce(*added);
    return absl::OkStatus();
  }
  Member* member = members_.Find(name);
  if (member == nullptr) return absl::InvalidArgumentError("unknown member " + std::string(name));
  StatementContext& signer = member->signer;
  if (change == "crash") {
    Crash(*member);
  } else if (change == "leave") {
    member->state = MemberState::kLeft;
    members_.Unlist(*member);
    const Incarnation next =
        Incarnation::Of(member->boot, member->alive->incarnation.counter() + 1);
    datagrams_.Gossip({{}, {Sign(*member, {StatementKind::kLeave, signer.name, next})}});
  } else if (change == "restart") {
    SOTTO_ASSIGN_OR_RETURN(signer.identity, ProcessIdentity::Create(signer.cluster, signer.name));
    member->codec = nullptr;
    member->state = MemberState::kAlive;
    ++member->boot;
    datagrams_.Announce(*member);
  } else if (change == "move") {
    ++member->service_port;
    datagrams_.Publish(*member);
  } else {
    return absl::InvalidArgumentError("unknown command " + std::string(change));
  }
  return absl::OkStatus();
}

void Churn::Crash(Member& member) {
  member.state = MemberState::kDead;
  const StatementRef alive = member.alive;
  sockets_.After(kSuspectedAfter, [this, alive] { Accuse(*alive, StatementKind::kSuspect); });
  sockets_.After(kDeadAfter, [this, &member, alive] {
    if (member.alive != alive) return;  // it has restarted
    members_.Unlist(member);
    Accuse(*alive, StatementKind::kDead);
  });
}

void Churn::Accuse(const Statement& alive, StatementKind kind) {
  StatementDraft draft{kind, alive.subject, alive.incarnation};
  draft.evidence = Evidence{true, 3, 3, Evidence::Stream::kFailed, 0, kSuspectedAfter};
  Packet packet;
  for (int i = 0; i < kAccusers; ++i) {
    const Member& accuser = members_.Random();
    if (accuser.signer.name != alive.subject) packet.statements.push_back(Sign(accuser, draft));
  }
  datagrams_.Gossip(packet);
}

}  // namespace sotto::crowd
