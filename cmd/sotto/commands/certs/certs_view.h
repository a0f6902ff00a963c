// Table views of certificates.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_CERTS_CERTS_VIEW_H_
#define SOTTO_CMD_SOTTO_COMMANDS_CERTS_CERTS_VIEW_H_

#include "cmd/sotto/output/render.h"

namespace sotto::cli {

struct CertificateRow : api::Certificate {
  std::string file;  // empty for a certificate that a daemon reported
  std::optional<int64_t> revoked_unix_s;
};

// A view refers to its rows, which must outlive it.

// Certificates read from files, or those that a daemon uses.
ListView CertificatesView(const std::vector<CertificateRow>& rows);
// Each member's certificate and its expiry time.
ListView MemberCertificatesView(const std::vector<api::MemberCertificate>& rows);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_CERTS_CERTS_VIEW_H_
