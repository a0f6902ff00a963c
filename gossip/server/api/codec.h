// Converts the admin API's messages to and from JSON.
//
// Reading never fails, so that daemons and clients of different releases work together. It ignores
// unknown fields. A field that is missing, null or of another type keeps its default value. The
// daemon reads requests with the strict parser in request_parser.h instead.
// Threads: any.
#ifndef SOTTO_GOSSIP_SERVER_API_CODEC_H_
#define SOTTO_GOSSIP_SERVER_API_CODEC_H_

#include <boost/json/value.hpp>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "gossip/server/api/responses.h"
#include "gossip/server/api/routes.h"
#include "gossip/server/api/type.h"

namespace sotto::api {

// In the functions that take a Type, the pointer must point to a value of that type.

// Replaces bytes that are not UTF-8.
boost::json::value WriteValue(const Type& type, const void* value);
void ReadValue(const boost::json::value& json, const Type& type, void* value);
// Sets `schema` from the route.
std::string WriteResponse(const Route& route, Envelope envelope, const void* data);
// The path and the query of a request, percent-encoded.
std::string WriteTarget(const Route& route, const void* request);

// Returns nothing if the text is not JSON.
std::optional<boost::json::value> ParseJson(std::string_view text);
// The `data` of an envelope, or null.
const boost::json::value& DataOf(const boost::json::value& envelope);

template <typename T>
boost::json::value ToJson(const T& value) {
  return WriteValue(TypeOf<T>(), &value);
}

template <typename T>
T FromJson(const boost::json::value& json) {
  T value{};
  ReadValue(json, TypeOf<T>(), &value);
  return value;
}

template <typename R>
std::string TargetOf(const R& route, const typename R::Request& request = {}) {
  return WriteTarget(route, &request);
}

// A response as a client sees it.
template <typename Data>
struct Response : Envelope {
  Data data{};
  // The whole response with its unknown fields, for output as JSON.
  boost::json::value json;
};

template <typename R>
Response<typename R::Data> ReadResponse(const R& route, boost::json::value json) {
  Response<typename R::Data> response;
  ReadValue(json, Envelope::Describe(), static_cast<Envelope*>(&response));
  ReadValue(DataOf(json), route.data(), &response.data);
  response.json = std::move(json);
  return response;
}

// Removes the rows of a list that `keep` rejects, from both `data` and `json`.
template <typename Row, typename Keep>
void KeepRows(Response<std::vector<Row>>* response, const Keep& keep) {
  if (response->data.empty()) return;
  boost::json::array& json_rows = response->json.at("data").as_array();
  size_t kept = 0;
  for (size_t i = 0; i < response->data.size(); ++i) {
    if (!keep(response->data[i])) continue;
    if (kept != i) {
      response->data[kept] = std::move(response->data[i]);
      json_rows[kept] = std::move(json_rows[i]);
    }
    ++kept;
  }
  response->data.resize(kept);
  json_rows.resize(kept);
}

}  // namespace sotto::api

#endif  // SOTTO_GOSSIP_SERVER_API_CODEC_H_
