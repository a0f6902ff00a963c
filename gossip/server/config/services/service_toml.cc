#include "gossip/server/config/services/service_toml.h"

#include <map>
#include <optional>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "gossip/base/duration.h"
#include "gossip/base/edit_distance.h"
#include "gossip/base/escape.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"

namespace sotto {
namespace {

// Reads one [[service]] section.
class SectionReader {
 public:
  SectionReader(const std::string& file, const ReportFinding& report)
      : file_(file), report_(report) {}

  std::optional<ServiceConfig> Read(const toml::node& node) {
    const toml::table* table = node.as_table();
    if (table == nullptr) {
      WrongType("service", node, "a [[service]] section, with two pairs of brackets");
      return std::nullopt;
    }
    ServiceConfig service{.origin = Where(table->source())};
    ReadFields(*table, "service.",
               {{"name", Into(&service.name)},
                {"id", Into(&service.id)},
                {"address", Into(&service.address)},
                {"port", Into(&service.port)},
                {"weight", Into(&service.weight)},
                {"labels", Into(&service.labels)},
                {"tags", [&](const std::string& key,
                             const toml::node& list) { ReadTags(key, list, &service.tags); }},
                {"check", Into(&service.check)}});
    for (const char* key : {"name", "port"}) {
      if (has_error_ || table->contains(key)) continue;
      Error(table->source(), codes::kConfigMissing, absl::StrCat("service.", key, " is not set"));
    }
    if (has_error_) return std::nullopt;
    if (service.id.empty()) service.id = service.name;
    const absl::Status status = CheckServiceConfig(service);
    if (status.ok()) return service;
    Error(table->source(), ErrorCode(status), absl::StrCat("service: ", status.message()));
    return std::nullopt;
  }

  void WrongType(const std::string& key, const toml::node& node, const char* expected) {
    Error(node.source(), codes::kConfigWrongType, absl::StrCat(key, ": expected ", expected));
  }

 private:
  using FieldReader = std::function<void(const std::string& key, const toml::node& node)>;
  using Fields = std::vector<std::pair<std::string, FieldReader>>;

  template <typename T>
  FieldReader Into(T* target) {
    return [this, target](const std::string& key, const toml::node& node) {
      Convert(key, node, target);
    };
  }

  std::string Where(const toml::source_region& at) const {
    return absl::StrCat(file_, ":", at.begin.line, ":", at.begin.column);
  }

  void Error(const toml::source_region& at, std::string code, const std::string& message,
             std::string fix = "") {
    has_error_ = true;
    report_(at.begin,
            {FindingLevel::kError, std::move(code), Where(at), Escape(message), std::move(fix)});
  }

  void ReadFields(const toml::table& table, const std::string& prefix, const Fields& fields) {
    for (const auto& [key, node] : table) {
      const std::string name(key.str().substr(0, 200));
      std::vector<std::string> known;
      std::string hint;
      const FieldReader* reader = nullptr;
      for (const auto& [field, read] : fields) {
        known.push_back(field);
        if (field == name) reader = &read;
        if (hint.empty() && EditDistance(name, field) <= 1 + field.size() / 4) {
          hint = absl::StrCat("; did you mean \"", field, "\"?");
        }
      }
      if (reader != nullptr) {
        (*reader)(prefix + name, node);
      } else {
        Error(key.source(), codes::kConfigUnknownKey,
              absl::StrCat("unknown setting \"", prefix, name, "\"", hint),
              "use only the settings " + absl::StrJoin(known, ", "));
      }
    }
  }

  template <typename T>
  void Convert(const std::string& key, const toml::node& node, std::optional<T>* out) {
    Convert(key, node, &out->emplace());
  }

  void Convert(const std::string& key, const toml::node& node, std::string* out) {
    if (!node.is_string()) return WrongType(key, node, "a string");
    *out = node.as_string()->get();
  }

  void Convert(const std::string& key, const toml::node& node, int64_t* out) {
    if (!node.is_integer()) return WrongType(key, node, "an integer without quotes");
    *out = node.as_integer()->get();
  }

