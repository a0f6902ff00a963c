#include "gossip/protocol/detector/broken_links.h"

#include <algorithm>

namespace sotto {
namespace {

constexpr size_t kBrokenLinksMax = 64;
constexpr size_t kLinksPerRetest = 4;
constexpr uint64_t kPingsToConfirmLink = 6;
// TCP is tried early enough for a slow ack to prevent the confirmation, and rarely after that.
constexpr uint64_t kPingsBeforeDial = 4;
constexpr uint64_t kPingsBetweenDials = 16;

}  // namespace

bool BrokenLinks::IsConfirmed(const Link& link) {
  return link.relay && link.unanswered >= kPingsToConfirmLink;
}

bool BrokenLinks::IsConfirmed(const MemberEntry& member) const {
  const auto found = links_.find(member.number);
  return found != links_.end() && IsConfirmed(found->second);
}

bool BrokenLinks::AreAllConfirmed() const {
  return std::ranges::all_of(links_, [](const auto& entry) { return IsConfirmed(entry.second); });
}

BrokenLinks::Link* BrokenLinks::FindOrAdd(uint32_t member) {
  const bool has_room = links_.size() < kBrokenLinksMax || links_.contains(member);
  const bool is_tracked = has_room && ctx_.options.quick_checks && members_.FindLiving(member);
  return is_tracked ? &links_[member] : nullptr;
}

MemberEntry* BrokenLinks::LivingRelay(std::optional<uint32_t> number) const {
  return number ? members_.FindLiving(*number) : nullptr;
}

void BrokenLinks::NoteRelayed(uint32_t member, const MemberEntry& relay) {
  if (Link* link = FindOrAdd(member)) link->relay = last_relay_ = relay.number;
}

void BrokenLinks::NoteProbeFailed(const MemberEntry& member) {
  Link* link = FindOrAdd(member.number);
  if (!link) return;
  // After the first failure, PickRelays includes the known relay, so that relay has failed too.
  if (link->failed_at) {
    link->relay.reset();
  } else {
    link->failed_at = member.alive->incarnation;
  }
}

void BrokenLinks::NoteUnanswered(const MemberEntry& member, Incarnation incarnation) {
  Link* link = FindOrAdd(member.number);
  if (link && !link->failed_at) link->failed_at = incarnation;
}

void BrokenLinks::OnStreamAck(MemberEntry& from) {
  // If probes hang up after a relayed ack, only Retest can find that the link carries just TCP.
  const auto link = links_.find(from.number);
  const bool is_tcp_only = link != links_.end() && link->second.unanswered >= kPingsBeforeDial;
  if (is_tcp_only || IsConfirmed(from)) from.probes_since_stream = 0;
  Clear(from);
}

void BrokenLinks::OnAck(MemberEntry& from, uint64_t nonce) {
  if (IsConfirmed(from)) from.probes_since_datagram = 0;
  const bool has_healed = links_.contains(from.number) && AreAllConfirmed();
  Clear(from);
  // Links often heal together.
  if (has_healed) Retest();
  for (auto& [number, link] : links_) {
    if (link.search_nonce == nonce) link.relay = last_relay_ = from.number;
  }
}

void BrokenLinks::Retest() {
  bool may_search = true;
  const size_t tests = std::min(links_.size(), AreAllConfirmed() ? 1 : kLinksPerRetest);
  for (size_t i = 0; i < tests; ++i) {
    const auto next = links_.upper_bound(last_tested_);
    auto& [number, link] = next == links_.end() ? *links_.begin() : *next;
    last_tested_ = number;
    MemberEntry& member = *members_.Find(number);
    if (member.suspicion) continue;
    const uint64_t nonce = ctx_.nonce_rng.Next();
    gossip_.Send(member, {{Ping{nonce}}, {}});
    if (++link.unanswered % kPingsBetweenDials == kPingsBeforeDial) streams_.Dial(member, nonce);
    if (IsConfirmed(link)) {
      // `_sotto/reach` would otherwise report the link as working for three more probes.
      member.first_probe = MemberEntry::FirstProbe::kEnded;
      member.probes_since_datagram = member.probes_since_stream = UINT8_MAX;
    }
    if (!may_search || link.unanswered == 1 || LivingRelay(link.relay)) continue;
    may_search = false;
    link.search_nonce = nonce;
    const auto count = static_cast<size_t>(ctx_.options.indirect_probes);
    for (MemberEntry* relay : PickRelays(member, count)) {
      gossip_.SendMessages(*relay, {IndirectPing{nonce, member.name}});
    }
  }
}

// A relay can forge acks for a dead member. It is therefore preferred only after the member has
// signed a newer Alive since a failed probe, which proves that the link was at fault.
std::vector<MemberEntry*> BrokenLinks::PickRelays(const MemberEntry& target, size_t count) {
  std::vector<MemberEntry*> relays = members_.PickLiving(count, &target);
  const auto found = links_.find(target.number);
  if (found == links_.end()) return relays;
  const Link& link = found->second;
  if (!link.failed_at || target.alive->incarnation <= *link.failed_at) return relays;
  MemberEntry* known = LivingRelay(link.relay ? link.relay : last_relay_);
  if (known && known != &target && std::ranges::count(relays, known) == 0) {
    if (!relays.empty()) relays.pop_back();
    relays.push_back(known);
  }
  return relays;
}

std::vector<std::string> BrokenLinks::Confirmed() const {
  std::vector<std::string> names;
  for (const auto& [number, link] : links_) {
    if (IsConfirmed(link)) names.push_back(members_.Find(number)->name);
  }
  std::ranges::sort(names);
  return names;
}

}  // namespace sotto
