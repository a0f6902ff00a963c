// The admin API's definitions: the reader and writer, permissions, and the generated documents.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <boost/json.hpp>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "gossip/server/api/codec.h"
#include "gossip/server/api/json_text.h"
#include "gossip/server/api/request_parser.h"
#include "gossip/server/api/routes.h"
#include "gossip/server/api/spec/descriptions.h"
#include "gossip/server/api/spec/spec.h"
#include "tests/support/read_file.h"

namespace sotto::api {
namespace {

using ::testing::ElementsAre;
using ::testing::Pair;

TEST(ApiReader, IgnoresUnknownFieldsAndKeepsThemInTheJson) {
  const std::string text = R"({"observer":"a","later":1,"data":[{"name":"b","rack":{"row":7}}]})";
  const auto response = ReadResponse(kGetMembers, boost::json::parse(text));
  EXPECT_EQ(response.observer, "a");
  ASSERT_EQ(response.data.size(), 1u);
  EXPECT_EQ(response.data[0].name, "b");
  EXPECT_EQ(JsonLine(response.json), text);
}

TEST(ApiReader, KeepsTheDefaultOfAMissingField) {
  const auto key = FromJson<Key>(boost::json::parse(R"({"missing":[{},{"heard":false}]})"));
  EXPECT_EQ(key.generation, 0u);
  EXPECT_EQ(key.frames_sealed, std::nullopt);
  ASSERT_EQ(key.missing.size(), 2u);
  EXPECT_TRUE(key.missing[0].heard);
  EXPECT_FALSE(key.missing[1].heard);
  EXPECT_FALSE(FromJson<KeyStatus>(boost::json::object()).security.has_value());
}

TEST(ApiReader, KeepsTheDefaultOfAFieldOfAnotherType) {
  const auto member = FromJson<Member>(boost::json::parse(R"({"name":7,"self":"yes","since_s":2,
      "rtt_s":"fast","addresses":{},"tags":{"a":"b"},"incarnation":{"boot_number":-1,"counter":3.5},
      "version":null})"));
  EXPECT_EQ(member.name, "");
  EXPECT_FALSE(member.self);
  EXPECT_EQ(member.since_s, 2);
  EXPECT_EQ(member.rtt_s, std::nullopt);
  EXPECT_TRUE(member.addresses.empty());
  EXPECT_THAT(member.tags, ElementsAre(Pair("a", "b")));
  EXPECT_EQ(member.incarnation.boot_number, 0u);
  EXPECT_EQ(member.incarnation.counter, 3u);
  for (const char* text : {"null", "[]", "7", R"({"data":7})"}) {
    EXPECT_TRUE(ReadResponse(kGetMembers, boost::json::parse(text)).data.empty()) << text;
  }
}

TEST(ApiReader, FiltersTheRowsAndTheirJsonTogether) {
  auto response = ReadResponse(
      kGetMembers, boost::json::parse(R"({"data":[7,{"name":"a"},{"name":"b","x":1}]})"));
  KeepRows(&response, [](const Member& member) { return member.name == "b"; });
  ASSERT_EQ(response.data.size(), 1u);
  EXPECT_EQ(response.data[0].name, "b");
  EXPECT_EQ(JsonLine(response.json), R"({"data":[{"name":"b","x":1}]})");
}

TEST(ApiWriter, DistinguishesNullFromAbsent) {
  EXPECT_EQ(JsonLine(ToJson(Invitation{.token = "t", .uses = 1, .valid_s = 60})),
            R"({"token":"t","uses":1,"valid_s":60,"name":"","group":null,"ephemeral_s":null})");
  EXPECT_EQ(JsonLine(ToJson(QueryReply{.from = "a", .content = EncodePayload("\xff")})),
            R"({"from":"a","ack":false,"payload":null,"payload_base64":"/w==","unhandled":false})");
  EXPECT_FALSE(ToJson(Event()).as_object().contains("payload"));
}

// Older daemons reject request fields that they do not know.
TEST(ApiWriter, OmitsUnusedRequestFields) {
  EXPECT_EQ(JsonLine(ToJson(EvictRequest{.name = "a"})), R"({"name":"a"})");
  EXPECT_EQ(JsonLine(ToJson(PrepareKeyRequest())), "{}");
  EXPECT_EQ(TargetOf(kGetKeys), "/v1/keys");
  EXPECT_EQ(TargetOf(kGetEvents, {.since = 0, .limit = 5}), "/v1/events?since=0&limit=5");
}

std::set<std::string> RoutesThatNeed(Permission permission) {
  std::set<std::string> routes;
  for (const Route* route : AllRoutes()) {
    if (RequiredPermission(ParseTarget(route->method, route->path)) != permission) continue;
    routes.insert(std::string(route->method) + " " + std::string(route->path));
  }
  return routes;
}

TEST(ApiPermission, DependsOnTheRoute) {
  EXPECT_EQ(RoutesThatNeed(Permission::kRead),
            (std::set<std::string>{
                "GET /v1/version",        "GET /v1/status",          "GET /v1/members",
                "GET /v1/members/{name}", "GET /v1/events",          "GET /v1/stream",
                "GET /v1/tags",           "GET /v1/certs",           "GET /v1/certs/members",
                "GET /v1/keys/history",   "GET /v1/keys/status",     "GET /v1/reach",
                "GET /v1/leases",         "GET /v1/state",           "GET /v1/state/stream",
                "GET /v1/services",       "GET /v1/services/stream", "GET /v1/owner",
                "GET /v1/groups",         "GET /v1/evictions",       "GET /v1/vips"}));
  EXPECT_EQ(RoutesThatNeed(Permission::kApp),
            (std::set<std::string>{"POST /v1/event",
                                   "POST /v1/query",
                                   "POST /v1/responders",
                                   "POST /v1/responders/answer",
                                   "POST /v1/topics/{name}",
                                   "GET /v1/topics/{name}",
                                   "GET /v1/rtt",
                                   "POST /v1/state",
                                   "GET /v1/services/local",
                                   "POST /v1/services",
                                   "POST /v1/services/remove",
                                   "POST /v1/services/drain",
                                   "POST /v1/services/undrain",
                                   "POST /v1/services/pass",
                                   "POST /v1/services/fail",
                                   "POST /v1/render/report",
                                   "POST /v1/leases/acquire",
                                   "POST /v1/leases/renew",
                                   "POST /v1/leases/release",
                                   "POST /v1/publishers",
                                   "POST /v1/publishers/close",
                                   "POST /v1/publishers/finish"}));
  EXPECT_EQ(RoutesThatNeed(Permission::kAdmin),
            (std::set<std::string>{
                "POST /v1/vips/report", "POST /v1/host/drain", "POST /v1/host/undrain",
                "POST /v1/tags", "POST /v1/join", "POST /v1/leave", "POST /v1/forget",
                "POST /v1/reload", "GET /v1/ping/{name}", "GET /v1/keys", "POST /v1/keys/prepare",
                "POST /v1/keys/replace", "POST /v1/keys/activate", "POST /v1/keys/remove",
                "POST /v1/keys/verify", "GET /v1/ca", "POST /v1/leases/voters", "GET /v1/cost"}));
  EXPECT_EQ(
      RoutesThatNeed(Permission::kOwner),
      (std::set<std::string>{"POST /v1/evict", "POST /v1/issuers", "POST /v1/issuers/remove",
                             "POST /v1/invite", "POST /v1/invite/end", "POST /v1/invite/revoke",
                             "POST /v1/groups", "GET /v1/invite/tokens", "POST /v1/ca/prepare",
                             "POST /v1/ca/rotate", "POST /v1/ca/recovery"}));
  EXPECT_EQ(RequiredPermission(ParseTarget("GET", "/v1/unknown")), Permission::kAdmin);
  EXPECT_EQ(RequiredPermission(ParseTarget("PUT", "/v1/status")), Permission::kAdmin);
}

TEST(ApiRequest, TakesBodiesAsEditorsSaveThem) {
  AddServiceRequest request;
  const auto parse = [&request](std::string_view body) {
    return ParseRequest(ParseTarget("POST", "/v1/services"), body, &request).ToString();
  };
  EXPECT_EQ(parse("\xEF\xBB\xBF"
                  R"({"name":"web","port":8080.0,"labels":{"a":"\\\":"}})"
                  "\r\n"),
            "OK");
  EXPECT_EQ(request.port, 8080u);
  EXPECT_NE(parse(R"({"name":"web","port":80.5})").find("port"), std::string::npos);
  EXPECT_NE(parse(R"({"name":"web",})").find("at byte 15"), std::string::npos);
  EXPECT_NE(parse(R"({"name":"web","port":1,"labels":{"a":"1","a":"2"}})").find("same name"),
            std::string::npos);
}

