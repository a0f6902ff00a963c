#include "cmd/server/services/probe.h"

#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <functional>
#include <optional>
#include <system_error>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "cmd/config/handlers.h"
#include "cmd/config/services/service_findings.h"
#include "cmd/server/services/check_address.h"
#include "cmd/server/services/check_tls.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/descriptor.h"
#include "gossip/base/duration.h"
#include "gossip/base/endpoint_text.h"
#include "gossip/base/socket_address.h"

namespace sotto {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

constexpr size_t kResponseBytesMax = size_t{64} * 1024;
constexpr size_t kDetailBytesMax = 200;
constexpr milliseconds kBodyTimeout{100};
constexpr milliseconds kKillGrace{100};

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

std::string HeaderLines(const ServiceCheck& check, const Endpoint& target) {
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
  SocketProbe(const Endpoint& target, Duration timeout, const StopSignal& stop)
      : target_(target),
        timeout_(timeout),
        deadline_(steady_clock::now() + milliseconds(timeout.millis())),
        stop_(stop) {}

  CheckResult Connect(const ServiceCheck& check) {
    socket_ = OpenSocketFor(target_, SOCK_STREAM | SOCK_NONBLOCK);
    if (!socket_.ok()) return Failure(errno);
    if (ConnectSocket(socket_.get(), target_) != 0 && errno != EINPROGRESS) return Failure(errno);
    if (!AwaitDescriptor(socket_.get(), POLLOUT, deadline_, stop_)) return Timeout();
    int error = 0;
    socklen_t size = sizeof error;
    if (getsockopt(socket_.get(), SOL_SOCKET, SO_ERROR, &error, &size) != 0) error = errno;
    if (error != 0) return Failure(error);
    if (!check.tls) return Result(ServiceReason::kNone, "connected");
    CheckTls& tls = tls_.emplace(socket_.get(), check, target_);
    return TlsResult(Complete([&tls] { return tls.Handshake(); }, deadline_));
  }

  CheckResult Get(const std::string& path, const ServiceCheck& check) {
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
    if (status == 0 && steady_clock::now() >= deadline_) return Timeout();
    if (status <= 0) {
      return Result(ServiceReason::kError,
                    input_.empty() ? "closed without a response" : "the response is not HTTP");
    }
    // Closing with unread input resets the connection, which servers log as an error.
    const auto body_deadline = std::min(deadline_, steady_clock::now() + kBodyTimeout);
    while (Receive(body_deadline)) {
    }
    const bool passes =
        check.statuses.empty() ? status / 100 == 2 : std::ranges::count(check.statuses, status) > 0;
    return Result(
        passes ? ServiceReason::kNone : ServiceReason::kHttpStatus,
        absl::StrCat("HTTP ", status, status / 100 == 3 ? " (redirects are not followed)" : ""));
  }

 private:
  // Repeats a TLS call until it succeeds or fails. `wait` is still set after a timeout.
  CheckTls::Step Complete(const std::function<CheckTls::Step()>& call,
                          steady_clock::time_point deadline) const {
    CheckTls::Step step = call();
    while (step.wait != 0 && AwaitDescriptor(socket_.get(), step.wait, deadline, stop_)) {
      step = call();
    }
    return step;
  }

  CheckResult TlsResult(const CheckTls::Step& step) const {
    if (step.wait != 0) return Timeout();
    return step.error.empty() ? Result(ServiceReason::kNone, "connected with TLS")
                              : Result(ServiceReason::kError, "TLS failed: " + step.error);
  }

  // Returns false at the end of the input, the size limit or the deadline.
  bool Receive(steady_clock::time_point deadline) {
    if (input_.size() >= kResponseBytesMax) return false;
    std::array<char, 4096> buffer{};
    if (tls_) {
      const size_t size =
          Complete([&tls = *tls_, &buffer] { return tls.Read(buffer); }, deadline).bytes;
      input_.append(buffer.data(), size);
      return size > 0;
    }
    if (!AwaitDescriptor(socket_.get(), POLLIN, deadline, stop_)) return false;
    const ssize_t size = recv(socket_.get(), buffer.data(), buffer.size(), 0);
    if (size <= 0) return size < 0 && (errno == EAGAIN || errno == EINTR);
    input_.append(buffer.data(), static_cast<size_t>(size));
    return true;
  }

  CheckResult Result(ServiceReason reason, const std::string& text) const {
    return {reason, absl::StrCat(ToString(target_), ": ", text)};
  }
  CheckResult Failure(int error) const {
    return Result(error == ECONNREFUSED ? ServiceReason::kRefused : ServiceReason::kError,
                  std::generic_category().message(error));
  }
  CheckResult Timeout() const {
    return Result(ServiceReason::kTimeout, "no response within " + ToText(timeout_));
  }

  const Endpoint target_;
  const Duration timeout_;
  const steady_clock::time_point deadline_;
  const StopSignal& stop_;
  Descriptor socket_;
  std::optional<CheckTls> tls_;
  std::string input_;
};

CheckResult RunCommand(const ServiceConfig& service, const ServiceCheck& check,
                       const StopSignal& stop) {
  // The file is checked before each run, because it may have been replaced since the start.
  const absl::StatusOr<std::string> program = ResolveProgram(check.run.front());
  if (!program.ok()) return {ServiceReason::kError, std::string(program.status().message())};
  const ProgramResult result =
      RunProgram({.program = *program,
                  .argv = check.run,
                  .environment = {{"PATH", std::string(kProgramSearchPath)},
                                  {"SOTTO_CHECK_SERVICE", service.name},
                                  {"SOTTO_CHECK_ID", service.id},
                                  {"SOTTO_CHECK_SERVICE_PORT", absl::StrCat(service.port)}},
                  .timeout = milliseconds(check.Timeout().millis()),
                  .grace = kKillGrace,
                  .output_bytes_max = kDetailBytesMax,
                  .truncates_output = true},
                 stop);
  if (result.status.ok()) return {ServiceReason::kNone, "exit code 0"};
  const std::string code = ErrorCode(result.status);
  if (code == codes::kHandlerTimeout) {
    return {ServiceReason::kTimeout,
            absl::StrCat(check.run.front(), ": killed after ", ToText(check.Timeout()))};
  }
  std::string errors(absl::StripAsciiWhitespace(result.error_text));
  if (errors.size() > kDetailBytesMax) errors.erase(0, errors.size() - kDetailBytesMax);
  const std::string output(absl::StripAsciiWhitespace(result.output));
  errors = absl::StrCat(output, output.empty() || errors.empty() ? "" : "; ", errors);
  return {code == codes::kHandlerFailed ? ServiceReason::kExitStatus : ServiceReason::kError,
          std::string(result.status.message()), errors};
}

}  // namespace

