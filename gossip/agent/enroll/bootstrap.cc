#include "gossip/agent/enroll/bootstrap.h"

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <condition_variable>
#include <map>
#include <random>
#include <set>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "crypto/pki/certificate_request.h"
#include "crypto/pki/guest_channel.h"
#include "crypto/secure_random.h"
#include "crypto/sha256.h"
#include "gossip/agent/enroll/invite.pb.h"
#include "gossip/agent/enroll/join_exchange_internal.h"
#include "gossip/base/descriptor.h"
#include "gossip/base/guest.h"
#include "gossip/base/mutex.h"
#include "gossip/base/no_sigpipe.h"
#include "gossip/base/start_thread.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/worker_pool.h"
#include "gossip/network/system_limits.h"
#include "gossip/network/udp_transport.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"

namespace sotto {
namespace {

constexpr std::chrono::seconds kProbeWithin{3};
constexpr int kPrefaceWithinMs = 1'000;
// Each connection has its own thread, so that an idle one delays no other.
constexpr size_t kWaitingConnectionsMax = 64;

// A `waiting_id` is this digest followed by random bytes. The order of the list does not matter.
std::string IssuerListDigest(const std::vector<std::string>& issuers) {
  const std::set<std::string> sorted(issuers.begin(), issuers.end());
  return Sha256Bytes(absl::StrJoin(sorted, ","));
}

absl::StatusOr<Descriptor> ListenAt(const Endpoint& address) {
  boost::asio::io_context io;
  boost::asio::ip::tcp::acceptor acceptor(io);
  SOTTO_RETURN_IF_ERROR(BindTcp(acceptor, address));
  boost::system::error_code ignored;
  acceptor.native_non_blocking(true, ignored);
  return Descriptor(acceptor.release(ignored));
}

class WaitingListener final : public WaitingIssuer {
 public:
  explicit WaitingListener(Options options) : options_(std::move(options)) {}
  ~WaitingListener() override {
    stop_.write.Reset();
    if (thread_.joinable()) thread_.join();
    workers_.Join();
  }

  absl::Status Begin() {
    std::array<uint8_t, 16> id{};
    SOTTO_RETURN_IF_ERROR(FillRandom(id));
    id_ = IssuerListDigest(options_.issuers) + std::string(id.begin(), id.end());
    for (const Endpoint& address : options_.addresses) {
      SOTTO_ASSIGN_OR_RETURN(sockets_.emplace_back(),
                             CatchSystemLimits([&] { return ListenAt(address); }));
    }
    if (!stop_.Open()) return FileLimitError();
    return StartThread(&thread_, [this] { AcceptUntilStopped(); });
  }

  bool AwaitRequest(std::chrono::milliseconds timeout) override {
    const MutexLock lock(mutex_);
    return requested_.wait_for(
        mutex_, timeout, [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) { return is_requested_; });
  }

 private:
  void AcceptUntilStopped() {
    std::vector<pollfd> ready{{stop_.read.get(), POLLIN, 0}};
    for (const Descriptor& listener : sockets_) ready.push_back({listener.get(), POLLIN, 0});
    while (poll(ready.data(), ready.size(), -1) < 0 || ready.front().revents == 0) {
      for (const Descriptor& listener : sockets_) {
        const int fd = accept4(listener.get(), nullptr, nullptr, SOCK_CLOEXEC);
        if (fd >= 0) StartServing(fd);
      }
    }
  }

  // Takes over `fd`.
  void StartServing(int fd) {
    const auto serve = [this, fd] {
      const NoSigpipe no_sigpipe;
      // A peer without a secret gets no answer, so there is nothing to report.
      Serve(fd).IgnoreError();
      close(fd);
      --connections_;
    };
    if (++connections_ <= kWaitingConnectionsMax && workers_.Post(serve)) return;
    close(fd);
    --connections_;
  }

