// Two small files in the state directory: `issuer-withdrawal` (issuer_announcement.h) and
// `issuer-contact` (issuer_health.h). A running node rewrites both.
// Threads: as plain functions; they block on the disk.
#ifndef SOTTO_STORE_CERTIFICATES_ISSUER_FILES_H_
#define SOTTO_STORE_CERTIFICATES_ISSUER_FILES_H_

#include <string>

#include "absl/status/status.h"
#include "store/certificates/issuer_health.h"

namespace sotto {

// Empty if the file is missing or damaged.
std::string ReadIssuerWithdrawal(const std::string& state_dir);
// STATE_UNWRITABLE.
absl::Status WriteIssuerWithdrawal(const std::string& state_dir, const std::string& line);

// A damaged file counts as a contact long ago, so that it cannot delay a warning.
IssuerContact ReadIssuerContact(const std::string& state_dir);
// STATE_UNWRITABLE.
absl::Status WriteIssuerContact(const std::string& state_dir, const IssuerContact& contact);

}  // namespace sotto

#endif  // SOTTO_STORE_CERTIFICATES_ISSUER_FILES_H_