CheckResult RunProbe(const ServiceConfig& service, const Endpoint& own_address,
                     const StopSignal& stop, const std::vector<std::string>& allowed_networks) {
  const ServiceCheck check = service.check.value_or(ServiceCheck());
  if (service.RunsCommand()) return RunCommand(service, check, stop);
  const Endpoint target = CheckedEndpoint(service, own_address);
  // An address can move to another host at any time. Only the file may allow a remote one.
  if (service.origin.empty() || !ConfiguredCheckAddress(service)) {
    const absl::Status local = CheckApiMayProbe(target, allowed_networks);
    if (!local.ok()) return {ServiceReason::kError, std::string(local.message())};
  }
  SocketProbe probe(target, check.Timeout(), stop);
  return check.http ? probe.Get(*check.http, check) : probe.Connect(check);
}

bool AwaitDescriptor(int fd, short events, steady_clock::time_point deadline,
                     const StopSignal& stop) {
  while (true) {
    const auto left = std::chrono::ceil<milliseconds>(deadline - steady_clock::now());
    if (left.count() <= 0) return false;
    std::array<pollfd, 2> fds{pollfd{stop.fd(), POLLIN, 0}, pollfd{fd, events, 0}};
    if (poll(fds.data(), fds.size(), static_cast<int>(left.count())) > 0) {
      return fds[0].revents == 0;
    }
  }
}

}  // namespace sotto
