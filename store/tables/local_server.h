// Detects database URLs that may mean a separate server on each host. Threads: a pure function.
#ifndef SOTTO_STORE_TABLES_LOCAL_SERVER_H_
#define SOTTO_STORE_TABLES_LOCAL_SERVER_H_

#include <string_view>

namespace sotto {

// Whether `url` names a database server on the local machine, by loopback or a Unix socket.
bool IsLocalServer(std::string_view url);

}  // namespace sotto

#endif  // SOTTO_STORE_TABLES_LOCAL_SERVER_H_
