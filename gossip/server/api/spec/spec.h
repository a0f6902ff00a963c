// Generates docs/api.schema.json and docs/openapi.json from the route table and the messages.
//
// Threads: any. Errors: none.
#ifndef SOTTO_GOSSIP_SERVER_API_SPEC_SPEC_H_
#define SOTTO_GOSSIP_SERVER_API_SPEC_SPEC_H_

#include <boost/json/value.hpp>

namespace sotto::api {

// The JSON Schema of the responses.
boost::json::value ResponseSchema();
// The OpenAPI 3.1 document.
boost::json::value OpenApiDocument();

}  // namespace sotto::api

#endif  // SOTTO_GOSSIP_SERVER_API_SPEC_SPEC_H_
