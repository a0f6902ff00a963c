#include "gossip/server/api/client/api_client.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <boost/asio/io_context.hpp>
#include <boost/asio/local/stream_protocol.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/read.hpp>
#include <boost/beast/http/string_body.hpp>
#include <boost/beast/http/write.hpp>
#include <boost/json/parse.hpp>
#include <cerrno>
#include <chrono>
#include <cmath>
#include <cstring>
#include <fstream>
#include <optional>
#include <thread>
#include <utility>

#include "absl/strings/cord.h"
#include "gossip/base/error_advice.h"
#include "gossip/base/error_details.h"
#include "gossip/base/socket_address.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/advice.h"
#include "gossip/server/api/client/duration_text.h"
#include "gossip/server/api/json_text.h"
#include "gossip/server/api/topics/frames.h"
#include "gossip/server/config/config.h"
#include "sotto/coded_error.h"

namespace sotto::api {
namespace {

namespace asio = boost::asio;
namespace http = boost::beast::http;
namespace json = boost::json;
using Clock = std::chrono::steady_clock;
using boost::system::error_code;

constexpr std::chrono::milliseconds kBusyPauseMax(250);
// The status payload for a response with kLimitHeader.
constexpr char kAtLimitPayload[] = "sotto/at-limit";

Clock::time_point After(double seconds) {
  return Clock::now() + std::chrono::duration_cast<Clock::duration>(
                            std::chrono::duration<double>(std::min(seconds, 1e9)));
}

absl::Status Unreachable(const std::string& path, int error) {
  struct stat info {};
  const bool exists = lstat(path.c_str(), &info) == 0;
  // systemd creates the directory for sottod's own group, and sottod then changes the group.
  if (path == kServiceAppSocket && (error == EACCES || !exists) && IsInAppGroup()) {
    return WithAdvice(
        CodedError(absl::StatusCode::kUnavailable, codes::kDaemonUnreachable,
                   "cannot connect to the node at " + path),
        {.why = "The node is stopped or starting, or it has no socket for sotto-app.",
         .fix = "Run `systemctl status sottod`. If it runs, check its unit and admin.app_group."});
  }
  if (error == EACCES || error == EPERM) {
    return WithAdvice(
        CodedError(absl::StatusCode::kPermissionDenied, codes::kDaemonForbidden,
                   "permission denied for the admin socket " + path),
        {.why = "Only the node's user and the group in admin.group may use this socket.",
         .fix = "Run the command with sudo, or add your user to the group in admin.group. An "
                "application needs only the group sotto-app (admin.app_group) and "
                "admin.app_socket."});
  }
  const std::string state = !exists                  ? "no"
                            : S_ISSOCK(info.st_mode) ? "yes"
                                                     : "no, the path is not a socket";
  absl::Status status = CodedError(absl::StatusCode::kUnavailable, codes::kDaemonUnreachable,
                                   "cannot connect to the node at " + path);
  status = WithAdvice(status, {.tried = "socket exists: " + state});
  if (exists && S_ISSOCK(info.st_mode)) {
    status = WithAdvice(
        status, {.why = std::string("No process listens on the socket (") + std::strerror(error) +
                        "). The node exited without removing it."});
  } else {
    status = WithAdvice(
        status,
        {.why = "The node is not running on this host, or it uses a different admin.socket."});
  }
  return WithAdvice(status, {.fix = StartAdvice(SetupOf(path))});
}

// One connection, with the deadline of each step.
class Connection {
 public:
  explicit Connection(std::string path) : path_(std::move(path)), socket_(io_) {}

