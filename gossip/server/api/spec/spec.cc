#include "gossip/server/api/spec/spec.h"

#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/ascii.h"
#include "gossip/server/api/routes.h"
#include "gossip/server/api/spec/descriptions.h"
#include "gossip/server/api/spec/schema_builder.h"

namespace sotto::api {
namespace {

namespace json = boost::json;

constexpr char kOverview[] =
    "sottod serves this API on a Unix socket (admin.socket) and checks the client's user id. "
    "x-sotto-permission says who may call an operation. `read` is also allowed on "
    "admin.view_socket, unless the request has the `ask` parameter. `app` is also allowed on "
    "admin.app_socket, as is `read`. `admin` needs admin.socket. "
    "`owner` also needs root or the daemon's user. x-sotto-events gives the data of each "
    "server-sent event by its name. Clients must ignore unknown fields in responses.";

constexpr char kRawBodyText[] =
    "The bytes, which subscribers get unchanged. Turn off the client's JSON encoding for this "
    "call, or a string arrives with quotes.";

const char* PermissionName(Permission permission) {
  if (permission == Permission::kRead) return "read";
  if (permission == Permission::kApp) return "app";
  return permission == Permission::kAdmin ? "admin" : "owner";
}

// "GET /v1/keys/status" becomes "getKeysStatus", and "/v1/members/{name}" ends in "ByName".
std::string OperationId(const Route& route) {
  std::string id = absl::AsciiStrToLower(std::string(route.method));
  bool starts_word = true;
  for (const char c : route.path.substr(std::string_view("/v1/").size())) {
    if (c == '{') id += "By";
    const auto byte = static_cast<unsigned char>(c);
    if (absl::ascii_isalpha(byte)) id += starts_word ? absl::ascii_toupper(byte) : c;
    starts_word = !absl::ascii_isalpha(byte);
  }
  return id;
}

json::object Content(const char* media_type, json::object schema) {
  json::object content;
  content[media_type].emplace_object()["schema"] = std::move(schema);
  return content;
}

// The data of a stream's events, by event name.
json::object StreamEvents(const Route& route, SchemaBuilder& schemas) {
  if (route.style == Style::kQueryStream) {
    return {{"reply", schemas.Of(QueryReply::Describe())}, {"summary", schemas.ResponseOf(route)}};
  }
  json::object events;
  const bool opens = route.style == Style::kHeldStream || route.style == Style::kAskedStream;
  events[opens ? "open" : "snapshot"] = schemas.ResponseOf(route);
  if (route.style == Style::kAskedStream) events["query"] = schemas.Of(PendingQuery::Describe());
  if (route.style == Style::kStateStream) events["change"] = schemas.Of(DocumentChange::Describe());
  if (route.style == Style::kEventStream) {
    events["event"] = schemas.Of(Event::Describe());
    events["resync"] = schemas.Of(Resync::Describe());
  }
  return events;
}

json::array Parameters(const Route& route, SchemaBuilder& schemas) {
  json::array parameters;
  for (const Field& field : route.request().fields) {
    // A flag is a number in the query: any value but 0 sets it.
    const Type& type = field.type().kind == Kind::kBool ? TypeOf<uint64_t>() : field.type();
    parameters.push_back(json::object{{"name", field.name},
                                      {"in", field.Has(kInPath) ? "path" : "query"},
                                      {"required", field.IsRequired()},
                                      {"schema", schemas.Of(type, field)}});
    const std::string_view text = DescriptionOf(route.request(), field.name);
    if (!text.empty()) parameters.back().get_object()["description"] = text;
  }
  if (route.style == Style::kEventStream) {
    parameters.push_back(json::object{{"name", "Last-Event-ID"},
                                      {"in", "header"},
                                      {"required", false},
                                      {"schema", schemas.Of(TypeOf<uint64_t>())}});
  }
  return parameters;
}

json::object RequestBody(const Route& route, SchemaBuilder& schemas) {
  json::object schema = schemas.Of(route.request());
  schema["additionalProperties"] = false;
  const bool is_required = !schema.at("required").as_array().empty();
  return {{"required", is_required}, {"content", Content("application/json", std::move(schema))}};
}

json::object Operation(const Route& route, SchemaBuilder& schemas) {
  json::object operation{{"operationId", OperationId(route)},
                         {"summary", route.summary},
                         {"x-sotto-permission", PermissionName(route.permission)}};
  const json::object bytes =
      Content("application/octet-stream", {{"type", "string"}, {"format", "binary"}});
  if (!route.HasJsonBody()) {
    operation["parameters"] = Parameters(route, schemas);
    if (route.HasBody()) {
      operation["requestBody"] = json::object{{"description", kRawBodyText}, {"content", bytes}};
    }
  } else if (route.style != Style::kIgnoresBody) {
    operation["requestBody"] = RequestBody(route, schemas);
  }
  json::object success{{"description", route.IsStream() ? "Server-sent events" : "The result"}};
  if (route.style == Style::kTopicStream) {
    success["description"] = "The frames `message`, `gap` and `ready`; see docs/topics.md";
    success["content"] = bytes;
  } else if (route.IsStream()) {
    success["content"] = Content("text/event-stream", schemas.Of(TypeOf<std::string>()));
    success["x-sotto-events"] = StreamEvents(route, schemas);
  } else {
    success["content"] = Content("application/json", schemas.ResponseOf(route));
  }
  const json::object problem = Content("application/problem+json", schemas.Of(Problem::Describe()));
  const json::object refusal{{"description", "This user, socket or host may not make the call"},
                             {"content", problem}};
  const json::object failure{{"description", "An error"}, {"content", problem}};
  operation["responses"] = json::object{{"200", success}, {"403", refusal}, {"default", failure}};
  return operation;
}

}  // namespace

json::value ResponseSchema() {
  SchemaBuilder schemas(SchemaBuilder::Document::kJsonSchema);
  for (const Route* route : AllRoutes()) {
    if (route->style == Style::kTopicStream) continue;
    schemas.ResponseOf(*route);
    if (route->IsStream()) StreamEvents(*route, schemas);
  }
  schemas.Of(Problem::Describe());
  return json::object{{"$schema", "https://json-schema.org/draft/2020-12/schema"},
                      {"title",
                       "Responses of sottod's admin API: one definition for each `schema` name, "
                       "and `problem` for errors"},
                      {"$defs", schemas.definitions()}};
}

json::value OpenApiDocument() {
  SchemaBuilder schemas(SchemaBuilder::Document::kOpenApi);
  json::object paths;
  for (const Route* route : AllRoutes()) {
    json::value& path = paths[route->path];
    if (path.is_null()) path.emplace_object();
    path.as_object()[absl::AsciiStrToLower(std::string(route->method))] =
        Operation(*route, schemas);
  }
  const json::object license{{"name", "Apache-2.0"}, {"identifier", "Apache-2.0"}};
  // A host name here would send the calls of a client without a socket path to the network.
  json::array servers;
  servers.push_back(json::object{{"url", "/"}, {"description", "sottod's Unix socket"}});
  return json::object{{"openapi", "3.1.0"},
                      {"info", json::object{{"title", "sottod admin API"},
                                            {"version", "1"},
                                            {"description", kOverview},
                                            {"license", license}}},
                      {"servers", std::move(servers)},
                      {"security", json::array()},  // a request carries no credentials
                      {"paths", std::move(paths)},
                      {"components", json::object{{"schemas", schemas.definitions()}}}};
}

}  // namespace sotto::api
