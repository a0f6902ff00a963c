// What the admin API asks about the cluster's CA: its status, and the start of a replacement.
//
// Threads: every call from any thread. The calls block on the disk, the database and members.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_CA_ADMIN_H_
#define SOTTO_GOSSIP_AGENT_CERTS_CA_ADMIN_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "sotto/secret_bytes.h"

namespace sotto {

enum class CaPhase : uint8_t {
  kStable,
  kRotating,   // members trust the old and the new CA, and move to the new one
  kRetiring,   // the old CA is retired here, and some live members have not confirmed that
  kResetting,  // --compromised has not finished on this host
  kRejoining,  // --compromised has finished, and some hosts have not rejoined
};

enum class CaStep : uint8_t {
  kDone,
  kRenewing,        // live, with a certificate of an old CA
  kStoring,         // live, and has not confirmed that it stored the record
  kNeedsKey,        // an issuer that has only the old CA's key
  kEarlierRelease,  // live, and cannot take part
  kDown,            // down, and not known to have a certificate of the new CA
  kLockedOut,       // down, and the operator has said not to wait for it
  kMustRejoin,
};

struct CaStatus {
  struct Ca {
    std::string fingerprint;
    int64_t not_after_unix_s = 0;
  };
  struct Host {
    std::string name;
    std::string ca;  // the fingerprint of its certificate's CA; empty: unknown
    CaStep step = CaStep::kDone;
  };

  std::string cluster;
  CaPhase phase = CaPhase::kStable;
  std::vector<Ca> cas;      // the trusted CAs, the newest first
  std::vector<Host> hosts;  // sorted by name
  bool has_key = false;     // this host has the key of the newest CA
  bool has_shared_store = false;
  bool has_kek = false;
  absl::Status problem;  // why the last attempt to continue failed on this host
};

// A CA and its private key.
struct CaRecovery {
  std::string fingerprint;
  SecretBytes text;  // the content of a recovery file
};

struct CaRotateOrder {
  std::string fingerprint;  // from Prepare; empty: continue the rotation that is in progress
  std::vector<std::string> lock_out;
};

class CaAdmin {
 public:
  virtual ~CaAdmin() = default;

  virtual CaStatus Status() = 0;
  // Creates the next CA in memory. Nothing depends on it before Rotate, so the caller can write
  // the recovery file first. NO_ISSUER, CA_ROTATION_REFUSED.
  virtual absl::StatusOr<CaRecovery> Prepare(bool is_compromised) = 0;
  // Stores the intent; the daemon does the rest. The codes of Prepare, and MEMBER_UNKNOWN.
  virtual absl::Status Rotate(const CaRotateOrder& order) = 0;
  // The CA that this issuer signs with. NO_ISSUER.
  virtual absl::StatusOr<CaRecovery> Recovery() = 0;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_CA_ADMIN_H_
