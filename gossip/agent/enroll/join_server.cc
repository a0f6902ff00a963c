#include "gossip/agent/enroll/join_server.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <chrono>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "crypto/pki/guest_channel.h"
#include "gossip/agent/enroll/invite.pb.h"
#include "gossip/agent/enroll/join_exchange_internal.h"
#include "gossip/base/clock.h"
#include "gossip/base/no_sigpipe.h"
#include "gossip/base/socket_address.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "sotto/member.h"
#include "store/files/file_rules.h"

namespace sotto {
namespace {

constexpr size_t kThreads = 4;
constexpr int kConnectionsMax = 32;
// An idle connection occupies a thread for a second, so one address must not fill the queue.
constexpr int kConnectionsPerAddressMax = 8;
// The distance of a joining host is unknown. A shutdown does not wait for a request to arrive.
constexpr std::chrono::seconds kRequestWithin{10};

}  // namespace

JoinServer::JoinServer(JoinHandler* handler, LogSink log)
    : handler_(*handler), log_(std::move(log)), threads_("sotto-guests", kThreads) {}

void JoinServer::Begin() {
  const MutexLock lock(mutex_);
  is_open_ = true;
}

void JoinServer::Stop() {
  const MutexLock lock(mutex_);
  is_open_ = false;
  for (const int fd : silent_) shutdown(fd, SHUT_RDWR);
  while (connections_ > 0) released_.wait(mutex_);
}

bool JoinServer::IsOpen() {
  const MutexLock lock(mutex_);
  return is_open_;
}

void JoinServer::Receive(int fd) {
  const std::string address = IpText(PeerEndpoint(fd).value_or(Endpoint()));
  {
    const MutexLock lock(mutex_);
    if (!is_open_) {
      close(fd);
      return;
    }
    if (connections_ >= kConnectionsMax || by_address_[address] >= kConnectionsPerAddressMax) {
      GuestChannel::TurnAway(fd);
      return;
    }
    ++connections_;
    ++by_address_[address];
  }
  const bool is_taken = threads_.Post([this, fd, address] {
    // Serving the queue would delay a shutdown.
    if (IsOpen()) {
      const NoSigpipe no_sigpipe;
      Serve(fd);
    } else {
      close(fd);
    }
    Release(address);
  });
  if (is_taken) return;
  close(fd);
  Release(address);
}

void JoinServer::Release(const std::string& address) {
  const MutexLock lock(mutex_);
  --connections_;
  if (--by_address_[address] == 0) by_address_.erase(address);
  released_.notify_all();
}

absl::StatusOr<PemPair> JoinServer::HostKeyFor(int fd) {
  SOTTO_ASSIGN_OR_RETURN(const std::string id, internal::ReadSelector(fd));
  SOTTO_ASSIGN_OR_RETURN(PemPair key, handler_.HostKey(id));
  if (!key.key_pem.empty()) return key;
  return CodedError(absl::StatusCode::kPermissionDenied, codes::kTokenUnknown,
                    "this node has no such token");
}

absl::StatusOr<std::unique_ptr<GuestChannel>> JoinServer::ReadRequest(
    int fd, invite::JoinRequest* request) {
  // A duplicate, so that Stop() cannot shut down a descriptor number that was reused.
  const int held = fcntl(fd, F_DUPFD_CLOEXEC, 0);
  const absl::Cleanup unlist = [&] {
    const MutexLock lock(mutex_);
    silent_.erase(held);
    close(held);
  };
  {
    const MutexLock lock(mutex_);
    if (held >= 0) silent_.insert(held);
    if (!is_open_) shutdown(held, SHUT_RDWR);
  }
  const absl::StatusOr<PemPair> host_key = HostKeyFor(fd);
  if (!host_key.ok()) {
    close(fd);
    return host_key.status();
  }
  SOTTO_ASSIGN_OR_RETURN(
      std::unique_ptr<GuestChannel> channel,
      GuestChannel::Accept(fd, *host_key, GuestChannel::Clock::now() + kRequestWithin));
  SOTTO_ASSIGN_OR_RETURN(const std::string bytes, channel->Read());
  if (!request->ParseFromString(bytes)) {
    return CodedError(absl::StatusCode::kUnavailable, codes::kGuestCut, "the request is malformed");
  }
  return channel;
}

void JoinServer::Serve(int fd) {
  invite::JoinRequest request;
  const auto channel = ReadRequest(fd, &request);
  // Anyone can cause this failure, so it is not logged.
  if (!channel.ok()) return;
  absl::StatusOr<invite::JoinAnswer> answer = handler_.Answer(request, (*channel)->session());
  const char* const outcome = request.check_only() ? "host_checked" : "host_admitted";
  LogRecord record{answer.ok() ? LogLevel::kInfo : LogLevel::kWarn,
                   answer.ok() ? outcome : "host_refused",
                   {{"member", request.name().substr(0, kMemberNameBytesMax)}}};
  if (!answer.ok()) {
    invite::JoinAnswer refusal;
    refusal.set_code(ErrorCode(answer.status()));
    // The host would take an answer without a code for an admission.
    if (refusal.code().empty()) refusal.set_code(codes::kInternal);
    refusal.set_message(std::string(answer.status().message()));
    refusal.set_is_temporary(refusal.code() == codes::kIssuerNotSynced &&
                             absl::IsUnavailable(answer.status()));
    record.fields.emplace_back("code", refusal.code());
    record.fields.emplace_back("message", refusal.message());
    answer = std::move(refusal);
  }
  answer->set_unix_s(UnixSeconds());
  const WipedText bytes = answer->SerializeAsString();
  const absl::Status sent = (*channel)->Write(bytes);
  WipeText(answer->mutable_key());
  WipeText(answer->mutable_kek());
  if (!sent.ok()) record.fields.emplace_back("sent", "no");
  log_(record);
}

}  // namespace sotto
