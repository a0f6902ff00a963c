#include "gossip/agent/catalog/socket_check.h"

#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <system_error>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "gossip/base/descriptor.h"
#include "gossip/base/duration.h"
#include "gossip/base/socket_address.h"
#include "sotto/endpoint_text.h"

namespace sotto {
namespace {

constexpr size_t kCheckResponseBytesMax = size_t{64} * 1024;
constexpr std::chrono::milliseconds kCheckBodyTimeout{100};

// The status of the final response: 0 while more input is needed, and -1 if it is not HTTP.
int FinalStatusOf(std::string_view input) {
  constexpr size_t kStatusEnd = sizeof("HTTP/1.1 200") - 1;
  while (input.size() >= kStatusEnd) {
    int status = 0;
    if (!input.starts_with("HTTP/1.") || input[8] != ' ' ||
        !absl::SimpleAtoi(std::string(input.substr(9, 3)), &status) || status < 100) {
      return -1;
    }
    if (status >= 200) return status;
    const size_t end = input.find("\r\n\r\n");
    if (end == std::string_view::npos) return 0;
    input.remove_prefix(end + 4);
  }
  return 0;
}

std::string HeaderLines(const SocketCheck& check, const Endpoint& target) {
  std::vector<std::pair<std::string, std::string>> headers = {{"Host", ToString(target)},
                                                              {"User-Agent", "sottod-check"},
                                                              {"Accept", "*/*"},
                                                              {"Connection", "close"}};
  for (const auto& header : check.headers) {
    std::erase_if(headers, [&header](const auto& other) {
      return absl::EqualsIgnoreCase(other.first, header.first);
    });
    headers.emplace_back(header);
  }
  std::string lines;
  for (const auto& [name, value] : headers) absl::StrAppend(&lines, name, ": ", value, "\r\n");
  return lines;
}

// One connection to a service, with one deadline for all steps.
class SocketProbe {
 public:
  SocketProbe(const Endpoint& target, Duration timeout, int stop_fd)
      : target_(target),
        timeout_(timeout),
        deadline_(std::chrono::steady_clock::now() + std::chrono::milliseconds(timeout.millis())),
        stop_fd_(stop_fd) {}

  CheckResult Connect(const SocketCheck& check) {
    socket_ = OpenSocketFor(target_, SOCK_STREAM | SOCK_NONBLOCK);
    if (!socket_.ok()) return Failure(errno);
    if (ConnectSocket(socket_.get(), target_) != 0 && errno != EINPROGRESS) return Failure(errno);
    if (!AwaitDescriptor(socket_.get(), POLLOUT, deadline_, stop_fd_)) return Timeout();
    int error = 0;
    socklen_t size = sizeof error;
    if (getsockopt(socket_.get(), SOL_SOCKET, SO_ERROR, &error, &size) != 0) error = errno;
    if (error != 0) return Failure(error);
    is_connected_ = true;
    if (!check.start_tls) return Result(ServiceReason::kNone, "connected");
    tls_ = check.start_tls(socket_.get());
    return TlsResult(Complete([&tls = *tls_] { return tls.Handshake(); }, deadline_));
  }

  CheckResult Get(const std::string& path, const SocketCheck& check) {
    if (CheckResult connected = Connect(check); connected.reason != ServiceReason::kNone) {
      return connected;
    }
    // The request is smaller than any socket buffer, so one call sends all of it.
    const std::string request =
        absl::StrCat("GET ", path, " HTTP/1.1\r\n", HeaderLines(check, target_), "\r\n");
    if (tls_) {
      CheckResult sent =
          TlsResult(Complete([&tls = *tls_, &request] { return tls.Write(request); }, deadline_));
      if (sent.reason != ServiceReason::kNone) return sent;
    } else if (send(socket_.get(), request.data(), request.size(), MSG_NOSIGNAL) < 0) {
      return Failure(errno);
    }
    int status = 0;
    while (status == 0 && Receive(deadline_)) status = FinalStatusOf(input_);
    if (status == 0 && std::chrono::steady_clock::now() >= deadline_) return Timeout();
    if (status <= 0) {
      CheckResult result =
          Result(ServiceReason::kError,
                 input_.empty() ? "closed without a response" : "the response is not HTTP");
      result.is_turned_away = input_.empty();
      return result;
    }
    // Closing with unread input resets the connection, which servers log as an error.
    const auto body_deadline =
        std::min(deadline_, std::chrono::steady_clock::now() + kCheckBodyTimeout);
    while (Receive(body_deadline)) {
    }
    const bool passes =
        check.statuses.empty() ? status / 100 == 2 : std::ranges::count(check.statuses, status) > 0;
    CheckResult result = Result(
        passes ? ServiceReason::kNone : ServiceReason::kHttpStatus,
        absl::StrCat("HTTP ", status, status / 100 == 3 ? " (redirects are not followed)" : ""));
    result.http_status = status;
    return result;
  }

