#include "gossip/protocol/lease/round.h"

#include <algorithm>

#include "gossip/protocol/reply_wait.h"

namespace sotto::lease {
namespace {

constexpr Duration kResendInterval = Duration::Millis(100);
constexpr size_t kSendsAtOnce = 100;  // more replies could overflow the socket's buffer
constexpr size_t kDiscoveryPeers = 32;
constexpr Duration kDiscoveryLength = Duration::Millis(500);

}  // namespace

std::vector<std::string> Context::NextPeers(size_t count) {
  const std::vector<Peer> all = peers();
  std::vector<std::string> names;
  for (size_t tried = 0; tried < all.size() && names.size() < count; ++tried) {
    const Peer& peer = all[next_peer++ % all.size()];
    if (!peer.has_left && !peer.is_forgotten && !peer.is_limited) names.push_back(peer.name);
  }
  return names;
}

Duration Context::Farthest(const std::vector<std::string>& members) const {
  Duration longest;
  for (const std::string& member : members) longest = std::max(longest, round_trip(member));
  return longest;
}

void Round::Begin(Context& ctx, Message request, const std::vector<std::string>& targets,
                  Duration length) {
  request_ = std::move(request);
  request_.round = ctx.NewId();
  targets_.clear();
  for (const std::string& name : targets) targets_.push_back({name});
  started_ = ctx.now;
  end_ = ctx.now + length;
  next_send_ = targets.empty() ? Instant::Never() : ctx.now;
  ResendIfDue(ctx);
}

void Round::Discover(Context& ctx, const VoterList& known) {
  const std::vector<std::string> peers = ctx.NextPeers(kDiscoveryPeers);
  Begin(ctx, {.kind = Kind::kList, .list = known}, peers,
        ReplyWait(kDiscoveryLength, ctx.Farthest(peers)));
}

void Round::ResendIfDue(Context& ctx) {
  if (ctx.now < next_send_) return;
  next_send_ = ctx.now + kResendInterval;
  for (size_t tried = 0, sent = 0; tried < targets_.size() && sent < kSendsAtOnce; ++tried) {
    const VoterStatus& target = targets_[next_target_++ % targets_.size()];
    if (target.code == ReplyCode::kYes) continue;
    ctx.Send(target.name, request_);
    ++sent;
  }
}

bool Round::Take(const std::string& from, const Message& reply) {
  if (reply.round != request_.round) return false;
  for (VoterStatus& target : targets_) {
    if (target.name != from || target.code == ReplyCode::kYes) continue;
    target.code = reply.code;
    target.wait = reply.time;
    return true;
  }
  return false;
}

size_t Round::Count(ReplyCode code) const {
  return static_cast<size_t>(std::count_if(targets_.begin(), targets_.end(),
                                           [&](const auto& t) { return t.code == code; }));
}

std::vector<VoterStatus> Round::Missing() const {
  std::vector<VoterStatus> missing;
  for (const VoterStatus& target : targets_) {
    if (target.code != ReplyCode::kYes) missing.push_back(target);
  }
  return missing;
}

}  // namespace sotto::lease
