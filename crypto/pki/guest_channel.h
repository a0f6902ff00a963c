// TLS 1.3 over a connected socket, between a joining host (the guest) and its issuer (the host).
// They share no CA yet. The guest checks the host's key against the fingerprint in its token, and
// authenticates itself in its request.
//
// Each channel has its own TLS context, and shares no certificate, session or key with the streams
// between members. Threads: one at a time. Calls block until the deadline at most.
// The caller must block SIGPIPE, because the peer may disconnect at any time.
// Errors: GUEST_TIMEOUT, GUEST_CUT (the connection broke), GUEST_WRONG_HOST, JOIN_BUSY.
#ifndef SOTTO_CRYPTO_PKI_GUEST_CHANNEL_H_
#define SOTTO_CRYPTO_PKI_GUEST_CHANNEL_H_

#include <array>
#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "crypto/pki/authority.h"

namespace sotto {

class GuestChannel {
 public:
  using Clock = std::chrono::steady_clock;
  static constexpr size_t kMessageBytesMax = size_t{64} << 10;

  // The issuer's side. Call it after reading the preface. Takes ownership of `fd`.
  static absl::StatusOr<std::unique_ptr<GuestChannel>> Accept(int fd, const PemPair& host_key,
                                                              Clock::time_point deadline);
  // The guest's side. Sends the preface, but no message until the peer proves it has `host_key`.
  // `selector` follows the preface in clear text, and tells the host which key to present.
  static absl::StatusOr<std::unique_ptr<GuestChannel>> Connect(
      int fd, const std::array<uint8_t, 16>& host_key, Clock::time_point deadline,
      std::string_view selector = {});
  // Closes `fd` so that the guest's Connect fails with JOIN_BUSY. Never blocks.
  static void TurnAway(int fd);
  ~GuestChannel();
  GuestChannel(const GuestChannel&) = delete;
  GuestChannel& operator=(const GuestChannel&) = delete;

  absl::Status Write(std::string_view message);
  // Reads one message of up to `bytes_max` bytes.
  absl::StatusOr<std::string> Read(size_t bytes_max = kMessageBytesMax);
  // A hex value known only to the two peers. Signing it binds a request to this session.
  const std::string& session() const { return session_; }

 private:
  struct Tls;
  GuestChannel(std::unique_ptr<Tls> tls, Clock::time_point deadline);
  absl::Status Begin(bool is_host);
  // Runs an OpenSSL call until it is done.
  template <typename Call>
  absl::Status Drive(const Call& call);

  const std::unique_ptr<Tls> tls_;
  const Clock::time_point deadline_;
  std::string session_;
};

// Returns the key's fingerprint, as it appears in a join token.
absl::StatusOr<std::array<uint8_t, 16>> HostKeyOf(const PemPair& host_key);

}  // namespace sotto

#endif  // SOTTO_CRYPTO_PKI_GUEST_CHANNEL_H_
