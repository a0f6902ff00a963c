#include "gossip/agent/enroll/join_exchange_internal.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/steady_timer.hpp>
#include <chrono>
#include <memory>
#include <optional>
#include <thread>

#include "absl/strings/str_cat.h"
#include "crypto/pki/certificate_request.h"
#include "crypto/wiped_text.h"
#include "gossip/base/clock.h"
#include "gossip/base/host_lookup.h"
#include "gossip/base/start_thread.h"
#include "gossip/base/status_macros.h"
#include "gossip/network/segment_watch.h"
#include "gossip/network/system_limits.h"
#include "gossip/network/udp_transport.h"
#include "gossip/network/uninherited.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"

namespace sotto::internal {
namespace {

using boost::asio::ip::tcp;
using boost::system::error_code;

// Large enough for the CA file and the revocation list at their size limits.
constexpr size_t kAnswerBytesMax = size_t{20} << 20;
constexpr size_t kAddressesPerNameMax = 16;
constexpr int kFirstByteWithinMs = 1'000;
// An issuer can be silent for this long while it asks the other issuers.
constexpr Duration kIssuerPatience = Duration::Seconds(3);

// Runs a SegmentWatch beside the blocking exchange.
class ExchangeWatch {
 public:
  ExchangeWatch(int fd, Duration patience) {
    auto size = static_cast<socklen_t>(peer_.capacity());
    if (getpeername(fd, peer_.data(), &size) != 0) return;
    error_code error;
    TakeDescriptor(socket_, peer_.protocol(), fcntl(fd, F_DUPFD_CLOEXEC, 0), error);
    if (error) return;
    const SegmentWatch::Handlers handlers{[this] { has_stalled_ = true; }};
    std::make_shared<SegmentWatch>(socket_, handlers)->ExpectInput(patience);
    StartThread(&thread_, [this] { io_.run(); }).IgnoreError();  // an ordinary path needs no watch
  }
  ~ExchangeWatch() { Stop(); }

  // Ends the watch. An issuer may hang up first, if a large TLS hello does not reach it.
  bool HasStalled() {
    Stop();
    return has_stalled_ || HasLargeOutput(socket_.native_handle());
  }
  const tcp::endpoint& peer() const { return peer_; }

 private:
  void Stop() {
    io_.stop();
    if (thread_.joinable()) thread_.join();
  }

