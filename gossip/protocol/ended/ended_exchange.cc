#include "gossip/protocol/ended/ended_exchange.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "gossip/protocol/clock_drift.h"

namespace sotto {
namespace {

// A connected node learns of an end within this time after the other members.
constexpr Duration kEndSpreadsWithin = Duration::Seconds(5);

bool AnnouncesCapability(const StatementRef& alive, uint64_t capability) {
  return alive && (alive->alive->capabilities & capability) != 0;
}

}  // namespace

// ---- what this node sees ------------------------------------------------------------------------

void EndedExchange::OnMemberChanged(std::string_view name, const MemberEntry* /*member*/) {
  using Seen = EndedProgress::Seen;
  MemberEntry* member = host_.members().FindOther(name);
  if (member == nullptr) return;
  EndedProgress& progress = member->ended;
  if (!member->Runs(progress.boot_id)) {
    // Subscribers already get a gap when they first list a successor with a higher boot number.
    const bool has_successor = member->alive && member->alive->incarnation.boot_number() > 1;
    if (progress.seen == Seen::kRunning && !has_successor) Witness(progress.boot_id, true);
    progress = {};
  }
  if (!AnnouncesCapability(member->alive, kCapabilityBus)) return;
  progress.boot_id = member->alive->alive->boot_id;
  Seen seen = member->state == MemberState::kLeft ? Seen::kLeft : Seen::kDead;
  if (member->IsLiving()) seen = Seen::kRunning;
  const Instant suspected =
      std::exchange(progress.suspected, member->suspicion ? member->since : Instant::Never());
  if (std::exchange(progress.seen, seen) == seen || seen == Seen::kRunning) return;
  if (seen == Seen::kLeft) return Witness(progress.boot_id, false);
  const Instant silent_since =
      std::min(host_.now(), std::max({suspected, member->heard, member->answered}));
  Witness(progress.boot_id, true, std::min(host_.now() - silent_since, kEndedSilenceMax));
}

// A process that was presumed dead can return and end again, so this replaces such an entry.
void EndedExchange::Witness(const BootId& boot_id, bool is_presumed, Duration silent_for) {
  const EndedList::Entry* known = list_.Find(boot_id);
  if (known != nullptr && !known->is_presumed) return;
  const EndedProcess process{boot_id, Duration(), is_presumed, silent_for};
  list_.Put(host_.now(), process);
  host_.Output(DeliverEndedProcesses{{process}});
}

// ---- the exchange -------------------------------------------------------------------------------

std::optional<EndedProcesses> EndedExchange::TakeMessageFor(MemberEntry& member, size_t bytes) {
  EndedProgress& progress = member.ended;
  const bool has_entries = progress.confirmed < list_.last_number();
  if (!has_entries && progress.to_confirm == 0) return std::nullopt;
  if (!member.Runs(progress.boot_id) || bytes < WireSizeMax(EndedProcesses())) return std::nullopt;
  EndedProcesses message;
  if (has_entries) message = list_.After(host_.now(), progress.confirmed, bytes);
  message.confirmed = std::exchange(progress.to_confirm, 0);
  if (message.through == 0 && message.confirmed == 0) return std::nullopt;
  return message;
}

bool EndedExchange::OnMessage(const MemberEntry& from, const Message& message) {
  const auto* ended = std::get_if<EndedProcesses>(&message);
  if (ended == nullptr) return false;
  EndedProgress& progress = host_.members().Find(from.number)->ended;
  if (ended->confirmed <= list_.last_number()) {
    progress.confirmed = std::max(progress.confirmed, ended->confirmed);
  }
  progress.to_confirm = std::max(progress.to_confirm, ended->through);

  DeliverEndedProcesses news;
  if (MayLackDroppedEntries(*ended)) news.missed_age = LessClockDrift(*ended->dropped_age);
  // A limited host must not displace entries, hide a later one, or reach the whole cluster.
  const bool is_trusted = host_.rules().RuleOf(from.alive->group) == nullptr;
  for (EndedProcess process : ended->entries) {
    if (!Learn(process, is_trusted)) continue;
    process.age = LessClockDrift(process.age);
    news.processes.push_back(process);
  }
  if (ended->is_last && is_trusted) {
    if (const std::optional<Duration> age = NoteCaughtUp()) {
      news.missed_age = std::min(*age, news.missed_age.value_or(*age));
    }
  }
  if (news.missed_age || !news.processes.empty()) host_.Output(std::move(news));
  return true;
}

// Each hop makes an entry look younger by its delay. A copy therefore never changes the time of a
// known entry, or entries could stay young and circulate forever.
bool EndedExchange::Learn(const EndedProcess& process, bool is_trusted) {
  if (process.boot_id == host_.self().identity.boot_id) return false;
  const EndedList::Entry* known = list_.Find(process.boot_id);
  if (known != nullptr && !known->is_presumed) return false;
  if (known != nullptr && process.is_presumed) {
    // The sender may have seen the process run after an earlier, false verdict.
    return process.age < LessClockDrift(host_.now() - known->ended);
  }
  if (is_trusted) list_.Put(host_.now(), process);
  return true;
}

// Members that seldom meet, or have just met, drop entries that the other got from a third member.
// The sender's oldest entries ended after the dropped ones. If this node learned of one of them in
// time, it was connected while the others still offered the dropped entries.
bool EndedExchange::MayLackDroppedEntries(const EndedProcesses& message) const {
  const auto was_learned_in_time = [this](const EndedProcess& process) {
    const EndedList::Entry* known = list_.Find(process.boot_id);
    return known != nullptr &&
           host_.now() - known->learned + kEndSpreadsWithin >= LessClockDrift(process.age);
  };
  return message.dropped_age && std::ranges::none_of(message.oldest, was_learned_in_time);
}

// A burst of ends can displace an entry from all lists before it has reached this node. The list
// must therefore reach back to the last time that this node caught up. A suspect may have entries
// that no reachable member has, so catching up counts only while there is none.
std::optional<Duration> EndedExchange::NoteCaughtUp() {
  const std::optional<Instant> horizon = list_.horizon();
  const bool has_hole = horizon && *horizon > checked_until_;
  if (host_.members().suspects() == 0) checked_until_ = host_.now() - kEndSpreadsWithin;
  if (!has_hole) return std::nullopt;
  return LessClockDrift(host_.now() - *horizon);
}

}  // namespace sotto
