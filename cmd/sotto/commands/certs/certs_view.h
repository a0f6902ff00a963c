// How certificates look in a table.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_CERTS_CERTS_VIEW_H_
#define SOTTO_CMD_SOTTO_COMMANDS_CERTS_CERTS_VIEW_H_

#include "cmd/sotto/output/render.h"

namespace sotto::cli {

struct CertificateRow : api::Certificate {
  std::string file;  // empty for a certificate that a daemon reported
  std::optional<int64_t> revoked_unix_s;
};

// A view refers to its rows, which must outlive it.

// Of files, or of what a daemon uses.
ListView CertificatesView(const std::vector<CertificateRow>& rows);
// Of the members: who has which, and until when.
ListView MemberCertificatesView(const std::vector<api::MemberCertificate>& rows);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_CERTS_CERTS_VIEW_H_
