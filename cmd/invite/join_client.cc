#include "cmd/invite/join_client.h"

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/steady_timer.hpp>
#include <utility>

#include "absl/strings/str_cat.h"
#include "cmd/invite/invite.pb.h"
#include "crypto/authority.h"
#include "crypto/certificate.h"
#include "crypto/certificate_request.h"
#include "crypto/guest_channel.h"
#include "crypto/validity.h"
#include "gossip/base/clock.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/endpoint_text.h"
#include "gossip/base/status_macros.h"
#include "gossip/network/udp_transport.h"
#include "store/file_rules.h"

namespace sotto {
namespace {

using boost::asio::ip::tcp;
using boost::system::error_code;

constexpr uint32_t kVersion = 1;
// As long as files of authorities and of revoked certificates may be.
constexpr size_t kAnswerBytesMax = size_t{4} << 20;

// A connected socket, by a deadline; -1 and the reason where there is none.
int Dial(const Endpoint& address, GuestChannel::Clock::time_point deadline, Endpoint* own,
         std::string* why) {
  boost::asio::io_context io;
  tcp::socket socket(io);
  boost::asio::steady_timer timer(io, deadline);
  error_code result = boost::asio::error::timed_out;
  timer.async_wait([&](const error_code& cancelled) {
    if (!cancelled) socket.close();
  });
  socket.async_connect(ToTcp(address), [&](const error_code& ec) {
    result = ec == boost::asio::error::operation_aborted ? boost::asio::error::timed_out : ec;
    timer.cancel();
  });
  io.run();
  if (result) {
    *why = result.message();
    return -1;
  }
  *own = FromAsio(socket.local_endpoint(result).address(), 0);
  return socket.release(result);
}

absl::StatusOr<invite::JoinAnswer> Ask(int fd, const InviteToken& token, const std::string& name,
                                       const std::string& key_pem, const JoinOptions& options,
                                       GuestChannel::Clock::time_point deadline) {
  SOTTO_ASSIGN_OR_RETURN(const std::unique_ptr<GuestChannel> channel,
                         GuestChannel::Connect(fd, token.host_key, deadline));
  invite::JoinRequest request;
  request.set_version(kVersion);
  request.set_secret(std::string(token.secret.begin(), token.secret.end()));
  request.set_name(name);
  request.set_unix_s(UnixSeconds());
  SOTTO_ASSIGN_OR_RETURN(*request.mutable_certificate_request(),
                         CreateCertificateRequest(key_pem, channel->session()));
  request.set_check_only(options.check_only);
  if (!options.previous_key_pem.empty()) {
    // A damaged key proves nothing, and the host can still rejoin without the proof.
    request.set_previous_key_proof(
        CreateCertificateRequest(options.previous_key_pem, channel->session()).value_or(""));
  }
  SOTTO_RETURN_IF_ERROR(channel->Write(request.SerializeAsString()));
  SOTTO_ASSIGN_OR_RETURN(std::string bytes, channel->Read(kAnswerBytesMax));
  invite::JoinAnswer answer;
  const bool is_whole = answer.ParseFromString(bytes);
  WipeText(&bytes);
  if (!is_whole) {
    return CodedError(absl::StatusCode::kUnavailable, "GUEST_CUT", "the response is malformed");
  }
  if (answer.code().empty()) return answer;
  return CodedError(absl::StatusCode::kPermissionDenied, answer.code(), answer.message());
}

void Take(invite::JoinAnswer answer, Joined* joined) {
  joined->cluster = answer.cluster();
  joined->certificate_pem = answer.certificate();
  joined->contacts.assign(answer.contacts().begin(), answer.contacts().end());
  joined->contact_names.assign(answer.contact_names().begin(), answer.contact_names().end());
  joined->is_check = answer.is_check();
  joined->uses_kek = answer.uses_kek() || !answer.kek().empty();
  joined->knows_previous_key = answer.knows_previous_key();
  joined->authority_pem = std::move(*answer.mutable_authority());
  joined->revoked_pem = std::move(*answer.mutable_revoked());
  joined->evicted = std::move(*answer.mutable_evicted());
  joined->gift = {std::move(*answer.mutable_key()), std::move(*answer.mutable_kek()),
                  std::move(*answer.mutable_profile()), std::move(*answer.mutable_store_url())};
}

absl::Status CheckClock(const invite::JoinAnswer& answer) {
  const int64_t now = UnixSeconds();
  // A check has no certificate. A new certificate is valid for at least this period.
  int64_t begin = answer.unix_s() - kBackdateS, end = answer.unix_s() + kMemberValidS;
  if (!answer.is_check()) {
    SOTTO_ASSIGN_OR_RETURN(const CertificateRef certificate,
                           Certificate::FromPem(answer.certificate()));
    begin = certificate->not_before_unix_s();
    end = certificate->not_after_unix_s();
  }
  if (begin <= now && now < end) return absl::OkStatus();
  const int64_t off = now - answer.unix_s();
  return CodedError(absl::StatusCode::kFailedPrecondition, "CLOCK_WRONG",
                    absl::StrCat("this host's clock is ", std::abs(off) / 86'400, " days ",
                                 off > 0 ? "ahead of" : "behind", " the cluster's"));
}

}  // namespace

void WipeGift(Joined* joined) {
  WipeText(&joined->gift.key);
  WipeText(&joined->gift.kek);
}

absl::StatusOr<Joined> AskToJoin(const InviteToken& token, const std::string& name,
                                 const std::string& key_pem, std::chrono::milliseconds within,
                                 const JoinOptions& options) {
  const auto end = GuestChannel::Clock::now() + within;
  std::string tried;
  absl::Status wrong_host;
  for (size_t i = 0; i < token.addresses.size(); ++i) {
    const auto now = GuestChannel::Clock::now();
    // Each address its part of the time that is left.
    const auto deadline = now + (end - now) / static_cast<int>(token.addresses.size() - i);
    Joined joined;
    joined.found_at = token.addresses[i];
    std::string why;
    const int fd = Dial(joined.found_at, deadline, &joined.own, &why);
    if (fd >= 0) {
      absl::StatusOr<invite::JoinAnswer> answer = Ask(fd, token, name, key_pem, options, deadline);
      if (answer.ok()) {
        SOTTO_RETURN_IF_ERROR(CheckClock(*answer));
        Take(*std::move(answer), &joined);
        return joined;
      }
      // One address of several may lead elsewhere from here: private ones do.
      if (ErrorCode(answer.status()) == "GUEST_WRONG_HOST") {
        wrong_host = answer.status();
      } else if (answer.status().code() == absl::StatusCode::kPermissionDenied) {
        return answer.status();
      }
      why = std::string(answer.status().message());
    }
    absl::StrAppend(&tried, tried.empty() ? "" : "; ", ToString(joined.found_at), ": ", why);
  }
  if (!wrong_host.ok()) return wrong_host;
  return CodedError(absl::StatusCode::kUnavailable, "JOIN_UNREACHABLE",
                    absl::StrCat("cannot reach the inviting host at ", tried));
}

}  // namespace sotto
