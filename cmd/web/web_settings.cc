#include "cmd/web/web_settings.h"

#include <toml++/toml.h>

#include <filesystem>
#include <optional>
#include <string_view>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "cmd/web/accounts.h"
#include "gossip/base/duration.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/config/http_bind.h"
#include "gossip/server/config/toml_text.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "store/files/file_rules.h"
#include "store/files/typed_path.h"

namespace sotto {
namespace {

constexpr char kDefaultBind[] = "127.0.0.1:7980";
constexpr char kDefaultNode[] = "/run/sotto-view/view.sock";
constexpr char kDefaultSecret[] = "/var/lib/sotto-web/cookie.secret";
constexpr char kDefaultLogouts[] = "/var/lib/sotto-web/logouts";
constexpr Duration kSessionMax = Duration::Hours(24 * 365);

absl::Status Invalid(const std::string& where, std::string_view what) {
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kWebConfigInvalid,
                    absl::StrCat(where, ": ", std::string(what)));
}

// `base` is the directory that a relative path starts at.
std::string AbsolutePath(const std::string& path, const std::string& base) {
  if (path.empty() || path.starts_with('/')) return path;
  std::error_code error;
  const std::filesystem::path in_base = std::filesystem::path(base) / path;
  // Earlier releases started at the working directory.
  const bool is_in_working_directory =
      !std::filesystem::exists(in_base, error) && std::filesystem::exists(path, error);
  return std::filesystem::absolute(is_in_working_directory ? path : in_base.string(), error);
}

// A path becomes absolute. Anything else is left for ReadSecretSource, which also refuses a secret
// that was pasted in place of its location.
std::string SecretSource(const std::string& value, const std::string& base) {
  if (value.starts_with("file:")) return "file:" + AbsolutePath(value.substr(5), base);
  const bool has_prefix = value.find(':') < value.find('/');
  const bool is_pasted =
      value.ends_with('=') || value.find("-----") != std::string::npos || LooksLikeSecret(value);
  return has_prefix || is_pasted ? value : AbsolutePath(value, base);
}

std::string DefaultLogoutFile(const std::string& cookie_secret,
                              const std::map<std::string, std::string>& env) {
  // systemd sets it, and allows writing only there.
  const auto state = env.find("STATE_DIRECTORY");
  if (state != env.end() && !state->second.empty()) {
    return state->second.substr(0, state->second.find(':')) + "/logouts";
  }
  if (cookie_secret == kDefaultSecret) return kDefaultLogouts;
  const std::string path = cookie_secret.substr(cookie_secret.starts_with("file:") ? 5 : 0);
  return path.starts_with('/') ? path + ".logouts" : kDefaultLogouts;
}

// Applies one setting from the file or an environment variable.
absl::Status Set(WebSettings* out, std::string_view key, const std::string& value,
                 const std::string& where, const std::string& base) {
  // ReadSecretSource refuses a pasted secret for these three.
  const bool is_source = key == "certificate" || key == "key" || key == "cookie_secret";
  if (LooksLikeSecret(value) &&
      (!is_source || value.starts_with('/') || value.starts_with("file:")))
    return Invalid(where, kSecretInValue);
  if (key == "bind") {
    const absl::StatusOr<Endpoint> endpoint = ParseHttpBind(value);
    if (!endpoint.ok()) return Invalid(where, std::string(endpoint.status().message()));
    out->bind = *endpoint;
  } else if (key == "certificate") {
    out->certificate = SecretSource(value, base);
  } else if (key == "key") {
    out->key = SecretSource(value, base);
  } else if (key == "cookie_secret") {
    out->cookie_secret = SecretSource(value, base);
  } else if (key == "logout_file") {
    out->logout_file = AbsolutePath(value, base);
  } else if (key == "session") {
    const absl::StatusOr<Duration> session = ParseDuration(value);
    if (!session.ok()) return Invalid(where, std::string(session.status().message()));
    if (*session < Duration::Minutes(1) || *session > kSessionMax) {
      return Invalid(where, "session must be between 1m and " + ToText(kSessionMax));
    }
    out->session = std::chrono::seconds(session->millis() / 1'000);
  } else if (key == "behind_proxy" || key == "plain_http" || key == "open") {
    if (value != "true" && value != "false")
      return Invalid(where, std::string(key) + " must be true or false");
    (key == "open"         ? out->open
     : key == "plain_http" ? out->plain_http
                           : out->behind_proxy) = value == "true";
  } else if (key == "nodes") {
    out->nodes = absl::StrSplit(value, ',', absl::SkipEmpty());
    for (std::string& node : out->nodes) node = AbsolutePath(node, base);
  } else {
    return Invalid(where, "unknown setting \"" + std::string(key) + "\"");
  }
  return absl::OkStatus();
}

// Converts a string, a boolean or a list of strings for Set(). Returns nullopt for other values.
std::optional<std::string> TextOf(const toml::node& node) {
  if (auto text = node.value_exact<std::string>()) return text;
  if (const auto yes = node.value_exact<bool>()) return *yes ? "true" : "false";
  const toml::array* const list = node.as_array();
  if (list == nullptr) return std::nullopt;
  std::string joined;
  for (const toml::node& one : *list) {
    const auto text = one.value_exact<std::string>();
    if (!text || text->find(',') != std::string::npos) return std::nullopt;
    absl::StrAppend(&joined, joined.empty() ? "" : ",", *text);
  }
  return joined;
}

absl::Status ReadAccounts(const toml::table& table, const std::string& path, bool are_users,
                          std::map<std::string, std::string>* out) {
  for (const auto& [name, value] : table) {
    const std::string where = absl::StrCat(path, ":", value.source().begin.line);
    if (are_users) SOTTO_RETURN_IF_ERROR(CheckBcryptIsBuilt());
    const auto hash = value.value_exact<std::string>();
    if (!hash || !(are_users ? IsPasswordHash(*hash) : IsTokenHash(*hash))) {
      return Invalid(where,
                     are_users
                         ? "expected a bcrypt hash with a cost of 4 to 17; create one with `sotto "
                           "mkpasswd NAME`"
                         : "expected a token hash; create one with `sotto mkpasswd --token NAME`");
    }
    out->emplace(std::string(name.str()), *hash);
  }
  return absl::OkStatus();
}

absl::StatusOr<toml::table> ParseFile(const std::string& path) {
  SOTTO_ASSIGN_OR_RETURN(const std::string bytes, ReadPlainFile(path));
  const auto invalid = [&path](const TomlFault& fault) {
    return Invalid(absl::StrCat(path, ":", fault.line, ":", fault.column), fault.message);
  };
  const TomlText clean = CleanToml(bytes);
  if (clean.fault.has_value()) return invalid(*clean.fault);
  try {
    return toml::parse(clean.text, std::string_view(path));
  } catch (const toml::parse_error& error) {
    const toml::source_position at = error.source().begin;
    return invalid(
        ExplainParseError(clean, {at.line, at.column, std::string(error.description())}));
  }
}

absl::Status ReadFile(const std::string& path, WebSettings* out) {
  SOTTO_ASSIGN_OR_RETURN(const toml::table table, ParseFile(path));
  for (const auto& [section, content] : table) {
    const std::string name(section.str());
    const std::string where = absl::StrCat(path, ":", content.source().begin.line);
    const toml::table* const inner = content.as_table();
    if (inner == nullptr)
      return Invalid(where, "settings must be in a [web], [users] or [tokens] section");
    if (name == "users" || name == "tokens") {
      SOTTO_RETURN_IF_ERROR(ReadAccounts(*inner, path, name == "users",
                                         name == "users" ? &out->users : &out->tokens));
      continue;
    }
    if (name != "web") return Invalid(where, "unknown section [" + name + "]");
    for (const auto& [key, value] : *inner) {
      const std::string line = absl::StrCat(path, ":", value.source().begin.line);
      const std::optional<std::string> setting = TextOf(value);
      if (!setting) return Invalid(line, std::string(key.str()) + " has a value of the wrong type");
      SOTTO_RETURN_IF_ERROR(Set(out, key.str(), *setting, line, FolderOf(path)));
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<WebSettings> LoadWebSettings(const std::string& path,
                                            const std::map<std::string, std::string>& env) {
  if (LooksLikeSecret(path)) return Invalid("--config", kSecretInValue);
  WebSettings settings;
  settings.nodes = {kDefaultNode};
  settings.cookie_secret = kDefaultSecret;
  SOTTO_RETURN_IF_ERROR(Set(&settings, "bind", kDefaultBind, "bind", "."));
  const absl::Status read = ReadFile(path, &settings);
  // An unreadable file is an error, because ignoring its users would disable authentication.
  const bool may_lack = path == kDefaultWebConfig && ErrorCode(read) == codes::kFileMissing;
  if (ErrorCode(read) == codes::kFileMissing && !may_lack)
    return Invalid(path, "the file does not exist");
  if (!read.ok() && !may_lack) return read;
  for (const char* const key : {"bind", "nodes", "certificate", "key", "cookie_secret",
                                "logout_file", "session", "behind_proxy", "plain_http", "open"}) {
    const std::string name = "SOTTO_WEB_" + absl::AsciiStrToUpper(key);
    const auto found = env.find(name);
    if (found == env.end()) continue;
    SOTTO_RETURN_IF_ERROR(Set(&settings, key, found->second, name, "."));
  }
  if (settings.certificate.empty() != settings.key.empty()) {
    return Invalid(path, "set both certificate and key, or neither");
  }
  if (settings.logout_file.empty()) {
    settings.logout_file = DefaultLogoutFile(settings.cookie_secret, env);
  }
  SOTTO_RETURN_IF_ERROR(CheckOpen(settings));
  SOTTO_RETURN_IF_ERROR(CheckEncrypted(settings));
  return settings;
}

absl::Status CheckEncrypted(const WebSettings& settings) {
  if (IsLoopback(settings.bind) || !settings.certificate.empty() || settings.behind_proxy ||
      settings.plain_http) {
    return absl::OkStatus();
  }
  return AdvisedError(
      absl::StatusCode::kFailedPrecondition, codes::kWebConfigInvalid,
      absl::StrCat(
          "refusing to take passwords and tokens over plain HTTP on ", ToString(settings.bind),
          ". Set certificate and key in web.toml, or behind_proxy = true if a proxy "
          "terminates TLS. On an encrypted network, such as a VPN, set plain_http = true"));
}

absl::Status CheckOpen(const WebSettings& settings) {
  if (settings.has_accounts() || (IsLoopback(settings.bind) && !settings.behind_proxy)) {
    return absl::OkStatus();
  }
  return CodedError(
      absl::StatusCode::kFailedPrecondition, codes::kWebOpenToAll,
      absl::StrCat(
          "refusing to listen ",
          settings.behind_proxy ? "behind a proxy" : absl::StrCat("on ", ToString(settings.bind)),
          " without authentication; add a user or a token"));
}

}  // namespace sotto
