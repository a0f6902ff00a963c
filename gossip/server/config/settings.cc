#include "gossip/server/config/settings.h"

#include <toml++/toml.h>

#include <algorithm>
#include <functional>
#include <optional>
#include <sstream>
#include <tuple>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "gossip/base/edit_distance.h"
#include "gossip/server/config/services/service_toml.h"
#include "gossip/server/config/toml_text.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/files/typed_path.h"

namespace sotto {
namespace {

// Deeper tables than any key has are refused by name; this bounds what is looked at.
constexpr size_t kWordBytesMax = 200;
constexpr char kVariableMark[] = "\xEF\xBB\xBF";  // the byte-order mark of an env file

// A name from outside, fit for a terminal.
std::string Shown(std::string_view text) {
  const std::string cut(text.substr(0, kWordBytesMax));
  return absl::Utf8SafeCHexEscape(cut);
}

// One name among many unknown ones is no slip of a hand, and finding what was meant takes time.
constexpr size_t kSuggestionsMax = 100;

ConfigFinding UnknownKey(const std::string& key, const std::string& where, size_t found_before) {
  const std::string nearest = found_before < kSuggestionsMax ? NearestKey(key) : std::string();
  std::string message = absl::StrCat("unknown setting \"", Shown(key), "\"");
  if (!nearest.empty()) absl::StrAppend(&message, "; did you mean \"", nearest, "\"?");
  return {FindingLevel::kError, codes::kConfigUnknownKey, where, message,
          "list all settings with `sotto config reference`"};
}

ConfigFinding BadValue(const KeySpec& spec, const absl::Status& status, const std::string& where) {
  return SettingError(spec.key, ErrorCode(status), where, std::string(status.message()));
}

std::string_view Wanted(ValueType type) {
  switch (type) {
    case ValueType::kText:
    case ValueType::kPath:
      return "a string";
    case ValueType::kTextList:
      return "a string or a list of strings";
    case ValueType::kBool:
      return "true or false";
    case ValueType::kInteger:
      return "an integer";
    case ValueType::kDuration:
      return "a duration in quotes, such as \"500ms\" or \"10s\"";
    case ValueType::kTags:
      return "a table of strings, such as { role = \"gateway\" }";
  }
  return "";
}

std::string_view Got(const toml::node& node) {
  switch (node.type()) {
    case toml::node_type::table:
      return "a table";
    case toml::node_type::array:
      return "a list";
    case toml::node_type::string:
      return "a string";
    case toml::node_type::integer:
      return "an integer";
    case toml::node_type::floating_point:
      return "a decimal number";
    case toml::node_type::boolean:
      return "true or false";
    default:
      return "a date or time";
  }
}

// One file's walk. Findings and settings come in the order of lines, whatever order TOML's tables
// have.
class TomlWalk {
 public:
  explicit TomlWalk(std::string name) : name_(std::move(name)), folder_(FolderOf(name_)) {}

  void Table(const toml::table& table, const std::string& prefix) {
    for (const auto& [key, node] : table) {
      const std::string path = prefix.empty() ? std::string(key.str())
                                              : absl::StrCat(prefix, ".", std::string(key.str()));
      // A key with a dot inside quotes is not a path.
      const bool is_word = key.str().find('.') == std::string_view::npos;
      if (prefix.empty() && key.str() == kHandlerKey) {
        Handlers(node);
      } else if (prefix.empty() && key.str() == kServiceKey) {
        result_.services =
            ReadServiceSections(node, name_, std::bind_front(&TomlWalk::Report, this));
      } else if (const KeySpec* spec = is_word ? FindKey(path) : nullptr) {
        Key(*spec, node);
      } else if (!is_word || !IsSection(path)) {
        Report(key.source().begin, UnknownKey(path, Where(key.source().begin), findings_.size()));
      } else if (const toml::table* section = node.as_table()) {
        Table(*section, path);
      } else {
        Report(node.source().begin,
               {FindingLevel::kError, codes::kConfigWrongType, Where(node.source().begin),
                absl::StrCat(path, " is ", std::string(Got(node)), "; expected a section: [", path,
                             "]"),
                ""});
      }
    }
  }

