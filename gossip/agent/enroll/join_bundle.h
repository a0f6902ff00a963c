// The secrets and settings that a joining host receives in addition to its certificate.
#ifndef SOTTO_GOSSIP_AGENT_ENROLL_JOIN_BUNDLE_H_
#define SOTTO_GOSSIP_AGENT_ENROLL_JOIN_BUNDLE_H_

#include <cstdint>
#include <string>

#include "crypto/wiped_text.h"

namespace sotto {

struct JoinBundle {
  // The cluster key and the KEK, in their file formats. `key` is empty if the host reads it
  // from a shared database.
  WipedText key, kek;
  // Settings. None of them may name a program or a file.
  std::string profile, store_url;
  // Set while the members withhold the key from the database: the content of the state file
  // `access-removals`, and the generation of `key`. The host must not store that key there either.
  std::string withheld = {};
  uint64_t generation = 0;
};

// The version of the messages in invite.proto.
inline constexpr uint32_t kEnrollVersion = 1;

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_ENROLL_JOIN_BUNDLE_H_
