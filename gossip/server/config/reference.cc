#include "gossip/server/config/reference.h"

#include <algorithm>
#include <iterator>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "gossip/server/config/schema.h"

namespace sotto {
namespace {

constexpr std::string_view kDefault = "default: ";

// A value without TOML's quotes.
std::string Plain(const Value& value) {
  const std::string text = ToToml(value);
  return text.starts_with('"') ? text.substr(1, text.size() - 2) : text;
}

std::string OfProfile(const KeySpec& spec, const ProtocolOptions& profile) {
  Config config;
  config.gossip.protocol = profile;
  return Plain(spec.get(config));
}

std::string FallbackOf(const KeySpec& spec) {
  if (!spec.from_profile) {
    const size_t told = spec.doc.find(kDefault);
    if (told != std::string_view::npos) return std::string(spec.doc.substr(told + kDefault.size()));
    if (!spec.fallback.empty()) return std::string(spec.fallback);
    const bool is_required = std::find(std::begin(kRequiredKeys), std::end(kRequiredKeys),
                                       spec.key) != std::end(kRequiredKeys);
    return is_required ? "must be set" : "none";
  }
  const std::string lan = OfProfile(spec, ProtocolOptions::Lan());
  std::string text = lan;
  for (const auto& [word, profile] :
       {std::pair{"local", ProtocolOptions::Local()}, std::pair{"wan", ProtocolOptions::Wan()}}) {
    const std::string other = OfProfile(spec, profile);
    if (other != lan) absl::StrAppend(&text, text == lan ? "; " : ", ", word, " ", other);
  }
  return text;
}

std::string MeaningOf(const KeySpec& spec) {
  std::string_view text = spec.doc.substr(0, spec.doc.find(kDefault));
  while (text.ends_with(' ') || text.ends_with(';')) text.remove_suffix(1);
  return std::string(text);
}

std::string ValuesOf(const KeySpec& spec) {
  if (!spec.words.empty()) return absl::StrReplaceAll(std::string(spec.words), {{"|", ", "}});
  const auto ranged = [&spec](const std::string& what, const auto& show) {
    const bool is_ranged = spec.min != 0 || spec.max != 0;
    return is_ranged ? absl::StrCat(what, ", ", show(spec.min), " to ", show(spec.max)) : what;
  };
  switch (spec.type) {
    case ValueType::kText:
      return "string";
    case ValueType::kTextList:
      return "string or list of strings";
    case ValueType::kBool:
      return "true, false";
    case ValueType::kInteger:
      return ranged("integer", [](int64_t n) { return absl::StrCat(n); });
    case ValueType::kDuration:
      return ranged("duration", [](int64_t n) { return ToText(Duration::Nanos(n)); });
    case ValueType::kTags:
      return "table of strings";
    case ValueType::kPath:
      return "path";
  }
  return "";
}

std::string SectionOf(const std::string& key) { return key.substr(0, key.rfind('.')); }

}  // namespace

std::vector<SettingPage> SettingPages() {
  std::vector<SettingPage> pages;
  for (const KeySpec& spec : ConfigSchema()) {
    pages.push_back({std::string(spec.key), FallbackOf(spec), ValuesOf(spec), MeaningOf(spec),
                     spec.reloadable});
  }
  pages.push_back({std::string(kServiceKey), "none",
                   "tables: name, port, id, address, weight, labels, tags, check",
                   "services that this node offers; add one [[service]] section for each instance",
                   true});
  pages.push_back(
      {std::string(kHandlerKey), "none", "tables: on, run, timeout, queue, batch, history",
       "programs to run on events; add one [[handler]] section for each program", true});
  return pages;
}

std::string ConfigReference() {
  std::string out, section;
  for (const SettingPage& page : SettingPages()) {
    const std::string of = SectionOf(page.key);
    if (of != section) {
      section = of;
      const bool is_list = section == kHandlerKey || section == kServiceKey;
      absl::StrAppend(&out, out.empty() ? "" : "\n", "### [", is_list ? "[" : "", section,
                      is_list ? "]" : "",
                      "]\n\n| Setting | Default | Values | Description |\n|---|---|---|---|\n");
    }
    const std::string leaf = page.key.substr(page.key.rfind('.') + 1);
    absl::StrAppend(&out, "| `", leaf, "`", page.reloadable ? " ↻" : "", " | ", page.fallback,
                    " | ", page.values, " | ", page.meaning, " |\n");
  }
  return out;
}

}  // namespace sotto