TEST(ApiPermission, DoesNotDependOnTheSpelling) {
  const auto needs = [](const std::string& url) {
    return RequiredPermission(ParseTarget("GET", url));
  };
  for (const char* query : {"ask=1", "ask", "%61sk=1", "%61%73%6B", "removed=1&&ask", "ask=0",
                            "ask=1&ask=1", "x=%zz&ask"}) {
    EXPECT_EQ(needs(std::string("/v1/keys/status?") + query), Permission::kAdmin) << query;
  }
  EXPECT_EQ(needs("/v1/keys/%73tatus?removed"), Permission::kRead);
  EXPECT_EQ(needs("/v1/keys/%73tatus?ask"), Permission::kAdmin);
  EXPECT_EQ(needs("/v1/invite%2Ftokens"), Permission::kOwner);
  EXPECT_EQ(ParseTarget("GET", "/v1/%70ing/a").route, &kGetPing);
}

TEST(ApiRoutes, ListTheAllowedMethods) {
  EXPECT_EQ(ParseTarget("PUT", "/v1/tags").allow, "GET, HEAD, POST");
  EXPECT_EQ(ParseTarget("PUT", "/v1/stream").allow, "GET");
  EXPECT_EQ(ParseTarget("GET", "/v1/query").allow, "POST");
  EXPECT_EQ(ParseTarget("GET", "/v1/members/").allow, "");
}

