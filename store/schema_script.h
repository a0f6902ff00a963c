// The SQL of `sotto store schema`, for an administrator to run.
//
// It is made without a connection, so it finds the role's tables when it runs. Threads: safe.
#ifndef SOTTO_STORE_SCHEMA_SCRIPT_H_
#define SOTTO_STORE_SCHEMA_SCRIPT_H_

#include <string>

#include "store/sql/store_url.h"

namespace sotto {

// Creates the tables that the user of `url` does not find, and lets that user use all tables.
// Running it again changes nothing. It fails beside a twin (twin_tables.h). On PostgreSQL, it also
// fails and changes nothing if the administrator may not grant a privilege.
std::string SchemaScript(const StoreUrl& url);

}  // namespace sotto

#endif  // SOTTO_STORE_SCHEMA_SCRIPT_H_
