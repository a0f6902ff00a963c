// What the verbs of `sotto certs` share: their flags, and the authority in its folder.
//
//   ca.crt, ca.key          the authority
//   ca.crl                  its revocation list, once something was revoked
//   NAME.crt, NAME.key      what it has issued last to NAME
//   former/NAME-SERIAL.crt  what was replaced by a renewal, so that it can still be revoked
#ifndef SOTTO_CMD_SOTTO_COMMANDS_CERTS_CERTS_H_
#define SOTTO_CMD_SOTTO_COMMANDS_CERTS_CERTS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "cmd/sotto/context.h"
#include "crypto/pki/authority.h"
#include "sotto/certificate.h"

namespace sotto::cli {

struct CertsFlags {
  std::string dir = "/etc/sotto/pki";
  std::string look_dir;  // of ls and show; empty: the configured files, and `dir`
  std::string cluster;
  std::string kind;  // empty: p256, or that of the certificate that is renewed
  std::string file;
  int64_t days = 800;
  int64_t ca_days = 20 * 365;
  int64_t list_days = 0;  // 0: as long as the authority
  bool admin = false;
  bool renew = false;
  bool running = false;
  std::vector<std::string> names;

  SigningKeyKind KeyKind() const {
    return kind == "ed25519" ? SigningKeyKind::kEd25519 : SigningKeyKind::kP256;
  }
};

struct Authority {
  PemPair pem;
  CertificateRef certificate;
  std::string cluster;
};

// FILE_MISSING, and what ReadSecretFile and Certificate::FromPem say.
absl::Status LoadAuthority(const std::string& dir, Authority* authority);

// The paths of the folder's certificates; of `former/` with `name` those of one name.
absl::StatusOr<std::vector<std::string>> CertificateFiles(const std::string& dir);
std::vector<std::string> FormerCertificates(const std::string& dir, const std::string& name);

absl::StatusOr<int> RunCreateCa(Context& context, const CertsFlags& flags);
absl::StatusOr<int> RunIssue(Context& context, const CertsFlags& flags);
absl::StatusOr<int> RunRevoke(Context& context, const CertsFlags& flags);

inline constexpr int64_t kDayS = 86'400;

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_CERTS_CERTS_H_
