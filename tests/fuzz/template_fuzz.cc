// Any text as a template, and any text after the first zero byte as the fields of an instance. The
// template renders or has a coded error, and an instance adds no character that could be syntax.
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/sotto/render/template.h"
#include "gossip/base/check.h"
#include "gossip/base/coded_error.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string input(reinterpret_cast<const char*>(data), size);
  const std::string text = input.substr(0, input.find('\0'));
  const std::string value = text.size() < size ? input.substr(text.size() + 1) : "";
  const auto source = sotto::cli::ServiceTemplate::Parse(text);
  if (!source.ok()) {
    SOTTO_CHECK(sotto::ErrorCode(source.status()) == "TEMPLATE_INVALID");
    return 0;
  }
  const sotto::api::Instance plain{.service = *source->services().begin(),
                                   .id = "a",
                                   .member = "n1",
                                   .address = "10.0.0.1",
                                   .port = 80,
                                   .served = true};
  std::vector<sotto::api::Instance> instances(5, plain);
  instances[1].id = instances[2].member = instances[3].address = value;
  instances[4].labels = {{"zone", value}};
  const auto output = source->Render(instances, 0);
  SOTTO_CHECK(output.ok());
  for (const char syntax : std::string_view("\n\r\t ;#{}$\"'`\\<>&|")) {
    SOTTO_CHECK(text.find(syntax) != text.npos || output->find(syntax) == text.npos);
  }
  return 0;
}
