// A running node never repeats a nonce: not across its streams, and not after it was cloned.
#include <gtest/gtest.h>
#include <openssl/ssl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <atomic>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <cstdint>
#include <ctime>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <utility>

#include "crypto/frame/frame_codec.h"
#include "crypto/frame/frame_header.h"
#include "crypto/pki/tls_context.h"
#include "gossip/wire/wire.h"
#include "tests/gossip/node_fixture.h"

namespace {

std::atomic<time_t> wall_clock_offset_s{0};

}  // namespace

// Replaces the C library's function in this test program.
// NOLINTNEXTLINE(readability-identifier-naming,readability-inconsistent-declaration-parameter-name)
extern "C" int clock_gettime(clockid_t clock, timespec* result) noexcept {
  if (syscall(SYS_clock_gettime, clock, result) != 0) return -1;
  if (clock == CLOCK_REALTIME) result->tv_sec += wall_clock_offset_s;
  return 0;
}

namespace sotto {
namespace {

std::span<const uint8_t> BytesOf(const std::string& text) {
  return {reinterpret_cast<const uint8_t*>(text.data()), text.size()};
}

// A blocking TLS client. Unlike StreamChannel, it returns the node's frames undecrypted.
class RawStream {
 public:
  RawStream(const NodeOptions& member, uint16_t port) {
    tls_ = TlsContext::Create(Credentials::FromPem(member.tls.cert_pem, member.tls.key_pem).value(),
                              TrustStore::Create(member.tls.ca_pem, "", member.cluster, 1).value(),
                              kAlpnSync, std::time(nullptr))
               .value();
    socket_.connect({boost::asio::ip::address_v4::loopback(), port});
    ssl_.reset(SSL_new(tls_->native()));
    tls_->Prepare(ssl_.get(), /*is_server=*/false, "", &peer_, [] { return std::time(nullptr); });
    SSL_set_fd(ssl_.get(), socket_.native_handle());
    EXPECT_EQ(SSL_do_handshake(ssl_.get()), 1);
  }

  static std::string WithLength(size_t length_bytes, const std::string& bytes) {
    std::string out;
    while (length_bytes-- > 0) out += static_cast<char>(bytes.size() >> (8 * length_bytes));
    return out + bytes;
  }

  void Write(size_t length_bytes, const std::string& bytes) {
    const std::string all = WithLength(length_bytes, bytes);
    EXPECT_EQ(SSL_write(ssl_.get(), all.data(), static_cast<int>(all.size())), std::ssize(all));
  }

  // Empty if the stream has ended.
  std::string Read(size_t length_bytes) {
    size_t size = 0;
    for (const char byte : ReadExactly(length_bytes)) size = size << 8 | static_cast<uint8_t>(byte);
    return ReadExactly(size);
  }

 private:
  std::string ReadExactly(size_t size) {
    std::string out(size, '\0');
    for (size_t have = 0, got = 0; have < size; have += got) {
      if (SSL_read_ex(ssl_.get(), out.data() + have, size - have, &got) != 1) return "";
    }
    return out;
  }

  boost::asio::io_context io_;
  boost::asio::ip::tcp::socket socket_{io_};
  TlsContextRef tls_;
  TlsPeer peer_;
  std::unique_ptr<SSL, decltype(&SSL_free)> ssl_{nullptr, SSL_free};
};

class NodeNonces : public NodeTest {
 protected:
  void TearDown() override { wall_clock_offset_s = 0; }

  // Pings `node` over a new stream, and returns the header of the reply.
  static FrameHeader PingOverStream(const Node& node, const NodeOptions& member,
                                    const ProcessIdentity& identity, uint32_t sequence) {
    RawStream stream(member, node.View()->bound.front().port);
    const Preamble theirs = DecodePreamble(stream.Read(4)).value();
    Preamble ours;
    ours.cluster = member.cluster;
    ours.name = member.name;
    ours.boot_nonce = identity.nonce();
    ours.keys = {member.keys.front()->id()};
    ours.sealing_key = ours.keys.front();
    stream.Write(4, EncodePreamble(ours));
    const BootId server = MakeBootId(theirs.cluster, theirs.name, theirs.boot_nonce);
    const auto sealer =
        StreamSealer::Create(member.keys.front(), identity.boot_id(), server, sequence).value();
    const std::string ping = RawStream::WithLength(4, EncodeStreamMessage(StreamPing{1}).value());
    std::string frame;
    EXPECT_TRUE(sealer->Seal(BytesOf(ping), frame).ok());
    stream.Write(2, frame);
    FrameHeader header;
    EXPECT_EQ(ReadFrameHeader(BytesOf(stream.Read(2)), header), DropReason::kNone);
    return header;
  }

  static AliveClaims ClaimsOf(const Node& observer, const std::string& name) {
    const auto view = observer.View();
    for (const MemberInfo& member : view->members) {
      if (member.name == name) return *member.claims;
    }
    return {};
  }
};

// Between two processes, only the sequence makes the subkeys of two streams differ.
TEST_F(NodeNonces, EachStreamHasItsOwnSequence) {
  const auto node = Start(Options("a"));
  ASSERT_TRUE(Eventually([&] { return Alive(*node) == 1; }));
  const NodeOptions member = Options("b");
  const ProcessIdentityRef identity = ProcessIdentity::Create(kCluster, "b").value();
  StreamSequences own;
  std::set<uint32_t> seen;
  for (int i = 0; i < 3; ++i) {
    const FrameHeader reply = PingOverStream(*node, member, *identity, own.Next());
    EXPECT_EQ(reply.counter, 1u);
    EXPECT_TRUE(seen.insert(reply.sequence).second) << "repeated sequence " << reply.sequence;
  }
}

// A jump of the wall clock is the only sign that a machine was restored from a memory snapshot.
TEST_F(NodeNonces, AClockJumpInEitherDirectionGivesANewBootIdAndKeyPair) {
  const auto a = Start(Options("a"));
  NodeOptions options = Options("b");
  options.join = {Address(*a)};
  const auto b = Start(std::move(options));
  ASSERT_TRUE(Eventually([&] { return Alive(*a) == 2 && Alive(*b) == 2; }));
  for (const time_t offset_s : {3, 0}) {
    const AliveClaims before = ClaimsOf(*a, "a");
    wall_clock_offset_s = offset_s;
    ASSERT_TRUE(Eventually([&] { return ClaimsOf(*a, "a").boot_id != before.boot_id; }))
        << "offset " << offset_s;
    EXPECT_NE(ClaimsOf(*a, "a").x25519_public, before.x25519_public);
    ASSERT_TRUE(Eventually(
        [&] { return ClaimsOf(*b, "a").boot_id == ClaimsOf(*a, "a").boot_id && Alive(*b) == 2; }));
  }
}

}  // namespace
}  // namespace sotto
