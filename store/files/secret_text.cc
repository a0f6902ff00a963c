#include "store/files/secret_text.h"

#include <algorithm>
#include <array>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "crypto/pki/pem_text.h"
#include "crypto/wiped_text.h"
#include "gossip/base/escape.h"
#include "gossip/base/file_text.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/text.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

using Bytes = std::span<const uint8_t>;

constexpr std::string_view kNoBreakSpace = "\xc2\xa0";
constexpr std::string_view kZeroWidthSpace = "\xe2\x80\x8b";

std::string_view TextOf(Bytes bytes) {
  return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

// ---- what does not belong to the secret ---------------------------------------------------------

bool TakeBack(std::string_view* text, std::string_view part) {
  if (!text->ends_with(part)) return false;
  text->remove_suffix(part.size());
  return true;
}

bool IsBlank(std::string_view text) {
  return std::all_of(text.begin(), text.end(),
                     [](unsigned char c) { return absl::ascii_isspace(c); });
}

// Blanks of every kind that a web page, an editor or a shell puts around a word.
std::string_view WithoutBlanks(std::string_view text) {
  constexpr std::string_view kEndOfFile = "\x1a";  // of DOS
  while (!text.empty()) {
    if (absl::ascii_isspace(static_cast<unsigned char>(text.front()))) {
      text.remove_prefix(1);
    } else if (absl::ascii_isspace(static_cast<unsigned char>(text.back()))) {
      text.remove_suffix(1);
    } else if (!TakePrefix(&text, kNoBreakSpace) && !TakePrefix(&text, kZeroWidthSpace) &&
               !TakePrefix(&text, kUtf8Mark) && !TakeBack(&text, kNoBreakSpace) &&
               !TakeBack(&text, kZeroWidthSpace) && !TakeBack(&text, kUtf8Mark) &&
               !TakeBack(&text, kEndOfFile)) {
      return text;
    }
  }
  return text;
}

struct Quotes {
  std::string_view open, close;
};
constexpr std::array<Quotes, 6> kQuotes = {
    Quotes{"\"", "\""},
    Quotes{"'", "'"},
    Quotes{"`", "`"},
    Quotes{"\xe2\x80\x9c", "\xe2\x80\x9d"},  // “ ”
    Quotes{"\xe2\x80\x98", "\xe2\x80\x99"},  // ‘ ’
    Quotes{"\xe2\x80\x9e", "\xe2\x80\x9c"},  // „ “
};

std::string_view WithoutQuotes(std::string_view text) {
  for (const Quotes& quotes : kQuotes) {
    if (text.size() < quotes.open.size() + quotes.close.size()) continue;
    if (!text.starts_with(quotes.open) || !text.ends_with(quotes.close)) continue;
    text.remove_prefix(quotes.open.size());
    text.remove_suffix(quotes.close.size());
    break;
  }
  return text;
}

// Without empty lines in front and behind, and without the last line end. Blanks in the password's
// own line may belong to it.
std::string_view WithoutLineEnds(std::string_view text) {
  constexpr std::string_view kEnds = "\r\n";
  for (size_t end = text.find_first_of(kEnds);
       end != std::string_view::npos && IsBlank(text.substr(0, end));
       end = text.find_first_of(kEnds)) {
    text.remove_prefix(end + 1);
  }
  for (size_t end = text.find_last_of(kEnds);
       end != std::string_view::npos && IsBlank(text.substr(end)); end = text.find_last_of(kEnds)) {
    text = text.substr(0, end);
  }
  return text;
}

// The line at the front of `text`, which loses it and its end. An end may be spelled out, as JSON
// and variables have it.
std::string_view TakeLine(std::string_view* text, bool is_spelled_out) {
  const size_t size =
      std::min({text->size(), text->find_first_of("\r\n"),
                is_spelled_out ? std::min(text->find("\\n"), text->find("\\r\\n")) : text->size()});
  const std::string_view line = text->substr(0, size);
  text->remove_prefix(size);
  if (!TakePrefix(text, "\r\n") && !TakePrefix(text, "\\r\\n") && !TakePrefix(text, "\\n")) {
    text->remove_prefix(std::min<size_t>(text->size(), 1));
  }
  return line;
}

// PEM has neither backslashes nor blanks that count, so nothing here is a guess: other line ends,
// lines that were moved in, marks between files that were put one behind the other.
SecretBytes CleanPem(std::string_view text) {
  text = WithoutBlanks(WithoutQuotes(WithoutBlanks(text)));
  const bool is_spelled_out = text.find_first_of("\r\n") == std::string_view::npos;
  SecretBytes space(text.size() + 1);
  uint8_t* const out = space.mutable_view().data();
  size_t size = 0;
  bool is_header = false;
  while (!text.empty()) {
    const std::string_view line = WithoutBlanks(TakeLine(&text, is_spelled_out));
    // An empty line means something behind the headers of an encrypted key alone.
    if (line.empty() && !is_header) continue;
    is_header = line.find(':') != std::string_view::npos;
    std::copy(line.begin(), line.end(), out + size);
    size += line.size();
    out[size++] = '\n';
  }
  return SecretBytes(space.view().first(size));
}

// ---- DER ----------------------------------------------------------------------------------------

// The PEM label for a file that is exactly one DER object; empty for any other file.
std::string_view DerLabel(std::string_view bytes) {
  using internal::DerValue;
  using internal::TakeDerValue;
  if (const std::string_view label = internal::ContainerLabel(bytes); !label.empty()) return label;
  DerValue whole = TakeDerValue(&bytes);
  if (whole.tag != internal::kDerSequence || !bytes.empty()) return "";
  DerValue first = TakeDerValue(&whole.content);
  if (first.tag == internal::kDerInteger) return "PRIVATE KEY";
  if (first.tag != internal::kDerSequence) return "";
  DerValue field = TakeDerValue(&first.content);
  if (field.tag == internal::kDerOid) return "ENCRYPTED PRIVATE KEY";
  // A revocation list has its dates at this level. A certificate has them one level deeper.
  for (; field.tag != 0; field = TakeDerValue(&first.content)) {
    if (field.tag == internal::kDerUtcTime || field.tag == internal::kDerGeneralizedTime)
      return "X509 CRL";
  }
  return "CERTIFICATE";
}

// Callers join PEM texts and send them to other nodes, so DER is converted here.
SecretBytes PemOfDer(std::string_view der, std::string_view label) {
  constexpr size_t kBytesPerLine = 48;
  std::string pem;
  pem.reserve(der.size() * 2 + 128);  // no reallocation, which would leave a copy of a key
  pem.append("-----BEGIN ").append(label).append("-----\n");
  for (size_t at = 0; at < der.size(); at += kBytesPerLine) {
    const std::string_view part = der.substr(at, kBytesPerLine);
    std::string line = absl::Base64Escape(absl::string_view(part.data(), part.size()));
    pem.append(line).append("\n");
    WipeText(&line);
  }
  pem.append("-----END ").append(label).append("-----\n");
  SecretBytes result(std::span(reinterpret_cast<const uint8_t*>(pem.data()), pem.size()));
  WipeText(&pem);
  return result;
}

SecretBytes Clean(std::string_view text, SecretForm form) {
  switch (form) {
    case SecretForm::kPem:
      return CleanPem(text);
    case SecretForm::kBase64:
      text = WithoutBlanks(WithoutQuotes(WithoutBlanks(text)));
      break;
    case SecretForm::kPassword:
      text = WithoutLineEnds(text);
      break;
  }
  return SecretBytes(std::span(reinterpret_cast<const uint8_t*>(text.data()), text.size()));
}

}  // namespace

