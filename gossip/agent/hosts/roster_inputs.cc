#include "gossip/agent/hosts/roster_inputs.h"

#include <algorithm>

#include "gossip/agent/settings.h"

namespace sotto {

Roster::Options RosterOptionsOf(const AgentConfig& config, const std::vector<KnownPeer>& peers,
                                const std::function<int64_t()>& unix_ms) {
  const ProtocolOptions& protocol = config.gossip.protocol;
  Roster::Options options{
      config.node.state_dir, protocol.keep_dead.millis(), protocol.keep_left.millis(), {}, unix_ms};
  if (!PolicyOf(config).peers_return) options.settles_alone_after = config.discovery.interval * 3;
  for (const KnownPeer& peer : peers) {
    options.peers[peer.name] = std::max<int64_t>(unix_ms() / 1'000 - peer.seen_unix_s, 0) * 1'000;
  }
  return options;
}

void UpdateRoster(const AgentEnv& env, const NodeView& view, Roster* roster) {
  roster->Update(view, std::bind_front(&AgentEnv::AdmittedMsOf, &env),
                 std::bind_front(&AgentEnv::EphemeralDelaysOf, &env));
}

}  // namespace sotto
