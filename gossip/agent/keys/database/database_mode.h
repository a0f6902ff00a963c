// Where the database is, and what that means for the way in which keys reach the members.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_DATABASE_DATABASE_MODE_H_
#define SOTTO_GOSSIP_AGENT_KEYS_DATABASE_DATABASE_MODE_H_

#include <cstdint>

namespace sotto {

// What the URL says.
enum class DatabaseKind : uint8_t {
  kRemoteServer,
  kLocalServer,  // each host may have its own, or the URL may lead to a proxy (local_server.h)
  kFile,         // SQLite
};

// SharingWatch derives the mode from the kind and from the members' rows.
enum class DatabaseMode : uint8_t {
  // All members read their keys from one server.
  kShared,
  // An SQLite file, and no member is known to use another one. The node accepts keys from members,
  // because it may meet such a member at any time.
  kLocal,
  // A known member uses another database. The members pass keys to each other, and each database
  // has its own generations, activations and removals.
  kSeparate,
};

constexpr DatabaseMode DatabaseModeOf(DatabaseKind kind, bool has_member_apart) {
  if (has_member_apart) return DatabaseMode::kSeparate;
  return kind == DatabaseKind::kFile ? DatabaseMode::kLocal : DatabaseMode::kShared;
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_DATABASE_DATABASE_MODE_H_
