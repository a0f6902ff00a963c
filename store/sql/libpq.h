// The functions of libpq that postgres_sql.cc calls.
#ifndef SOTTO_STORE_SQL_LIBPQ_H_
#define SOTTO_STORE_SQL_LIBPQ_H_

#if __has_include(<postgresql/libpq-fe.h>)  // Debian
#include <postgresql/libpq-fe.h>
#else
#include <libpq-fe.h>
#endif

#include "store/sql/client_library.h"

namespace sotto {

struct Libpq : ClientLibrary {
  explicit Libpq(const char* file = "libpq.so.5") : ClientLibrary(file, "libpq5") {}

  SOTTO_CLIENT_FUNCTION(PQclear);
  SOTTO_CLIENT_FUNCTION(PQcmdStatus);
  SOTTO_CLIENT_FUNCTION(PQcmdTuples);
  SOTTO_CLIENT_FUNCTION(PQconnectPoll);
  SOTTO_CLIENT_FUNCTION(PQconnectStart);
  SOTTO_CLIENT_FUNCTION(PQconnectionUsedPassword);
  SOTTO_CLIENT_FUNCTION(PQconninfoFree);
  SOTTO_CLIENT_FUNCTION(PQconninfoParse);
  SOTTO_CLIENT_FUNCTION(PQconsumeInput);
  SOTTO_CLIENT_FUNCTION(PQerrorMessage);
  SOTTO_CLIENT_FUNCTION(PQfinish);
  SOTTO_CLIENT_FUNCTION(PQflush);
  SOTTO_CLIENT_FUNCTION(PQfreemem);
  SOTTO_CLIENT_FUNCTION(PQftype);
  SOTTO_CLIENT_FUNCTION(PQgetResult);
  SOTTO_CLIENT_FUNCTION(PQgetisnull);
  SOTTO_CLIENT_FUNCTION(PQgetlength);
  SOTTO_CLIENT_FUNCTION(PQgetvalue);
  SOTTO_CLIENT_FUNCTION(PQisBusy);
  SOTTO_CLIENT_FUNCTION(PQlibVersion);
  SOTTO_CLIENT_FUNCTION(PQnfields);
  SOTTO_CLIENT_FUNCTION(PQnotifies);
  SOTTO_CLIENT_FUNCTION(PQntuples);
  SOTTO_CLIENT_FUNCTION(PQresultErrorField);
  SOTTO_CLIENT_FUNCTION(PQresultErrorMessage);
  SOTTO_CLIENT_FUNCTION(PQresultStatus);
  SOTTO_CLIENT_FUNCTION(PQsendQuery);
  SOTTO_CLIENT_FUNCTION(PQsendQueryParams);
  SOTTO_CLIENT_FUNCTION(PQsetErrorVerbosity);
  SOTTO_CLIENT_FUNCTION(PQsetNoticeProcessor);
  SOTTO_CLIENT_FUNCTION(PQsetnonblocking);
  SOTTO_CLIENT_FUNCTION(PQsocket);
  SOTTO_CLIENT_FUNCTION(PQstatus);
};

}  // namespace sotto

#endif  // SOTTO_STORE_SQL_LIBPQ_H_
