#include "crypto/pki/pem_text.h"

#include <openssl/asn1.h>
#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "crypto/openssl_exit.h"
#include "gossip/base/error_details.h"
#include "gossip/base/file_text.h"
#include "sotto/coded_error.h"

namespace sotto::internal {
namespace {

constexpr std::string_view kBegin = "-----BEGIN ";
constexpr std::string_view kEnd = "-----END ";
constexpr std::string_view kDashes = "-----";
constexpr size_t kLabelCharsMax = 64;

absl::Status Damaged(size_t line, std::string_view what) {
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kPemDamaged,
                    absl::StrCat("line ", line, ": ", std::string(what)));
}

absl::Status NeedsConversion(std::string_view container) {
  return AdvisedError(
      absl::StatusCode::kInvalidArgument, codes::kPemDamaged,
      container == "PKCS7"
          ? "the file is in PKCS #7 format (.p7b). Convert it with `openssl pkcs7 -print_certs -in "
            "FILE -out NEW`, and add `-inform DER` if the file is binary"
          : "the file is in PKCS #12 format (.pfx, .p12). Convert it with `openssl pkcs12 -nodes "
            "-in FILE -out NEW`, which writes the certificates and the unencrypted key. For a CA "
            "file, add `-nokeys -cacerts`. For a certificate file without the key, add `-nokeys`. "
            "If openssl reports an unsupported algorithm, add `-legacy`");
}

// The label of the marker at `at`; empty where the marker is cut off.
std::string_view LabelAt(std::string_view text, size_t at, std::string_view marker) {
  const std::string_view rest = text.substr(at + marker.size(), kLabelCharsMax);
  const size_t end = rest.find(kDashes);
  if (end == std::string_view::npos) return {};
  const std::string_view label = rest.substr(0, end);
  return label.find('\n') == std::string_view::npos ? label : std::string_view();
}

bool IsDer(std::string_view text) {
  return text.size() > 2 && text[0] == '\x30' && (static_cast<uint8_t>(text[1]) & 0x80) != 0;
}

// What may lie beside that which is looked for. Another kind may be what is looked for, misspelt or
// in a form that is not read here, and is not passed over.
bool IsKnown(std::string_view label) {
  return label.ends_with("PRIVATE KEY") || label.ends_with("PUBLIC KEY") ||
         label.ends_with(" PARAMETERS") || label.ends_with("CERTIFICATE REQUEST") ||
         label == "X509 CRL" || label == "CERTIFICATE" || label == "X509 CERTIFICATE";
}

bool IsBase64(char c) { return absl::ascii_isalnum(c) || c == '+' || c == '/' || c == '='; }

// Empty if `ber` starts with no SEQUENCE. Unlike TakeDerValue, it accepts an indefinite length.
std::string_view AfterSequenceHeader(std::string_view ber) {
  if (ber.size() < 2 || ber[0] != kDerSequence) return {};
  const auto length = static_cast<uint8_t>(ber[1]);
  const size_t length_bytes = length < 0x80 ? 0 : length - 0x80U;
  return ber.substr(std::min(ber.size(), 2 + length_bytes));
}

}  // namespace

bool PemBlock::IsSealed() const {
  return label == "ENCRYPTED PRIVATE KEY" || body.find("4,ENCRYPTED") != std::string_view::npos;
}

PemText::PemText(std::string_view text) {
  KeepOpenSslAtExit();
  if (IsDer(text)) {
    blocks_.push_back({{}, text, 1});
  } else if (absl::StatusOr<std::string> decoded = DecodeFileText(text); decoded.ok()) {
    text_ = *std::move(decoded);
    Split(text_);
  } else {
    status_ = WithCode(decoded.status(), codes::kPemDamaged);
  }
}

PemText::~PemText() { OPENSSL_cleanse(text_.data(), text_.size()); }