  absl::Status Open(Clock::time_point deadline) {
    if (path_.size() >= sizeof(sockaddr_un::sun_path)) {
      return CodedError(absl::StatusCode::kInvalidArgument, codes::kSocketPathTooLong,
                        path_ + " is too long for a Unix socket path (at most 107 bytes)");
    }
    const int fd = ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) return absl::InternalError(std::strerror(errno));
    // A blocking connect with a time limit: one that must not block fails at once when the queue of
    // a frozen daemon is full.
    const double left =
        std::max(std::chrono::duration<double>(deadline - Clock::now()).count(), 0.01);
    timeval limit{};
    limit.tv_sec = static_cast<time_t>(left);
    limit.tv_usec = static_cast<suseconds_t>((left - std::floor(left)) * 1e6);
    (void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
    int result;
    do {
      result = ConnectSocket(fd, path_);
    } while (result != 0 && errno == EINTR && Clock::now() < deadline);
    if (result != 0) {
      const int error = errno;
      ::close(fd);
      if (error == EAGAIN || error == EINTR)
        return Timeout("to connect, but the socket's connection queue is full", 0);
      return Unreachable(path_, error);
    }
    ucred peer{};
    socklen_t length = sizeof peer;
    if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &length) == 0) pid_ = peer.pid;
    error_code error;
    socket_.assign(asio::local::stream_protocol(), fd, error);
    if (error) {
      ::close(fd);
      return absl::InternalError(error.message());
    }
    return absl::OkStatus();
  }

  // Runs one asynchronous step; timed_out if the deadline passes first. Calls `tick` every `tick_s`
  // meanwhile; operation_aborted once that returns false.
  template <typename Start>
  error_code Await(Clock::time_point deadline, Start start, double tick_s = 0,
                   const std::function<bool()>& tick = nullptr) {
    std::optional<error_code> result;
    start([&result](error_code error, size_t) { result = error; });
    io_.restart();
    bool go_on = true;
    while (!result.has_value() && go_on && Clock::now() < deadline) {
      const auto next = tick ? std::min(After(tick_s), deadline) : deadline;
      while (!result.has_value() && io_.run_one_until(next) > 0) {
      }
      if (!result.has_value() && tick) go_on = tick();
    }
    if (result.has_value()) return *result;
    error_code ignored;
    socket_.close(ignored);
    io_.restart();
    io_.run();
    return go_on ? error_code(asio::error::timed_out) : error_code(asio::error::operation_aborted);
  }

  // A daemon without room answers, and closes, before it has read anything: what it said can be
  // read all the same.
  absl::Status Send(const http::request<http::string_body>& request, Clock::time_point deadline,
                    const std::string& tried, double seconds) {
    const error_code error =
        Await(deadline, [&](auto done) { http::async_write(socket_, request, std::move(done)); });
    turned_away_ = IsClosed(error);
    return error && !turned_away_ ? Failed(error, tried, seconds, false) : absl::OkStatus();
  }

  // `seconds`: how long it was silent.
  absl::Status Timeout(const std::string& tried, double seconds) const {
    std::string who = "the node";
    if (pid_ > 0) who += " (pid " + std::to_string(pid_) + ")";
    absl::Status status =
        CodedError(absl::StatusCode::kDeadlineExceeded, codes::kDaemonTimeout,
                   who + " on " + path_ + " did not answer" +
                       (seconds > 0 ? " within " + HumanDuration(seconds) : " in time"));
    status = WithAdvice(status, {.tried = tried});
    if (IsStopped()) {
      const std::string pid = std::to_string(pid_);
      return WithAdvice(status,
                        {.why = "The process is stopped (state T in /proc/" + pid + "/stat).",
                         .fix = "kill -CONT " + pid});
    }
    return WithAdvice(status, {.why = "The node is overloaded or hung, or --timeout is too short.",
                               .fix = TimeoutAdvice(SetupOf(path_))});
  }

  // `answered`: whether something of an answer has come.
  absl::Status Failed(error_code error, const std::string& tried, double seconds,
                      bool answered) const {
    if (error == asio::error::timed_out) return Timeout(tried, seconds);
    if (!answered && (turned_away_ || IsClosed(error))) {
      return CodedError(
          absl::StatusCode::kUnavailable, codes::kApiBusy,
          "the node on " + path_ + " closed the connection without accepting the request");
    }
    if (error.category() == http::make_error_code(http::error::bad_method).category() &&
        error != http::error::end_of_stream && error != http::error::partial_message) {
      return NotTheApi(error.message());
    }
    return WithAdvice(
        CodedError(absl::StatusCode::kUnavailable, codes::kDaemonGone,
                   "the node on " + path_ + " closed the connection"),
        {.tried = tried,
         .why = "The node exited or restarted during the request (" + error.message() + ")."});
  }

