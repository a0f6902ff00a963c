#include "gossip/protocol/extension.h"

#include "gossip/protocol/detector/prober.h"
#include "gossip/protocol/dissemination/disseminator.h"
#include "gossip/protocol/sync/anti_entropy.h"

namespace sotto {

void ExtensionHost::Arm(uint32_t timer, Instant at) {
  const uint64_t id = uint64_t{index_} << 32 | timer;
  if (at == Instant::Never()) return ctx_.Cancel(TimerKind::kExtension, id);
  ctx_.Arm(TimerKind::kExtension, at, id);
}

void ExtensionHost::Broadcast(const StatementRef& statement, Instant expires) {
  gossip_.Broadcast(BroadcastClass::kEvent, statement, expires);
}

void ExtensionHost::Send(MemberEntry& to, const StatementRef& statement) {
  gossip_.SendStatement(to, statement);
}

void ExtensionHost::Send(MemberEntry& to, Message message) {
  gossip_.Send(to, {{std::move(message)}, {}});
}

void ExtensionHost::Send(MemberEntry& to, Packet packet) { gossip_.Send(to, std::move(packet)); }

void ExtensionHost::SendToSome(size_t count, const MemberEntry* except,
                               const StatementRef& statement) {
  for (MemberEntry* member : members_.PickLiving(count, except)) Send(*member, statement);
}

void ExtensionHost::RequestDigest(MemberEntry& member) { prober_.StartProbe(member); }

bool ExtensionHost::ReliesOnStreams() const { return prober_.ReliesOnStreams(); }

const MemberEntry& ExtensionHost::PickSyncPeer() {
  return *members_.living()[ctx_.sync_rng.Below(members_.living().size())];
}

void ExtensionHost::RequestSync(SyncReason reason, const MemberEntry& member) {
  sync_.syncs().BeginWith(reason, member);
}

bool ExtensionHost::IsCaughtUp() const { return sync_.join().is_caught_up(); }

bool ExtensionHost::IsContact(std::string_view peer) const { return sync_.syncs().IsContact(peer); }

// If no contact has ever answered, no join is under way that could mark the node as caught up.
void ExtensionHost::NoteStateFromMember() {
  if (ctx_.self.announced && !sync_.join().has_contact_answered()) sync_.join().MarkCaughtUp();
}

}  // namespace sotto
