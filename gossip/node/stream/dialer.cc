#include "gossip/node/stream/dialer.h"

#include <boost/asio/co_spawn.hpp>
#include <exception>
#include <utility>

#include "gossip/network/udp_transport.h"
#include "gossip/node/stream/conversation.h"
#include "gossip/node/stream/session_parts.h"
#include "gossip/node/stream/sync_session.h"

namespace sotto {

void Dialer::AddRoute(const Endpoint& to, StreamTarget* target) const {
  if (transport_.CanReach(to)) target->routes.push_back({ToTcp(to), transport_.StreamSource(to)});
}

StreamTarget Dialer::TargetOf(const Statement& alive) const {
  StreamTarget target;
  target.expected_name = alive.subject;
  target.text = alive.subject;
  target.process = alive.alive->boot_id;
  for (const Endpoint& endpoint : alive.alive->addresses) AddRoute(endpoint, &target);
  return target;
}

void Dialer::Perform(const SendStreamPing& action) {
  NodeContext& context = sessions_.context;
  StreamTarget target = TargetOf(*action.to);
  target.ping_nonce = action.nonce;
  target.on_host = context.IfRunning([&context, to = action.to](bool accepts) {
    context.protocol().HandleStreamHost(SteadyNow(), to->subject, to->alive->boot_id, accepts);
    context.RunActions();
  });
  const auto on_ack =
      context.IfRunning([&context, action](const Source& from, const StreamAck& ack) {
        context.protocol().HandleStreamReply(SteadyNow(), action, from, ack.complete);
        context.RunActions();
      });
  const auto report = [&context, nonce = action.nonce](const std::exception_ptr& error,
                                                       const StreamPingResult& result) {
    // An exception means a lack of memory or threads, which is a local failure too.
    if (!error && !result.unsent) return;
    context.protocol().HandleStreamUnsent(SteadyNow(), nonce);
    context.RunActions();
  };
  boost::asio::co_spawn(context.executor(),
                        RunStreamPing(sessions_.Hold(), std::move(target), action.nonce, on_ack),
                        context.IfRunning(report));
}

void Dialer::Ping(const Statement& alive,
                  std::function<void(std::optional<Duration>, const std::string&)> done) {
  const auto report = [done = std::move(done)](const std::exception_ptr& error,
                                               const StreamPingResult& result) {
    done(error ? std::nullopt : result.rtt, result.tls_group);
  };
  boost::asio::co_spawn(sessions_.context.executor(),
                        RunStreamPing(sessions_.Hold(), TargetOf(alive), 1, nullptr),
                        sessions_.context.IfAlive(report));
}

void Dialer::CheckRevocation(const std::string& member, const std::vector<Endpoint>& addresses) {
  NodeContext& context = sessions_.context;
  StreamTarget target;
  target.expected_name = target.text = member;
  for (const Endpoint& address : addresses) AddRoute(address, &target);
  if (context.stopped() || target.routes.empty()) return;
  boost::asio::co_spawn(context.executor(), PresentCertificate(sessions_.Hold(), std::move(target)),
                        [](const std::exception_ptr&) {});  // the caller repeats the check
}

void Dialer::FetchCertificates(const Statement& alive, std::vector<Hash256> hashes,
                               std::function<void()> done) {
  const auto report = [done = std::move(done)](const std::exception_ptr&) { done(); };
  boost::asio::co_spawn(sessions_.context.executor(),
                        RunCertificateFetch(sessions_.Hold(), TargetOf(alive), std::move(hashes)),
                        sessions_.context.IfAlive(report));
}

}  // namespace sotto