  absl::Status NotTheApi(const std::string& reason) const {
    return WithAdvice(CodedError(absl::StatusCode::kInternal, codes::kApiBadAnswer,
                                 "the program that listens on " + path_ +
                                     " is not a sotto node: its response is invalid"),
                      {.why = reason});
  }

  asio::local::stream_protocol::socket& socket() { return socket_; }

 private:
  // By somebody who had not read all that was sent.
  static bool IsClosed(error_code error) {
    return error == asio::error::broken_pipe || error == asio::error::connection_reset;
  }

  bool IsStopped() const {
    if (pid_ <= 0) return false;
    std::ifstream file("/proc/" + std::to_string(pid_) + "/stat");
    std::string text;
    std::getline(file, text);
    // "4711 (sottod) T …": the name may hold spaces and brackets itself.
    const size_t end = text.rfind(')');
    return end != std::string::npos && end + 2 < text.size() &&
           (text[end + 2] == 'T' || text[end + 2] == 't');
  }

  std::string path_;
  asio::io_context io_;
  asio::local::stream_protocol::socket socket_;
  pid_t pid_ = 0;
  bool turned_away_ = false;
};

absl::StatusCode KindOf(unsigned http_status) {
  switch (http_status) {
    case 400:
    case 405:
    case 413:
    case 422:
      return absl::StatusCode::kInvalidArgument;
    case 401:
    case 403:
      return absl::StatusCode::kPermissionDenied;
    case 404:
      return absl::StatusCode::kNotFound;
    case 408:
    case 504:
      return absl::StatusCode::kDeadlineExceeded;
    case 409:
    case 412:
      return absl::StatusCode::kFailedPrecondition;
    case 429:
    case 503:
      return absl::StatusCode::kUnavailable;
    default:
      return absl::StatusCode::kInternal;
  }
}

absl::Status ProblemOf(unsigned http_status, const std::string& body) {
  const auto problem = FromJson<Problem>(ParseJson(body).value_or(nullptr));
  if (problem.code.empty()) {
    return CodedError(
        KindOf(http_status), codes::kApiBadAnswer,
        "the node returned HTTP status " + std::to_string(http_status) + " without an error code");
  }
  if (problem.detail_has_fix) {
    return AdvisedError(KindOf(http_status), problem.code, problem.detail);
  }
  const absl::Status status = CodedError(KindOf(http_status), problem.code,
                                         problem.detail.empty() ? problem.title : problem.detail);
  return WithAdvice(status, {.fix = problem.fix});
}

http::request<http::string_body> RequestOf(const char* method, const std::string& path,
                                           const std::string& body) {
  http::request<http::string_body> request;
  request.method_string(method);
  request.target(path);
  request.version(11);
  request.set(http::field::host, "sotto");
  request.set(http::field::accept, "application/json, text/event-stream");
  request.keep_alive(false);
  if (!body.empty()) {
    request.set(http::field::content_type, "application/json");
    request.body() = body;
  }
  request.prepare_payload();
  return request;
}

const absl::Status& StatusOf(const absl::Status& status) { return status; }
template <typename T>
const absl::Status& StatusOf(const absl::StatusOr<T>& result) {
  return result.status();
}

// Calls `once` again as long as the daemon lives and has no room: then it has not begun with the
// request, and any may come again.
template <typename Once>
auto UntilTaken(Clock::time_point deadline, const Once& once) -> decltype(once()) {
  for (std::chrono::milliseconds pause(20);; pause = std::min(2 * pause, kBusyPauseMax)) {
    auto result = once();
    const absl::Status& status = StatusOf(result);
    if (ErrorCode(status) != codes::kApiBusy || status.GetPayload(kAtLimitPayload).has_value() ||
        Clock::now() + pause >= deadline) {
      return result;
    }
    std::this_thread::sleep_for(pause);
  }
}

}  // namespace

absl::StatusOr<json::value> ApiClient::Get(const std::string& path) const {
  return Ask("GET", path, "");
}

