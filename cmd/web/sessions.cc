#include "cmd/web/sessions.h"

#include <array>
#include <boost/algorithm/hex.hpp>
#include <charconv>
#include <span>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "crypto/base64.h"
#include "crypto/hkdf.h"
#include "crypto/secure_random.h"
#include "crypto/sha256.h"
#include "gossip/base/bytes.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/text.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/files/secret_source.h"
#include "store/files/secret_text.h"

namespace sotto {
namespace {

constexpr size_t kSecretBytes = 32;

}  // namespace

// Cookie format: user in hex "." expiry "." random number "." MAC
absl::StatusOr<std::string> Sessions::Begin(std::string_view user, std::string_view proof,
                                            int64_t now_unix_s) {
  std::array<uint8_t, 16> number;
  SOTTO_RETURN_IF_ERROR(FillRandom(number));
  const std::string claim = absl::StrCat(Hex(internal::BytesOf(user)), ".",
                                         now_unix_s + lifetime_.count(), ".", Hex(number));
  return absl::StrCat(claim, ".", SealOf(claim, proof));
}

std::string Sessions::SealOf(std::string_view claim, std::string_view proof) const {
  std::array<uint8_t, 32> seal;
  const std::string salt = absl::StrCat(std::string(claim), "\n", std::string(proof));
  const absl::Status made = HkdfSha256(secret_.view(), internal::BytesOf(salt),
                                       internal::BytesOf("sotto-web session"), seal);
  return made.ok() ? Hex(seal) : std::string();
}

std::optional<Sessions::Session> Sessions::Read(std::string_view cookie) {
  const std::vector<std::string> parts =
      absl::StrSplit(absl::string_view(cookie.data(), cookie.size()), '.');
  if (parts.size() != 4 || cookie.size() > 1'024) return std::nullopt;
  Session session;
  const std::string& end = parts[1];
  const auto [last, error] =
      std::from_chars(end.data(), end.data() + end.size(), session.ends_unix_s);
  if (error != std::errc() || last != end.data() + end.size()) return std::nullopt;
  if (parts[0].find_first_not_of("0123456789abcdef") != std::string::npos ||
      parts[0].size() % 2 != 0) {
    return std::nullopt;
  }
  session.user = boost::algorithm::unhex(parts[0]);  // checked above, so it does not throw
  return session;
}

bool Sessions::Check(std::string_view cookie, std::string_view proof, int64_t now_unix_s) const {
  const std::optional<Session> session = Read(cookie);
  if (!session || session->ends_unix_s <= now_unix_s || ended_.Contains(ClaimOf(cookie)))
    return false;
  const size_t dot = cookie.rfind('.');
  const std::string seal = SealOf(cookie.substr(0, dot), proof);
  // Compare hashes, so that the timing reveals nothing about the MAC.
  return !seal.empty() && Sha256(seal) == Sha256(cookie.substr(dot + 1));
}

void Sessions::End(std::string_view cookie, int64_t now_unix_s) {
  ended_.Add(ClaimOf(cookie), now_unix_s);
}

absl::StatusOr<SecretBytes> LoadCookieSecret(const std::string& source) {
  const bool is_path = source.starts_with('/');
  const std::string from = is_path ? "file:" + source : source;
  absl::StatusOr<SecretBytes> text = ReadSecretSource(from, 256);
  if (is_path && ErrorCode(text.status()) == codes::kFileMissing) {
    SecretBytes bytes(kSecretBytes);
    SOTTO_RETURN_IF_ERROR(FillRandom(bytes.mutable_view()));
    std::string encoded = EncodeBase64(bytes.view());
    const absl::Status written = AtomicCreate(source, encoded + "\n", 0600);
    WipeText(&encoded);
    if (!written.ok()) return written;
    return bytes;
  }
  if (!text.ok()) return text.status();
  SOTTO_ASSIGN_OR_RETURN(const SecretBytes meant, MeantSecret(text->view(), SecretForm::kBase64));
  const std::span<const uint8_t> view = meant.view();
  absl::StatusOr<SecretBytes> secret =
      DecodeBase64({reinterpret_cast<const char*>(view.data()), view.size()});
  if (secret.ok() && secret->view().size() == kSecretBytes) return secret;
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kWebSecretInvalid,
                    "cookie_secret: " + source + " must contain 32 bytes in base64");
}

}  // namespace sotto
