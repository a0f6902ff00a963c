// Login sessions. Each is a cookie signed with the cookie secret, so it survives a restart. It
// becomes invalid when it expires, the user logs out or the password changes.
// Threads: only the server's thread.
#ifndef SOTTO_CMD_WEB_SESSIONS_H_
#define SOTTO_CMD_WEB_SESSIONS_H_

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "cmd/web/logouts.h"
#include "sotto/secret_bytes.h"

namespace sotto {

class Sessions {
 public:
  // `secret`: 32 bytes.
  Sessions(SecretBytes secret, std::chrono::seconds lifetime, Logouts ended = {})
      : secret_(std::move(secret)), lifetime_(lifetime), ended_(std::move(ended)) {}

  // Returns a cookie. A change of `proof`, such as the user's password hash, invalidates it.
  absl::StatusOr<std::string> Begin(std::string_view user, std::string_view proof,
                                    int64_t now_unix_s);
  struct Session {
    std::string user;
    int64_t ends_unix_s = 0;
  };
  // Parses a cookie without verifying it. Call Check() before trusting the result.
  static std::optional<Session> Read(std::string_view cookie);
  bool Check(std::string_view cookie, std::string_view proof, int64_t now_unix_s) const;
  void End(std::string_view cookie, int64_t now_unix_s);
  // The cookie without its signature, as Logouts stores it.
  static std::string_view ClaimOf(std::string_view cookie) {
    return cookie.substr(0, cookie.rfind('.'));
  }

  // For a reload. Another secret invalidates all sessions.
  void Configure(SecretBytes secret, std::chrono::seconds lifetime) {
    secret_ = std::move(secret);
    lifetime_ = lifetime;
  }

  std::chrono::seconds lifetime() const { return lifetime_; }

 private:
  std::string SealOf(std::string_view claim, std::string_view proof) const;

  SecretBytes secret_;
  std::chrono::seconds lifetime_;
  Logouts ended_;
};

// Reads the cookie secret from `source`. For a plain path, a missing file is created with mode
// 0600. Errors: WEB_SECRET_INVALID, and those of ReadSecretSource and AtomicCreate.
absl::StatusOr<SecretBytes> LoadCookieSecret(const std::string& source);

}  // namespace sotto

#endif  // SOTTO_CMD_WEB_SESSIONS_H_
