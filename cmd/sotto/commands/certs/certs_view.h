// How certificates look in a table.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_CERTS_CERTS_VIEW_H_
#define SOTTO_CMD_SOTTO_COMMANDS_CERTS_CERTS_VIEW_H_

#include "cmd/sotto/output/render.h"

namespace sotto::cli {

// Of files, or of what a daemon uses.
ListView CertificatesView();
// Of the members: who has which, and until when.
ListView MemberCertificatesView(const boost::json::value& rows);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_CERTS_CERTS_VIEW_H_
