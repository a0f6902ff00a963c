// What the fields mean, for the OpenAPI document. It covers the messages that applications use.
//
// Ownership: constants. Threads: any. Errors: none.
#ifndef SOTTO_GOSSIP_SERVER_API_SPEC_DESCRIPTIONS_H_
#define SOTTO_GOSSIP_SERVER_API_SPEC_DESCRIPTIONS_H_

#include <span>
#include <string_view>

#include "gossip/server/api/type.h"

namespace sotto::api {

struct FieldDescription {
  TypeRef message;
  std::string_view field;
  std::string_view text;
};

std::span<const FieldDescription> AllDescriptions();
// Empty if the field has no description.
std::string_view DescriptionOf(const Type& message, std::string_view field);

}  // namespace sotto::api

#endif  // SOTTO_GOSSIP_SERVER_API_SPEC_DESCRIPTIONS_H_