TEST(ApiQuery, IsDecodedAsHttpClientsEncodeIt) {
  const Target target = ParseTarget("GET", "/v1/members/a+b?key=a+b%2Bc%20d");
  EXPECT_EQ(target.path, "/v1/members/a+b");
  EXPECT_THAT(target.query, ElementsAre(Pair("key", "a b+c d")));
  for (const std::string value : {"1", "true", "True", "0", "false"}) {
    MembersRequest request;
    ASSERT_TRUE(ParseRequest(ParseTarget("GET", "/v1/members?all=" + value), "", &request).ok());
    EXPECT_EQ(request.all, value != "0" && value != "false") << value;
  }
}

TEST(ApiSpec, SuitsGeneratedClients) {
  const std::string text = JsonLine(OpenApiDocument());
  const auto count = [&text](const std::string& part) {
    size_t found = 0;
    for (size_t at = 0; (at = text.find(part, at)) != std::string::npos; ++at) ++found;
    return found;
  };
  EXPECT_GT(count(R"("integer")"), 0u);
  EXPECT_EQ(count(R"("integer")"), count(R"("format":"int64")"));
  EXPECT_EQ(count(R"("enum")"), 0u);
}

TEST(ApiSpec, HasWhatLintersRequire) {
  const boost::json::value document = OpenApiDocument();
  EXPECT_EQ(document.at_pointer("/servers/0/url"), "/");
  EXPECT_TRUE(document.at("security").as_array().empty());
  EXPECT_EQ(document.at_pointer("/info/license/identifier"), "Apache-2.0");
  for (const auto& path : document.at("paths").as_object()) {
    for (const auto& operation : path.value().as_object()) {
      EXPECT_TRUE(operation.value().at("responses").as_object().contains("403")) << path.key();
    }
  }
}

TEST(ApiSpec, TheCheckedInFilesAreCurrent) {
  EXPECT_TRUE(ReadFile("docs/openapi.json") == JsonPretty(OpenApiDocument()) + "\n")
      << "run tools/reference";
  EXPECT_TRUE(ReadFile("docs/api.schema.json") == JsonPretty(ResponseSchema()) + "\n")
      << "run tools/reference";
}

TEST(ApiSpec, HasEveryDescription) {
  const std::string document = JsonLine(OpenApiDocument());
  for (const FieldDescription& one : AllDescriptions()) {
    EXPECT_EQ(std::ranges::count(one.message().fields, one.field, &Field::name), 1) << one.field;
    EXPECT_NE(document.find(one.text), std::string::npos) << one.text;
  }
}

TEST(ApiSpec, HasEveryRouteWithAUniqueId) {
  const boost::json::value document = boost::json::parse(ReadFile("docs/openapi.json"));
  std::set<std::string> ids;
  for (const Route* route : AllRoutes()) {
    SCOPED_TRACE(route->path);
    const boost::json::value& operation =
        document.at("paths").at(route->path).at(absl::AsciiStrToLower(std::string(route->method)));
    EXPECT_TRUE(operation.at("responses").as_object().contains("200"));
    ids.emplace(operation.at("operationId").as_string());
  }
  EXPECT_EQ(ids.size(), AllRoutes().size());
}

void CollectReferences(const boost::json::value& value, std::vector<std::string>* references) {
  if (const boost::json::array* array = value.if_array()) {
    for (const boost::json::value& element : *array) CollectReferences(element, references);
  } else if (const boost::json::object* object = value.if_object()) {
    for (const auto& entry : *object) {
      if (entry.key() == "$ref") references->emplace_back(entry.value().as_string());
      CollectReferences(entry.value(), references);
    }
  }
}

TEST(ApiSpec, EveryReferenceResolves) {
  for (const char* file : {"docs/openapi.json", "docs/api.schema.json"}) {
    const boost::json::value document = boost::json::parse(ReadFile(file));
    std::vector<std::string> references;
    CollectReferences(document, &references);
    EXPECT_FALSE(references.empty()) << file;
    for (const std::string& reference : references) {
      boost::system::error_code error;
      EXPECT_NE(document.find_pointer(reference.substr(1), error), nullptr) << reference;
    }
  }
}

}  // namespace
}  // namespace sotto::api