  Settings Finish() {
    std::stable_sort(findings_.begin(), findings_.end(), [](const auto& a, const auto& b) {
      return std::tie(a.line, a.column) < std::tie(b.line, b.column);
    });
    for (Found& found : findings_) result_.findings.push_back(std::move(found.finding));
    return std::move(result_);
  }

 private:
  struct Found {
    uint32_t line, column;
    ConfigFinding finding;
  };

  std::string Where(const toml::source_position& at) const {
    return absl::StrCat(name_, ":", at.line, ":", at.column);
  }

  void Report(const toml::source_position& at, ConfigFinding finding) {
    findings_.push_back({at.line, at.column, std::move(finding)});
  }

  // Returns whether there was one.
  bool ReportUnquotedTags(const KeySpec& spec, const toml::node& node) {
    if (!node.is_table()) return false;
    const size_t before = findings_.size();
    for (const auto& [key, value] : *node.as_table()) {
      if (value.is_string()) continue;
      const toml::source_position at = value.source().begin;
      Report(at, {.code = codes::kConfigWrongType,
                  .where = Where(at),
                  .message = absl::StrCat(std::string(spec.key), ": the tag \"", Shown(key.str()),
                                          "\" is ", std::string(Got(value)),
                                          "; expected a string in quotes"),
                  .setting = std::string(spec.key)});
    }
    return findings_.size() > before;
  }

  void Key(const KeySpec& spec, const toml::node& node) {
    if (spec.type == ValueType::kTags && ReportUnquotedTags(spec, node)) return;
    const toml::source_position at = node.source().begin;
    const std::optional<absl::StatusOr<Value>> converted = Convert(spec, node);
    if (!converted.has_value()) {
      Report(at, {.code = codes::kConfigWrongType,
                  .where = Where(at),
                  .message = absl::StrCat(std::string(spec.key), " is ", std::string(Got(node)),
                                          "; expected ", std::string(Wanted(spec.type))),
                  .setting = std::string(spec.key)});
      return;
    }
    const absl::Status status =
        converted->ok() ? CheckValue(spec, **converted) : converted->status();
    if (!status.ok()) {
      Report(at, BadValue(spec, status, Where(at)));
      return;
    }
    result_.settings.push_back({&spec, **converted, Where(at), folder_});
  }

  // Nothing if the node's type does not fit.
  static std::optional<absl::StatusOr<Value>> Convert(const KeySpec& spec, const toml::node& node) {
    switch (spec.type) {
      case ValueType::kText:
      case ValueType::kPath:
        if (const auto* text = node.as_string()) return Value(text->get());
        return std::nullopt;
      case ValueType::kTextList:
        return ConvertList(node);
      case ValueType::kBool:
        if (const auto* yes = node.as_boolean()) return Value(yes->get());
        return std::nullopt;
      case ValueType::kInteger:
        if (const auto* number = node.as_integer()) return Value(int64_t{number->get()});
        return std::nullopt;
      case ValueType::kDuration:
        if (const auto* text = node.as_string()) return ParseValue(spec, text->get());
        return std::nullopt;
      case ValueType::kTags:
        return ConvertTags(node);
    }
    return std::nullopt;
  }

  static std::optional<absl::StatusOr<Value>> ConvertList(const toml::node& node) {
    if (const auto* text = node.as_string()) return Value(std::vector<std::string>{text->get()});
    const toml::array* list = node.as_array();
    if (list == nullptr) return std::nullopt;
    std::vector<std::string> texts;
    for (const toml::node& element : *list) {
      const auto* text = element.as_string();
      if (text == nullptr) return std::nullopt;
      texts.push_back(text->get());
    }
    return Value(std::move(texts));
  }