  absl::Status Serve(int fd) {
    pollfd ready{fd, POLLIN, 0};
    char preface = 0;
    if (poll(&ready, 1, kPrefaceWithinMs) <= 0 || recv(fd, &preface, 1, MSG_DONTWAIT) != 1 ||
        preface != kGuestPreface) {
      return absl::OkStatus();
    }
    SOTTO_ASSIGN_OR_RETURN(const std::string id, internal::ReadSelector(fd));
    const auto token = std::ranges::find_if(
        options_.tokens, [&](const PresharedToken& one) { return one.mark().token == id; });
    if (token == options_.tokens.end()) return absl::OkStatus();
    SOTTO_ASSIGN_OR_RETURN(const std::unique_ptr<GuestChannel> channel,
                           GuestChannel::Accept(dup(fd), token->host_key(),
                                                GuestChannel::Clock::now() + kProbeWithin));
    SOTTO_ASSIGN_OR_RETURN(const std::string bytes, channel->Read());
    invite::JoinRequest request;
    if (!request.ParseFromString(bytes) ||
        Sha256Bytes(request.secret()) != SecretHashOf(token->token()) || !options_.is_empty()) {
      return absl::OkStatus();
    }
    invite::JoinAnswer answer;
    answer.set_code(codes::kClusterNotCreated);
    answer.set_message("no issuer with a cluster has answered, and " + options_.name +
                       " has no state");
    answer.set_cluster(options_.cluster);
    answer.set_waiting_name(options_.name);
    answer.set_waiting_id(id_);
    const absl::Status sent = channel->Write(answer.SerializeAsString());
    if (token->role() == JoinRole::kIssuer && request.create_id() == id_) {
      const MutexLock lock(mutex_);
      is_requested_ = true;
      requested_.notify_all();
    }
    return sent;
  }

