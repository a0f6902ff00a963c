// Chooses whom a starting node dials: configured contacts, remembered peers and database hints.
//
// Threads: as plain functions; they block on the disk and the database.
#ifndef SOTTO_STORE_AGENT_DISCOVERY_FIRST_CONTACTS_H_
#define SOTTO_STORE_AGENT_DISCOVERY_FIRST_CONTACTS_H_

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "gossip/base/log.h"
#include "store/agent/agent_config.h"
#include "store/files/peer_book.h"
#include "store/sql/database.h"

namespace sotto {

// Logs it if the file was damaged.
std::unique_ptr<PeerBook> OpenPeers(const AgentConfig& config, const LogSink& log);

struct FirstContacts {
  std::vector<std::string> join;   // for NodeOptions::join
  std::vector<std::string> hints;  // for NodeOptions::hints
};

// `gone` has the ephemeral members, which are removed from `peers`. `database` is null if it must
// not be asked for hints.
FirstContacts ChooseFirstContacts(const AgentConfig& config, uint32_t boot_number,
                                  const std::set<std::string>& gone,
                                  const std::shared_ptr<Database>& database, PeerBook* peers,
                                  const LogSink& log);

}  // namespace sotto

#endif  // SOTTO_STORE_AGENT_DISCOVERY_FIRST_CONTACTS_H_
