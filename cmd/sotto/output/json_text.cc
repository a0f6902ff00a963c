#include "cmd/sotto/output/json_text.h"

#include <utility>

#include "cmd/sotto/output/text.h"
#include "gossip/base/clock.h"

namespace sotto::cli {

namespace json = boost::json;

json::object LocalEnvelope(std::string_view schema, json::value data) {
  json::object envelope;
  envelope["schema"] = json::string_view(schema.data(), schema.size());
  envelope["observer"] = nullptr;
  envelope["as_of"] = FormatUtc(UnixMillis());
  envelope["complete"] = true;
  envelope["data"] = std::move(data);
  return envelope;
}

std::string PlainOf(const json::value& value) {
  if (value.is_null()) return "";
  if (value.is_string()) return std::string(value.get_string());
  return JsonLine(value);
}

}  // namespace sotto::cli