  const Options options_;
  std::string id_;
  std::vector<Descriptor> sockets_;
  Pipe stop_;
  Mutex mutex_;
  bool is_requested_ ABSL_GUARDED_BY(mutex_) = false;
  std::condition_variable_any requested_;
  std::atomic<size_t> connections_ = 0;
  WorkerPool workers_{"sotto-waiting", kWaitingConnectionsMax};
  std::thread thread_;
};

// Every answer, even a refusal, comes from a host that has the token's key.
absl::StatusOr<invite::JoinAnswer> ProbeIssuer(const PresharedToken& preshared,
                                               const std::string& issuer,
                                               const std::string& create_id) {
  const InviteToken token = WithAddresses(preshared.token(), {issuer});
  SOTTO_ASSIGN_OR_RETURN(const std::string key, CreatePrivateKey(SigningKeyKind::kP256));
  invite::JoinRequest request;
  request.set_name("sotto-bootstrap");
  request.set_create_id(create_id);
  std::mt19937 random(std::random_device{}());
  std::string unresolved, why = "the name does not resolve";
  for (const Endpoint& address : internal::AddressesOf(token, random, &unresolved)) {
    const auto deadline = GuestChannel::Clock::now() + kProbeWithin;
    Endpoint own;
    const int fd = internal::Dial(address, deadline, &own, &why);
    if (fd < 0) continue;
    absl::StatusOr<invite::JoinAnswer> answer =
        internal::Exchange(fd, token, request, key, {.check_only = true}, deadline);
    if (answer.ok()) return answer;
    why = "it has another issuer secret, is busy, or has state but no CA key or no sottod.toml";
  }
  return absl::UnavailableError(absl::StrCat(issuer, " (", why, ")"));
}

struct IssuerSurvey {
  struct Waiting {
    std::string address, id;
  };
  bool has_cluster = false;                // if true, the other fields are incomplete
  std::map<std::string, Waiting> waiting;  // by node name
  std::vector<std::string> unconfirmed;    // each with the reason
};

// If `cluster` is empty, the first answer sets the name that the others must have.
IssuerSurvey SurveyIssuers(const PresharedToken& token, const std::vector<std::string>& issuers,
                           std::string cluster) {
  IssuerSurvey out;
  const std::string digest = IssuerListDigest(issuers);
  for (const std::string& issuer : issuers) {
    const absl::StatusOr<invite::JoinAnswer> answer = ProbeIssuer(token, issuer, "");
    if (!answer.ok()) {
      out.unconfirmed.emplace_back(answer.status().message());
      continue;
    }
    const std::string &name = answer->waiting_name(), &id = answer->waiting_id();
    if (id.empty()) {
      out.has_cluster = true;
      break;
    }
    if (cluster.empty()) cluster = answer->cluster();
    if (!out.waiting.try_emplace(name, IssuerSurvey::Waiting{issuer, id}).second) {
      out.unconfirmed.push_back(absl::StrCat(issuer, " (", name, " answered twice)"));
    } else if (!id.starts_with(digest)) {
      // With different lists, two issuers could each have the smallest name.
      out.unconfirmed.push_back(absl::StrCat(issuer, " (it has another list of issuers)"));
    } else if (answer->cluster() != cluster) {
      out.unconfirmed.push_back(absl::StrCat(issuer, " (its cluster name is ", answer->cluster(),
                                             ", but another issuer's is ", cluster, ")"));
    }
  }
  return out;
}

absl::Status Unconfirmed(const std::string& issuers) {
  return CodedError(absl::StatusCode::kUnavailable, codes::kBootstrapUnconfirmed,
                    "not every issuer has confirmed that it has no state: " + issuers);
}

}  // namespace

absl::StatusOr<std::unique_ptr<WaitingIssuer>> WaitingIssuer::Start(Options options) {
  auto listener = std::make_unique<WaitingListener>(std::move(options));
  SOTTO_RETURN_IF_ERROR(listener->Begin());
  return std::unique_ptr<WaitingIssuer>(std::move(listener));
}

absl::StatusOr<BootstrapResult> TryBootstrap(const PresharedToken& issuer_token,
                                             const std::vector<std::string>& issuers) {
  const NoSigpipe no_sigpipe;
  const IssuerSurvey survey = SurveyIssuers(issuer_token, issuers, "");
  if (survey.has_cluster) return BootstrapResult::kClusterExists;
  if (!survey.unconfirmed.empty() || survey.waiting.empty()) {
    return Unconfirmed(absl::StrJoin(survey.unconfirmed, ", "));
  }
  const IssuerSurvey::Waiting& founder = survey.waiting.begin()->second;
  const absl::Status sent = ProbeIssuer(issuer_token, founder.address, founder.id).status();
  if (!sent.ok()) return Unconfirmed(std::string(sent.message()));
  return BootstrapResult::kRequested;
}

absl::Status CheckOtherIssuersEmpty(const PresharedToken& issuer_token,
                                    const std::vector<std::string>& issuers,
                                    const std::string& cluster) {
  const NoSigpipe no_sigpipe;
  const IssuerSurvey survey = SurveyIssuers(issuer_token, issuers, cluster);
  if (survey.has_cluster) {
    return CodedError(absl::StatusCode::kFailedPrecondition, codes::kBootstrapObsolete,
                      "this node was interrupted while it created a cluster, and another issuer "
                      "has a cluster now");
  }
  // The caller's own address does not answer.
  if (survey.waiting.size() + 1 == issuers.size() && survey.unconfirmed.size() == 1) {
    return absl::OkStatus();
  }
  return Unconfirmed(absl::StrJoin(survey.unconfirmed, ", "));
}

InviteToken WithAddresses(InviteToken token, const std::vector<std::string>& issuers) {
  token.addresses.clear();
  token.dns_names.clear();
  for (const std::string& issuer : issuers) {
    if (const absl::StatusOr<Endpoint> address = ParseEndpoint(issuer); address.ok()) {
      token.addresses.push_back(*address);
    } else {
      token.dns_names.push_back(issuer);
    }
  }
  return token;
}

}  // namespace sotto
