#include "gossip/protocol/bus/publisher.h"

#include <algorithm>
#include <utility>

#include "gossip/protocol/bus/topic.h"

namespace sotto::bus {
namespace {

constexpr size_t kPublishedTopicsKept = 4'096;

}  // namespace

void Publisher::SetInterest(Peer& peer, Interest interest) {
  for (const std::string& topic : peer.in.interest.topics) {
    if (interest.topics.contains(topic)) continue;
    const auto it = subscribers_.find(topic);
    std::erase(it->second, &peer);
    if (it->second.empty()) subscribers_.erase(it);
  }
  for (const std::string& topic : interest.topics) {
    if (!peer.in.interest.topics.contains(topic)) subscribers_[topic].push_back(&peer);
  }
  peer.in.interest = std::move(interest);
}

void Publisher::OnInterest(Instant now, Peer& peer, Interest interest, const TopicLog* backlog) {
  if (interest.version <= peer.in.interest.version) return;
  if (backlog != nullptr) {
    peer.out.log.AppendFrom(now, *backlog, interest);
    return SetInterest(peer, std::move(interest));
  }
  for (const std::string& topic : interest.topics) {
    // A topic that this node already serves has lost nothing.
    if (peer.in.interest.topics.contains(topic)) continue;
    const auto it = last_published_.find(topic);
    const std::optional<Instant> last =
        it != last_published_.end() ? it->second : last_published_cleared_;
    if (last) peer.out.log.AppendLastPublished(now, topic, now - *last);
  }
  peer.out.log.Trim(limits_.queue_bytes + kPublishBytesMax);
  SetInterest(peer, std::move(interest));
}

std::span<Peer* const> Publisher::Subscribers(std::string_view topic) const {
  const auto it = subscribers_.find(topic);
  if (it == subscribers_.end()) return {};
  return it->second;
}

const Peer* Publisher::FindBlocker(Instant now, std::string_view topic) const {
  const std::span<Peer* const> subscribers = Subscribers(topic);
  const auto has_room = [this](const Peer* peer) {
    return peer->status == Peer::kLiving && peer->out.log.bytes() < limits_.queue_bytes;
  };
  for (const Peer* peer : subscribers) {
    const TopicLog& log = peer->out.log;
    if (log.bytes() < limits_.queue_bytes || now >= log.waiting_since() + kStallTimeout) continue;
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
    last_published_cleared_ = now;
  }
  last_published_.emplace(topic, now);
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
    log.Trim(limits_.queue_bytes);  // only a stalled or slow member's log is longer
    for (const std::string_view payload : payloads) {
      log.Append(now, topic, payload, limits_.batch_bytes);
    }
  }
  return subscribers;
}

}  // namespace sotto::bus
