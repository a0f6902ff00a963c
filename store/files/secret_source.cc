#include "store/files/secret_source.h"

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <map>
#include <mutex>
#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "store/files/file_rules.h"
#include "store/files/secret_text.h"

namespace sotto {
namespace {

constexpr size_t kNameBytesMax = 255;
// Room for a byte-order mark and line ends around a secret that is as long as it may be.
constexpr size_t kLineEndBytes = 64;

struct Source {
  std::string_view kind;  // "file", "credential", "env"
  std::string name;
};

absl::Status InvalidSource(std::string_view why) {
  return CodedError(
      absl::StatusCode::kInvalidArgument, codes::kSecretSourceInvalid,
      absl::StrCat(std::string(why), "; expected file:/path, credential:NAME or env:NAME"));
}

absl::StatusOr<Source> ParseSource(std::string_view text) {
  for (const std::string_view kind : {"file", "credential", "env"}) {
    if (!text.starts_with(kind) || text.substr(kind.size(), 1) != ":") continue;
    const std::string name(text.substr(kind.size() + 1));
    if (name.empty() || name.find('\0') != std::string::npos) {
      return InvalidSource("the secret source has no valid name or path");
    }
    if (kind == "file") return Source{kind, name};
    const bool is_word = std::all_of(name.begin(), name.end(), [kind](unsigned char c) {
      return absl::ascii_isalnum(c) || c == '_' || (kind == "credential" && (c == '.' || c == '-'));
    });
    if (!is_word || name.size() > kNameBytesMax || name == "." || name == "..") {
      return InvalidSource(kind == "env" ? "invalid environment variable name"
                                         : "invalid credential name");
    }
    return Source{kind, name};
  }
  return InvalidSource(
      "the setting must say where the secret is stored, and must not contain the secret itself");
}

absl::Status Missing(const std::string& message) {
  return CodedError(absl::StatusCode::kNotFound, codes::kSecretMissing, message);
}

absl::StatusOr<SecretBytes> TakeVariable(const std::string& name) {
  static std::mutex mutex;
  static std::map<std::string, SecretBytes>* const taken = new std::map<std::string, SecretBytes>();
  const std::lock_guard<std::mutex> lock(mutex);
  if (char* value = getenv(name.c_str()); value != nullptr) {
    const size_t size = strlen(value);
    (*taken)[name] = SecretBytes(std::span(reinterpret_cast<const uint8_t*>(value), size));
    // unsetenv moves pointers alone: the bytes would stay, and in /proc/<pid>/environ as well.
    explicit_bzero(value, size);
    unsetenv(name.c_str());
  }
  const auto found = taken->find(name);
  if (found == taken->end()) {
    return Missing(absl::StrCat("the environment variable ", name, " is not set"));
  }
  return found->second.Clone();
}

absl::StatusOr<SecretBytes> ReadFile(const Source& source, const FileRules& rules) {
  std::string path = source.name;
  if (source.kind == "credential") {
    const char* folder = getenv("CREDENTIALS_DIRECTORY");
    if (folder == nullptr || *folder == '\0') {
      return Missing(absl::StrCat("the credential ", source.name,
                                  " is missing: systemd passed no credentials to this process"));
    }
    path = absl::StrCat(folder, "/", source.name);
  }
  return ReadSecretFile(path, rules);
}

}  // namespace

absl::Status CheckSecretSource(std::string_view source) { return ParseSource(source).status(); }

absl::StatusOr<SecretBytes> ReadSecretSource(std::string_view source, size_t bytes_max,
                                             std::optional<uid_t> also_owner) {
  SOTTO_ASSIGN_OR_RETURN(const Source parsed, ParseSource(source));
  const std::string name = absl::StrCat(std::string(parsed.kind), ":", parsed.name);
  const absl::StatusOr<SecretBytes> typed =
      parsed.kind == "env" ? TakeVariable(parsed.name)
                           : ReadFile(parsed, {.bytes_max = bytes_max * 2 + kLineEndBytes,
                                               .also_owner = also_owner,
                                               .root_may_share = parsed.kind == "credential"});
  if (!typed.ok()) return typed.status();
  absl::StatusOr<SecretBytes> bytes = MeantSecret(typed->view(), SecretForm::kPassword);
  if (!bytes.ok()) return WithContext(bytes.status(), name);
  if (bytes->empty()) {
    return CodedError(absl::StatusCode::kInvalidArgument, codes::kSecretEmpty,
                      absl::StrCat(name, " is empty"));
  }
  if (bytes->size() > bytes_max) {
    return CodedError(absl::StatusCode::kResourceExhausted, codes::kFileTooLong,
                      absl::StrCat(name, ": the secret is longer than ", bytes_max, " bytes"));
  }
  return bytes;
}

}  // namespace sotto
