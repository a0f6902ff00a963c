// Serializes JSON for the daemon and its clients. Doubles have their shortest form (3.8, not
// 3.8E0). Control characters and direction marks are escaped, so the text is safe for a terminal.
//
// Threads: any. Errors: none.
#ifndef SOTTO_GOSSIP_SERVER_API_JSON_TEXT_H_
#define SOTTO_GOSSIP_SERVER_API_JSON_TEXT_H_

#include <boost/json/value.hpp>
#include <string>

namespace sotto::api {

// On one line.
std::string JsonLine(const boost::json::value& value);
// Indented by two spaces.
std::string JsonPretty(const boost::json::value& value);

}  // namespace sotto::api

#endif  // SOTTO_GOSSIP_SERVER_API_JSON_TEXT_H_
