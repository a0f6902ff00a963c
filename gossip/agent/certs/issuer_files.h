// Two small files in the state directory: `issuer-withdrawal` (issuer_announcement.h) and
// `issuer-contact` (issuer_health.h). A running node rewrites both.
// Threads: as plain functions; they block on the disk.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_ISSUER_FILES_H_
#define SOTTO_GOSSIP_AGENT_CERTS_ISSUER_FILES_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"

namespace sotto {

// What a node stores about its contact with issuers, so that warnings survive a restart.
struct IssuerContact {
  int64_t last_seen_unix_s = 0;
  bool is_lost = false;  // the last issuer was forgotten, evicted or withdrawn
  friend bool operator==(const IssuerContact&, const IssuerContact&) = default;
};

// False only if the file of the CA key certainly does not exist.
bool MayHaveCaKey(const std::string& state_dir);
// Deletes the CA's key, and then its certificate. STATE_UNWRITABLE.
absl::Status DeleteAuthority(const std::string& state_dir);
// Changes whenever the CA, its key or the renewed certificate does, or their owner or mode.
std::string CertificateFilesStamp(const std::string& state_dir);

// Empty if the file is missing or damaged.
std::string ReadIssuerWithdrawal(const std::string& state_dir);
// STATE_UNWRITABLE.
absl::Status WriteIssuerWithdrawal(const std::string& state_dir, const std::string& line);

// A damaged file counts as a contact long ago, so that it cannot delay a warning.
IssuerContact ReadIssuerContact(const std::string& state_dir);
// STATE_UNWRITABLE.
absl::Status WriteIssuerContact(const std::string& state_dir, const IssuerContact& contact);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_ISSUER_FILES_H_
