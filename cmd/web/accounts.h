// Credentials for the web UI. Users have passwords, stored as bcrypt hashes. Programs have tokens,
// stored as SHA-256 hashes. A fast hash is safe for tokens because they are long and random.
// Threads: stateless. CheckPassword takes a few hundred milliseconds of CPU time.
#ifndef SOTTO_CMD_WEB_ACCOUNTS_H_
#define SOTTO_CMD_WEB_ACCOUNTS_H_

#include <cstddef>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace sotto {

// bcrypt ignores input beyond this length, and after a NUL.
inline constexpr size_t kPasswordBytesMax = 72;

// "$2b$12$…"; also "$2a$" and "$2y$", as other tools write them. The cost is 4 to 17, as in
// htpasswd: a higher one takes too long for a login.
bool IsPasswordHash(std::string_view text);
// "sha256:" followed by 64 hex digits.
bool IsTokenHash(std::string_view text);

// CRYPTO_FAILED in a build without libxcrypt. HashPassword then fails, and no password matches.
absl::Status CheckBcryptIsBuilt();

// PASSWORD_INVALID: empty, longer than kPasswordBytesMax, or with a NUL.
absl::StatusOr<std::string> HashPassword(const std::string& password);
// Like other bcrypt programs, ignores the bytes after kPasswordBytesMax.
bool CheckPassword(const std::string& password, const std::string& hash);

// The cost of a hash that IsPasswordHash accepts.
int BcryptCost(std::string_view hash);
// CheckPassword for a login; `hash` is empty for an unknown user. A failure always takes the time
// of one hash of `highest_cost`, so the time does not reveal which users exist.
bool CheckLogin(const std::string& password, const std::string& hash, int highest_cost);

std::string HashToken(std::string_view token);
bool CheckToken(std::string_view token, std::string_view hash);

// Generates a cryptographically random password of unambiguous letters and digits.
absl::StatusOr<std::string> DrawPassword(size_t length);

}  // namespace sotto

#endif  // SOTTO_CMD_WEB_ACCOUNTS_H_
