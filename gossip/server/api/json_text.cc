#include "gossip/server/api/json_text.h"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>
#include <boost/json/string.hpp>
#include <charconv>
#include <cmath>

#include "gossip/base/escape.h"

namespace sotto::api {
namespace {

namespace json = boost::json;

void AppendNumber(double value, std::string* out) {
  if (!std::isfinite(value)) {
    *out += "null";
    return;
  }
  // Prefer fixed notation for ordinary magnitudes: 0.0004, not 4e-04.
  const double size = std::fabs(value);
  const bool plain = size == 0 || (size >= 1e-7 && size < 1e16);
  char buffer[64];
  const auto result = std::to_chars(buffer, buffer + sizeof buffer, value,
                                    plain ? std::chars_format::fixed : std::chars_format::general);
  out->append(buffer, result.ptr);
}

// A call of json::serialize costs more than a short text, so it only gets texts that need escapes.
void AppendString(json::string_view text, std::string* out) {
  for (const char c : text) {
    if (static_cast<unsigned char>(c) >= 0x20 && c != '"' && c != '\\') continue;
    *out += json::serialize(text);
    return;
  }
  *out += '"';
  out->append(text.data(), text.size());
  *out += '"';
}

class Writer {
 public:
  Writer(bool pretty, std::string* out) : pretty_(pretty), out_(out) {}

  void Write(const json::value& value, size_t depth) {
    switch (value.kind()) {
      case json::kind::null:
        *out_ += "null";
        break;
      case json::kind::bool_:
        *out_ += value.get_bool() ? "true" : "false";
        break;
      case json::kind::int64:
        *out_ += std::to_string(value.get_int64());
        break;
      case json::kind::uint64:
        *out_ += std::to_string(value.get_uint64());
        break;
      case json::kind::string:
        AppendString(value.get_string(), out_);
        break;
      case json::kind::double_:
        AppendNumber(value.get_double(), out_);
        break;
      case json::kind::array:
        WriteArray(value.get_array(), depth);
        break;
      case json::kind::object:
        WriteObject(value.get_object(), depth);
        break;
    }
  }

 private:
  void Break(size_t depth) {
    if (!pretty_) return;
    *out_ += '\n';
    out_->append(depth * 2, ' ');
  }

  void WriteArray(const json::array& array, size_t depth) {
    *out_ += '[';
    for (size_t i = 0; i < array.size(); ++i) {
      if (i > 0) *out_ += ',';
      Break(depth + 1);
      Write(array[i], depth + 1);
    }
    if (!array.empty()) Break(depth);
    *out_ += ']';
  }

  void WriteObject(const json::object& object, size_t depth) {
    *out_ += '{';
    bool first = true;
    for (const auto& [key, value] : object) {
      if (!first) *out_ += ',';
      first = false;
      Break(depth + 1);
      AppendString(key, out_);
      *out_ += pretty_ ? ": " : ":";
      Write(value, depth + 1);
    }
    if (!object.empty()) Break(depth);
    *out_ += '}';
  }

  bool pretty_;
  std::string* out_;
};

}  // namespace

std::string JsonLine(const json::value& value) {
  std::string out;
  Writer(false, &out).Write(value, 0);
  return EscapeJson(out);
}

std::string JsonPretty(const json::value& value) {
  std::string out;
  Writer(true, &out).Write(value, 0);
  return EscapeJson(out);
}

}  // namespace sotto::api
