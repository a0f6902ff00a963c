#include "crypto/kek/kek.h"

#include <algorithm>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "crypto/base64.h"
#include "crypto/hkdf.h"
#include "crypto/openssl_internal.h"
#include "gossip/base/bytes.h"
#include "gossip/base/check.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "sotto/keyring.h"

namespace sotto {
namespace {

using internal::BytesOf;

using absl::StatusCode;

constexpr std::string_view kKekIdLabel = "sotto/1 kek-id";

absl::Status BadText(std::string_view text) {
  std::string_view hint = "expected 32 random bytes as base64 on one line";
  const bool raw = std::any_of(text.begin(), text.end(), [](char c) {
    const auto byte = static_cast<uint8_t>(c);
    return byte >= 0x7f || (byte < 0x20 && c != '\r' && c != '\n');
  });
  if (text.ends_with('\r') || text.find("\r\n") != std::string_view::npos) {
    hint = "it has Windows (CR LF) line endings";
  } else if (raw) {
    hint = "it contains raw bytes; generate a key with: head -c32 /dev/urandom | base64 -w0";
  } else if (text.find_first_of("-_") != std::string_view::npos) {
    hint = "it uses URL-safe base64; replace - with + and _ with /";
  }
  return CodedError(
      StatusCode::kInvalidArgument, codes::kKekBadBase64,
      absl::StrCat("the key-encryption key (", text.size(), " characters) is not strict base64: ",
                   absl::string_view(hint.data(), hint.size())));
}

}  // namespace

std::string ToString(const KekId& id) {
  std::string text = EncodeBase64(id.bytes);
  text.resize(kKekIdChars);
  std::replace(text.begin(), text.end(), '+', '-');
  std::replace(text.begin(), text.end(), '/', '_');
  return text;
}

std::optional<KekId> ParseKekId(std::string_view text) {
  if (text.size() != kKekIdChars || text.find_first_of("+/=") != std::string_view::npos) {
    return std::nullopt;
  }
  std::string padded = absl::StrCat(absl::string_view(text.data(), text.size()), "=");
  std::replace(padded.begin(), padded.end(), '-', '+');
  std::replace(padded.begin(), padded.end(), '_', '/');
  const absl::StatusOr<SecretBytes> bytes = DecodeBase64(padded);
  KekId id;
  if (!bytes.ok() || bytes->size() != id.bytes.size()) return std::nullopt;
  std::copy_n(bytes->view().begin(), id.bytes.size(), id.bytes.begin());
  return id;
}

absl::StatusOr<KekRef> Kek::Create(SecretBytes key, bool allow_weak) {
  if (key.size() != kKeyBytes) {
    return CodedError(StatusCode::kInvalidArgument, codes::kKekBadLength,
                      absl::StrCat("the key-encryption key is ", key.size(),
                                   " bytes long; expected ", kKeyBytes));
  }
  if (!allow_weak && LooksWeak(key.view())) {
    return CodedError(
        StatusCode::kInvalidArgument, codes::kKekWeak,
        "the key-encryption key is not random: it is text, or has too few distinct bytes");
  }
  std::shared_ptr<Kek> made(new Kek());
  SOTTO_RETURN_IF_ERROR(HkdfSha256(key.view(), {}, BytesOf(kKekIdLabel), made->id_.bytes));
  made->key_ = std::move(key);
  return made;
}

absl::StatusOr<KekRef> ParseKekText(std::string_view text, bool allow_weak) {
  if (text.empty()) {
    return CodedError(StatusCode::kInvalidArgument, codes::kKekEmpty,
                      "the key-encryption key is empty");
  }
  absl::StatusOr<SecretBytes> bytes = DecodeBase64(text);
  if (!bytes.ok()) return BadText(text);
  absl::StatusOr<KekRef> kek = Kek::Create(*std::move(bytes), allow_weak);
  const bool hex = std::ranges::all_of(text, absl::ascii_isxdigit);
  if (ErrorCode(kek.status()) != codes::kKekBadLength || !hex) return kek;
  return CodedError(
      StatusCode::kInvalidArgument, codes::kKekBadLength,
      absl::StrCat(kek.status().message(), "; it looks like hex, but must be base64"));
}

absl::StatusOr<KekRingRef> KekRing::Create(KekRef active, std::vector<KekRef> others) {
  SOTTO_CHECK(active != nullptr);
  std::shared_ptr<KekRing> ring(new KekRing());
  ring->keks_.push_back(std::move(active));
  for (KekRef& kek : others) {
    SOTTO_CHECK(kek != nullptr);
    const Kek* const held = ring->Find(kek->id());
    if (held == nullptr) {
      ring->keks_.push_back(std::move(kek));
    } else if (!(held->secret() == kek->secret())) {
      return CodedError(StatusCode::kInvalidArgument, codes::kKekIdCollision,
                        absl::StrCat("two different key-encryption keys have the same fingerprint ",
                                     ToString(kek->id())));
    }
  }
  if (ring->keks_.size() > kKeksMax) {
    return CodedError(StatusCode::kResourceExhausted, codes::kKekTooMany,
                      absl::StrCat(ring->keks_.size(),
                                   " key-encryption keys are configured; the limit is ", kKeksMax));
  }
  return ring;
}

const Kek* KekRing::Find(const KekId& id) const {
  for (const KekRef& kek : keks_) {
    if (kek->id() == id) return kek.get();
  }
  return nullptr;
}

}  // namespace sotto
