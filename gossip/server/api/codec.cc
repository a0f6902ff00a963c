#include "gossip/server/api/codec.h"

#include <algorithm>
#include <boost/json/parse.hpp>
#include <cmath>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_format.h"
#include "gossip/base/escape.h"
#include "gossip/server/api/json_text.h"

namespace sotto::api {
namespace {

namespace json = boost::json;

template <typename T>
const T& ValueAs(const void* value) {
  return *static_cast<const T*>(value);
}

bool IsEmpty(const Type& type, const void* value) {
  switch (type.kind) {
    case Kind::kBool:
      return !ValueAs<bool>(value);
    case Kind::kInt:
      return ValueAs<int64_t>(value) == 0;
    case Kind::kUint:
      return ValueAs<uint64_t>(value) == 0;
    case Kind::kDouble:
      return ValueAs<double>(value) == 0;
    case Kind::kString:
      return ValueAs<std::string>(value).empty();
    case Kind::kMessage:
      return std::all_of(type.fields.begin(), type.fields.end(), [value](const Field& field) {
        return IsEmpty(field.type(), field.In(value));
      });
    default:
      return type.size(value) == 0;
  }
}

void WriteFields(const Type& type, const void* message, json::object* out) {
  for (const Field& field : type.fields) {
    const void* const value = field.In(message);
    const bool is_empty = field.Has(kOmitIfEmpty | kNullIfEmpty) && IsEmpty(field.type(), value);
    if (is_empty && field.Has(kOmitIfEmpty)) continue;
    if (field.Has(kInline)) {
      WriteFields(field.type(), value, out);
    } else {
      (*out)[field.name] = is_empty ? json::value() : WriteValue(field.type(), value);
    }
  }
}

json::value WriteContainer(const Type& type, const void* container) {
  json::value out;
  if (type.kind == Kind::kList) out.emplace_array();
  if (type.kind == Kind::kMap) out.emplace_object();
  for (size_t i = 0; i < type.size(container); ++i) {
    std::string_view key;
    json::value element = WriteValue(type.element(), type.at(container, i, &key));
    if (type.kind == Kind::kMaybe) return element;
    if (type.kind == Kind::kList) {
      out.get_array().push_back(std::move(element));
    } else {
      out.get_object()[ValidUtf8(key)] = std::move(element);
    }
  }
  return out;
}

bool HasKind(const json::value& json, const Type& type) {
  switch (type.kind) {
    case Kind::kBool:
      return json.is_bool();
    case Kind::kString:
      return json.is_string();
    case Kind::kMaybe:
      return HasKind(json, type.element());
    case Kind::kList:
      return json.is_array();
    case Kind::kMap:
    case Kind::kMessage:
      return json.is_object();
    default:
      return json.is_number();
  }
}

// Drops a fraction. Leaves `out` alone if the number does not fit.
template <typename Integer>
void ReadInteger(const json::value& json, Integer* out) {
  constexpr double kWholeMax = 1e18;
  json::value whole = json;
  if (const double* number = json.if_double(); number && std::abs(*number) < kWholeMax) {
    whole = static_cast<int64_t>(*number);
  }
  boost::system::error_code error;
  const auto number = whole.to_number<Integer>(error);
  if (!error) *out = number;
}

void ReadFields(const json::value& json, const Type& type, void* message) {
  for (const Field& field : type.fields) {
    const json::value* value =
        field.Has(kInline) ? &json : json.get_object().if_contains(field.name);
    if (value != nullptr) ReadValue(*value, field.type(), field.address(message));
  }
}

std::string PercentEncode(std::string_view text) {
  std::string out;
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    if (absl::ascii_isalnum(byte) || c == '-' || c == '_' || c == '.' || c == '~') {
      out += c;
    } else {
      absl::StrAppendFormat(&out, "%%%02X", byte);
    }
  }
  return out;
}

std::string ParameterText(const Type& type, const void* value) {
  if (type.kind == Kind::kString) return PercentEncode(ValueAs<std::string>(value));
  if (type.kind == Kind::kBool) return ValueAs<bool>(value) ? "1" : "0";
  const json::value number = WriteValue(type, value);
  return number.is_double() ? std::to_string(number.get_double()) : JsonLine(number);
}

}  // namespace

json::value WriteValue(const Type& type, const void* value) {
  switch (type.kind) {
    case Kind::kBool:
      return ValueAs<bool>(value);
    case Kind::kInt:
      return ValueAs<int64_t>(value);
    case Kind::kUint:
      return ValueAs<uint64_t>(value);
    case Kind::kDouble:
      return ValueAs<double>(value);
    case Kind::kString:
      return json::string(ValidUtf8(ValueAs<std::string>(value)));
    case Kind::kMessage: {
      json::object out;
      out.reserve(type.fields.size());
      WriteFields(type, value, &out);
      return out;
    }
    default:
      return WriteContainer(type, value);
  }
}

void ReadValue(const json::value& json, const Type& type, void* value) {
  if (!HasKind(json, type)) return;
  switch (type.kind) {
    case Kind::kBool:
      *static_cast<bool*>(value) = json.get_bool();
      break;
    case Kind::kInt:
      ReadInteger(json, static_cast<int64_t*>(value));
      break;
    case Kind::kUint:
      ReadInteger(json, static_cast<uint64_t*>(value));
      break;
    case Kind::kDouble:
      *static_cast<double*>(value) = json.to_number<double>();
      break;
    case Kind::kString:
      *static_cast<std::string*>(value) = std::string_view(json.get_string());
      break;
    case Kind::kMaybe:
      ReadValue(json, type.element(), type.add(value, ""));
      break;
    case Kind::kList:
      for (const json::value& element : json.get_array()) {
        ReadValue(element, type.element(), type.add(value, ""));
      }
      break;
    case Kind::kMap:
      for (const auto& entry : json.get_object()) {
        ReadValue(entry.value(), type.element(), type.add(value, entry.key()));
      }
      break;
    case Kind::kMessage:
      ReadFields(json, type, value);
      break;
  }
}

std::string WriteResponse(const Route& route, Envelope envelope, const void* data) {
  envelope.schema = route.schema;
  // These two follow `data` on the wire.
  const std::optional<uint64_t> next = std::exchange(envelope.next, std::nullopt);
  const std::optional<bool> changed = std::exchange(envelope.changed, std::nullopt);
  json::value out = ToJson(envelope);
  out.get_object()["data"] = WriteValue(route.data(), data);
  if (next) out.get_object()["next"] = *next;
  if (changed) out.get_object()["changed"] = *changed;
  return JsonLine(out);
}

std::string WriteTarget(const Route& route, const void* request) {
  std::string path(route.Prefix());
  if (route.HasJsonBody()) return path;
  std::string query;
  for (const Field& field : route.request().fields) {
    const void* const value = field.In(request);
    if (field.Has(kInPath)) {
      path += ParameterText(field.type(), value);
    } else if (!field.Has(kOmitIfEmpty) || !IsEmpty(field.type(), value)) {
      query.append(query.empty() ? "?" : "&").append(field.name).append("=");
      query += ParameterText(field.type(), value);
    }
  }
  return path + query;
}

std::optional<json::value> ParseJson(std::string_view text) {
  boost::system::error_code error;
  json::value value = json::parse(text, error);
  if (error) return std::nullopt;
  return value;
}

const json::value& DataOf(const json::value& envelope) {
  static const json::value kNull;
  const json::value* data =
      envelope.is_object() ? envelope.get_object().if_contains("data") : nullptr;
  return data == nullptr ? kNull : *data;
}

}  // namespace sotto::api
