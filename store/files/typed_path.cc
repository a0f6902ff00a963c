#include "store/files/typed_path.h"

#include <sys/stat.h>

#include <algorithm>
#include <initializer_list>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "gossip/base/error_details.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

constexpr std::string_view kTypedPartMark = "/./";

std::string_view TypedPart(std::string_view path) {
  const size_t mark = path.rfind(kTypedPartMark);
  return mark == path.npos ? path : path.substr(mark + kTypedPartMark.size());
}

// Whether the first name in `typed`, which is the end of `path`, exists.
bool StartExists(std::string_view path, std::string_view typed) {
  const size_t end = std::min(typed.find('/', typed.find_first_not_of('/')), typed.size());
  struct stat info{};
  return lstat(std::string(path.substr(0, path.size() - typed.size() + end)).c_str(), &info) == 0;
}

bool IsBase64Key(std::string_view text) {
  size_t upper = 0, lower = 0, slashes = 0;
  for (const unsigned char c : text) {
    upper += absl::ascii_isupper(c) ? 1 : 0;
    lower += absl::ascii_islower(c) ? 1 : 0;
    slashes += c == '/' ? 1 : 0;
    if (!absl::ascii_isalnum(c) && !absl::ascii_isspace(c) &&
        std::string_view("+/=\\\"'").find(static_cast<char>(c)) == std::string_view::npos) {
      return false;
    }
  }
  // 32 bytes have 44 characters. DER starts with "M". Random text has many letters of both cases.
  const size_t size_min = text.find('=') != text.npos ? 44 : text.starts_with('M') ? 64 : 80;
  const bool is_random = text.ends_with('=') ? upper * 8 >= text.size()
                                             : upper * 4 >= text.size() && slashes < upper / 3;
  return text.size() >= size_min && is_random && lower * 8 >= text.size() &&
         !StartExists(text, text);
}

// "/run/x", "../x", "kek", "sql.pass" and "CA.pem" do. "hunter2" and "/a8QxZ3" do not.
bool LooksLikePath(std::string_view text) {
  constexpr size_t kSecretBytesMin = 6;
  if (text.size() < kSecretBytesMin) return true;
  if (text.starts_with("./") || text.starts_with("../") || text.starts_with("~/")) return true;
  if (text.starts_with('/') && text.find_first_of("._-") != text.npos) return true;
  if (text.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789._-/") == text.npos) {
    return text.find_first_of("./") != text.npos;
  }
  return std::ranges::any_of(
      std::initializer_list<std::string_view>{".crt", ".key", ".pem", ".crl", ".pass", ".txt"},
      [text](std::string_view extension) { return text.ends_with(extension); });
}

}  // namespace

bool LooksLikeSecret(std::string_view text) {
  for (const std::string_view mark : {"-----BEGIN", "PRIVATE KEY-----", "LS0tLS1CRUdJTi"}) {
    if (text.find(mark) != text.npos) return true;
  }
  if (const size_t scheme = text.find("://"); scheme != text.npos) {
    const size_t at = text.rfind('@');
    return (at != text.npos && text.find(':', scheme + 1) < at) ||
           text.find("password=") != text.npos;
  }
  return IsBase64Key(text) || IsBase64Key(text.substr(text.find_first_of(":=") + 1));
}

std::string EnvFileDoubt(std::string_view value) {
  if (value.ends_with('\r')) {
    return "the value ends with a carriage return; its source has Windows line endings";
  }
  const bool is_quoted = value.size() > 1 && (value.starts_with('"') || value.starts_with('\'')) &&
                         value.front() == value.back();
  return is_quoted ? "the value includes its quotes. Remove them" : "";
}

bool MustHidePath(const std::string& path) {
  const std::string_view typed = TypedPart(path);
  struct stat info{};
  if (typed.empty() || lstat(path.c_str(), &info) == 0) return false;
  return LooksLikeSecret(typed) || !(StartExists(path, typed) || LooksLikePath(typed));
}

absl::Status CheckTypedPath(const std::string& path) {
  if (!MustHidePath(path)) return absl::OkStatus();
  if (const std::string doubt = EnvFileDoubt(TypedPart(path)); !doubt.empty()) {
    return AdvisedError(absl::StatusCode::kNotFound, codes::kFileMissing, "no such file; " + doubt);
  }
  if (TypedPart(path).starts_with("env:")) {
    return CodedError(absl::StatusCode::kNotFound, codes::kFileMissing,
                      "env:NAME does not work here. Give the path of a file");
  }
  return CodedError(absl::StatusCode::kNotFound, codes::kFileMissing,
                    "no such file. The name is not shown, because it may be the secret itself. "
                    "Give the path of a file that contains the secret");
}

std::string JoinTypedPath(std::string directory, const std::string& typed) {
  if (typed.empty() || typed.front() == '/') return typed;
  while (directory.ends_with('/')) directory.pop_back();
  const std::string marked = absl::StrCat(directory, std::string(kTypedPartMark), typed);
  return MustHidePath(marked) ? marked : absl::StrCat(directory, "/", typed);
}

std::string UsageWithoutSecrets(const std::string& message, const std::vector<std::string>& words) {
  // A shell splits an unquoted key into words, and a parser may quote any of them.
  if (std::ranges::none_of(words, LooksLikeSecret)) return message;
  return "the arguments are invalid. The details are not shown, because one looks like a key or "
         "password. If it is in place of a path, put it into a file and give that file's path";
}

}  // namespace sotto
