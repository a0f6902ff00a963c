#include "store/sql/interrupt.h"

#include <sys/socket.h>

#include <utility>

namespace sotto {
namespace {

thread_local std::stop_token scoped_sql_stop;

}  // namespace

SqlInterruptScope::SqlInterruptScope(std::stop_token stop) { scoped_sql_stop = std::move(stop); }

SqlInterruptScope::~SqlInterruptScope() { scoped_sql_stop = {}; }

InterruptibleSocket::InterruptibleSocket(int socket)
    : stop_(scoped_sql_stop), shut_down_(stop_, [socket] { shutdown(socket, SHUT_RDWR); }) {}

}  // namespace sotto
