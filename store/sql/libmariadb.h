// The functions of libmariadb that mysql_sql.cc calls.
#ifndef SOTTO_STORE_SQL_LIBMARIADB_H_
#define SOTTO_STORE_SQL_LIBMARIADB_H_

#if __has_include(<mariadb/mysql.h>)  // Debian
#include <mariadb/mysql.h>
#else
#include <mysql.h>
#endif

#include <dlfcn.h>

#include <csignal>

#include "store/sql/client_library.h"

namespace sotto {

struct Libmariadb : ClientLibrary {
  explicit Libmariadb(const char* file = "libmariadb.so.3") : ClientLibrary(file, "libmariadb3") {
    if (!status().ok()) return;
    // The initialization makes the process ignore SIGPIPE. Undo that, unless the program links
    // libmariadb itself: the library initializes only once, and that program relies on the effect.
    struct sigaction before{};
    sigaction(SIGPIPE, nullptr, &before);
    if (mysql_server_init(0, nullptr, nullptr) != 0) Fail("its initialization failed");
    struct sigaction after{};
    sigaction(SIGPIPE, nullptr, &after);
    if (after.sa_handler == SIG_IGN && dlsym(RTLD_DEFAULT, "mariadb_connection") == nullptr) {
      sigaction(SIGPIPE, &before, nullptr);
    }
  }

  SOTTO_CLIENT_FUNCTION(mariadb_connection);
  SOTTO_CLIENT_FUNCTION(mysql_affected_rows);
  SOTTO_CLIENT_FUNCTION(mysql_close);
  SOTTO_CLIENT_FUNCTION(mysql_errno);
  SOTTO_CLIENT_FUNCTION(mysql_error);
  SOTTO_CLIENT_FUNCTION(mysql_fetch_fields);
  SOTTO_CLIENT_FUNCTION(mysql_fetch_lengths);
  SOTTO_CLIENT_FUNCTION(mysql_fetch_row);
  SOTTO_CLIENT_FUNCTION(mysql_free_result);
  SOTTO_CLIENT_FUNCTION(mysql_get_socket);
  SOTTO_CLIENT_FUNCTION(mysql_init);
  SOTTO_CLIENT_FUNCTION(mysql_more_results);
  SOTTO_CLIENT_FUNCTION(mysql_next_result_cont);
  SOTTO_CLIENT_FUNCTION(mysql_next_result_start);
  SOTTO_CLIENT_FUNCTION(mysql_num_fields);
  SOTTO_CLIENT_FUNCTION(mysql_options);
  SOTTO_CLIENT_FUNCTION(mysql_real_connect_cont);
  SOTTO_CLIENT_FUNCTION(mysql_real_connect_start);
  SOTTO_CLIENT_FUNCTION(mysql_real_query_cont);
  SOTTO_CLIENT_FUNCTION(mysql_real_query_start);
  SOTTO_CLIENT_FUNCTION(mysql_server_init);
  SOTTO_CLIENT_FUNCTION(mysql_store_result_cont);
  SOTTO_CLIENT_FUNCTION(mysql_store_result_start);
};

}  // namespace sotto

#endif  // SOTTO_STORE_SQL_LIBMARIADB_H_