  void Convert(const std::string& key, const toml::node& node, bool* out) {
    if (!node.is_boolean()) return WrongType(key, node, "true or false");
    *out = node.as_boolean()->get();
  }

  void Convert(const std::string& key, const toml::node& node, Duration* out) {
    if (!node.is_string()) return WrongType(key, node, "a duration in quotes, such as \"2s\"");
    const absl::StatusOr<Duration> time = ParseDuration(node.as_string()->get());
    if (time.ok()) {
      *out = *time;
    } else {
      Error(node.source(), ErrorCode(time.status()),
            absl::StrCat(key, ": ", time.status().message()));
    }
  }

  void Convert(const std::string& key, const toml::node& node,
               std::map<std::string, std::string>* out) {
    const toml::table* table = node.as_table();
    if (table == nullptr) return WrongType(key, node, "a table such as { zone = \"a\" }");
    for (const auto& [name, value] : *table) {
      const std::string label(name.str());
      Convert(absl::StrCat(key, ".", label), value, &(*out)[label]);
    }
  }

  void Convert(const std::string& key, const toml::node& node, std::vector<int64_t>* out) {
    const toml::array* list = node.as_array();
    if (list == nullptr || list->empty()) return WrongType(key, node, "a list such as [200, 429]");
    for (const toml::node& number : *list) Convert(key, number, &out->emplace_back());
  }

  void ReadTags(const std::string& key, const toml::node& node, std::vector<std::string>* out) {
    const toml::array* list = node.as_array();
    if (list == nullptr) return WrongType(key, node, "a list such as [\"primary\"]");
    for (const toml::node& tag : *list) Convert(key, tag, &out->emplace_back());
  }

  // A command.
  void Convert(const std::string& key, const toml::node& node, std::vector<std::string>* out) {
    const toml::array* list = node.as_array();
    if (list == nullptr || list->empty()) {
      return WrongType(key, node,
                       "a list such as [\"/path/to/program\", \"argument\"]; the command is not "
                       "run by a shell");
    }
    for (const toml::node& word : *list) Convert(key, word, &out->emplace_back());
    std::string& path = out->front();
    const std::string directory = FolderOf(file_);
    if (path.find('/') != std::string::npos && path.front() != '/' && directory != ".") {
      path = absl::StrCat(directory, "/", path);
    }
  }

  void Convert(const std::string& key, const toml::node& node, ServiceCheck* out) {
    const toml::table* table = node.as_table();
    if (table == nullptr) return WrongType(key, node, "a table such as { http = \"/healthz\" }");
    ReadFields(*table, key + ".",
               {{"http", Into(&out->http)},
                {"tcp", Into(&out->tcp)},
                {"tls", Into(&out->tls)},
                {"tls_ca", Into(&out->tls_ca)},
                {"tls_server_name", Into(&out->tls_server_name)},
                {"tls_skip_verify", Into(&out->tls_skip_verify)},
                {"run", Into(&out->run)},
                {"ttl", Into(&out->ttl)},
                {"address", Into(&out->address)},
                {"port", Into(&out->port)},
                {"interval", Into(&out->interval)},
                {"timeout", Into(&out->timeout)},
                {"rise", Into(&out->rise)},
                {"fall", Into(&out->fall)},
                {"headers", Into(&out->headers)},
                {"statuses", Into(&out->statuses)}});
  }

  const std::string& file_;
  const ReportFinding& report_;
  bool has_error_ = false;
};

}  // namespace

std::vector<ServiceConfig> ReadServiceSections(const toml::node& node, const std::string& file,
                                               const ReportFinding& report) {
  std::vector<ServiceConfig> services;
  const toml::array* sections = node.as_array();
  if (sections == nullptr) {
    SectionReader(file, report)
        .WrongType("service", node, "a [[service]] section, with two pairs of brackets");
    return services;
  }
  for (const toml::node& section : *sections) {
    if (auto service = SectionReader(file, report).Read(section)) {
      services.push_back(*std::move(service));
    }
  }
  return services;
}

}  // namespace sotto
