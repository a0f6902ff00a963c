// What the parts of the lease machine share, and one round of requests with its replies.
//
// Ownership: the Machine owns the Context. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_LEASE_ROUND_H_
#define SOTTO_GOSSIP_PROTOCOL_LEASE_ROUND_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "gossip/protocol/lease/values.h"
#include "gossip/protocol/rng.h"
#include "sotto/time.h"

namespace sotto::lease {

// A voter sends up to this many further pages for one kGrants request.
inline constexpr uint64_t kExtraPagesMax = 20;

struct Outgoing {
  std::string to;
  Message message;
};

struct Context {
  void Send(const std::string& to, Message message) { sends.push_back({to, std::move(message)}); }
  uint64_t NewId() { return rng.Next() | 1; }
  // Up to `count` other members that are not limited. Successive calls go through all of them.
  std::vector<std::string> NextPeers(size_t count);
  // The longest round trip to one of these members.
  Duration Farthest(const std::vector<std::string>& members) const;

  std::string self;
  std::function<std::vector<Peer>()> peers;  // the other members, whether alive or dead
  Rng rng;
  Instant now;
  std::vector<Outgoing> sends;
  std::vector<Result> results;
  size_t next_peer = 0;
  std::vector<HolderChange> changes;
  // The node's estimate for a member. It sets waits for replies, and never the validity of a lease.
  std::function<Duration(const std::string&)> round_trip = [](const std::string&) {
    return Duration();
  };
  // The time of day. It only raises tokens.
  std::function<int64_t()> unix_ms = [] { return int64_t{0}; };
  // The latest unbroken period in which this host heard enough voters to block a majority.
  Instant contact_from{};
  Instant contact_until{};
};

// Repeats one request to each target until the target says yes or the round ends.
class Round {
 public:
  void Begin(Context& ctx, Message request, const std::vector<std::string>& targets,
             Duration length);
  // A round without targets: a pause.
  void Backoff(Context& ctx, Duration length) { Begin(ctx, {}, {}, length); }
  // Asks other members for a later list than `known`. They answer with kList, not with kReply.
  void Discover(Context& ctx, const VoterList& known);
  void ResendIfDue(Context& ctx);
  // Records the reply. False if it belongs to another round, or its sender has already said yes.
  bool Take(const std::string& from, const Message& reply);

  const Message& request() const { return request_; }
  Instant started() const { return started_; }
  Instant end() const { return end_; }
  void set_end(Instant end) { end_ = end; }
  Instant NextWake() const { return next_send_ < end_ ? next_send_ : end_; }

  size_t size() const { return targets_.size(); }
  size_t Count(ReplyCode code) const;
  bool HasMajority() const { return Count(ReplyCode::kYes) > size() / 2; }
  // The targets that have not said yes.
  std::vector<VoterStatus> Missing() const;

 private:
  Message request_;
  std::vector<VoterStatus> targets_;
  size_t next_target_ = 0;
  Instant started_;
  Instant next_send_ = Instant::Never();
  Instant end_ = Instant::Never();
};

}  // namespace sotto::lease

#endif  // SOTTO_GOSSIP_PROTOCOL_LEASE_ROUND_H_
