// Tests the channel between two peers that share only a fingerprint, including its failure cases.
#include "crypto/pki/guest_channel.h"

#include <gtest/gtest.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <csignal>
#include <future>
#include <memory>
#include <string>
#include <utility>

#include "crypto/pki/certificate_internal.h"
#include "gossip/base/guest.h"
#include "tests/crypto/free_guest.h"
#include "tests/support/status_matchers.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using Channel = absl::StatusOr<std::unique_ptr<GuestChannel>>;

GuestChannel::Clock::time_point In(milliseconds time) { return GuestChannel::Clock::now() + time; }

PemPair MakeHostKey() {
  auto pair = CreateAuthority("guests", SigningKeyKind::kP256, 1'800'000'000);
  EXPECT_TRUE(pair.ok());
  return *std::move(pair);
}

class GuestChannelTest : public ::testing::Test {
 protected:
  GuestChannelTest() {
    std::signal(SIGPIPE, SIG_IGN);
    EXPECT_EQ(socketpair(AF_UNIX, SOCK_STREAM, 0, ends_.data()), 0);
  }
  ~GuestChannelTest() override {
    for (const int end : ends_) {
      if (end >= 0) close(end);
    }
  }
  int Take(size_t end) { return std::exchange(ends_[end], -1); }

  // The host's end, past the preface.
  Channel Accept(const PemPair& key, milliseconds within = seconds(30)) {
    const int fd = Take(0);
    char first = 0;
    EXPECT_EQ(read(fd, &first, 1), 1);
    EXPECT_EQ(first, kGuestPreface);
    return GuestChannel::Accept(fd, key, In(within));
  }
  // Connects both ends, each on its own thread as in production.
  std::pair<Channel, Channel> Meet(const PemPair& shown, const PemPair& expected) {
    auto host = std::async(std::launch::async, [&] { return Accept(shown); });
    Channel guest = GuestChannel::Connect(Take(1), *HostKeyOf(expected), In(seconds(30)));
    return {host.get(), std::move(guest)};
  }

  const PemPair host_key_ = MakeHostKey();
  std::array<int, 2> ends_{-1, -1};  // the host's, the guest's
};

TEST_F(GuestChannelTest, MessagesPassBothWays) {
  auto ends = Meet(host_key_, host_key_);
  auto& host = ends.first;
  auto& guest = ends.second;
  SOTTO_ASSERT_OK(host);
  SOTTO_ASSERT_OK(guest);
  for (const std::string& message : {std::string("hello"), std::string(), std::string("a\0b", 3),
                                     std::string(GuestChannel::kMessageBytesMax, 'x')}) {
    auto written = std::async(std::launch::async, [&] { return (*guest)->Write(message); });
    EXPECT_THAT((*host)->Read(), IsOkAndHolds(message));
    SOTTO_EXPECT_OK(written.get());
    written = std::async(std::launch::async, [&] { return (*host)->Write(message); });
    EXPECT_THAT((*guest)->Read(), IsOkAndHolds(message));
    SOTTO_EXPECT_OK(written.get());
  }
  const std::string longest(size_t{3} << 20, 'y');
  auto written = std::async(std::launch::async, [&] { return (*host)->Write(longest); });
  EXPECT_THAT((*guest)->Read(longest.size()), IsOkAndHolds(longest));
  SOTTO_EXPECT_OK(written.get());
}

TEST_F(GuestChannelTest, EachSessionHasItsOwnSecret) {
  auto [host, guest] = Meet(host_key_, host_key_);
  SOTTO_ASSERT_OK(host);
  SOTTO_ASSERT_OK(guest);
  EXPECT_EQ((*host)->session(), (*guest)->session());
  EXPECT_EQ((*host)->session().size(), 64u);
  ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM, 0, ends_.data()), 0);
  auto [next_host, next_guest] = Meet(host_key_, host_key_);
  SOTTO_ASSERT_OK(next_guest);
  EXPECT_NE((*next_guest)->session(), (*guest)->session());
}

TEST_F(GuestChannelTest, AHostWithTheWrongKeyReceivesNoMessage) {
  const TestPki pki;
  const PemPair other = MakeHostKey();
  const PemPair member = pki.Issue("gw-1");
  for (const PemPair* shown : {&other, &member, &pki.authority()}) {
    if (ends_[0] < 0) {
      ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM, 0, ends_.data()), 0);
    }
    auto [host, guest] = Meet(*shown, host_key_);
    EXPECT_THAT(guest, HasCode("GUEST_WRONG_HOST"));
    EXPECT_THAT(guest, HasKind(absl::StatusCode::kPermissionDenied));
    const absl::Status heard = host.ok() ? (*host)->Read().status() : host.status();
    EXPECT_THAT(heard, HasCode("GUEST_CUT"));
  }
}

