#include "sotto/eviction.h"

#include <algorithm>
#include <array>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "crypto/pki/certificate_internal.h"
#include "crypto/sha256.h"
#include "gossip/base/status_macros.h"
#include "sotto/certificate.h"
#include "sotto/member.h"

namespace sotto {
namespace {

struct Told {
  std::string name;
  int64_t until_ms = 0;
  std::string signature;  // base64
};

std::optional<Told> Parse(absl::string_view line) {
  const std::vector<std::string> words = absl::StrSplit(line, ' ');
  Told told;
  if (words.size() != 3 || !IsValidMemberName(words[0]) ||
      !absl::SimpleAtoi(words[1], &told.until_ms) || told.until_ms <= 0) {
    return std::nullopt;
  }
  told.name = words[0];
  told.signature = words[2];
  return told;
}

std::string SignedText(std::string_view cluster, std::string_view name, int64_t until_ms) {
  return absl::StrCat("sotto/1 evict\n", std::string(cluster), "\n", std::string(name), "\n",
                      until_ms);
}

}  // namespace

int64_t internal::AdmittedMsOf(const X509* x509) {
  const ASN1_INTEGER* serial = X509_get0_serialNumber(x509);
  if (ASN1_STRING_length(serial) != static_cast<int>(kAdmissionSerialBytes)) return 0;
  const uint8_t* byte = ASN1_STRING_get0_data(serial);
  if (!std::equal(kAdmissionMark.begin(), kAdmissionMark.end(), byte)) return 0;
  byte += kAdmissionMark.size();
  int64_t admitted_ms = 0;
  for (size_t i = 0; i < kAdmissionBytes; ++i) admitted_ms = admitted_ms << 8 | *byte++;
  return admitted_ms;
}

int64_t AdmittedMs(const Certificate& certificate) {
  return certificate.native().summary.admitted_ms;
}

absl::StatusOr<std::string> SignEviction(const Credentials& authority, std::string_view cluster,
                                         std::string_view name, int64_t until_ms) {
  SOTTO_ASSIGN_OR_RETURN(const std::string signature,
                         authority.Sign(SignedText(cluster, name, until_ms)));
  return absl::StrCat(std::string(name), " ", until_ms, " ", absl::Base64Escape(signature), "\n");
}

bool Evictions::Add(std::string_view text, std::string_view cluster,
                    std::span<const CertificateRef> authorities) {
  bool is_more = false;
  for (const absl::string_view line : absl::StrSplit(std::string(text), '\n')) {
    std::optional<Told> told = Parse(line);
    if (!told || told->until_ms <= UntilMs(told->name)) continue;
    if (lines_.size() >= kMax && !lines_.contains(told->name)) continue;
    std::string signature;
    if (!absl::Base64Unescape(told->signature, &signature)) continue;
    const std::string content = SignedText(cluster, told->name, told->until_ms);
    const bool is_signed =
        std::any_of(authorities.begin(), authorities.end(), [&](const CertificateRef& authority) {
          return authority->VerifySignature(content, signature);
        });
    if (!is_signed) continue;
    // Re-encode the signature. Base64 ignores whitespace, so the input could have any length.
    lines_[told->name] = {told->until_ms, absl::Base64Escape(signature)};
    is_more = true;
  }
  return is_more;
}

int64_t Evictions::UntilMs(std::string_view name) const {
  const auto line = lines_.find(name);
  return line == lines_.end() ? 0 : line->second.until_ms;
}

bool Evictions::Covers(std::string_view text) const {
  bool has_line = false;
  for (const absl::string_view line : absl::StrSplit(std::string(text), '\n')) {
    const std::optional<Told> told = Parse(line);
    if (!told) continue;
    if (UntilMs(told->name) < told->until_ms) return false;
    has_line = true;
  }
  return has_line;
}

std::vector<std::string> Evictions::Names() const {
  std::vector<std::string> names;
  for (const auto& [name, line] : lines_) names.push_back(name);
  return names;
}

std::string Evictions::LineOf(std::string_view name) const {
  const auto line = lines_.find(name);
  if (line == lines_.end()) return {};
  return absl::StrCat(line->first, " ", line->second.until_ms, " ", line->second.signature, "\n");
}

std::string Evictions::Text() const {
  std::string text;
  for (const auto& [name, line] : lines_) text += LineOf(name);
  return text;
}

uint64_t Evictions::Digest() const {
  std::string text;
  for (const auto& [name, line] : lines_) absl::StrAppend(&text, name, " ", line.until_ms, "\n");
  return ShortDigest(text);
}

}  // namespace sotto
