#include "gossip/server/api/request_parser.h"

#include <algorithm>
#include <boost/json/parse.hpp>
#include <boost/json/parser.hpp>
#include <boost/json/value.hpp>
#include <cmath>
#include <optional>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/url_text.h"
#include "gossip/server/api/codec.h"
#include "sotto/coded_error.h"

namespace sotto::api {
namespace {

namespace json = boost::json;

constexpr size_t kJsonDepthMax = 8;

std::string Quoted(std::string_view text) {
  return absl::StrCat("\"", std::string(text.substr(0, 64)), "\"");
}

absl::Status BadField(std::string_view name, std::string_view complaint) {
  return BadRequest(Quoted(name) + " " + std::string(complaint));
}

absl::Status MissingField(const Field& field) {
  return BadField(field.name, field.rules.complaint.empty() ? "is missing" : field.rules.complaint);
}

// If the text is malformed, updates `status` and returns the text as it is.
std::string DecodePart(std::string_view text, absl::Status* status) {
  std::optional<std::string> out = PercentDecode(text);
  if (!out) {
    status->Update(
        BadRequest("the request URL has a percent sign that is not followed by two hex digits"));
    return std::string(text);
  }
  const auto is_control = [](char c) { return static_cast<unsigned char>(c) < 0x20; };
  if (std::any_of(out->begin(), out->end(), is_control)) {
    status->Update(BadRequest("the request URL contains a control character"));
  }
  return *std::move(out);
}

void DecodeQuery(std::string_view rest, Target* target) {
  while (!rest.empty()) {
    std::string text(rest.substr(0, rest.find('&')));
    rest.remove_prefix(std::min(rest.size(), text.size() + 1));
    if (text.empty()) continue;
    // Most HTTP clients write a space in a query as "+".
    std::replace(text.begin(), text.end(), '+', ' ');
    const std::string_view pair = text;
    const size_t equals = pair.find('=');
    const std::string key = DecodePart(pair.substr(0, equals), &target->status);
    const std::string value = equals == std::string_view::npos
                                  ? "1"
                                  : DecodePart(pair.substr(equals + 1), &target->status);
    if (!target->query.emplace(key, value).second)
      target->status.Update(BadField(key, "is given twice"));
  }
}

void FindRoute(std::string_view method, Target* target) {
  for (const Route* route : AllRoutes()) {
    const bool takes_name = route->path.back() == '}';
    if (!takes_name && route->path.size() != target->path.size()) continue;
    const std::string_view prefix = route->Prefix();
    if (takes_name ? !target->path.starts_with(prefix) : target->path != prefix) continue;
    if (route->method == method) target->route = route;
    if (takes_name && target->path == prefix) continue;
    if (!target->allow.empty()) target->allow += ", ";
    target->allow += route->method;
    if (!route->HasBody() && !route->IsStream()) target->allow += ", HEAD";
  }
}

bool HasField(const Type& type, std::string_view name) {
  return std::any_of(type.fields.begin(), type.fields.end(), [name](const Field& field) {
    return field.Has(kInline) ? HasField(field.type(), name)
                              : field.name == name && !field.Has(kInPath);
  });
}

absl::Status CheckNumber(const json::value& value, Kind kind, const Field& field) {
  const Rules& rules = field.rules;
  bool is_valid = kind == Kind::kDouble ? value.is_number() : value.is_int64();
  if (is_valid) {
    // The limits are small, so rounding to a double cannot change the result. NaN fails.
    const auto number = value.to_number<double>();
    const auto minimum = static_cast<double>(rules.minimum.value_or(0));
    is_valid = (field.Has(kAboveMinimum) ? number > minimum : number >= minimum) &&
               (!rules.maximum || number <= static_cast<double>(*rules.maximum));
  }
  if (is_valid) return absl::OkStatus();
  if (!rules.complaint.empty()) return BadField(field.name, rules.complaint);
  if (!rules.maximum) return BadField(field.name, "must be a positive integer");
  return BadField(field.name, absl::StrCat("must be an integer from ", rules.minimum.value_or(0),
                                           " to ", *rules.maximum));
}

absl::Status CheckString(const json::value& value, std::string_view name, const Rules& rules) {
  if (!value.is_string()) return BadField(name, "contains a value that is not a string");
  if (rules.bytes_max == 0 || value.get_string().size() <= rules.bytes_max) return absl::OkStatus();
  return BadField(name, absl::StrCat("contains a string longer than ", rules.bytes_max, " bytes"));
}

absl::Status CheckValue(const json::value& value, const Type& type, const Field& field);

absl::Status CheckList(const json::value& value, const Type& type, const Field& field) {
  if (!value.is_array()) return BadField(field.name, "must be an array");
  const size_t size = value.get_array().size();
  if (size < field.rules.items_min) return MissingField(field);
  if (field.rules.items_max != 0 && size > field.rules.items_max) {
    return BadField(field.name, absl::StrCat("has more than ", field.rules.items_max, " entries"));
  }
  for (const json::value& element : value.get_array()) {
    SOTTO_RETURN_IF_ERROR(CheckValue(element, type.element(), field));
  }
  return absl::OkStatus();
}

absl::Status CheckFields(const json::object& object, const Type& type) {
  for (const Field& field : type.fields) {
    if (field.Has(kInline)) {
      SOTTO_RETURN_IF_ERROR(CheckFields(object, field.type()));
    } else if (const json::value* value = object.if_contains(field.name)) {
      SOTTO_RETURN_IF_ERROR(CheckValue(*value, field.type(), field));
    } else if (field.IsRequired()) {
      return MissingField(field);
    }
  }
  return absl::OkStatus();
}

absl::Status CheckMessage(const json::object& object, const Type& type) {
  for (const auto& entry : object) {
    if (!HasField(type, entry.key()))
      return BadRequest("unknown JSON field " + Quoted(entry.key()));
  }
  return CheckFields(object, type);
}

absl::Status CheckValue(const json::value& value, const Type& type, const Field& field) {
  switch (type.kind) {
    case Kind::kBool:
      return value.is_bool() ? absl::OkStatus() : BadField(field.name, "must be true or false");
    case Kind::kString:
      return CheckString(value, field.name, field.rules);
    case Kind::kMaybe:
      return CheckValue(value, type.element(), field);
    case Kind::kList:
      return CheckList(value, type, field);
    case Kind::kMap:
    case Kind::kMessage:
      break;
    default:
      return CheckNumber(value, type.kind, field);
  }
  if (!value.is_object()) return BadField(field.name, "is not an object");
  if (type.kind == Kind::kMessage) return CheckMessage(value.get_object(), type);
  Field entry_field = field;
  for (const auto& entry : value.get_object()) {
    entry_field.name = entry.key();
    SOTTO_RETURN_IF_ERROR(CheckValue(entry.value(), type.element(), entry_field));
  }
  return absl::OkStatus();
}

// The number of object fields in valid JSON text.
size_t CountFieldsInText(std::string_view text) {
  size_t count = 0;
  bool is_in_string = false;
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] == '"') is_in_string = !is_in_string;
    if (text[i] == ':' && !is_in_string) ++count;
    if (text[i] == '\\') ++i;
  }
  return count;
}

