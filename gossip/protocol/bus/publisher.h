// Knows which peers subscribe to which topics, and appends published messages to their logs.
//
// Ownership: refers to each peer until Forget(). Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_BUS_PUBLISHER_H_
#define SOTTO_GOSSIP_PROTOCOL_BUS_PUBLISHER_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/protocol/bus/frames.h"
#include "gossip/protocol/bus/pattern.h"
#include "gossip/protocol/bus/peer.h"
#include "sotto/time.h"

namespace sotto::bus {

// Whether a loss on `topic` concerns a subscription. An empty topic stands for all.
inline bool LossAffects(std::string_view pattern, std::string_view topic) {
  return topic.empty() || PatternMatches(pattern, topic);
}

// The difference between a peer's known patterns and those of a version.
struct InterestChange {
  uint64_t version = 0;
  std::vector<std::string> added{};
  std::vector<std::string> removed{};
};

InterestChange ChangeOf(const Interest& known, const Interest& received);

class Publisher {
 public:
  explicit Publisher(const Limits& limits) : limits_(limits) {}

  // Also tells the peer when each of its new topics was last published to. With a `backlog`, the
  // peer gets those messages instead.
  void OnInterest(Instant now, Peer& peer, const InterestChange& change, const TopicLog* backlog);
  void Forget(Peer& peer) { Apply(peer, ChangeOf(peer.in.interest, {})); }

  // Each peer that subscribes to the topic and may use it, once. Valid until the next call.
  std::span<Peer* const> Subscribers(std::string_view topic) const;
  // A subscriber whose queue is full, or null. A stalled one does not count. Neither does a slow
  // one while another has room.
  const Peer* FindBlocker(Instant now, std::string_view topic) const;
  // Returns the subscribers.
  std::span<Peer* const> Publish(Instant now, std::string_view topic,
                                 std::span<const std::string_view> payloads);
  // Gives a gap to the subscriptions that this node learns of later, if they are older than `now`.
  void NoteLoss(Instant now, std::string_view topic);
  bool HasPublishedSince(Instant time) const;
  // Gives a gap to the peer's known subscriptions. False if the loss concerns none.
  bool AppendLoss(Instant now, Peer& peer, std::string_view topic, const TopicRule& own_rule) const;

 private:
  // The result of the last lookup in `subscribers_`.
  struct Lookup {
    bool Covers(std::string_view topic) const {
      return is_prefix ? topic.starts_with(name) : topic == name;
    }

    std::string name;
    bool is_prefix = false;  // all topics that start with `name` have the same subscribers
    std::vector<Peer*> peers;
  };

  void LookUp(std::string_view topic) const;
  void Apply(Peer& peer, const InterestChange& change);
  void NotePublished(Instant now, std::string_view topic);
  std::optional<Instant> LastPublished(const Peer& peer, std::string_view pattern) const;

  const Limits limits_;
  std::map<std::string, std::vector<Peer*>, std::less<>> subscribers_;  // by pattern
  PatternIndex index_;
  mutable Lookup lookup_;
  mutable std::vector<Peer*> matches_;  // reused
  std::map<std::string, Instant, std::less<>> last_published_;
  std::optional<Instant> last_published_cleared_;  // used for every topic that was dropped
  Instant untracked_until_;                        // until then, last_published_ stays empty
};

}  // namespace sotto::bus

#endif  // SOTTO_GOSSIP_PROTOCOL_BUS_PUBLISHER_H_
