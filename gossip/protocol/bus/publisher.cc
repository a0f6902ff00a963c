#include "gossip/protocol/bus/publisher.h"

#include <algorithm>
#include <utility>

#include "sotto/topic.h"

namespace sotto::bus {
namespace {

constexpr size_t kPublishedTopicsKept = 4'096;
// A publisher with more topics keeps one time for all of them for this long. Refilling the table
// at once would cost an allocation per message.
constexpr Duration kUntrackedFor = Duration::Seconds(1);

}  // namespace

InterestChange ChangeOf(const Interest& known, const Interest& received) {
  InterestChange change{received.version};
  for (const std::string& pattern : received.topics) {
    if (!known.topics.contains(pattern)) change.added.push_back(pattern);
  }
  for (const std::string& pattern : received.since == 0 ? known.topics : received.removed) {
    if (known.topics.contains(pattern) && !received.topics.contains(pattern)) {
      change.removed.push_back(pattern);
    }
  }
  return change;
}

void Publisher::Apply(Peer& peer, const InterestChange& change) {
  lookup_ = Lookup();
  Inbound& in = peer.in;
  for (const std::string& pattern : change.removed) {
    const auto it = subscribers_.find(pattern);
    std::erase(it->second, &peer);
    if (it->second.empty()) subscribers_.erase(it);
    index_.Remove(pattern);
    in.interest.topics.erase(pattern);
    if (IsPrefixPattern(pattern)) --in.prefixes;
  }
  for (const std::string& pattern : change.added) {
    subscribers_[pattern].push_back(&peer);
    index_.Add(pattern);
    in.interest.topics.insert(pattern);
    if (IsPrefixPattern(pattern)) ++in.prefixes;
  }
  in.interest.version = change.version;
  peer.out.log.SetInterest(in.prefixes > 0 ? change.version : 0);
}

void Publisher::OnInterest(Instant now, Peer& peer, const InterestChange& change,
                           const TopicLog* backlog) {
  if (change.version <= peer.in.interest.version) return;
  if (backlog != nullptr) {
    Apply(peer, change);
    const auto is_wanted = [&](std::string_view topic) {
      return std::ranges::count(Subscribers(topic), &peer) > 0;
    };
    return peer.out.log.AppendFrom(now, *backlog, is_wanted);
  }
  // A topic that this node already serves has lost nothing.
  for (const std::string& pattern : change.added) {
    const std::optional<Instant> last = LastPublished(peer, pattern);
    if (last) peer.out.log.AppendLastPublished(now, pattern, now - *last);
  }
  peer.out.log.Trim(limits_.queue_bytes + kPublishBytesMax);
  Apply(peer, change);
}

std::optional<Instant> Publisher::LastPublished(const Peer& peer, std::string_view pattern) const {
  std::optional<Instant> last = last_published_cleared_;
  for (auto it = last_published_.lower_bound(PatternName(pattern));
       it != last_published_.end() && PatternMatches(pattern, it->first); ++it) {
    if (peer.MayUse(it->first)) last = std::max(last.value_or(it->second), it->second);
  }
  return last;
}

bool Publisher::HasPublishedSince(Instant time) const {
  return last_published_cleared_ >= time ||
         std::ranges::any_of(last_published_,
                             [&](const auto& last) { return last.second >= time; });
}

void Publisher::LookUp(std::string_view topic) const {
  std::vector<Peer*>& found = lookup_.peers;
  found.clear();
  std::string_view narrowest;
  const auto add = [&](const std::string& pattern, const std::vector<Peer*>& peers) {
    const bool is_first = narrowest.empty();
    if (is_first) narrowest = pattern;
    for (Peer* peer : peers) {
      if (is_first || std::ranges::count(found, peer) == 0) found.push_back(peer);
    }
  };
  index_.ForEachMatch(subscribers_, topic, add);
  const std::string_view prefix = PatternName(narrowest);
  lookup_.is_prefix = IsPrefixPattern(narrowest) && !HasPatternUnder(subscribers_, prefix);
  lookup_.name = lookup_.is_prefix ? prefix : topic;
}

std::span<Peer* const> Publisher::Subscribers(std::string_view topic) const {
  if (!lookup_.Covers(topic)) LookUp(topic);
  matches_.clear();
  for (Peer* peer : lookup_.peers) {
    if (peer->MayUse(topic)) matches_.push_back(peer);
  }
  return matches_;
}

const Peer* Publisher::FindBlocker(Instant now, std::string_view topic) const {
  const std::span<Peer* const> subscribers = Subscribers(topic);
  const auto has_room = [this](const Peer* peer) {
    return peer->status == Peer::kLiving && peer->out.log.bytes() < limits_.queue_bytes;
  };
  for (const Peer* peer : subscribers) {
    const TopicLog& log = peer->out.log;
    if (log.bytes() < limits_.queue_bytes || now >= peer->StallsAt()) continue;
    if (!log.is_slow() || std::ranges::none_of(subscribers, has_room)) return peer;
  }
  return nullptr;
}

void Publisher::NotePublished(Instant now, std::string_view topic) {
  if (const auto it = last_published_.find(topic); it != last_published_.end()) {
    it->second = now;
    return;
  }
  if (last_published_.size() == kPublishedTopicsKept) {
    last_published_.clear();
    untracked_until_ = now + kUntrackedFor;
  }
  if (now < untracked_until_) {
    last_published_cleared_ = now;
  } else {
    last_published_.emplace(topic, now);
  }
}

std::span<Peer* const> Publisher::Publish(Instant now, std::string_view topic,
                                          std::span<const std::string_view> payloads) {
  NotePublished(now, topic);
  const std::span<Peer* const> subscribers = Subscribers(topic);
  for (Peer* peer : subscribers) {
    TopicLog& log = peer->out.log;
    if (!peer->takes_messages()) {
      log.Skip(now);
      continue;
    }
    peer->out.published_at = now;
    log.Trim(limits_.queue_bytes);  // only a stalled or slow member's log is longer
    for (const std::string_view payload : payloads) {
      log.Append(now, topic, payload, limits_.batch_bytes);
    }
  }
  return subscribers;
}

void Publisher::NoteLoss(Instant now, std::string_view topic) {
  if (!topic.empty()) return NotePublished(now, topic);
  last_published_cleared_ = now;
}

bool Publisher::AppendLoss(Instant now, Peer& peer, std::string_view topic,
                           const TopicRule& own_rule) const {
  if (!topic.empty() && !peer.MayUse(topic)) return false;
  bool is_affected = false;
  for (const std::string& pattern : peer.in.interest.topics) {
    if (!LossAffects(pattern, topic)) continue;
    // A prefix can cover permitted topics even if the rule does not cover the prefix.
    if (!IsPrefixPattern(pattern) && own_rule && !own_rule(pattern)) continue;
    is_affected = true;
    if (!peer.takes_messages()) {
      peer.out.log.Skip(now);
      break;
    }
    peer.out.log.Trim(limits_.queue_bytes);
    // Every subscription is older than a message of age zero, so the peer reports a gap.
    peer.out.log.AppendLastPublished(now, pattern, {});
  }
  return is_affected;
}

}  // namespace sotto::bus
