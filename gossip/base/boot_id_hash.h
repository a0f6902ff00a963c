// Boot ids as keys of a hash table.
#ifndef SOTTO_GOSSIP_BASE_BOOT_ID_HASH_H_
#define SOTTO_GOSSIP_BASE_BOOT_ID_HASH_H_

#include <bit>
#include <cstddef>
#include <cstdint>

#include "sotto/member.h"

namespace sotto {

struct BootIdHash {
  // Boot ids are already truncated SHA-256 hashes, and only members' ids are used as keys.
  size_t operator()(const BootId& id) const { return std::bit_cast<uint64_t>(id.bytes); }
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_BOOT_ID_HASH_H_
