#include "cmd/sotto/commands/setup/token_text.h"

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <istream>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_join.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/complaint.h"
#include "gossip/agent/enroll/token.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/config/address.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"

namespace sotto::cli {
namespace {

constexpr char kVariable[] = "SOTTO_TOKEN";
constexpr size_t kHostLabelMax = 63;
// After the prefix, this many base32 letters are part of a secret and not a host name.
constexpr size_t kSecretLettersMin = 24;

// A damaged token is still a secret, so it must not be resolved or printed as a host name.
bool LooksLikeToken(const std::vector<std::string>& words) {
  const std::string text = absl::AsciiStrToLower(absl::StrJoin(words, ""));
  const bool is_address_like = text.find_first_of(".:[") != std::string::npos;
  if (text.starts_with(kTokenPrefix) && !is_address_like) return true;
  return std::any_of(words.begin(), words.end(), [](const std::string& given) {
    const std::string word = absl::AsciiStrToLower(given);
    if (const size_t at = word.find(kTokenPrefix); at != std::string::npos) {
      const size_t start = at + kTokenPrefix.size();
      const size_t end = std::min(word.find_first_not_of(kTokenLetters, start), word.size());
      if (end - start >= kSecretLettersMin || !ParseConfigAddress(word, 1).ok()) return true;
    }
    size_t label = 0;
    return std::any_of(word.begin(), word.end(), [&label](char c) {
      label = c == '.' || c == ':' || c == '/' ? 0 : label + 1;
      return label > kHostLabelMax;
    });
  });
}

absl::StatusOr<std::string> ReadAll(std::istream& in, const std::string& what) {
  std::string text(kSecretFileBytesMax + 1, '\0');
  in.read(text.data(), static_cast<std::streamsize>(text.size()));
  text.resize(static_cast<size_t>(in.gcount()));
  if (in.bad()) {
    return CodedError(absl::StatusCode::kPermissionDenied, codes::kFileUnreadable,
                      "cannot read " + what + ": " + std::strerror(errno));
  }
  if (text.size() <= kSecretFileBytesMax) return text;
  WipeText(&text);
  return CodedError(absl::StatusCode::kResourceExhausted, codes::kFileTooLong,
                    what + " is longer than 64 KiB");
}

absl::StatusOr<std::optional<InviteToken>> TokenFrom(absl::StatusOr<std::string> text,
                                                     const std::string& source) {
  SOTTO_RETURN_IF_ERROR(text.status());
  const absl::Cleanup wipe = [&text] { WipeText(&*text); };
  absl::StatusOr<InviteToken> token = FindToken(*text);
  if (!token.ok()) return WithContext(token.status(), source);
  return *std::move(token);
}

absl::Status Usage(const std::string& message) {
  return UsageStatus(
      message,
      "Pass the token as an argument, with --token-file FILE, on standard input or in "
      "SOTTO_TOKEN.");
}

absl::StatusOr<std::optional<InviteToken>> TokenFromFile(Context& context,
                                                         const std::string& path) {
  if (path == "-") {
    if (context.streams().in_is_terminal) context.Note("Paste the token, then press Ctrl-D.");
    return TokenFrom(ReadAll(context.in(), "standard input"), "standard input");
  }
  if (FindToken(path).ok()) return Usage("--token-file takes a file name, but it got a token");
  return TokenFrom(ReadInputFile(path), path);
}

}  // namespace

bool HasWordBesideToken(const std::vector<std::string>& words) {
  return words.size() > 1 && (FindToken(absl::StrJoin(words.begin() + 1, words.end(), " ")).ok() ||
                              FindToken(absl::StrJoin(words.begin(), words.end() - 1, " ")).ok());
}

absl::StatusOr<std::string> ReadInputFile(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  if (file.is_open()) return ReadAll(file, path);
  const bool is_missing = errno == ENOENT;
  return CodedError(is_missing ? absl::StatusCode::kNotFound : absl::StatusCode::kPermissionDenied,
                    is_missing ? codes::kFileMissing : codes::kFileUnreadable,
                    "cannot read " + path + ": " + std::strerror(errno));
}

absl::StatusOr<std::optional<InviteToken>> ReadToken(Context& context,
                                                     const std::vector<std::string>& words,
                                                     const std::string& token_file) {
  const char* const variable = std::getenv(kVariable);
  const std::string from_environment = variable == nullptr ? "" : variable;
  unsetenv(kVariable);
  const std::string text = absl::StrJoin(words, " ");
  if (absl::StripAsciiWhitespace(text).empty()) {
    if (!token_file.empty()) return TokenFromFile(context, token_file);
    if (!from_environment.empty()) return TokenFrom(from_environment, kVariable);
    if (!words.empty()) return Usage("the token is empty");
    const absl::StatusOr<std::string> piped =
        context.streams().in_is_terminal ? "" : ReadAll(context.in(), "standard input");
    if (piped.ok() && piped->empty()) return Usage("\"sotto join\" needs TOKEN|ADDR");
    return TokenFrom(piped, "standard input");
  }
  absl::StatusOr<InviteToken> token = FindToken(text);
  if (token.ok()) return *std::move(token);
  if (text == "-") return TokenFromFile(context, text);
  if (words.size() == 1) {
    // A host may have the same name as a file in the working directory.
    const bool is_path = text.find('/') != std::string::npos;
    const bool is_file = is_path ? FileExists(text) || !LooksLikeToken(words)
                                 : FindToken(ReadPlainFile(text).value_or("")).ok();
    if (is_file && text.find("://") == std::string::npos) return TokenFromFile(context, text);
  }
  if (LooksLikeToken(words)) return token.status();
  return std::nullopt;
}

}  // namespace sotto::cli
