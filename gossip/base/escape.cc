#include "gossip/base/escape.h"

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <iterator>
#include <memory>

#include "absl/strings/str_cat.h"
#include "gossip/base/codecvt_internal.h"

namespace sotto {
namespace {

using internal::Character;
using internal::FirstOf;
using internal::kStrayByte;

struct Range {
  uint32_t first, last;
};

// Above ASCII, in order: C1 controls, format characters, spaces other than the plain one, what
// Unicode lets a font ignore, private use, and what is no character.
constexpr Range kHidden[] = {
    {0x0080, 0x00a0},   {0x00ad, 0x00ad},   {0x034f, 0x034f},    {0x061c, 0x061c}, {0x115f, 0x1160},
    {0x1680, 0x1680},   {0x17b4, 0x17b5},   {0x180b, 0x180f},    {0x2000, 0x200f}, {0x2028, 0x202f},
    {0x205f, 0x206f},   {0x2800, 0x2800},   {0x3000, 0x3000},    {0x3164, 0x3164}, {0xe000, 0xf8ff},
    {0xfe00, 0xfe0f},   {0xfeff, 0xfeff},   {0xffa0, 0xffa0},    {0xfff0, 0xfffb}, {0xfffe, 0xffff},
    {0x1bca0, 0x1bca3}, {0x1d173, 0x1d17a}, {0xe0000, 0x10ffff},
};

bool IsHidden(uint32_t code) {
  const auto* range = std::find_if(std::begin(kHidden), std::end(kHidden),
                                   [&](const Range& one) { return code <= one.last; });
  return range != std::end(kHidden) && code >= range->first;
}

// Removes and returns the leading bytes below DEL. Most texts have no others.
std::string_view TakeAsciiPrefix(std::string_view* text) {
  const auto end = std::ranges::find_if(*text, [](unsigned char byte) { return byte >= 0x7f; });
  const std::string_view prefix(text->begin(), end);
  text->remove_prefix(prefix.size());
  return prefix;
}

// The letter after the backslash, or 0.
char ShortForm(uint32_t code) {
  return code == '\n' ? 'n' : code == '\t' ? 't' : code == '\r' ? 'r' : '\0';
}

struct Manner {
  bool double_backslash = false;
  bool only_ascii = false;
};

std::string EscapeWith(std::string_view text, Manner manner) {
  std::string out;
  out.reserve(text.size());
  while (!text.empty()) {
    const Character one = FirstOf(text);
    text.remove_prefix(one.bytes.size());
    if (const char letter = ShortForm(one.code); letter != '\0') {
      out += '\\';
      out += letter;
    } else if (one.code == '\\' && manner.double_backslash) {
      out += "\\\\";
    } else if (one.code < 0x20 || one.code == 0x7f || one.code == kStrayByte) {
      absl::StrAppend(&out, "\\x",
                      absl::Hex(static_cast<unsigned char>(one.bytes[0]), absl::kZeroPad2));
    } else if (one.code < 0x80 || (!manner.only_ascii && !IsHidden(one.code))) {
      out += one.bytes;
    } else if (one.code < 0x10000) {
      absl::StrAppend(&out, "\\u", absl::Hex(one.code, absl::kZeroPad4));
    } else {
      absl::StrAppend(&out, "\\U", absl::Hex(one.code, absl::kZeroPad8));
    }
  }
  return out;
}

bool IsNumber(std::string_view text) {
  if (text.starts_with('-') || text.starts_with('+')) text.remove_prefix(1);
  if (text.empty() || text[0] < '0' || text[0] > '9') return false;  // "inf" is none here
  double value = 0;
  const char* end = std::to_address(text.end());
  return std::from_chars(std::to_address(text.begin()), end, value).ptr == end;
}

// Whether a spreadsheet that opens the line makes something else of the field than its text.
bool ActsInSheet(std::string_view field) {
  if (field.starts_with('"')) {
    // Quotes around the whole are taken off, and the rest counts.
    const bool is_whole = field.size() > 1 && field.find('"', 1) == field.size() - 1;
    return !is_whole || ActsInSheet(field.substr(1, field.size() - 2));
  }
  field.remove_prefix(std::min(field.find_first_not_of(' '), field.size()));
  if (field.size() < 2) return false;
  constexpr uint32_t kStarts[] = {'=', '+', '-', '@', 0xff1d, 0xff0b, 0xff0d, 0xff20};  // and wide
  return std::find(std::begin(kStarts), std::end(kStarts), FirstOf(field).code) !=
             std::end(kStarts) &&
         !IsNumber(field);
}

}  // namespace

std::string Escape(std::string_view text) { return EscapeWith(text, {}); }

std::string EscapeToAscii(std::string_view text) { return EscapeWith(text, {.only_ascii = true}); }

std::string ReadableName(std::string_view text) {
  std::string decoded;
  for (size_t i = 0; i < text.size(); ++i) {
    const std::string_view next = text[i] == '\\' ? text.substr(i + 1, 2) : "";
    uint8_t byte = 0;
    std::from_chars(next.data(), next.data() + next.size(), byte, 16);
    if (byte >= 0x80) {
      decoded += static_cast<char>(byte);
      i += 2;
    } else {
      decoded += text[i];
      if (next.starts_with('\\')) decoded += text[++i];  // an escaped backslash
    }
  }
  return Escape(decoded);
}

std::string EscapeTsv(std::string_view text) {
  std::string field = EscapeWith(text, {.double_backslash = true});
  if (ActsInSheet(text)) field.insert(field.begin(), '\\');
  return field;
}

std::string EscapeJson(std::string_view json) {
  std::string out;
  out.reserve(json.size());
  out += TakeAsciiPrefix(&json);
  while (!json.empty()) {
    const Character one = FirstOf(json);
    json.remove_prefix(one.bytes.size());
    if (one.code == kStrayByte) {
      out += "\\ufffd";
    } else if (one.code != 0x7f && (one.code < 0x80 || !IsHidden(one.code))) {
      out += one.bytes;
    } else if (one.code < 0x10000) {
      absl::StrAppend(&out, "\\u", absl::Hex(one.code, absl::kZeroPad4));
    } else {
      absl::StrAppend(&out, "\\u", absl::Hex(0xd7c0 + (one.code >> 10), absl::kZeroPad4));
      absl::StrAppend(&out, "\\u", absl::Hex(0xdc00 + (one.code & 0x3ff), absl::kZeroPad4));
    }
  }
  return out;
}

bool IsPrintableUtf8(std::string_view text) {
  while (!text.empty()) {
    const auto [code, bytes] = FirstOf(text);
    if (code < 0x20 || (code >= 0x7f && code < 0xa0) || code == kStrayByte) return false;
    text.remove_prefix(bytes.size());
  }
  return true;
}

bool IsValidUtf8(std::string_view text) {
  while (!text.empty()) {
    const auto [code, bytes] = FirstOf(text);
    if (code == kStrayByte) return false;
    text.remove_prefix(bytes.size());
  }
  return true;
}

std::string ValidUtf8(std::string_view text) {
  std::string out;
  out.reserve(text.size());
  out += TakeAsciiPrefix(&text);
  while (!text.empty()) {
    const Character one = FirstOf(text);
    text.remove_prefix(one.bytes.size());
    if (one.code == kStrayByte) {
      out += "\xEF\xBF\xBD";
    } else {
      out += one.bytes;
    }
  }
  return out;
}

}  // namespace sotto
