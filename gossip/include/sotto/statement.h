// A signed statement about a member, as the core sees it: verified, immutable, relayed byte for
// byte.
//
// The shell makes statements (from the network once it has proven their signer, or from a draft
// that the core asked it to sign); the core compares them, keeps them and hands them on, and never
// looks into `bytes`. Ownership: shared and const; one statement may sit in the tables of many
// nodes at once.
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_STATEMENT_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_STATEMENT_H_

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "sotto/group_rule.h"
#include "sotto/member.h"
#include "sotto/said.h"
#include "sotto/time.h"

namespace sotto {

// Alive and Leave are said by the member itself, Suspect and Dead by an accuser, Forget by the node
// whose operator asked for it. The next three are not membership statements: a user event, a query
// and an answer (said.h). kState is the signed header ("head") of a member's state document.
enum class StatementKind : uint8_t {
  kAlive = 1,
  kLeave = 2,
  kSuspect = 3,
  kDead = 4,
  kForget = 5,
  kUserEvent = 6,
  kQuery = 7,
  kAnswer = 8,
  kState = 9,
};

constexpr bool IsOwnersKind(StatementKind kind) {
  return kind == StatementKind::kAlive || kind == StatementKind::kLeave;
}
// Kinds that no row, set hash or table holds.
constexpr bool IsSaidKind(StatementKind kind) {
  return kind == StatementKind::kUserEvent || kind == StatementKind::kQuery ||
         kind == StatementKind::kAnswer;
}
// Kinds whose signer is their subject.
constexpr bool IsOfItself(StatementKind kind) {
  return IsOwnersKind(kind) || IsSaidKind(kind) || kind == StatementKind::kState;
}

inline constexpr size_t kTagsBytesMax = 512;  // keys and values together, as memberlist's metadata
inline constexpr size_t kAddressesMax = 4;
inline constexpr size_t kSoftwareBytesMax = 32;
inline constexpr size_t kFindingCodesMax = 4;
inline constexpr size_t kFindingCodeBytesMax = 32;

// Bits of AliveClaims::capabilities. Each names a feature that the member has.
inline constexpr uint64_t kCapabilityState = 1;
inline constexpr uint64_t kCapabilityLeases = 2;
inline constexpr uint64_t kCapabilityBus = 4;
inline constexpr uint64_t kCapabilityStreamQueries = 8;
// The member ignores a connection that closes before TLS.
inline constexpr uint64_t kCapabilityHangUp = 16;
inline constexpr uint64_t kCapabilityTopicPrefixes = 32;
// The member enforces the rules of limited groups.
inline constexpr uint64_t kCapabilityGroupRules = 64;
// The member takes its locks from the database. It keeps kCapabilityLeases and never answers, which
// stops the others from naming voters.
inline constexpr uint64_t kCapabilityDatabaseLocks = 128;
// The member passes on the processes that it saw end.
inline constexpr uint64_t kCapabilityEndedProcesses = 256;
// As a voter, the member reports its clock, which gives fencing tokens a lower bound.
inline constexpr uint64_t kCapabilityClockTokens = 512;
// The member acknowledges a user event that its sender delivers directly.
inline constexpr uint64_t kCapabilityDirectEvents = 1'024;
inline constexpr uint64_t kCapabilityCalls = 2'048;

// What an Alive says beyond its incarnation.
struct AliveClaims {
  std::vector<Endpoint> addresses;  // 1 to kAddressesMax, in the order of preference
  std::vector<Tag> tags;
  BootId boot_id;
  std::array<uint8_t, 16> boot_nonce{};     // boot_id = first 8 B of SHA-256(cluster, name, nonce)
  std::array<uint8_t, 32> x25519_public{};  // made anew with each boot id
  uint8_t version_min = 1;                  // frame versions that the member opens
  uint8_t version_max = 1;
  int64_t not_after_unix_s = 0;  // end of the signing certificate's validity
  std::string software{};        // the member's version; may be empty
  uint64_t capabilities = 0;
  std::vector<std::string> findings{};  // the codes of the member's own health problems

  friend bool operator==(const AliveClaims&, const AliveClaims&) = default;
};

// What an accuser saw of the accused, signed by it: the failed probe behind its word.
struct Evidence {
  enum class Stream : uint8_t { kNotTried = 0, kFailed = 1 };

  bool direct_failed = false;  // a ping of its own went out, and was not answered
  uint8_t relays_asked = 0;    // members asked to ping on its behalf,
  uint8_t relays_nacked = 0;   // and how many of them said that they heard nothing either
  Stream stream = Stream::kNotTried;
  uint8_t health_score = 0;  // the accuser's own at that time; 0 is healthy
  Duration silent_for;       // since it last heard the accused itself; whole milliseconds

  friend bool operator==(const Evidence&, const Evidence&) = default;
};

inline constexpr uint8_t kEvidenceRelaysMax = 16;
inline constexpr uint8_t kEvidenceScoreMax = 64;
inline constexpr Duration kEvidenceSilenceMax = Duration::Millis(UINT32_MAX);

// Identifies one version of a member's state document.
struct StateHead {
  BootId boot_id;  // the process that wrote it
  uint64_t version = 0;
  Hash256 hash;  // of the document's canonical encoding
};

struct Statement {
  StatementKind kind = StatementKind::kAlive;
  std::string subject;      // the member spoken of
  std::string signer;       // the member that speaks; the subject itself for an owner's kind
  Incarnation incarnation;  // the subject's; of what is said, the speaker's at that moment
  Hash256 hash;             // of `bytes`: identity, and the last tie-break of the merge
  Hash256 certificate;      // SHA-256 of the signer's certificate (DER)
  std::optional<AliveClaims> alive;            // present exactly for kAlive
  std::optional<Evidence> evidence;            // of Suspect and Dead, where the accuser has any
  std::shared_ptr<const Said> said = nullptr;  // present exactly for the said kinds
  std::string bytes;  // exactly what was signed, with its signature; opaque to the core
  std::shared_ptr<const StateHead> state = nullptr;  // present exactly for kState
  MemberGroup group{};                               // from the signer's certificate; never sent
};
using StatementRef = std::shared_ptr<const Statement>;

// The first 8 bytes of a hash: enough to tell what one end has and another lacks.
inline uint64_t PrefixOf(const Hash256& hash) {
  uint64_t prefix = 0;
  for (size_t i = 0; i < 8; ++i) prefix = prefix << 8 | hash.bytes[i];
  return prefix;
}

// What the core wants said. The shell adds addresses, boot id, keys and certificate, and signs.
struct StatementDraft {
  StatementKind kind = StatementKind::kAlive;
  std::string subject;
  Incarnation incarnation;
  std::vector<Tag> tags;                             // for kAlive
  std::optional<Evidence> evidence;                  // for kSuspect and kDead
  std::shared_ptr<const Said> said = nullptr;        // for the said kinds
  uint64_t capabilities = 0;                         // for kAlive
  std::shared_ptr<const StateHead> state = nullptr;  // for kState
  std::vector<std::string> findings{};               // for kAlive
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_STATEMENT_H_
