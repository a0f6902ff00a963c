// Any text as a rule. A valid rule survives its canonical text, and none grants kAdminister.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "gossip/base/check.h"
#include "sotto/group_rule.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using sotto::GroupRule;
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  const GroupRule known = GroupRule::ParseKnownItems(text);
  SOTTO_CHECK(!known.Allows(sotto::Permission::kAdminister, text));
  std::string error;
  SOTTO_CHECK(GroupRule::Parse(known.Text(), &error) == known);
  const auto rule = GroupRule::Parse(text, &error);
  SOTTO_CHECK(rule ? *rule == known : !error.empty());
  SOTTO_CHECK(std::ranges::all_of(error, [](char c) { return c >= ' ' && c <= '~'; }));
  return 0;
}
