// Chooses whom a starting node dials: configured contacts, remembered peers and database hints.
//
// Threads: as plain functions; they block on the disk and the database.
#ifndef SOTTO_GOSSIP_AGENT_HOSTS_FIRST_CONTACTS_H_
#define SOTTO_GOSSIP_AGENT_HOSTS_FIRST_CONTACTS_H_

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "sotto/agent_config.h"
#include "sotto/log.h"
#include "store/files/peer_book.h"
#include "store/sql/database.h"

namespace sotto {

class Node;

// Up to `count` peers to dial. Half are those seen last. The rest are random, so that the nodes of
// a restarting cluster do not all dial the same few. Empty after `sotto leave`, unless
// `rejoin_after_leave`.
std::vector<std::string> ChooseContacts(const PeerBook& book, bool rejoin_after_leave, size_t count,
                                        uint64_t seed);
// The configured contacts, then at most kKnownContactsMax peers from ChooseContacts.
inline constexpr size_t kKnownContactsMax = 24;
std::vector<std::string> AddKnownContacts(std::vector<std::string> configured, const PeerBook& book,
                                          bool rejoin_after_leave, uint64_t seed);
// Removes the peers in `gone` from the book, so that a starting node does not wait for them.
// Returns the addresses of the few that were seen last, which the node should dial once.
std::vector<std::string> DropGonePeers(const std::set<std::string>& gone, PeerBook* book);

// Logs it if the file was damaged.
std::unique_ptr<PeerBook> OpenPeers(const AgentConfig& config, const LogSink& log);

// Gives a replica's first dials up to 2 s, because until they end it names itself as the leader.
// A node with nothing to dial announces itself at once. Other nodes do not wait.
void AwaitFirstContacts(const AgentConfig& config, const Node& node);

struct FirstContacts {
  std::vector<std::string> join;   // for NodeOptions::join
  std::vector<std::string> hints;  // for NodeOptions::hints
  bool has_unread_hints = false;   // for InternalNodeOptions::has_unread_hints
};

// `gone` has the ephemeral members, which are removed from `peers`. `database` is null if it must
// not be asked for hints.
FirstContacts ChooseFirstContacts(const AgentConfig& config, uint32_t boot_number,
                                  const std::set<std::string>& gone,
                                  const std::shared_ptr<Database>& database, PeerBook* peers,
                                  const LogSink& log);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_HOSTS_FIRST_CONTACTS_H_
