// The network of the rotation simulator: messages, the member tables, probe frames and streams.
//
// No SWIM runs here. A member is alive for a node while they can exchange frames, directly or
// through one other member, and for 5 s more. Streams follow gossip/node/stream/conversation.cc.
// Threads: none.
#ifndef SOTTO_TESTS_SIM_ROTATION_NETWORK_H_
#define SOTTO_TESTS_SIM_ROTATION_NETWORK_H_

#include <functional>

#include "tests/sim/rotation_node.h"

namespace sotto::rotation_sim {

using Delivery = std::function<void(SimNode& receiver)>;

// Whether `to` receives and can decrypt the frames of `from`.
bool Hears(const Host& to, const Host& from);

// A message that other members relay, and one that they do not. Both can be lost.
void Gossip(SimNode& from, Host& to, Delivery deliver);
void SendDirectly(SimNode& from, Host& to, Delivery deliver);

// Opens a stream, and returns whether both ends could decrypt it. A stream can break halfway.
bool RunStream(SimNode& client, SimNode& server, bool may_break);
// The same after a short delay.
void Dial(SimNode& client, Host& server);
// From now on the node retries the hosts that it does not see, and syncs with those that it does.
void StartDialing(SimNode& node);

// One second of gossip: updates the member tables, and sends one real frame from each node.
void RunGossipRound(World& world);
// The node tells the members that it leaves.
void SayGoodbye(SimNode& node);

}  // namespace sotto::rotation_sim

#endif  // SOTTO_TESTS_SIM_ROTATION_NETWORK_H_
