// The end of a health check's TLS session.
#include "gossip/server/services/check_tls.h"

#include <gtest/gtest.h>
#include <sys/socket.h>

#include <array>
#include <csignal>
#include <fstream>
#include <memory>
#include <string>

#include "crypto/openssl_internal.h"
#include "gossip/base/descriptor.h"
#include "tests/support/in_child.h"
#include "tests/support/temp_dir.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

class CheckTlsSession : public ::testing::Test {
 protected:
  void SetUp() override {
    std::array<int, 2> ends{};
    ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends.data()), 0);
    check_socket_ = Descriptor(ends[0]);
    service_socket_ = Descriptor(ends[1]);
    const TempDir dir;
    const std::string pem = dir.File("web.pem");
    const PemPair pair = TestPki().Issue("web");
    std::ofstream(pem) << pair.certificate_pem << pair.key_pem;
    SSL_use_certificate_file(service_.get(), pem.c_str(), SSL_FILETYPE_PEM);
    SSL_use_PrivateKey_file(service_.get(), pem.c_str(), SSL_FILETYPE_PEM);
    SSL_set_fd(service_.get(), ends[1]);
    ServiceCheck settings;
    settings.tls_skip_verify = true;
    settings.tls_server_name = "web";
    check_ = std::make_unique<CheckTls>(ends[0], settings, Endpoint());
    for (int flight = 0; flight < 3; ++flight) {
      ASSERT_EQ(check_->Handshake().error, "");
      SSL_accept(service_.get());
    }
    ASSERT_EQ(SSL_is_init_finished(service_.get()), 1);
  }

  Descriptor check_socket_, service_socket_;
  const internal::SslCtxPtr context_{SSL_CTX_new(TLS_server_method())};
  const internal::SslPtr service_{SSL_new(context_.get())};
  std::unique_ptr<CheckTls> check_;
};

TEST_F(CheckTlsSession, AHealthyServiceGetsTheClosingAlert) {
  check_.reset();
  char byte = 0;
  EXPECT_EQ(SSL_get_error(service_.get(), SSL_read(service_.get(), &byte, 1)),
            SSL_ERROR_ZERO_RETURN);
}

TEST_F(CheckTlsSession, ADeadServiceRaisesNoSigpipe) {
  service_socket_ = Descriptor();
  for (const bool sends_request : {false, true}) {
    EXPECT_TRUE(PassesInChild([&] {
      std::signal(SIGPIPE, SIG_DFL);
      EXPECT_TRUE(!sends_request || !check_->Write("GET /").error.empty());
      check_.reset();
    }));
  }
}

TEST(CheckTls, AFailureBeforeTheCertificateDoesNotBlameIt) {
  const TempDir dir;
  ServiceCheck settings;
  settings.tls_ca = dir.File("ca.pem");
  settings.tls_server_name = "web";
  std::ofstream(settings.tls_ca) << TestPki().Issue("web").certificate_pem;
  const auto error_after = [&settings](std::string_view answer) {
    std::array<int, 2> ends{};
    EXPECT_EQ(socketpair(AF_UNIX, SOCK_STREAM, 0, ends.data()), 0);
    const Descriptor own(ends[0]), service(ends[1]);
    EXPECT_EQ(send(service.get(), answer.data(), answer.size(), 0), std::ssize(answer));
    shutdown(service.get(), SHUT_WR);
    return CheckTls(own.get(), settings, Endpoint()).Handshake().error;
  };
  const std::string plain = error_after("HTTP/1.1 400 Bad Request\r\n\r\n");
  const std::string closed = error_after("");
  EXPECT_NE(plain, closed);
  EXPECT_EQ((plain + closed).find("certificate"), std::string::npos) << plain << "; " << closed;
}

}  // namespace
}  // namespace sotto
