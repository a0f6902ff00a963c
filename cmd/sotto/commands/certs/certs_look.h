// Finds the certificates for `sotto certs ls` and `sotto certs show`, and their revocation times.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_CERTS_CERTS_LOOK_H_
#define SOTTO_CMD_SOTTO_COMMANDS_CERTS_CERTS_LOOK_H_

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/sotto/commands/certs/certs.h"
#include "cmd/sotto/context.h"
#include "crypto/pki/certificate.h"

namespace sotto::cli {

struct CertsPlaces {
  std::vector<std::string> folders;
  std::vector<std::string> files;  // certificates that the configuration names
  std::vector<std::string> lists;  // revocation lists
  // After a renewal: the configured certificate file, and the certificate that the node uses now.
  std::string replaced_file, renewed_file, renewed_pem;
  // After a CA replacement: the configured file, and the CAs that the node trusts now.
  std::string replaced_ca_file, state_dir, ca_pem;
};

// Returns the --dir directory, or else the configured files and /etc/sotto/pki. Fails if the
// --config file is invalid.
absl::StatusOr<CertsPlaces> PlacesOf(Context& context, const CertsFlags& flags);

// Returns when each of `certificates` was revoked, in Unix seconds. A revocation list counts only
// if its CA is in `certificates` or `authorities`. A list's error is stored in `unreadable`.
std::vector<std::optional<int64_t>> RevokedAt(const std::vector<std::string>& lists,
                                              std::vector<CertificateRef> authorities,
                                              std::span<const CertificateRef> certificates,
                                              absl::Status* unreadable);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_CERTS_CERTS_LOOK_H_