// Turns 8080.0 into 8080, and returns the number of object fields.
size_t NormalizeAndCountFields(json::value& value) {
  constexpr double kExactMax = 9e15;  // below 2^53
  size_t count = 0;
  if (json::object* object = value.if_object()) {
    for (auto& entry : *object) count += 1 + NormalizeAndCountFields(entry.value());
  } else if (json::array* array = value.if_array()) {
    for (json::value& element : *array) count += NormalizeAndCountFields(element);
  } else if (const double* number = value.if_double(); number != nullptr &&
                                                       std::fabs(*number) < kExactMax &&
                                                       std::trunc(*number) == *number) {
    value = static_cast<int64_t>(*number);
  }
  return count;
}

absl::StatusOr<json::value> BodyJson(std::string_view body, const Type& type) {
  constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";
  if (body.starts_with(kByteOrderMark)) body.remove_prefix(kByteOrderMark.size());
  if (body.empty()) body = "{}";
  json::parse_options options;
  options.max_depth = kJsonDepthMax;
  json::parser parser(json::storage_ptr(), options);
  boost::system::error_code error;
  const size_t parsed_bytes = parser.write(body, error);
  if (error) {
    return BadRequest(absl::StrCat("the request body is not valid JSON: ", error.message(),
                                   " at byte ", parsed_bytes + 1));
  }
  json::value value = parser.release();
  if (!value.is_object()) return BadRequest("the request body is not a JSON object");
  // The parser keeps only the last of two fields with one name.
  if (NormalizeAndCountFields(value) != CountFieldsInText(body)) {
    return BadRequest("an object in the request body has two fields with the same name");
  }
  SOTTO_RETURN_IF_ERROR(CheckMessage(value.get_object(), type));
  return value;
}

