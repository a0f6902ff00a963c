// api_reference FILE: prints that generated description of the admin API.
#include <iostream>
#include <string_view>

#include "gossip/server/api/json_text.h"
#include "gossip/server/api/spec/spec.h"

int main(int argc, char** argv) {
  const std::string_view file = argc == 2 ? argv[1] : "";
  if (file == "api.schema.json") {
    std::cout << sotto::api::JsonPretty(sotto::api::ResponseSchema()) << '\n';
  } else if (file == "openapi.json") {
    std::cout << sotto::api::JsonPretty(sotto::api::OpenApiDocument()) << '\n';
  } else {
    std::cerr << "usage: api_reference api.schema.json|openapi.json\n";
    return 2;
  }
  return std::cout.flush() ? 0 : 1;
}