  static std::optional<absl::StatusOr<Value>> ConvertTags(const toml::node& node) {
    const toml::table* table = node.as_table();
    if (table == nullptr) return std::nullopt;
    std::vector<Tag> tags;
    for (const auto& [key, element] : *table) {
      const auto* text = element.as_string();
      if (text == nullptr) return std::nullopt;
      tags.push_back({std::string(key.str()), text->get()});
    }
    std::sort(tags.begin(), tags.end());
    return Value(std::move(tags));
  }

  void Handlers(const toml::node& node) {
    const toml::array* list = node.as_array();
    if (list == nullptr)
      return HandlerError(node, codes::kConfigWrongType, "expected a [[handler]] section");
    for (const toml::node& element : *list) {
      if (const toml::table* table = element.as_table()) {
        Handler(*table);
      } else {
        HandlerError(element, codes::kConfigWrongType, "expected a [[handler]] section");
      }
    }
  }

  void HandlerError(const toml::node& node, std::string_view code, const std::string& message) {
    Report(node.source().begin, {FindingLevel::kError, std::string(code),
                                 Where(node.source().begin), "handler: " + message, ""});
  }

  void Handler(const toml::table& table) {
    HandlerConfig handler;
    handler.origin = Where(table.source().begin);
    const size_t before = findings_.size();
    for (const auto& [key, node] : table) {
      const std::string word(key.str());
      if (word == "on") {
        Triggers(node, &handler.on);
      } else if (word == "run") {
        Program(node, &handler.run);
      } else if (word == "timeout") {
        Timeout(node, &handler.timeout);
      } else if (word == "queue") {
        const auto* number = node.as_integer();
        if (number != nullptr && number->get() >= 1 && number->get() <= 10'000) {
          handler.queue = number->get();
        } else {
          HandlerError(node, codes::kConfigOutOfRange,
                       "queue: expected an integer from 1 to 10000");
        }
      } else if (word == "batch" || word == "history") {
        const auto* yes = node.as_boolean();
        if (yes != nullptr) {
          (word == "batch" ? handler.batch : handler.history) = yes->get();
        } else {
          HandlerError(node, codes::kConfigWrongType, word + ": expected true or false");
        }
      } else {
        UnknownHandlerKey(word, key.source().begin);
      }
    }
    if (findings_.size() == before && (handler.on.empty() || handler.run.empty())) {
      HandlerError(table, codes::kConfigMissing,
                   absl::StrCat(handler.on.empty() ? "on" : "run", " is not set: ",
                                handler.on.empty() ? "list the events that trigger the handler"
                                                   : "give the program and its arguments"));
    }
    if (findings_.size() == before) result_.handlers.push_back(std::move(handler));
  }

  void UnknownHandlerKey(const std::string& word, const toml::source_position& at) {
    std::string message = absl::StrCat("unknown setting \"handler.", Shown(word), "\"");
    for (const std::string_view known : {"on", "run", "timeout", "queue", "batch", "history"}) {
      if (EditDistance(word, known) > 1 + known.size() / 4) continue;
      absl::StrAppend(&message, "; did you mean \"", std::string(known), "\"?");
      break;
    }
    Report(at, {FindingLevel::kError, codes::kConfigUnknownKey, Where(at), message,
                "use only the handler settings on, run, timeout, queue, batch and history"});
  }

  void Triggers(const toml::node& node, std::vector<std::string>* on) {
    const auto list = ConvertList(node);
    if (!list.has_value()) {
      return HandlerError(node, codes::kConfigWrongType, "on: expected a list of strings");
    }
    *on = std::get<std::vector<std::string>>(**list);
    for (const std::string& trigger : *on) {
      const absl::Status status = CheckTrigger(trigger);
      if (!status.ok()) {
        HandlerError(node, ErrorCode(status), "on: " + std::string(status.message()));
      }
    }
  }