void PemText::Split(std::string_view text) {
  size_t line = 1;
  size_t counted = 0;
  const auto line_of = [&](size_t at) {
    line += static_cast<size_t>(std::count(text.begin() + static_cast<std::ptrdiff_t>(counted),
                                           text.begin() + static_cast<std::ptrdiff_t>(at), '\n'));
    counted = at;
    return line;
  };
  for (size_t at = 0;;) {
    const size_t begin = text.find(kBegin, at);
    const size_t stray = text.substr(0, begin).find(kEnd, at);
    if (stray != std::string_view::npos) {
      status_ = Damaged(line_of(stray), "a PEM END line has no matching BEGIN line");
      return;
    }
    if (begin == std::string_view::npos) return;
    const std::string_view label = LabelAt(text, begin, kBegin);
    const size_t body = begin + kBegin.size() + label.size() + kDashes.size();
    const size_t end = text.find(kEnd, begin);
    const size_t next = text.find(kBegin, begin + kBegin.size());
    if (label.empty() || end == std::string_view::npos || next < end ||
        LabelAt(text, end, kEnd) != label) {
      status_ =
          Damaged(line_of(begin), absl::StrCat("the ", label.empty() ? "block" : std::string(label),
                                               " that begins here is truncated"));
      return;
    }
    if (label == "PKCS7" || label == "PKCS12") {
      status_ = NeedsConversion(label);
      return;
    }
    if (!IsKnown(label)) {
      status_ = Damaged(line_of(begin), absl::StrCat("a PEM block of type \"", std::string(label),
                                                     "\" is not supported here"));
      return;
    }
    blocks_.push_back({label, text.substr(body, end - body), line_of(begin)});
    at = end + kEnd.size() + label.size() + kDashes.size();
  }
}

std::string PemText::Contents() const {
  if (blocks_.empty()) return "no PEM data";
  std::string text = "only ";
  std::vector<std::string_view> told;
  for (const PemBlock& block : blocks_) {
    if (std::find(told.begin(), told.end(), block.label) != told.end()) continue;
    absl::StrAppend(&text, told.empty() ? "" : ", ",
                    block.label.empty() ? "DER data" : std::string(block.label));
    told.push_back(block.label);
    if (told.size() == 4) break;
  }
  return text;
}

DerValue TakeDerValue(std::string_view* bytes) {
  const auto* const start = reinterpret_cast<const uint8_t*>(bytes->data());
  const uint8_t* content = start;
  long size = 0;  // NOLINT(runtime/int): OpenSSL's type
  int tag = 0, tag_class = 0;
  constexpr int kInvalidOrIndefinite = 0x81;
  const int flags = ASN1_get_object(&content, &size, &tag, &tag_class,
                                    static_cast<decltype(size)>(bytes->size()));
  if ((flags & kInvalidOrIndefinite) != 0) {
    ERR_clear_error();
    return {};
  }
  bytes->remove_prefix(static_cast<size_t>(content - start));
  const DerValue value{*start, bytes->substr(0, static_cast<size_t>(size))};
  bytes->remove_prefix(value.content.size());
  return value;
}

std::string_view ContainerLabel(std::string_view der) {
  // Both start with the OID of a PKCS #7 content type. PKCS #12 has its version, 3, before that.
  constexpr std::string_view kContentType = "\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07";
  constexpr std::string_view kVersion = "\x02\x01\x03";
  const std::string_view fields = AfterSequenceHeader(der);
  if (fields.starts_with(kContentType)) return "PKCS7";
  const bool is_pkcs12 =
      fields.starts_with(kVersion) &&
      AfterSequenceHeader(fields.substr(kVersion.size())).starts_with(kContentType);
  return is_pkcs12 ? "PKCS12" : "";
}

absl::Status WithCode(const absl::Status& status, std::string_view code) {
  const auto make = HasOwnAdvice(status) ? AdvisedError : CodedError;
  return make(status.code(), code, MessageOf(status));
}

absl::Status DamagedPemBlock(const PemBlock& block, std::string_view why) {
  const std::string what = block.label.empty() ? "file" : std::string(block.label);
  return Damaged(block.line,
                 absl::StrCat("the ", what, " that begins here is damaged: ", std::string(why)));
}

absl::StatusOr<std::string> DecodePemBlock(const PemBlock& block) {
  if (block.label.empty()) return std::string(block.body);
  std::string text;
  text.reserve(block.body.size());
  for (const char c : block.body) {
    if (IsBase64(c)) {
      text += c;
    } else if (!absl::ascii_isspace(c)) {
      OPENSSL_cleanse(text.data(), text.size());
      return DamagedPemBlock(block, "it contains a character that is not valid base64");
    }
  }
  const size_t padding = text.ends_with("==") ? 2 : text.ends_with('=') ? 1 : 0;
  std::string der(text.size() / 4 * 3, '\0');
  const int size = text.size() % 4 != 0 || text.empty()
                       ? -1
                       : EVP_DecodeBlock(reinterpret_cast<uint8_t*>(der.data()),
                                         reinterpret_cast<const uint8_t*>(text.data()),
                                         static_cast<int>(text.size()));
  OPENSSL_cleanse(text.data(), text.size());
  if (size < 0) return DamagedPemBlock(block, "characters are missing");
  der.resize(static_cast<size_t>(size) - padding);
  // A Windows CA writes PKCS #7 under the label CERTIFICATE.
  if (!ContainerLabel(der).empty()) return NeedsConversion(ContainerLabel(der));
  return der;
}

}  // namespace sotto::internal