absl::StatusOr<SecretBytes> MeantSecret(std::span<const uint8_t> typed, SecretForm form) {
  if (form == SecretForm::kPem) {
    const std::string_view label = DerLabel(TextOf(typed));
    if (!label.empty()) return PemOfDer(TextOf(typed), label);
  }
  absl::StatusOr<std::string> text = DecodeFileText(TextOf(typed));
  if (!text.ok()) return internal::WithCode(text.status(), codes::kSecretEncoding);
  return Clean(WipedText(*std::move(text)), form);
}

absl::StatusOr<SecretBytes> ReadSecretText(const std::string& path, SecretForm form,
                                           const FileRules& rules) {
  SOTTO_ASSIGN_OR_RETURN(const SecretBytes typed, ReadSecretFile(path, rules));
  absl::StatusOr<SecretBytes> meant = MeantSecret(typed.view(), form);
  if (!meant.ok()) return WithContext(meant.status(), path);
  return meant;
}

absl::StatusOr<std::string> ReadPemFile(const std::string& path, size_t bytes_max) {
  SOTTO_ASSIGN_OR_RETURN(const std::string typed, ReadPlainFile(path, bytes_max));
  const absl::StatusOr<SecretBytes> meant =
      MeantSecret({reinterpret_cast<const uint8_t*>(typed.data()), typed.size()}, SecretForm::kPem);
  if (!meant.ok()) return WithContext(meant.status(), path);
  return std::string(TextOf(meant->view()));
}

std::string PasswordDoubt(std::span<const uint8_t> password) {
  const std::string_view text = TextOf(password);
  if (text.empty()) return "";
  if (!IsValidUtf8(text)) {
    return "it is not valid UTF-8, so an editor may have saved it in another encoding";
  }
  if (text.find_first_of("\r\n") != std::string_view::npos) return "it has several lines";
  if (WithoutQuotes(text) != text) return "it is enclosed in quotes";
  const std::string_view bare = WithoutBlanks(text);
  if (text.ends_with(bare) && text != bare) return "it begins with whitespace";
  return text == bare ? "" : "it ends with whitespace";
}

}  // namespace sotto