absl::StatusOr<json::value> ApiClient::Post(const std::string& path,
                                            const json::value& body) const {
  return Ask("POST", path, JsonLine(body));
}

absl::StatusOr<Response<Published>> ApiClient::Publish(const PublishRequest& request,
                                                       const std::string& body) const {
  SOTTO_ASSIGN_OR_RETURN(json::value envelope, Ask("POST", TargetOf(kPostTopic, request), body));
  return ReadResponse(kPostTopic, std::move(envelope));
}

absl::StatusOr<ApiClient::OpenedPublisher> ApiClient::OpenPublisher(
    const OpenPublisherRequest& request) const {
  json::value envelope;
  StreamHandler handler;
  handler.on_event = [&envelope](const StreamEvent& event) {
    envelope = ParseJson(event.data).value_or(nullptr);
    return false;
  };
  Descriptor connection;
  SOTTO_RETURN_IF_ERROR(ReadStream("POST", TargetOf(kPostPublisher, request),
                                   JsonLine(ToJson(request)), handler, &connection));
  absl::StatusOr<Response<PublisherId>> response =
      ReadResponse(kPostPublisher, std::move(envelope));
  if (!response.ok()) return response.status();
  return OpenedPublisher{std::move(response->data), std::move(connection)};
}

absl::StatusOr<json::value> ApiClient::Send(const Route& route, const void* request) const {
  const std::string target = WriteTarget(route, request);
  return route.HasBody() ? Post(target, WriteValue(route.request(), request)) : Get(target);
}

absl::StatusOr<json::value> ApiClient::Ask(const char* method, const std::string& path,
                                           const std::string& body) const {
  const auto deadline = After(timeout_s_);
  return UntilTaken(deadline, [&] { return AskOnce(method, path, body, deadline); });
}

absl::StatusOr<json::value> ApiClient::AskOnce(
    const char* method, const std::string& path, const std::string& body,
    std::chrono::steady_clock::time_point deadline) const {
  const std::string tried = std::string("connected, sent ") + method + " " + path;
  Connection connection(socket_path_);
  SOTTO_RETURN_IF_ERROR(connection.Open(deadline));
  SOTTO_RETURN_IF_ERROR(
      connection.Send(RequestOf(method, path, body), deadline, tried, timeout_s_));
  boost::beast::flat_buffer buffer;
  http::response_parser<http::string_body> parser;
  parser.body_limit(kAnswerBytesMax);
  error_code error = connection.Await(deadline, [&](auto done) {
    http::async_read(connection.socket(), buffer, parser, std::move(done));
  });
  if (error) {
    const absl::Status failed = connection.Failed(error, tried, timeout_s_, parser.got_some());
    if (error != asio::error::timed_out || std::string_view(method) != "POST") return failed;
    return WithAdvice(
        failed, {.state = "Unknown. The node received the request and may still carry it out."});
  }
  const auto& answer = parser.get();
  if (answer.result_int() / 100 != 2) return ProblemOf(answer.result_int(), answer.body());
  json::value envelope = json::parse(answer.body(), error);
  if (error) return connection.NotTheApi("The response to " + path + " is not JSON.");
  if (FromJson<Envelope>(envelope).schema.empty()) {
    return connection.NotTheApi("The response to " + path + " has no \"schema\" field.");
  }
  return envelope;
}

absl::Status ApiClient::Stream(const StreamRequest& request, const StreamHandler& handler) const {
  return Watch(kGetStream, request, handler);
}

absl::Status ApiClient::GetStream(const std::string& target, const StreamHandler& handler) const {
  return UntilTaken(After(timeout_s_), [&] { return ReadStream("GET", target, "", handler); });
}

absl::Status ApiClient::Query(const QueryRequest& request, const StreamHandler& handler) const {
  const std::string target = TargetOf(kPostQuery, request);
  const std::string body = JsonLine(ToJson(request));
  return UntilTaken(After(timeout_s_), [&] { return ReadStream("POST", target, body, handler); });
}