  // Never looked for in PATH, so that nobody else decides what is run.
  void Program(const toml::node& node, std::vector<std::string>* run) {
    const toml::array* list = node.as_array();
    const auto texts = list == nullptr ? std::nullopt : ConvertList(node);
    if (!texts.has_value()) {
      return HandlerError(node, codes::kConfigWrongType,
                          "run: expected a list such as [\"/path/to/program\", \"argument\"]; the "
                          "command is not run by a shell");
    }
    *run = std::get<std::vector<std::string>>(**texts);
    if (run->empty()) return;
    for (const std::string& word : *run) {
      if (word.find('\0') != std::string::npos) {
        return HandlerError(node, codes::kConfigOutOfRange, "run: the value contains a NUL byte");
      }
    }
    std::string& path = run->front();
    if (LooksLikeSecret(path)) {
      return HandlerError(node, codes::kConfigOutOfRange, absl::StrCat("run: ", kSecretInValue));
    }
    if (path.find('/') == std::string::npos) {
      return HandlerError(
          node, codes::kConfigOutOfRange,
          absl::StrCat("run: \"", Shown(path),
                       "\" must be a path that contains a /; PATH is not searched"));
    }
    if (path.front() != '/' && !folder_.empty() && folder_ != ".") {
      path = absl::StrCat(folder_, "/", path);
    }
  }

  void Timeout(const toml::node& node, Duration* timeout) {
    const auto* text = node.as_string();
    if (text == nullptr) {
      return HandlerError(
          node, codes::kConfigWrongType,
          absl::StrCat("timeout: expected ", std::string(Wanted(ValueType::kDuration))));
    }
    const absl::StatusOr<Duration> parsed = ParseDuration(text->get());
    if (!parsed.ok()) {
      HandlerError(node, ErrorCode(parsed.status()),
                   "timeout: " + std::string(parsed.status().message()));
    } else if (*parsed < Duration::Millis(10) || *parsed > Duration::Hours(1)) {
      HandlerError(node, codes::kConfigOutOfRange, "timeout: expected 10ms to 1h");
    } else {
      *timeout = *parsed;
    }
  }