 private:
  // Repeats a TLS call until it succeeds or fails. `wait` is still set after a timeout.
  CheckSession::Step Complete(const std::function<CheckSession::Step()>& call,
                              std::chrono::steady_clock::time_point deadline) const {
    CheckSession::Step step = call();
    while (step.wait != 0 && AwaitDescriptor(socket_.get(), step.wait, deadline, stop_fd_)) {
      step = call();
    }
    return step;
  }

  CheckResult TlsResult(const CheckSession::Step& step) const {
    if (step.wait != 0) return Timeout();
    return step.error.empty() ? Result(ServiceReason::kNone, "connected with TLS")
                              : Result(ServiceReason::kError, "TLS failed: " + step.error);
  }

  // Returns false at the end of the input, the size limit or the deadline.
  bool Receive(std::chrono::steady_clock::time_point deadline) {
    if (input_.size() >= kCheckResponseBytesMax) return false;
    std::array<char, 4096> buffer{};
    if (tls_) {
      const size_t size =
          Complete([&tls = *tls_, &buffer] { return tls.Read(buffer); }, deadline).bytes;
      input_.append(buffer.data(), size);
      return size > 0;
    }
    if (!AwaitDescriptor(socket_.get(), POLLIN, deadline, stop_fd_)) return false;
    const ssize_t size = recv(socket_.get(), buffer.data(), buffer.size(), 0);
    if (size <= 0) return size < 0 && (errno == EAGAIN || errno == EINTR);
    input_.append(buffer.data(), static_cast<size_t>(size));
    return true;
  }

  CheckResult Result(ServiceReason reason, const std::string& text) const {
    return {.reason = reason,
            .detail = absl::StrCat(ToString(target_), ": ", text),
            .is_turned_away = !is_connected_};
  }
  CheckResult Failure(int error) const {
    CheckResult result =
        Result(error == ECONNREFUSED ? ServiceReason::kRefused : ServiceReason::kError,
               std::generic_category().message(error));
    result.is_turned_away = true;
    return result;
  }
  CheckResult Timeout() const {
    return Result(ServiceReason::kTimeout, "no response within " + ToText(timeout_));
  }

  const Endpoint target_;
  const Duration timeout_;
  const std::chrono::steady_clock::time_point deadline_;
  const int stop_fd_;
  Descriptor socket_;
  bool is_connected_ = false;
  std::unique_ptr<CheckSession> tls_;
  std::string input_;
};

}  // namespace

CheckResult RunSocketCheck(const SocketCheck& check, int stop_fd) {
  SocketProbe probe(check.target, check.timeout, stop_fd);
  return check.path ? probe.Get(*check.path, check) : probe.Connect(check);
}

bool AwaitDescriptor(int fd, short events, std::chrono::steady_clock::time_point deadline,
                     int stop_fd) {
  while (true) {
    const auto left =
        std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now());
    if (left.count() <= 0) return false;
    std::array<pollfd, 2> fds{pollfd{stop_fd, POLLIN, 0}, pollfd{fd, events, 0}};
    if (poll(fds.data(), fds.size(), static_cast<int>(left.count())) > 0) {
      return fds[0].revents == 0;
    }
  }
}

}  // namespace sotto
