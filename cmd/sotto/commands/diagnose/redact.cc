#include "cmd/sotto/commands/diagnose/redact.h"

#include <algorithm>

#include "absl/strings/ascii.h"

namespace sotto::cli {
namespace {

constexpr std::string_view kGone = "[redacted]";
constexpr std::string_view kToken = "sotto1-";
constexpr std::string_view kKeyBegin = "-----BEGIN ";
constexpr std::string_view kKeyEnd = "-----END ";
constexpr size_t kTitleBytesMax = 80;

bool IsBase64Letter(char c) {
  return absl::ascii_isalnum(static_cast<unsigned char>(c)) || c == '+' || c == '/';
}

// Whether `letters` could be a Base64 key of 16, 24 or 32 bytes. A padded key may have a prefix
// attached. A 24-byte key has no padding, so mixed case distinguishes it from a name or a hex hash.
bool IsKey(std::string_view letters, size_t padding) {
  if (padding == 2) return letters.size() >= 22;
  if (padding == 1) return letters.size() >= 43;
  const auto is_hex = [](char c) { return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f'); };
  const auto is_upper = [](char c) { return c >= 'A' && c <= 'Z'; };
  const auto is_lower = [](char c) { return c >= 'a' && c <= 'z'; };
  return letters.size() == 32 && !std::all_of(letters.begin(), letters.end(), is_hex) &&
         std::any_of(letters.begin(), letters.end(), is_upper) &&
         std::any_of(letters.begin(), letters.end(), is_lower);
}

// Returns the length of the PEM private key at the start of `text`, or 0 if there is none.
size_t KeyBlock(std::string_view text) {
  if (!text.starts_with(kKeyBegin)) return 0;
  std::string_view title = text.substr(0, kTitleBytesMax);
  title = title.substr(0, title.find('\n'));
  if (title.find("PRIVATE KEY") == std::string_view::npos) return 0;
  const size_t end = text.find(kKeyEnd);
  if (end == std::string_view::npos) return text.size();
  return std::min(text.find("-----", end + kKeyEnd.size()), text.size() - 5) + 5;
}

// Returns the password's length in "scheme://user:password@", or 0. `text` starts after "://".
size_t PasswordAt(std::string_view text, size_t* begin) {
  const size_t at = text.find_first_of("@/ \t\n\"'");
  if (at == std::string_view::npos || text[at] != '@') return 0;
  const size_t colon = text.substr(0, at).find(':');
  if (colon == std::string_view::npos) return 0;
  *begin = colon + 1;
  return at - colon - 1;
}

// A text line loses everything after the field's name. A JSON line stays valid.
void AppendWithoutHandlerOutput(std::string_view line, std::string* out) {
  constexpr std::string_view kJsonField = "\"stderr\":\"", kTextField = " stderr=";
  const size_t json = line.find(kJsonField), text = line.find(kTextField);
  size_t begin = line.size(), end = line.size();
  if (json < text) {
    begin = end = json + kJsonField.size();
    while (end < line.size() && line[end] != '"') end += line[end] == '\\' ? 2U : 1U;
  } else if (text < json) {
    begin = text + kTextField.size();
  }
  out->append(line.substr(0, begin));
  if (begin < end) out->append(kGone);
  if (end < line.size()) out->append(line.substr(end));
}

}  // namespace

std::string WithoutHandlerOutput(std::string_view log) {
  std::string out;
  while (!log.empty()) {
    const size_t end = std::min(log.find('\n'), log.size());
    AppendWithoutHandlerOutput(log.substr(0, end), &out);
    out.append(log.substr(end, 1));
    log.remove_prefix(std::min(end + 1, log.size()));
  }
  return out;
}

Redacted Redact(std::string_view text) {
  Redacted out;
  const auto drop = [&](size_t bytes) {
    out.text += kGone;
    ++out.count;
    text.remove_prefix(bytes);
  };
  while (!text.empty()) {
    if (const size_t block = KeyBlock(text); block > 0) {
      drop(block);
      continue;
    }
    if (text.starts_with("://")) {
      out.text += "://";
      text.remove_prefix(3);
      size_t begin = 0;
      if (const size_t size = PasswordAt(text, &begin); size > 0) {
        out.text += text.substr(0, begin);
        text.remove_prefix(begin);
        drop(size);
      }
      continue;
    }
    if (text.starts_with(kToken)) {
      const auto end = std::find_if_not(text.begin() + kToken.size(), text.end(), IsBase64Letter);
      drop(static_cast<size_t>(end - text.begin()));
      continue;
    }
    const auto end = std::find_if_not(text.begin(), text.end(), IsBase64Letter);
    const auto size = static_cast<size_t>(end - text.begin());
    // Only a token that begins inside this word matters here.
    const size_t token = text.substr(0, size + kToken.size()).find(kToken);
    size_t padding = 0;
    while (padding < 2 && size + padding < text.size() && text[size + padding] == '=') ++padding;
    if (size == 0) {
      // Skip a JSON escape as a unit, so that the n in "\nKEY" does not count as part of the key.
      const size_t letters = text.front() == '\\' && text.size() > 1 ? 2 : 1;
      out.text += text.substr(0, letters);
      text.remove_prefix(letters);
    } else if (token < size) {
      out.text += text.substr(0, token);
      text.remove_prefix(token);
    } else if (IsKey(text.substr(0, size), padding)) {
      drop(size + padding);
    } else {
      out.text += text.substr(0, size);
      text.remove_prefix(size);
    }
  }
  return out;
}

}  // namespace sotto::cli