  const std::string name_;
  const std::string folder_;
  std::vector<Found> findings_;
  Settings result_;  // Finish adds the findings
};

void AddText(const KeySpec& spec, std::string_view text, const std::string& where,
             Settings* result) {
  const absl::StatusOr<Value> value = ParseValue(spec, text);
  const absl::Status status = value.ok() ? CheckValue(spec, *value) : value.status();
  // A list drops a carriage return, and CheckValue names the one in a text.
  if (value.ok() && text.ends_with('\r')) text.remove_suffix(1);
  const std::string doubt = EnvFileDoubt(text);
  if (!status.ok()) {
    result->findings.push_back(BadValue(spec, status, where));
    if (!doubt.empty()) result->findings.back().message += "; " + doubt;
  } else {
    result->settings.push_back({&spec, *value, where, "", doubt});
  }
}

ConfigFinding IgnoredVariable(const std::string& name, const std::string& meant) {
  const bool has_mark = name.starts_with(kVariableMark);
  return {
      FindingLevel::kWarning, codes::kConfigUnknownKey, Shown(name),
      absl::StrCat("this environment variable is ignored, because its name ",
                   has_mark ? "starts with a byte-order mark" : "does not start with SOTTO_"),
      has_mark ? "Save the env file as UTF-8 without that mark." : "Rename it to " + meant + "."};
}

// A token is longer than any name, and must not appear in a finding or in the log.
bool HasJoinToken(const std::string& text) {
  constexpr std::string_view kPrefix = "sotto1-";
  constexpr size_t kTokenBytesMin = 64;
  const std::string lower = absl::AsciiStrToLower(text);
  const size_t at = lower.find(kPrefix);
  if (at == std::string::npos) return false;
  const size_t end =
      lower.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789", at + kPrefix.size());
  return std::min(end, lower.size()) - at > kTokenBytesMin;
}

}  // namespace

Settings ReadToml(std::string_view bytes, const std::string& name) {
  const auto fail = [&name](const TomlFault& fault) {
    const std::string where = absl::StrCat(name, ":", fault.line, ":", fault.column);
    return Settings{
        .findings = {{FindingLevel::kError, codes::kConfigSyntax, where, fault.message}}};
  };
  const TomlText clean = CleanToml(bytes);
  if (clean.fault.has_value()) return fail(*clean.fault);
  // The library's way to fail is an exception; it ends here.
  try {
    const toml::table table = toml::parse(clean.text, std::string_view(name));
    TomlWalk walk(name);
    walk.Table(table, "");
    return walk.Finish();
  } catch (const toml::parse_error& error) {
    const toml::source_position at = error.source().begin;
    return fail(ExplainParseError(clean, {at.line, at.column, Shown(error.description())}));
  }
}

std::string SettingMeantBy(std::string_view variable) {
  const auto letters = [](std::string text) {
    text.erase(std::remove(text.begin(), text.end(), '_'), text.end());
    return absl::AsciiStrToUpper(text);
  };
  const std::string wanted =
      letters(absl::StrReplaceAll(std::string(variable), {{kVariableMark, ""}}));
  if (!wanted.starts_with("SOTTO")) return "";
  for (const KeySpec& spec : ConfigSchema()) {
    const std::string name = EnvironmentName(spec.key);
    if (letters(name) == wanted && name != variable) return name;
  }
  return "";
}

Settings ReadEnvironment(const Environment& env) {
  constexpr std::string_view kPrefix = "SOTTO_";
  Settings result;
  for (const auto& [name, text] : env) {
    if (!name.starts_with(kPrefix)) {
      if (const std::string meant = SettingMeantBy(name); !meant.empty()) {
        result.findings.push_back(IgnoredVariable(name, meant));
      }
      continue;
    }
    const std::string tail = name.substr(kPrefix.size());
    const std::string key = absl::AsciiStrToLower(absl::StrReplaceAll(tail, {{"__", "."}}));
    if (const KeySpec* spec = FindKey(key)) {
      if (HasJoinToken(text)) {
        result.findings.push_back(
            SettingError(key, codes::kConfigInvalid, name,
                         "the value contains a join token, which is not a setting",
                         "Unset the variable, and pass the token to `sotto join`."));
      } else {
        AddText(*spec, text, name, &result);
      }
      continue;
    }
    const bool is_setting = tail.find("__") != std::string::npos;
    std::string meant = SettingMeantBy(name);
    if (meant.empty() && !is_setting) continue;
    const std::string nearest = NearestKey(key);
    if (meant.empty() && !nearest.empty()) meant = EnvironmentName(nearest);
    std::string message = "this environment variable does not match any setting";
    if (!meant.empty()) absl::StrAppend(&message, "; did you mean \"", meant, "\"?");
    // Without two underscores it may be another program's.
    result.findings.push_back({is_setting ? FindingLevel::kError : FindingLevel::kWarning,
                               codes::kConfigUnknownKey, Shown(name), message,
                               "unset " + Shown(name)});
  }
  return result;
}

Settings ReadOverrides(const std::vector<std::pair<std::string, std::string>>& overrides) {
  Settings result;
  for (const auto& [key, text] : overrides) {
    const std::string where = absl::StrCat("--set ", Shown(key));
    if (const KeySpec* spec = FindKey(key)) {
      AddText(*spec, text, where, &result);
    } else {
      result.findings.push_back(UnknownKey(key, where, result.findings.size()));
    }
  }
  return result;
}

ConfigFinding SettingError(std::string_view setting, std::string_view code, std::string where,
                           const std::string& problem, std::string fix) {
  return {.code = std::string(code),
          .where = std::move(where),
          .message = absl::StrCat(std::string(setting), ": ", problem),
          .fix = std::move(fix),
          .setting = std::string(setting)};
}

}  // namespace sotto
