// Predicts whether connect() would fail at once, as it does without a route or a listening Unix
// socket. Connector/C 3.3.17 and later then close their socket twice, and the second close can hit
// a descriptor that another thread has just opened. So the MySQL driver must not try such a place.
//
// A server sees nothing of the check, unless this host routes only TCP to it. A route or a socket
// can still vanish just after the check.
// Threads: any. No call blocks. Errors: the errno of that connect(), or 0.
#ifndef SOTTO_STORE_SQL_CONNECT_CHECK_H_
#define SOTTO_STORE_SQL_CONNECT_CHECK_H_

#include <string>

#include "sotto/member.h"

namespace sotto {

int ImmediateConnectError(const Endpoint& server);
int ImmediateConnectError(const std::string& socket_path);

}  // namespace sotto

#endif  // SOTTO_STORE_SQL_CONNECT_CHECK_H_
