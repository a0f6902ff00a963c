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

}  // namespace

Machine::Machine(std::string self, std::function<std::vector<Peer>()> peers, StoredState state,
                 uint64_t seed, Instant now)
    : ctx_{std::move(self), std::move(peers), Rng(seed), now},
      voter_(ctx_, std::move(state)),
      holder_(ctx_, voter_),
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

void Machine::Learn(const VoterList& list) {
  if (!AreInConflict(list, voter_.list())) {
    if (list.rank > voter_.list().rank) Adopt(list);
    return;
  }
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
      if (send.to == ctx_.self) {
        OnMessage(send.to, send.message);
        has_input = true;
      } else {
        output.sends.push_back(std::move(send));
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
