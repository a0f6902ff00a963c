// The command that `sotto init` and `sotto invite` print for a new host.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_SETUP_INVITATION_H_
#define SOTTO_CMD_SOTTO_COMMANDS_SETUP_INVITATION_H_

#include <string>

#include "store/tables/local_server.h"

namespace sotto::cli {

inline std::string JoinLine(const std::string& token) { return "sotto join " + token; }

// What the issuer's database means for a new host. Empty for SQLite.
inline std::string JoinDatabaseHint(const std::string& store_url) {
  if (store_url.empty() || store_url.starts_with("sqlite:")) return "";
  if (IsLocalServer(store_url)) {
    return "The database is on a loopback address or socket, so a new host will use its own SQLite "
           "file. If it reaches the same database, add --store URL to the join command.";
  }
  return "A new host needs the database password: add --password-file FILE to the join command.";
}

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_SETUP_INVITATION_H_
