#include "store/files/secret_source.h"

#include <sys/random.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <map>
#include <mutex>
#include <string>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/text.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/files/secret_text.h"
#include "store/files/typed_path.h"

namespace sotto {
namespace {

constexpr size_t kNameBytesMax = 255;
// Room for a byte-order mark and line ends around a secret that is as long as it may be.
constexpr size_t kLineEndBytes = 64;

std::atomic<bool> erases_database_passwords = false;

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
    if (LooksLikeSecret(name)) break;
    if (kind == "file") return Source{kind, name};
    const bool is_word = IsAlphanumericOr(name, kind == "credential" ? "_.-" : "_");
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

absl::Status EmptySecret(std::string_view source) {
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kSecretEmpty,
                    absl::StrCat(std::string(source), " is empty"));
}

absl::StatusOr<SecretBytes> VariableValue(const std::string& name, bool erase) {
  static std::mutex mutex;
  static std::map<std::string, SecretBytes>* const taken = new std::map<std::string, SecretBytes>();
  const std::lock_guard<std::mutex> lock(mutex);
  if (char* value = getenv(name.c_str()); value != nullptr) {
    const size_t size = strlen(value);
    SecretBytes copy(std::span(reinterpret_cast<const uint8_t*>(value), size));
    if (!erase) return copy;
    (*taken)[name] = std::move(copy);
    EraseVariable(name);
  }
  const auto found = taken->find(name);
  if (found == taken->end()) {
    // A shell turns env:$PASSWORD into the password itself.
    const bool is_name = name == absl::AsciiStrToUpper(name);
    return Missing(absl::StrCat("the environment variable ", is_name ? name : "after \"env:\"",
                                " is not set"));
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
  SOTTO_RETURN_IF_ERROR(CheckTypedPath(path));
  return ReadSecretFile(path, rules);
}

bool HasPemBlock(const SecretBytes& text) {
  return !std::ranges::search(text.view(), std::string_view("-----BEGIN")).empty();
}

absl::StatusOr<SecretBytes> ReadPemVariable(const std::string& source) {
  SOTTO_ASSIGN_OR_RETURN(const SecretBytes value, ReadVariableSource(source));
  SOTTO_ASSIGN_OR_RETURN(SecretBytes text, MeantSecret(value.view(), SecretForm::kPem));
  if (HasPemBlock(text)) return text;
  std::string decoded;
  const absl::Cleanup wipe = [&decoded] { WipeText(&decoded); };
  if (absl::Base64Unescape({reinterpret_cast<const char*>(text.view().data()), text.size()},
                           &decoded)) {
    absl::StatusOr<SecretBytes> pem = MeantSecret(
        {reinterpret_cast<const uint8_t*>(decoded.data()), decoded.size()}, SecretForm::kPem);
    if (pem.ok() && HasPemBlock(*pem)) return pem;
  }
  return AdvisedError(absl::StatusCode::kInvalidArgument, codes::kSecretSourceInvalid,
                      source +
                          " holds neither PEM nor PEM in base64. Set the variable to the "
                          "whole content of the file");
}

}  // namespace

absl::Status CheckSecretSource(std::string_view source) { return ParseSource(source).status(); }

absl::StatusOr<SecretBytes> ReadSecretSource(std::string_view source, size_t bytes_max,
                                             std::optional<uid_t> also_owner) {
  SOTTO_ASSIGN_OR_RETURN(const Source parsed, ParseSource(source));
  const std::string name = absl::StrCat(std::string(parsed.kind), ":", parsed.name);
  const absl::StatusOr<SecretBytes> typed =
      parsed.kind == "env" ? VariableValue(parsed.name, /*erase=*/true)
                           : ReadFile(parsed, {.bytes_max = bytes_max * 2 + kLineEndBytes,
                                               .also_owner = also_owner,
                                               .root_may_share = parsed.kind == "credential"});
  if (!typed.ok()) return typed.status();
  absl::StatusOr<SecretBytes> bytes = MeantSecret(typed->view(), SecretForm::kPassword);
  if (!bytes.ok()) return WithContext(bytes.status(), name);
  if (bytes->empty()) return EmptySecret(name);
  if (bytes->size() > bytes_max) {
    return CodedError(absl::StatusCode::kResourceExhausted, codes::kFileTooLong,
                      absl::StrCat(name, ": the secret is longer than ", bytes_max, " bytes"));
  }
  return bytes;
}

absl::StatusOr<SecretBytes> ReadVariableSource(std::string_view source) {
  SOTTO_ASSIGN_OR_RETURN(const Source parsed, ParseSource(source));
  SOTTO_ASSIGN_OR_RETURN(SecretBytes value, VariableValue(parsed.name, /*erase=*/false));
  if (value.empty()) return EmptySecret(source);
  return value;
}

void EraseVariableSource(std::string_view source) {
  const absl::StatusOr<Source> parsed = ParseSource(source);
  if (!parsed.ok() || parsed->kind != "env") return;
  VariableValue(parsed->name, /*erase=*/true).IgnoreError();  // a read reports a missing variable
}

void EraseVariable(const std::string& name) {
  if (!erases_database_passwords && (name == "PGPASSWORD" || name == "MYSQL_PWD")) return;
  // unsetenv leaves the bytes in memory and in /proc/<pid>/environ. A constant string from putenv
  // is read-only, so the kernel tries one byte first. libc's getrandom may write in user space.
  if (char* value = getenv(name.c_str()); value != nullptr && *value != '\0') {
    const size_t size = strlen(value);
    const bool has_failed = syscall(SYS_getrandom, value, 1UL, GRND_NONBLOCK) < 0;
    if (!has_failed || errno != EFAULT) explicit_bzero(value, size);
  }
  unsetenv(name.c_str());
}

void EraseDatabasePasswordsToo() { erases_database_passwords = true; }

absl::StatusOr<std::string> ReadPemSource(const std::string& source) {
  if (!IsVariableSource(source)) {
    SOTTO_RETURN_IF_ERROR(CheckTypedPath(source));
    return ReadPemFile(source);
  }
  SOTTO_ASSIGN_OR_RETURN(const SecretBytes pem, ReadPemVariable(source));
  return std::string(pem.view().begin(), pem.view().end());
}

absl::StatusOr<SecretBytes> ReadSecretPemSource(const std::string& source,
                                                std::optional<uid_t> also_owner) {
  if (IsVariableSource(source)) return ReadPemVariable(source);
  SOTTO_RETURN_IF_ERROR(CheckTypedPath(source));
  return ReadSecretText(source, SecretForm::kPem, {.also_owner = also_owner});
}

}  // namespace sotto
