// What `sotto certs ls` and `sotto certs show` look at, and which of it was revoked.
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
  // Where an issuer has renewed the configured certificate: its file, and what the node uses now.
  std::string replaced_file, renewed_file, renewed_pem;
  // Where the CA was replaced: the configured file, and the CAs that the node trusts now.
  std::string replaced_ca_file, state_dir, ca_pem;
};

// The folder of --dir; without it what the configuration names, and /etc/sotto/pki. An error: the
// file of --config is wrong.
absl::StatusOr<CertsPlaces> PlacesOf(Context& context, const CertsFlags& flags);

// When each of `certificates` was revoked, in Unix seconds. A list counts if its authority is among
// `certificates` or `authorities`. `unreadable` is set to what is wrong with a list.
std::vector<std::optional<int64_t>> RevokedAt(const std::vector<std::string>& lists,
                                              std::vector<CertificateRef> authorities,
                                              std::span<const CertificateRef> certificates,
                                              absl::Status* unreadable);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_CERTS_CERTS_LOOK_H_
