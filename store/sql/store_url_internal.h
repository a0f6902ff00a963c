// What the parser of database URLs shares with the code that shows them.
//
// Threads: as plain functions.
#ifndef SOTTO_STORE_SQL_STORE_URL_INTERNAL_H_
#define SOTTO_STORE_SQL_STORE_URL_INTERNAL_H_

#include <string>
#include <string_view>

namespace sotto {

// Go writes &, < and > as \uXXXX in JSON, so a DataSource from Mattermost's config.json has them.
std::string WithoutJsonEscapes(std::string_view url);

}  // namespace sotto

#endif  // SOTTO_STORE_SQL_STORE_URL_INTERNAL_H_