absl::StatusOr<json::value> ParameterJson(const Field& field, const std::string& text) {
  const Type& type = field.type().kind == Kind::kMaybe ? field.type().element() : field.type();
  if (type.kind == Kind::kString) return json::value(text);
  if (type.kind == Kind::kDouble) {
    double number = 0;
    return absl::SimpleAtod(text, &number) ? json::value(number) : json::value(text);
  }
  if (type.kind == Kind::kBool) {
    if (absl::EqualsIgnoreCase(text, "true")) return json::value(true);
    if (absl::EqualsIgnoreCase(text, "false")) return json::value(false);
  }
  SOTTO_ASSIGN_OR_RETURN(const uint64_t number, ParseWholeNumber(field.name, text));
  return type.kind == Kind::kBool ? json::value(number != 0)
                                  : json::value(static_cast<int64_t>(number));
}

// The query and the name in the path as a JSON object, so that the checks of a body apply.
absl::StatusOr<json::value> QueryJson(const Target& target, const Type& type) {
  json::object object;
  for (const Field& field : type.fields) {
    if (field.Has(kInPath)) {
      object[field.name] = target.path.substr(target.route->Prefix().size());
    } else if (const auto found = target.query.find(std::string(field.name));
               found != target.query.end()) {
      SOTTO_ASSIGN_OR_RETURN(object[field.name], ParameterJson(field, found->second));
    }
  }
  SOTTO_RETURN_IF_ERROR(CheckFields(object, type));
  return json::value(std::move(object));
}

}  // namespace

absl::Status BadRequest(std::string_view message) {
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kApiBadRequest, message);
}

Target ParseTarget(std::string_view method, std::string_view url) {
  Target target;
  if (!url.starts_with('/') || url.size() > kUrlBytesMax) {
    target.status = BadRequest("the request URL is not an absolute path, or is too long");
    url = url.substr(0, kUrlBytesMax);
  }
  const size_t mark = url.find('?');
  target.path = DecodePart(url.substr(0, mark), &target.status);
  if (mark != std::string_view::npos) DecodeQuery(url.substr(mark + 1), &target);
  FindRoute(method, &target);
  return target;
}

Permission RequiredPermission(const Target& target) {
  if (target.route == nullptr) return Permission::kAdmin;
  // `ask` queries all members and records their answers in the database.
  const Permission least = target.query.contains("ask") ? Permission::kAdmin : Permission::kRead;
  return std::max(target.route->permission, least);
}

absl::StatusOr<uint64_t> ParseWholeNumber(std::string_view name, std::string_view text) {
  constexpr size_t kDigitsMax = 18;
  uint64_t number = 0;
  if (text.size() > kDigitsMax || text.find_first_not_of("0123456789") != std::string_view::npos ||
      !absl::SimpleAtoi(std::string(text), &number)) {
    return BadField(name, "is not a whole number");
  }
  return number;
}

absl::Status CheckParameterNames(const Target& target) {
  for (const auto& [key, value] : target.query) {
    if (target.route->HasJsonBody() || !HasField(target.route->request(), key)) {
      return BadRequest("unknown query parameter " + Quoted(key));
    }
  }
  return absl::OkStatus();
}

absl::Status ParseRequest(const Target& target, std::string_view body, void* request) {
  SOTTO_RETURN_IF_ERROR(target.status);
  SOTTO_RETURN_IF_ERROR(CheckParameterNames(target));
  const Route& route = *target.route;
  if (route.style == Style::kIgnoresBody) return absl::OkStatus();
  const Type& type = route.request();
  SOTTO_ASSIGN_OR_RETURN(const json::value fields,
                         route.HasJsonBody() ? BodyJson(body, type) : QueryJson(target, type));
  ReadValue(fields, type, request);
  return absl::OkStatus();
}

}  // namespace sotto::api
