#include "gossip/protocol/lease/machine.h"

#include <algorithm>
#include <utility>

#include "gossip/base/check.h"

namespace sotto::lease {
namespace {

// Neither list was created with knowledge of the other, so both may have granted. That happens when
// two clusters with their own voters merge.
bool AreInConflict(const VoterList& a, const VoterList& b) {
  return a.exists() && b.exists() &&
         std::find_first_of(a.lineages.begin(), a.lineages.end(), b.lineages.begin(),
                            b.lineages.end()) == a.lineages.end();
}

std::vector<uint64_t> JoinLineages(const VoterList& a, const VoterList& b) {
  std::vector<uint64_t> all = a.lineages;
  all.insert(all.end(), b.lineages.begin(), b.lineages.end());
  std::sort(all.begin(), all.end());
  all.resize(std::min(all.size(), kLineagesMax));
  return all;
}

bool MayLimitedHostSend(const GroupRule& rule, const Message& message) {
  switch (message.kind) {
    case Kind::kQuery:
    case Kind::kAcquire:
    case Kind::kRenew:
    case Kind::kHandOver:
      return rule.Allows(Permission::kLock, message.name);
    case Kind::kStatus:
    case Kind::kGrants:
    case Kind::kRelease:  // of its own grants
    case Kind::kList:     // as a request for the receiver's list
    case Kind::kReply:    // when a first list or a reset asks all members
      return true;
    case Kind::kFreed:
    case Kind::kIdentify:
    case Kind::kPrepare:
    case Kind::kAccept:
    case Kind::kSetMinGeneration:
    case Kind::kInstall:
    case Kind::kHeldNames:
      break;
  }
  return false;
}

}  // namespace

Machine::Machine(std::string self, std::function<std::vector<Peer>()> peers, StoredState state,
                 uint64_t seed, Instant now)
    : ctx_{std::move(self), std::move(peers), Rng(seed), now},
      voter_(ctx_, std::move(state)),
      holder_(ctx_, clock_, voter_),
      changer_(ctx_, voter_, [this](const VoterList& list) { Adopt(list); }),
      monitor_(ctx_, voter_),
      fetcher_(ctx_, voter_) {}

Machine& Machine::At(Instant now) {
  SOTTO_CHECK(now >= ctx_.now);
  ctx_.now = now;
  return *this;
}

void Machine::OnMessage(const std::string& from, const Message& message) {
  if (is_evicted_) return;
  clock_.OnMessage(from, message);
  if (message.list) Learn(*message.list);
  switch (message.kind) {
    case Kind::kReply:
      holder_.OnReply(from, message);
      changer_.OnReply(from, message);
      fetcher_.OnReply(from, message);
      return monitor_.OnReply(from, message);
    case Kind::kList:
      if (message.list && message.list->rank < list().rank) voter_.SendList(from);
      return;
    case Kind::kFreed:
      return holder_.OnFreed(message.name);
    default:
      return voter_.OnRequest(from, message);
  }
}

// Voter lists are not signed, so a list in such a message is never adopted.
void Machine::OnLimitedMessage(const std::string& from, const Message& message,
                               const GroupRule& rule) {
  if (is_evicted_ || !MayLimitedHostSend(rule, message)) return;
  if (message.kind == Kind::kReply) return changer_.OnLimitedReply(from, message);
  if (message.kind != Kind::kList) return voter_.OnLimitedRequest(from, message);
  if (own_rule_ || !message.list) return;
  if (message.list->rank < list().rank || AreInConflict(*message.list, list()))
    voter_.SendList(from);
}

void Machine::Learn(const VoterList& list) {
  if (!AreInConflict(list, voter_.list())) {
    if (list.rank > voter_.list().rank) Adopt(list);
    return;
  }
  // No member would learn of the conflict from a limited host, so no reset could end it there.
  if (own_rule_ && list.Find(ctx_.self) == nullptr) return Adopt(list);
  // A list without voters outranks both, and stops them until a reset.
  Adopt({.rank = {std::max(list.rank, voter_.list().rank).generation + 1, 0},
         .floor = std::max(list.floor, voter_.list().floor),
         .lineages = JoinLineages(list, voter_.list())});
  for (const NamedVoter& voter : list.voters) voter_.SendList(voter.name);
  for (const NamedVoter& voter : voter_.previous_list().voters) voter_.SendList(voter.name);
}

void Machine::Adopt(const VoterList& list) {
  voter_.Adopt(list);
  holder_.OnNewList();
  changer_.OnNewList();
  monitor_.OnNewList();
  fetcher_.OnNewList();
}

Machine::Output Machine::Run() {
  Output output;
  if (!holder_.is_idle()) monitor_.NoteUse();
  for (bool has_input = true; has_input;) {
    voter_.OnTime();
    holder_.OnTime();
    changer_.SetRestorable(monitor_.RestorableVoters());
    changer_.OnTime();
    fetcher_.OnTime();
    monitor_.OnTime();
    has_input = false;
    if (is_evicted_) ctx_.sends.clear();
    for (Outgoing& send : std::exchange(ctx_.sends, {})) {
      if (own_rule_ && !MayLimitedHostSend(*own_rule_, send.message)) continue;
      if (send.message.kind == Kind::kQuery || send.message.kind == Kind::kStatus) {
        send.message.unix_ms = ctx_.unix_ms();
      }
      has_input |= send.to == ctx_.self;
      if (send.to != ctx_.self) {
        output.sends.push_back(std::move(send));
      } else if (own_rule_) {
        OnLimitedMessage(send.to, send.message, *own_rule_);
      } else {
        OnMessage(send.to, send.message);
      }
    }
  }
  if (const StoredState* state = voter_.TakeStore()) output.store = *state;
  output.results = std::exchange(ctx_.results, {});
  for (Result& result : output.results) result.is_evicted = is_evicted_;
  output.changes = std::exchange(ctx_.changes, {});
  output.wake = std::min({voter_.NextWake(), holder_.NextWake(), changer_.NextWake(),
                          monitor_.NextWake(), fetcher_.NextWake()});
  return output;
}

}  // namespace sotto::lease