absl::Status ApiClient::ReadStream(const char* method, const std::string& path,
                                   const std::string& body, const StreamHandler& handler,
                                   Descriptor* kept) const {
  const std::string tried = "connected, reading " + path;
  Connection connection(socket_path_);
  SOTTO_RETURN_IF_ERROR(connection.Open(After(timeout_s_)));
  SOTTO_RETURN_IF_ERROR(
      connection.Send(RequestOf(method, path, body), After(timeout_s_), tried, timeout_s_));
  boost::beast::flat_buffer buffer;
  http::response_parser<http::string_body> parser;
  parser.body_limit(boost::none);
  error_code error = connection.Await(After(timeout_s_), [&](auto done) {
    http::async_read_header(connection.socket(), buffer, parser, std::move(done));
  });
  if (error) return connection.Failed(error, tried, timeout_s_, parser.got_some());
  const unsigned status = parser.get().result_int();
  if (status / 100 != 2) {
    parser.body_limit(uint64_t{1} << 20);
    error = connection.Await(After(timeout_s_), [&](auto done) {
      http::async_read(connection.socket(), buffer, parser, std::move(done));
    });
    if (error) return connection.Failed(error, tried, timeout_s_, true);
    absl::Status problem = ProblemOf(status, parser.get().body());
    if (parser.get().count(kLimitHeader) > 0) problem.SetPayload(kAtLimitPayload, absl::Cord());
    return problem;
  }
  if (kept != nullptr) {
    *kept = Descriptor(fcntl(connection.socket().native_handle(), F_DUPFD_CLOEXEC, 0));
    if (!kept->ok()) return absl::InternalError(std::strerror(errno));
  }
  buffer.reserve(size_t{64} * 1024);  // Beast reads only as much as the buffer holds already
  EventStreamParser events;
  while (true) {
    std::string bytes;
    bytes.swap(parser.get().body());
    if (!(handler.on_bytes ? handler.on_bytes(bytes) : events.Feed(bytes, handler.on_event))) {
      return events.too_long()
                 ? connection.NotTheApi("An event in the stream exceeds the size limit.")
                 : absl::OkStatus();
    }
    if (parser.is_done()) {
      return connection.Failed(http::error::end_of_stream, tried, handler.quiet_s, true);
    }
    const auto read = [&](auto done) {
      http::async_read_some(connection.socket(), buffer, parser, std::move(done));
    };
    error = connection.Await(After(handler.quiet_s), read, handler.tick_s, handler.on_tick);
    if (error == asio::error::operation_aborted) return absl::OkStatus();
    if (error) return connection.Failed(error, tried, handler.quiet_s, true);
  }
}

bool EventStreamParser::Feed(std::string_view bytes,
                             const std::function<bool(const StreamEvent&)>& on_event) {
  for (const char c : bytes) {
    if (c == '\n' && after_return_) {  // CR LF is one line end
      after_return_ = false;
      continue;
    }
    after_return_ = c == '\r';
    if (c == '\n' || c == '\r') {
      if (!EndLine(on_event)) return false;
    } else {
      line_ += c;
      if (line_.size() + event_.data.size() > kEventBytesMax) {
        too_long_ = true;
        return false;
      }
    }
  }
  return true;
}

bool EventStreamParser::EndLine(const std::function<bool(const StreamEvent&)>& on_event) {
  const std::string line = std::exchange(line_, {});
  if (line.empty()) {
    StreamEvent event = std::exchange(event_, {});
    if (!std::exchange(has_data_, false)) return true;
    event.id = last_id_;
    if (event.event.empty()) event.event = "message";
    return on_event(event);
  }
  const size_t colon = line.find(':');
  if (colon == 0) return true;  // a comment, which only shows that the daemon lives
  const std::string field = line.substr(0, colon);
  std::string value = colon == std::string::npos ? "" : line.substr(colon + 1);
  if (!value.empty() && value[0] == ' ') value.erase(0, 1);
  if (field == "event") event_.event = value;
  if (field == "id") last_id_ = value;
  if (field == "data") {
    if (has_data_) event_.data += '\n';
    event_.data += value;
    has_data_ = true;
  }
  return true;
}

}  // namespace sotto::api
