// The content of the state file `roster`, without the header and the checksum.
//
// Each line is one of these:
//   NAME STATE 1 ABSENT READMITTED BOOT [MARK…]   a host; "?" before STATE if it is unverified
//   NAME forgotten BOOT AGE TIME                  a tombstone
//   NAME admitted TIME CA                         a newcomer
// Older files can have another number in the third column, and a mark "boot=" that replaces BOOT.
//
// The functions are pure. Errors: none; ParseRoster skips the lines and marks that it cannot read.
#ifndef SOTTO_GOSSIP_AGENT_HOSTS_ROSTER_FILE_H_
#define SOTTO_GOSSIP_AGENT_HOSTS_ROSTER_FILE_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sotto/member.h"

namespace sotto {

struct RosterFile {
  enum class State : uint8_t { kDead = 0, kLeft = 1, kForgotten = 2 };

  struct Host {
    State state = State::kDead;  // also for a live host
    bool is_unverified = false;
    int64_t absent_ms = 0;
    int64_t readmitted_ms = 0;
    uint32_t boot = 0;
    bool is_ephemeral = false;
    bool was_declared_dead = false;  // never set for an ephemeral host
    bool is_live = false;
    std::optional<uint64_t> database;  // which this boot used
    int64_t returned_unix_ms = 0;
    bool is_unreported = false;
    bool needs_key = false;
    int64_t died_unix_ms = 0;
    std::vector<Endpoint> left_from;
    friend bool operator==(const Host&, const Host&) = default;
  };
  struct Tombstone {
    uint32_t boot = 0;
    int64_t age_ms = 0;
    int64_t forgotten_unix_ms = 0;
    friend bool operator==(const Tombstone&, const Tombstone&) = default;
  };
  struct Newcomer {
    int64_t admitted_ms = 0;
    std::string ca;
    friend bool operator==(const Newcomer&, const Newcomer&) = default;
  };

  std::map<std::string, Host> hosts;
  std::map<std::string, Tombstone> tombstones;
  std::map<std::string, Newcomer> newcomers;
  friend bool operator==(const RosterFile&, const RosterFile&) = default;
};

RosterFile ParseRoster(std::string_view text);
std::string FormatRoster(const RosterFile& file);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_HOSTS_ROSTER_FILE_H_
