// Who may look: users by a password, of which bcrypt's hash is kept, and programs by a token, of
// which SHA-256 is. A token is 32 random bytes, so that a fast hash gives nothing away.
// Threads: no state; CheckPassword takes some hundred milliseconds of a processor.
#ifndef SOTTO_CMD_WEB_ACCOUNTS_H_
#define SOTTO_CMD_WEB_ACCOUNTS_H_

#include <cstddef>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace sotto {

// bcrypt looks at no more, and NUL ends what it looks at.
inline constexpr size_t kPasswordBytesMax = 72;

// "$2b$12$…"; also "$2a$" and "$2y$", as other tools write them. The cost is 4 to 17, as in
// htpasswd: a higher one takes too long for a login.
bool IsPasswordHash(std::string_view text);
// "sha256:" and 64 digits.
bool IsTokenHash(std::string_view text);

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

// Letters and digits that nobody mistakes for others, of the system's generator.
absl::StatusOr<std::string> DrawPassword(size_t length);

}  // namespace sotto

#endif  // SOTTO_CMD_WEB_ACCOUNTS_H_
