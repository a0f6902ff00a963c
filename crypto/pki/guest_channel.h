// TLS 1.3 between a host that wants to join and the one that has invited it, over a connected
// socket. Neither has a certificate that the other could judge: the guest holds the host's key
// against its token, and proves itself by what it says.
//
// Each channel has a context of its own: no certificate, session or key of it means anything to the
// streams between members. Threads: one at a time; it blocks, up to the deadline at most. The
// caller has to block SIGPIPE: the other end may go at any time.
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

  // The inviting side, once the preface is read. `fd` is taken over.
  static absl::StatusOr<std::unique_ptr<GuestChannel>> Accept(int fd, const PemPair& host_key,
                                                              Clock::time_point deadline);
  // The guest's: sends the preface, and nothing more before the other end has shown `host_key`.
  // `selector` follows the preface in clear text, and tells the host which key to show.
  static absl::StatusOr<std::unique_ptr<GuestChannel>> Connect(
      int fd, const std::array<uint8_t, 16>& host_key, Clock::time_point deadline,
      std::string_view selector = {});
  // Closes `fd` so that the guest's Connect fails with JOIN_BUSY. Never blocks.
  static void TurnAway(int fd);
  ~GuestChannel();
  GuestChannel(const GuestChannel&) = delete;
  GuestChannel& operator=(const GuestChannel&) = delete;

  absl::Status Write(std::string_view message);
  // A message of up to `bytes_max`.
  absl::StatusOr<std::string> Read(size_t bytes_max = kMessageBytesMax);
  // Hex that only the two ends of this session know: what is signed with it is signed for it.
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

// As a token names it.
absl::StatusOr<std::array<uint8_t, 16>> HostKeyOf(const PemPair& host_key);

}  // namespace sotto

#endif  // SOTTO_CRYPTO_PKI_GUEST_CHANNEL_H_
