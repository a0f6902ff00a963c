// Any text as a template, and any text after the first zero byte as the fields of instances and
// members. The template renders or has a coded error, and the data adds no character that could be
// syntax.
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/sotto/render/template.h"
#include "gossip/base/check.h"
#include "gossip/server/config/toml_text.h"
#include "sotto/coded_error.h"

namespace {

// One valid instance, and one for each field that holds `value`.
std::vector<sotto::api::Instance> InstancesWith(const std::string& service,
                                                const std::string& value) {
  const sotto::api::Instance plain{.service = service,
                                   .id = "a",
                                   .member = "n1",
                                   .address = "10.0.0.1",
                                   .port = 80,
                                   .served = true};
  std::vector<sotto::api::Instance> instances(8, plain);
  instances[1].id = instances[2].member = instances[3].address = instances[4].service = value;
  instances[5].labels = {{"zone", value}};
  instances[6].labels = {{value, "a"}};
  instances[7].tags = {"blue", value};
  return instances;
}

std::vector<sotto::api::Member> MembersWith(const std::string& value) {
  const sotto::api::Member plain{.name = "n1", .state = "alive", .addresses = {"10.0.0.1:7950"}};
  std::vector<sotto::api::Member> members(4, plain);
  members[1].name = members[2].state = members[3].addresses[0] = value;
  members[2].name = "n2";
  members[3].name = "n3";
  return members;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string input(reinterpret_cast<const char*>(data), size);
  const std::string text = input.substr(0, input.find('\0'));
  const std::string value = text.size() < size ? input.substr(text.size() + 1) : "";
  const auto source = sotto::cli::ServiceTemplate::Parse(text);
  if (!source.ok()) {
    SOTTO_CHECK(sotto::ErrorCode(source.status()) == "TEMPLATE_INVALID");
    return 0;
  }
  sotto::cli::InstanceLists lists;
  lists["web"] = lists[value] = InstancesWith("web", value);
  for (const std::string& name : source->needs().lists) {
    lists[name] = InstancesWith(name.substr(0, name.find('.')), value);
  }
  const auto output = source->Render(lists, MembersWith(value));
  SOTTO_CHECK(output.ok());
  const std::string decoded = sotto::DecodeTextLines(text).value();
  for (const char syntax : std::string_view("\n\r\t ;#{}$\"'`\\<>&|")) {
    SOTTO_CHECK(decoded.find(syntax) != text.npos || output->find(syntax) == text.npos);
  }
  return 0;
}
