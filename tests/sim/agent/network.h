// The network of the agent simulation: messages, the member tables, probe frames and streams.
//
// No SWIM runs here. A member is alive for a node while they can exchange frames, directly or
// through one other member, and for 5 s more. Streams follow gossip/node/stream/conversation.cc.
// Threads: none.
#ifndef SOTTO_TESTS_SIM_AGENT_NETWORK_H_
#define SOTTO_TESTS_SIM_AGENT_NETWORK_H_

#include <functional>

#include "tests/sim/agent/node.h"

namespace sotto::agent_sim {

inline constexpr int64_t kDeathAfterMs = 5'000;

using Delivery = std::function<void(SimNode& receiver)>;

// Whether both run and can connect directly.
bool AreLinked(const Host& a, const Host& b);
// Whether `to` receives and can decrypt the frames of `from`.
bool Hears(const Host& to, const Host& from);

// A message that other members relay. It can be lost, like the next two.
void Gossip(SimNode& from, Host& to, Delivery deliver);
// Across a broken link, these two use streams through a third member (decision 0049).
void SendQuery(SimNode& from, Host& to, Delivery deliver);
void SendAnswer(SimNode& from, Host& to, Delivery deliver);

// Opens a stream, and returns whether both ends could decrypt it. A stream can break halfway.
bool RunStream(SimNode& client, SimNode& server, bool may_break);
// The same in two steps. The first delivers that many preambles, and leaves the next in transit.
// The returned function is the second step.
std::function<bool()> BeginStream(SimNode& client, SimNode& server, int greetings, bool may_break);
// Opens a stream after a short delay. While the network is lossy, that takes two steps.
void Dial(SimNode& client, Host& server);
// From now on the node retries the hosts that it does not see, and syncs with those that it does.
void StartDialing(SimNode& node);

// One second of gossip: updates the member tables, and sends one real frame from each node.
void RunGossipRound(World& world);
// The node tells the members that it leaves.
void SayGoodbye(SimNode& node);

}  // namespace sotto::agent_sim

#endif  // SOTTO_TESTS_SIM_AGENT_NETWORK_H_