  boost::asio::io_context io_;
  tcp::socket socket_{io_};
  tcp::endpoint peer_;
  bool has_stalled_ = false;
  std::thread thread_;
};

}  // namespace

std::vector<Endpoint> AddressesOf(const InviteToken& token, std::mt19937& random,
                                  std::string* failures) {
  std::vector<Endpoint> all = token.addresses;
  for (const std::string& name : token.dns_names) {
    const HostPort parts = SplitHostPort(name).value_or(HostPort());
    const HostAddresses resolved = ResolveHost(parts.host);
    if (!resolved.ok()) {
      absl::StrAppend(failures, failures->empty() ? "" : "; ", name, ": ",
                      resolved.status().message());
    }
    std::vector<Endpoint> found = EndpointsOf(resolved, parts.port);
    std::ranges::shuffle(found, random);
    found.resize(std::min(found.size(), kAddressesPerNameMax));
    all.insert(all.end(), found.begin(), found.end());
  }
  return all;
}

namespace {

absl::StatusOr<int> ConnectToIssuer(const tcp::endpoint& address, bool has_small_segments,
                                    GuestChannel::Clock::time_point deadline, Endpoint* own) {
  boost::asio::io_context io;
  tcp::socket socket(io);
  boost::asio::steady_timer timer(io, deadline);
  error_code result = boost::asio::error::timed_out;
  timer.async_wait([&](const error_code& cancelled) {
    if (!cancelled) socket.close();
  });
  if (has_small_segments) {
    socket.open(address.protocol(), result);
    UseSmallSegments(socket.native_handle());
  }
  socket.async_connect(address, [&](const error_code& ec) {
    result = ec == boost::asio::error::operation_aborted ? boost::asio::error::timed_out : ec;
    timer.cancel();
  });
  io.run();
  if (result) return absl::UnavailableError(result.message());
  *own = FromAsio(socket.local_endpoint(result).address(), 0);
  return socket.release(result);
}

int DialIssuer(const tcp::endpoint& address, bool has_small_segments,
               GuestChannel::Clock::time_point deadline, Endpoint* own, std::string* why) {
  const absl::StatusOr<int> fd = CatchSystemLimits(
      [&] { return ConnectToIssuer(address, has_small_segments, deadline, own); });
  if (!fd.ok()) *why = std::string(fd.status().message());
  return fd.value_or(-1);
}

absl::StatusOr<invite::JoinAnswer> ExchangeOnce(int fd, const InviteToken& token,
                                                invite::JoinRequest request,
                                                const std::string& key_pem,
                                                const JoinOptions& options,
                                                GuestChannel::Clock::time_point deadline) {
  const std::string selector = token.is_for_group ? kGroupSelector + TokenIdOf(token) : "";
  SOTTO_ASSIGN_OR_RETURN(const std::unique_ptr<GuestChannel> channel,
                         GuestChannel::Connect(fd, token.host_key, deadline, selector));
  request.set_version(kEnrollVersion);
  request.set_secret(std::string(token.secret.begin(), token.secret.end()));
  request.set_unix_s(UnixSeconds());
  SOTTO_ASSIGN_OR_RETURN(*request.mutable_certificate_request(),
                         CreateCertificateRequest(key_pem, channel->session()));
  request.set_check_only(options.check_only);
  request.set_limited_group(options.limited_group.value_or(""));
  request.set_lacks_certificate(!options.limited_group);
  request.set_takes_withheld_key(true);
  if (!options.previous_key_pem.empty()) {
    // A damaged key proves nothing, and the host can still rejoin without the proof.
    request.set_previous_key_proof(
        CreateCertificateRequest(options.previous_key_pem, channel->session()).value_or(""));
  }
  SOTTO_RETURN_IF_ERROR(channel->Write(request.SerializeAsString()));
  SOTTO_ASSIGN_OR_RETURN(const WipedText bytes, channel->Read(kAnswerBytesMax));
  invite::JoinAnswer answer;
  if (!answer.ParseFromString(bytes)) {
    return CodedError(absl::StatusCode::kUnavailable, codes::kGuestCut,
                      "the response is malformed");
  }
  return answer;
}

}  // namespace

int Dial(const Endpoint& address, GuestChannel::Clock::time_point deadline, Endpoint* own,
         std::string* why) {
  return DialIssuer(ToTcp(address), /*has_small_segments=*/false, deadline, own, why);
}

absl::StatusOr<invite::JoinAnswer> Exchange(int fd, const InviteToken& token,
                                            invite::JoinRequest request, const std::string& key_pem,
                                            const JoinOptions& options,
                                            GuestChannel::Clock::time_point deadline) {
  const std::chrono::nanoseconds within = deadline - GuestChannel::Clock::now();
  std::optional<ExchangeWatch> watch;
  CatchSystemLimits([&] {
    watch.emplace(fd, std::min(kIssuerPatience, Duration::Nanos(within.count() / 3)));
    return absl::OkStatus();
  }).IgnoreError();  // an ordinary path needs no watch
  auto answer = ExchangeOnce(fd, token, request, key_pem, options, deadline);
  if (answer.ok() || ErrorCode(answer.status()) == codes::kJoinBusy || !watch ||
      !watch->HasStalled()) {
    return answer;
  }
  deadline = GuestChannel::Clock::now() + within;
  Endpoint own;
  std::string why;
  fd = DialIssuer(watch->peer(), /*has_small_segments=*/true, deadline, &own, &why);
  if (fd < 0) return answer;
  return ExchangeOnce(fd, token, std::move(request), key_pem, options, deadline);
}

absl::StatusOr<std::string> ReadSelector(int fd) {
  pollfd ready{fd, POLLIN, 0};
  std::string first(1 + kTokenIdDigits, '\0');
  // The guest sends the selector in one write.
  const ssize_t size = poll(&ready, 1, kFirstByteWithinMs) <= 0
                           ? 0
                           : recv(fd, first.data(), first.size(), MSG_PEEK | MSG_DONTWAIT);
  if (size > 0 && first.front() != kGroupSelector) return "";
  if (size == std::ssize(first) && recv(fd, first.data(), first.size(), MSG_DONTWAIT) == size) {
    return first.substr(1);
  }
  return CodedError(absl::StatusCode::kDeadlineExceeded, codes::kGuestTimeout,
                    "the joining host sent nothing");
}

}  // namespace sotto::internal