// MakeHostKey makes what 0.8.0 stored: a certificate that may only sign certificates.
TEST_F(GuestChannelTest, TheHostPresentsItsStoredKeyForSigning) {
  auto host = std::async(std::launch::async,
                         [&] { return GuestChannel::Accept(Take(0), host_key_, In(seconds(30))); });
  const FreeGuest guest(Take(1));
  const std::string der = guest.HostCertificate();
  SOTTO_ASSERT_OK(host.get());
  const auto shown =
      Certificate::FromDer({reinterpret_cast<const uint8_t*>(der.data()), der.size()});
  SOTTO_ASSERT_OK(shown);
  EXPECT_NE(X509_get_key_usage((*shown)->native().x509.get()) & KU_DIGITAL_SIGNATURE, 0u);
  EXPECT_EQ((*shown)->PublicKeyDer(),
            (*Certificate::FromPem(host_key_.certificate_pem))->PublicKeyDer());
}

TEST_F(GuestChannelTest, ASilentPeerTimesOut) {
  EXPECT_THAT(GuestChannel::Connect(Take(1), *HostKeyOf(host_key_), In(milliseconds(50))),
              HasCode("GUEST_TIMEOUT"));
  ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM, 0, ends_.data()), 0);
  EXPECT_THAT(GuestChannel::Accept(Take(0), host_key_, In(milliseconds(50))),
              HasCode("GUEST_TIMEOUT"));
  ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM, 0, ends_.data()), 0);
  EXPECT_THAT(GuestChannel::Accept(Take(0), host_key_, In(seconds(-1))), HasCode("GUEST_TIMEOUT"));
}

TEST_F(GuestChannelTest, AClosedConnectionIsDetected) {
  close(Take(0));
  EXPECT_THAT(GuestChannel::Connect(Take(1), *HostKeyOf(host_key_), In(seconds(30))),
              HasCode("GUEST_CUT"));
  ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM, 0, ends_.data()), 0);
  auto [host, guest] = Meet(host_key_, host_key_);
  SOTTO_ASSERT_OK(host);
  SOTTO_ASSERT_OK(guest);
  guest->reset();
  EXPECT_THAT((*host)->Read(), HasCode("GUEST_CUT"));
  EXPECT_THAT((*host)->Write("too late"), HasCode("GUEST_CUT"));
}

TEST_F(GuestChannelTest, GarbageFailsTheHandshake) {
  const std::string garbage(10'000, 'G');
  ASSERT_EQ(write(ends_[1], garbage.data(), garbage.size()), static_cast<ssize_t>(garbage.size()));
  EXPECT_THAT(GuestChannel::Accept(Take(0), host_key_, In(seconds(30))), HasCode("GUEST_CUT"));
  ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM, 0, ends_.data()), 0);
  ASSERT_EQ(write(ends_[0], garbage.data(), garbage.size()), static_cast<ssize_t>(garbage.size()));
  EXPECT_THAT(GuestChannel::Connect(Take(1), *HostKeyOf(host_key_), In(seconds(30))),
              HasCode("GUEST_CUT"));
}

TEST_F(GuestChannelTest, ReadsOnlyCompleteMessagesWithinTheSizeLimit) {
  const auto read = [&](std::string_view said, milliseconds within) {
    EXPECT_EQ(socketpair(AF_UNIX, SOCK_STREAM, 0, ends_.data()), 0);
    auto host = std::async(std::launch::async, [&]() -> absl::Status {
      const Channel channel = GuestChannel::Accept(Take(0), host_key_, In(within));
      return channel.ok() ? (*channel)->Read().status() : channel.status();
    });
    FreeGuest guest(Take(1));
    // On a busy machine the host may have timed out by now.
    EXPECT_TRUE(guest.Say(said) || within < seconds(30));
    return host.get();
  };
  for (const int end : {Take(0), Take(1)}) close(end);
  SOTTO_EXPECT_OK(read(std::string_view("\0\0\0\2hi", 6), seconds(30)));
  EXPECT_THAT(read(std::string_view("\0\0\0\3hi", 6), seconds(1)), HasCode("GUEST_TIMEOUT"));
  EXPECT_THAT(read(std::string_view("\0\0", 2), seconds(1)), HasCode("GUEST_TIMEOUT"));
  EXPECT_THAT(read(std::string_view("\0\1\0\1", 4), seconds(30)), HasCode("GUEST_CUT"));
  EXPECT_THAT(read(std::string_view("\xff\xff\xff\xff", 4), seconds(30)), HasCode("GUEST_CUT"));
}

TEST_F(GuestChannelTest, AHostNeedsAMatchingCertificateAndKey) {
  EXPECT_THAT(HostKeyOf({}), HasCode("CERT_UNREADABLE"));
  const PemPair mixed{host_key_.certificate_pem, MakeHostKey().key_pem};
  EXPECT_FALSE(GuestChannel::Accept(Take(0), mixed, In(seconds(30))).ok());
}

}  // namespace
}  // namespace sotto
