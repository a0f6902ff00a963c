// The settings of an agent. Sections and fields have the names of sottod's configuration file, and
// `sotto config reference` describes them. Plain data.
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_AGENT_CONFIG_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_AGENT_CONFIG_H_

#include <cstdint>
#include <string>
#include <vector>

#include "sotto/member.h"
#include "sotto/options.h"
#include "sotto/statement.h"
#include "sotto/time.h"

namespace sotto {

struct AgentConfig {
  struct Node {
    std::string cluster{};
    std::string name{};       // sottod's default: the host's name
    std::vector<Tag> tags{};  // sorted by key
    std::string state_dir{};
    bool replica = false;  // see docs/replicas.md. Only sottod and Server take it.
  };
  struct Gossip {
    std::vector<std::string> bind{};       // "host:port"; the port is always present
    std::vector<std::string> advertise{};  // empty: the bind addresses
    std::vector<std::string> join{};
    bool rejoin_after_leave = false;
    std::string profile = "lan";
    std::string patience = "steady";
    ProtocolOptions protocol{};  // the profile with individual overrides applied
  };
  struct Encryption {
    bool allow_weak_key = false;
    bool allow_hex_looking_key = false;
    std::string kek{};         // as the setting encryption.kek; empty: none
    std::string kek_active{};  // the active KEK's file name; empty: there is only one
    bool accept_plain_update = false;
  };
  struct Store {
    std::string url{};
    std::string password{};       // its source: "env:NAME", "credential:NAME", "file:/path"
    std::string password_file{};  // the same as "file:…"
    bool create = false;
    Duration poll = Duration::Seconds(10);
    std::string when_down = "cached";  // or "refuse"
    std::string ca = {};               // a path or "env:NAME"; a CA in `url` overrides it
    bool sole_reader = false;          // no other program reads the cluster key
  };
  struct Discovery {
    // With a store on a server, a join token turns this on, and the configuration file's default is
    // true. An agent that sets `tls` must set it itself.
    bool enabled = false;
    Duration interval = Duration::Seconds(60);
  };
  struct Rotation {
    Duration interval = Duration::Hours(24 * 30);  // 0: no schedule
    Duration retire_after = Duration::Hours(24);
    int64_t frames_max = int64_t{1} << 40;  // per node and key; 0: no limit
  };
  struct Tls {  // paths; crl may be empty
    std::string ca{};
    std::string cert{};
    std::string key{};
    std::string crl{};
    // Makes the node a replica (docs/replicas.md). Only sottod and Server take it.
    std::string ca_key = {};
    // A pattern, not a path: which other certificates are members (docs/company-certificates.md).
    std::string members = {};
  };
  struct Locks {
    std::string granted_by = "voters";  // or "database"
  };

  Node node{};
  Gossip gossip{};
  Encryption encryption{};
  Store store{};
  Discovery discovery{};
  Rotation rotation{};
  Tls tls{};  // [sync.tls]
  Locks locks = {};
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_AGENT_CONFIG_H_
