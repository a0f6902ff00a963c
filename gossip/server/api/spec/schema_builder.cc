#include "gossip/server/api/spec/schema_builder.h"

#include <algorithm>
#include <boost/json/value.hpp>
#include <string>
#include <utility>

#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "gossip/server/api/spec/descriptions.h"

namespace sotto::api {
namespace {

namespace json = boost::json;

json::object StringSchema(const Rules& rules, bool is_open_api) {
  json::object schema{{"type", "string"}};
  if (!rules.values.empty()) {
    // A generated client would reject a value that a later release adds to an "enum".
    json::array& values = schema[is_open_api ? "x-extensible-enum" : "enum"].emplace_array();
    const Strings words = absl::StrSplit(std::string(rules.values), ' ');
    for (const std::string& word : words) values.emplace_back(word);
    // Generators ignore the extension, but they copy the description.
    if (is_open_api) {
      schema["description"] =
          "One of: " + absl::StrJoin(words, ", ") + ". Later releases can add values.";
    }
  }
  if (!rules.pattern.empty()) schema["pattern"] = rules.pattern;
  // JSON Schema counts characters, so the daemon's limit in bytes can be stricter.
  if (rules.bytes_max != 0) schema["maxLength"] = rules.bytes_max;
  return schema;
}

json::object NumberSchema(Kind kind, const Field& field, bool is_open_api) {
  json::object schema{{"type", kind == Kind::kDouble ? "number" : "integer"}};
  // Without a format, client generators use 32 bits.
  if (is_open_api) schema["format"] = kind == Kind::kDouble ? "double" : "int64";
  if (field.rules.minimum || kind == Kind::kUint) {
    schema[field.Has(kAboveMinimum) ? "exclusiveMinimum" : "minimum"] =
        field.rules.minimum.value_or(0);
  }
  if (field.rules.maximum) schema["maximum"] = *field.rules.maximum;
  return schema;
}

// The name of the shared definition that fits the value, or empty.
std::string_view DefinitionName(const Type& type, const Rules& rules) {
  if (type.kind == Kind::kString && rules.pattern == kTimePattern) return "time";
  const bool is_string_map = type.kind == Kind::kMap && type.element().kind == Kind::kString;
  if (is_string_map && rules.values.empty() && rules.bytes_max == 0) return "tags";
  return type.name;
}

}  // namespace

json::object SchemaBuilder::Of(const Type& type, const Field& field) {
  if (type.kind == Kind::kMaybe) {
    return field.Has(kOmitIfEmpty) ? Of(type.element(), field) : Nullable(type.element(), field);
  }
  if (field.Has(kNullIfEmpty)) return Nullable(type, field);
  const std::string_view name = DefinitionName(type, field.rules);
  return name.empty() ? Expand(type, field) : Define(name, Expand(type, field));
}

json::object SchemaBuilder::ResponseOf(const Route& route) {
  json::object schema = Expand(Envelope::Describe(), {});
  json::object& properties = schema["properties"].as_object();
  json::array& required = schema["required"].as_array();
  properties["schema"] = json::object{{"const", route.schema}};
  required.emplace_back("data");
  if (route.style == Style::kPaged) {
    required.emplace_back("next");
  } else {
    properties.erase("next");
  }
  if (route.schema != kPostTags.schema) properties.erase("changed");
  properties["data"] = Of(route.data());
  return Define(route.schema, std::move(schema));
}

json::object SchemaBuilder::Define(std::string_view name, json::object schema) {
  std::string key(name);
  const bool is_open_api = document_ == Document::kOpenApi;
  // OpenAPI does not allow a slash in a component's name.
  if (is_open_api) std::replace(key.begin(), key.end(), '/', '.');
  definitions_[key] = std::move(schema);
  return {{"$ref", (is_open_api ? "#/components/schemas/" : "#/$defs/") + key}};
}

json::object SchemaBuilder::Expand(const Type& type, const Field& field) {
  const Field element{.rules = field.rules};
  switch (type.kind) {
    case Kind::kBool:
      return {{"type", "boolean"}};
    case Kind::kString:
      return StringSchema(field.rules, document_ == Document::kOpenApi);
    case Kind::kList: {
      json::object schema{{"type", "array"}, {"items", Of(type.element(), element)}};
      if (field.rules.items_min != 0) schema["minItems"] = field.rules.items_min;
      if (field.rules.items_max != 0) schema["maxItems"] = field.rules.items_max;
      return schema;
    }
    case Kind::kMap:
      return {{"type", "object"}, {"additionalProperties", Of(type.element(), element)}};
    case Kind::kMessage: {
      json::object schema{
          {"type", "object"}, {"required", json::array()}, {"properties", json::object()}};
      AddFields(type, /*is_required=*/true, &schema);
      return schema;
    }
    default:
      return NumberSchema(type.kind, field, document_ == Document::kOpenApi);
  }
}

json::object SchemaBuilder::Nullable(const Type& type, const Field& field) {
  json::object schema = Expand(type, field);
  schema["type"] = json::array{schema.at("type"), "null"};
  if (json::value* values = schema.if_contains("enum")) values->as_array().emplace_back(nullptr);
  return schema;
}

void SchemaBuilder::AddFields(const Type& type, bool is_required, json::object* schema) {
  for (const Field& field : type.fields) {
    if (field.Has(kInline)) {
      AddFields(field.type(), is_required && field.IsRequired(), schema);
      continue;
    }
    json::object property = Of(field.type(), field);
    const std::string text(DescriptionOf(type, field.name));
    if (document_ == Document::kOpenApi && !text.empty()) {
      json::value& description = property["description"];
      description = description.is_string() ? text + " " + description.get_string().c_str() : text;
    }
    // A derived message can repeat a field of its base with stricter rules.
    const bool is_new =
        schema->at("properties").as_object().insert_or_assign(field.name, property).second;
    if (is_new && is_required && field.IsRequired()) {
      schema->at("required").as_array().emplace_back(field.name);
    }
  }
}

}  // namespace sotto::api
