// JSON helpers for the CLI's own output.
//
// Threads: any. Errors: none.
#ifndef SOTTO_CMD_SOTTO_OUTPUT_JSON_TEXT_H_
#define SOTTO_CMD_SOTTO_OUTPUT_JSON_TEXT_H_

#include <boost/json/value.hpp>
#include <optional>
#include <string>
#include <string_view>

#include "gossip/server/api/json_text.h"

namespace sotto::cli {

using api::JsonLine;
using api::JsonPretty;

// The envelope of docs/reference/api.md for results that no daemon produced. It has no observer.
boost::json::object LocalEnvelope(std::string_view schema, boost::json::value data);

// A string as it is, a number or a bool as JSON, and null as an empty string.
std::string PlainOf(const boost::json::value& value);
inline std::string PlainOf(const std::string& text) { return text; }
template <typename T>
std::string PlainOf(const std::optional<T>& value) {
  return value ? PlainOf(*value) : "";
}

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_OUTPUT_JSON_TEXT_H_
