// Turns message types into JSON Schema, and collects the named definitions that they refer to.
//
// Threads: one at a time. Errors: none.
#ifndef SOTTO_GOSSIP_SERVER_API_SPEC_SCHEMA_BUILDER_H_
#define SOTTO_GOSSIP_SERVER_API_SPEC_SCHEMA_BUILDER_H_

#include <boost/json/object.hpp>
#include <cstdint>
#include <string_view>

#include "gossip/server/api/routes.h"
#include "gossip/server/api/type.h"

namespace sotto::api {

class SchemaBuilder {
 public:
  // The document decides where the definitions are, and how they may be named.
  enum class Document : uint8_t { kJsonSchema, kOpenApi };
  explicit SchemaBuilder(Document document) : document_(document) {}

  // The schema of a value of `type`, with the rules of `field`. It can be a reference.
  boost::json::object Of(const Type& type, const Field& field = {});
  // A reference to the route's response, including the envelope.
  boost::json::object ResponseOf(const Route& route);

  const boost::json::object& definitions() const { return definitions_; }

 private:
  boost::json::object Define(std::string_view name, boost::json::object schema);
  boost::json::object Expand(const Type& type, const Field& field);
  boost::json::object Nullable(const Type& type, const Field& field);
  void AddFields(const Type& type, bool is_required, boost::json::object* schema);

  const Document document_;
  boost::json::object definitions_;
};

}  // namespace sotto::api

#endif  // SOTTO_GOSSIP_SERVER_API_SPEC_SCHEMA_BUILDER_H_
