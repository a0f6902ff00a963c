#include "cmd/web/accounts.h"

#include <array>
#include <cstdint>
#include <memory>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "crypto/secure_random.h"
#include "crypto/sha256.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/text.h"
#include "sotto/coded_error.h"

#ifndef SOTTO_NO_CRYPT
#include "crypt.h"  // libxcrypt's Bazel module serves only the quoted form
#endif

namespace sotto {
namespace {

constexpr int kBcryptCostMin = 4;
constexpr int kBcryptCostMax = 17;
constexpr size_t kSaltOffset = 7;  // after "$2b$12$"
constexpr size_t kPasswordHashBytes = 60;
constexpr std::string_view kTokenPrefix = "sha256:";
constexpr size_t kTokenHashDigits = 64;

using Salt = std::array<uint8_t, 16>;

// Compares hashes, so that the timing reveals nothing about either string.
bool IsSame(std::string_view a, std::string_view b) { return Sha256(a) == Sha256(b); }

// NewBcryptSetting returns the algorithm, the cost and the salt, which start a hash. Bcrypt takes
// such a setting or a whole hash. Both return an empty string if they fail.
#ifdef SOTTO_NO_CRYPT
constexpr bool kHasBcrypt = false;

std::string NewBcryptSetting(const Salt& /*salt*/) { return ""; }

std::string Bcrypt(const std::string& /*password*/, const std::string& /*setting*/) { return ""; }
#else
constexpr bool kHasBcrypt = true;

std::string NewBcryptSetting(const Salt& salt) {
  constexpr unsigned long kBcryptCost = 12;
  char setting[CRYPT_GENSALT_OUTPUT_SIZE];
  const char* const made =
      crypt_gensalt_rn("$2b$", kBcryptCost, reinterpret_cast<const char*>(salt.data()),
                       static_cast<int>(salt.size()), setting, sizeof setting);
  return made == nullptr ? "" : made;
}

std::string Bcrypt(const std::string& password, const std::string& setting) {
  const auto data = std::make_unique<crypt_data>();
  const char* const hash = crypt_r(password.c_str(), setting.c_str(), data.get());
  return hash == nullptr ? "" : hash;
}
#endif

}  // namespace

bool IsPasswordHash(std::string_view text) {
  if (text.size() != kPasswordHashBytes || !text.starts_with("$2") || text[3] != '$') return false;
  if (text[2] != 'a' && text[2] != 'b' && text[2] != 'y') return false;
  if (!absl::ascii_isdigit(static_cast<unsigned char>(text[4])) ||
      !absl::ascii_isdigit(static_cast<unsigned char>(text[5])) || text[6] != '$')
    return false;
  return BcryptCost(text) >= kBcryptCostMin && BcryptCost(text) <= kBcryptCostMax &&
         IsAlphanumericOr(text.substr(kSaltOffset), "./");
}

int BcryptCost(std::string_view hash) { return (hash[4] - '0') * 10 + (hash[5] - '0'); }

bool IsTokenHash(std::string_view text) {
  return text.starts_with(kTokenPrefix) && text.size() == kTokenPrefix.size() + kTokenHashDigits &&
         text.find_first_not_of("0123456789abcdef", kTokenPrefix.size()) == std::string_view::npos;
}

absl::Status CheckBcryptIsBuilt() {
  if (kHasBcrypt) return absl::OkStatus();
  return AdvisedError(absl::StatusCode::kFailedPrecondition, codes::kCryptoFailed,
                      "passwords need libxcrypt, and this program was built without it. Build it "
                      "with --@sotto//tools/deps:crypt=LABEL, where LABEL is libxcrypt, or install "
                      "a release");
}

absl::StatusOr<std::string> HashPassword(const std::string& password) {
  SOTTO_RETURN_IF_ERROR(CheckBcryptIsBuilt());
  if (password.empty() || password.size() > kPasswordBytesMax ||
      password.find('\0') != std::string::npos) {
    return CodedError(absl::StatusCode::kInvalidArgument, codes::kPasswordInvalid,
                      absl::StrCat("the password must have 1 to ", kPasswordBytesMax, " bytes"));
  }
  Salt salt;
  SOTTO_RETURN_IF_ERROR(FillRandom(salt));
  const std::string setting = NewBcryptSetting(salt);
  std::string hash = setting.empty() ? "" : Bcrypt(password, setting);
  if (!IsPasswordHash(hash)) {
    return CodedError(absl::StatusCode::kInternal, codes::kCryptoFailed,
                      "this system's libcrypt does not support bcrypt");
  }
  return hash;
}

bool CheckPassword(const std::string& password, const std::string& hash) {
  const std::string found = Bcrypt(password.substr(0, kPasswordBytesMax), hash);
  return !found.empty() && IsSame(found, hash) && password.find('\0') == std::string::npos;
}

bool CheckLogin(const std::string& password, const std::string& hash, int highest_cost) {
  const auto spend = [&password](int cost) {
    CheckPassword(password, absl::StrCat("$2b$", absl::Dec(cost, absl::kZeroPad2), "$",
                                         std::string(kPasswordHashBytes - kSaltOffset, '.')));
  };
  if (hash.empty()) {
    spend(highest_cost);
    return false;
  }
  if (CheckPassword(password, hash)) return true;
  // Each step of the cost doubles the time, so these add up to the missing time.
  for (int cost = BcryptCost(hash); cost < highest_cost; ++cost) spend(cost);
  return false;
}

std::string HashToken(std::string_view token) {
  const Hash256 hash = Sha256(token);
  return absl::StrCat(std::string(kTokenPrefix), Hex(hash.bytes));
}

bool CheckToken(std::string_view token, std::string_view hash) {
  return IsSame(HashToken(token), hash);
}

absl::StatusOr<std::string> DrawPassword(size_t length) {
  constexpr std::string_view kLetters = "abcdefghijkmnpqrstuvwxyzABCDEFGHJKLMNPQRSTUVWXYZ23456789";
  // Bytes of kFair and above are rejected to avoid modulo bias.
  constexpr size_t kFair = 256 / kLetters.size() * kLetters.size();
  std::string password;
  while (password.size() < length) {
    std::array<uint8_t, 32> bytes;
    SOTTO_RETURN_IF_ERROR(FillRandom(bytes));
    for (const uint8_t byte : bytes) {
      if (byte < kFair && password.size() < length) password += kLetters[byte % kLetters.size()];
    }
  }
  return password;
}

}  // namespace sotto
