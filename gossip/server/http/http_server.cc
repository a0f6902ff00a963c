#include "gossip/server/http/http_server.h"

#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <boost/asio/basic_socket_acceptor.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/generic/stream_protocol.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/write.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/read.hpp>
#include <boost/beast/http/string_body.hpp>
#include <condition_variable>
#include <list>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "gossip/base/descriptor.h"
#include "gossip/base/mutex.h"
#include "gossip/base/thread_name.h"
#include "gossip/network/uninherited.h"
#include "gossip/server/http/http_wire_internal.h"
#include "sotto/error_codes.h"

namespace sotto {
namespace {

namespace asio = boost::asio;
namespace beast = boost::beast;
namespace http = boost::beast::http;
using asio::generic::stream_protocol;
using boost::system::error_code;

constexpr size_t kReadBufferBytes = 16 * 1024;
constexpr size_t kLargeBodyReadBytes = size_t{64} * 1024;
constexpr size_t kFirstReadBytes = 512;  // most requests are shorter
constexpr std::chrono::milliseconds kAcceptBackOff{100};
// A connection that has been idle this long may be closed to make room for a new one.
constexpr std::chrono::milliseconds kIdleAfter{100};
// If none is idle, a connection whose request has been incomplete this long may be closed.
constexpr std::chrono::seconds kSlowAfter{1};
// A burst of local clients waits in the listen queue, unless no slot becomes free for this long.
constexpr std::chrono::seconds kRoomPatience{1};
constexpr std::chrono::milliseconds kRoomCheckInterval{2};
constexpr std::string_view kContinueHead = "HTTP/1.1 100 Continue\r\n\r\n";
// Time for a client to read the last response, or for a rejected client to send its request.
constexpr std::chrono::seconds kPartingTime{1};
// With this many rejected connections open, the listener pauses between accepts.
constexpr size_t kTurnedAwayMax = 256;
// X-Accel-Buffering makes nginx pass each event on at once.
constexpr std::string_view kStreamHead =
    "HTTP/1.1 200 OK\r\nServer: sotto\r\nCache-Control: no-store\r\nX-Accel-Buffering: no\r\n"
    "Connection: close\r\nContent-Type: ";

class Loop final : public HttpLoop {
 public:
  explicit Loop(asio::io_context* io) : io_(io) {}
  void Close() {
    const MutexLock lock(mutex_);
    io_ = nullptr;
  }
  void Post(std::function<void()> run) override {
    const MutexLock lock(mutex_);
    if (io_ != nullptr) asio::post(*io_, std::move(run));
  }
  void PostAt(std::chrono::steady_clock::time_point time, std::function<void()> run) override {
    const MutexLock lock(mutex_);
    if (io_ == nullptr) return;
    const auto timer = std::make_shared<asio::steady_timer>(*io_, time);
    timer->async_wait([timer, run = std::move(run)](error_code) { run(); });
  }

 private:
  Mutex mutex_;
  asio::io_context* io_ ABSL_GUARDED_BY(mutex_);
};

class Session;

// State shared by the sessions of one listener.
struct ListenerState {
  HttpLimits limits;
  HttpHandler* handler = nullptr;
  TlsContextSource tls;         // null for plain HTTP
  std::set<Session*> sessions;  // admitted sessions
  std::set<Session*> streams;   // sessions that hold a stream slot
  std::set<Session*> waits;     // sessions that do not count against connections_max
  size_t turned_away = 0;       // connections that will only get API_BUSY
};

struct Shared {
  Mutex mutex;
  std::condition_variable_any idle;
  size_t busy ABSL_GUARDED_BY(mutex) = 0;  // requests whose response is not sent yet
  bool stopping ABSL_GUARDED_BY(mutex) = false;

  // Only the server's thread uses the entries.
  std::list<ListenerState> listener_states ABSL_GUARDED_BY(mutex);
  // Declared last, so it is destroyed first. Its handlers own sessions, which use the fields above.
  asio::io_context io{1};
};

// Counts a request as busy from when it is read until its response is sent.
class Busy {
 public:
  explicit Busy(Shared* shared) : shared_(shared) { Count(1); }
  ~Busy() { Count(-1); }
  Busy(const Busy&) = delete;
  Busy& operator=(const Busy&) = delete;

 private:
  void Count(int change) {
    const MutexLock lock(shared_->mutex);
    shared_->busy += static_cast<size_t>(change);
    shared_->idle.notify_all();
  }
  Shared* shared_;
};

// One connection. Lives as long as one of its operations is pending, or its request is being
// answered.
class Session final : public HttpCall, public std::enable_shared_from_this<Session> {
 public:
  // If `has_room` is false, the session answers one request with API_BUSY.
  Session(Shared* shared, ListenerState* listener, stream_protocol::socket socket, bool has_room)
      : shared_(shared),
        listener_(listener),
        has_room_(has_room),
        stream_(std::move(socket), listener->tls ? listener->tls() : nullptr),
        buffer_(kReadBufferBytes),
        timer_(shared->io) {
    if (has_room_) listener_->sessions.insert(this);
    if (!has_room_) ++listener_->turned_away;
  }
  ~Session() override {
    if (!has_room_) --listener_->turned_away;
    listener_->sessions.erase(this);
    listener_->streams.erase(this);
    listener_->waits.erase(this);
  }

  void Begin();
  // When the connection became idle: no input from the client, and no response pending.
  std::optional<std::chrono::steady_clock::time_point> IdleSince();
  // When the current request began to arrive, if it is still incomplete.
  std::optional<std::chrono::steady_clock::time_point> UnfinishedSince() const {
    return unfinished_since_;
  }
  // Call it after the server's thread has ended.
  void RefuseAtStop();
  // Closes the connection to free its slot.
  void GiveWay() {
    listener_->sessions.erase(this);
    stream_.plain().close();
  }

  // HttpCall
  void Answer(const HttpResponse& reply) override;
  bool ReserveStream() override;
  bool ReserveWait(size_t waits_max) override;
  void Stream(std::shared_ptr<HttpStream> stream) override;
  void Pump() override;
  int socket() override { return stream_.plain().socket().native_handle(); }

 private:
  void Handshake(size_t bytes_read);
  void EndInputAfter(std::chrono::milliseconds limit);
  void Read();
  void ReadRequest();
  // Parses the input that has arrived, which saves a turn of the event loop. Incomplete input is no
  // error.
  error_code ParseBuffered();
  void OnHeader(error_code error);
  void ReadBody();
  void OnRead(error_code error);
  // Responds with an error without calling Handle(), then closes the connection.
  void Refuse(int http_status, std::string_view code, std::string_view message);
  void RefuseAsBusy() { Refuse(503, codes::kApiBusy, "too many connections are open"); }
  // Sends as much of `out_` as a plain socket takes without waiting, and returns that size.
  size_t SendAtOnce();
  void OnAnswered(bool keep_alive);
  void Close();
  void EndOutput();
  void Cut();
  void WriteStream();
  void WaitForComment();
  void WatchForEnd();

  Shared* const shared_;
  ListenerState* const listener_;
  const bool has_room_;
  HttpWire stream_;
  beast::flat_buffer buffer_;
  std::optional<http::request_parser<http::string_body>> parser_;
  // Where the pending first read stores its input. A stop can come between a read and its handler.
  char* first_byte_ = nullptr;
  uint64_t body_bytes_max_ = 0;
  bool keep_alive_ = false;
  bool is_head_ = false;  // the response is sent without its body
  bool is_watched_ = false;
  bool is_closing_ = false;
  std::optional<std::chrono::steady_clock::time_point> waits_since_;  // for a request or EOF
  std::optional<std::chrono::steady_clock::time_point> unfinished_since_;
  std::optional<Busy> busy_;

  std::shared_ptr<HttpStream> events_;  // null unless the session is streaming
  asio::steady_timer timer_;            // for a stream's comments, or for EndInputAfter
  bool writing_ = false;
  std::string out_;
  char scratch_[256];  // the start of a TLS handshake, or discarded input
};

void Session::Begin() {
  if (!stream_.is_secure()) return Read();
  waits_since_ = std::chrono::steady_clock::now();
  stream_.plain().expires_after(has_room_ ? listener_->limits.deadline : kPartingTime);
  stream_.plain().async_read_some(asio::buffer(scratch_),
                                  [self = shared_from_this()](error_code error, size_t bytes) {
                                    if (!error) self->Handshake(bytes);
                                  });
}

void Session::Handshake(size_t bytes_read) {
  // An HTTP method starts with a capital letter, and a TLS record never does.
  if (absl::ascii_isupper(static_cast<unsigned char>(scratch_[0]))) {
    stream_.SkipTls();
    return Refuse(400, codes::kApiBadRequest, "this port serves only HTTPS; use https://");
  }
  // Beast 1.81 declares this handler without the byte count, but calls it with one.
  stream_.async_handshake(asio::buffer(scratch_, bytes_read),
                          [self = shared_from_this()](error_code error, size_t = 0) {
                            if (!error) self->Read();
                          });
}

// The stream's own deadline would close the socket without close_notify. This ends the input
// earlier, so that the pending read fails and calls Close().
void Session::EndInputAfter(std::chrono::milliseconds limit) {
  timer_.expires_after(limit);
  timer_.async_wait([weak = weak_from_this()](error_code error) {
    const auto self = weak.lock();
    if (!error && self && (self->waits_since_ || self->unfinished_since_)) {
      shutdown(self->socket(), SHUT_RD);
    }
  });
}

void Session::Read() {
  parser_.emplace();
  parser_->header_limit(HttpServer::kHeaderBytesMax);
  parser_->body_limit(UINT64_MAX);  // until the target is known
  waits_since_ = std::chrono::steady_clock::now();
  const std::chrono::milliseconds limit = has_room_ ? listener_->limits.deadline : kPartingTime;
  stream_.plain().expires_after(stream_.is_secure() ? limit + kPartingTime : limit);
  if (stream_.is_secure()) EndInputAfter(limit);
  if (buffer_.size() > 0) return ReadRequest();  // a pipelined request
  // Read the first bytes separately, to record when the request began to arrive.
  const asio::mutable_buffer first = buffer_.prepare(kFirstReadBytes);
  first_byte_ = static_cast<char*>(first.data());
  *first_byte_ = '\0';
  stream_.async_read_some(first, [self = shared_from_this()](error_code error, size_t bytes) {
    self->first_byte_ = nullptr;
    if (error) return self->OnRead(error);
    self->buffer_.commit(bytes);
    self->ReadRequest();
  });
}

error_code Session::ParseBuffered() {
  error_code error;
  if (buffer_.size() > 0) buffer_.consume(parser_->put(buffer_.data(), error));
  return error == http::error::need_more ? error_code() : error;
}

void Session::ReadRequest() {
  waits_since_.reset();
  unfinished_since_ = std::chrono::steady_clock::now();
  const error_code parsed = ParseBuffered();
  if (parsed || parser_->is_header_done()) return OnHeader(parsed);
  http::async_read_header(
      stream_, buffer_, *parser_,
      [self = shared_from_this()](error_code error, size_t) { self->OnHeader(error); });
}

void Session::OnHeader(error_code error) {
  if (error || parser_->is_done()) return OnRead(error);
  body_bytes_max_ = listener_->limits.body_bytes_max;
  if (has_room_) {
    body_bytes_max_ =
        listener_->handler->BodyBytesMax(std::string(parser_->get().target()), body_bytes_max_);
  }
  const uint64_t length = parser_->content_length().value_or(0);
  if (length > body_bytes_max_) {
    return has_room_ ? OnRead(http::error::body_limit) : RefuseAsBusy();
  }
  parser_->body_limit(body_bytes_max_);
  // Beast reads only as much as the buffer holds already.
  if (length > kFirstReadBytes) buffer_.reserve(std::min<size_t>(length, kLargeBodyReadBytes));
  const auto& header = parser_->get();
  if (header.version() < 11 || !beast::iequals(header[http::field::expect], "100-continue")) {
    return ReadBody();
  }
  asio::async_write(stream_, asio::buffer(kContinueHead.data(), kContinueHead.size()),
                    [self = shared_from_this()](error_code written, size_t) {
                      if (written) return self->OnRead(written);
                      self->ReadBody();
                    });
}

void Session::ReadBody() {
  const error_code parsed = ParseBuffered();
  if (parsed || parser_->is_done()) return OnRead(parsed);
  http::async_read(stream_, buffer_, *parser_,
                   [self = shared_from_this()](error_code read, size_t) { self->OnRead(read); });
}

std::optional<std::chrono::steady_clock::time_point> Session::IdleSince() {
  if (!waits_since_) return std::nullopt;
  error_code error;
  const bool has_news = stream_.plain().socket().available(error) > 0;
  return has_news ? std::nullopt : waits_since_;
}

void Session::Refuse(int http_status, std::string_view code, std::string_view message) {
  keep_alive_ = is_head_ = false;
  Answer(listener_->handler->Refusal(http_status, code, message));
}

// A target such as "http://host/path" names the host and overrides the Host header.
void UseAbsoluteTarget(HttpRequest* request) {
  std::string& target = request->target;
  if (!absl::StartsWithIgnoreCase(target, "http://") &&
      !absl::StartsWithIgnoreCase(target, "https://")) {
    return;
  }
  const size_t host = target.find("//") + 2;
  const size_t path = std::min(target.find_first_of("/?", host), target.size());
  if (path == host) return;
  request->host = target.substr(host, path - host);
  target.erase(0, path);
  if (!target.starts_with('/')) target.insert(0, "/");
}

void Session::OnRead(error_code error) {
  waits_since_.reset();
  unfinished_since_.reset();
  if (error == http::error::header_limit || error == http::error::buffer_overflow) {
    return Refuse(431, codes::kApiTooLarge, "the request headers are larger than 8 KiB");
  }
  if (error == http::error::body_limit) {
    return Refuse(413, codes::kApiTooLarge,
                  absl::StrCat("the request body is larger than ", body_bytes_max_ / 1024, " KiB"));
  }
  if (error == http::error::end_of_stream || error == http::error::partial_message) return Close();
  if (error.category() == http::make_error_code(http::error::bad_method).category()) {
    return Refuse(400, codes::kApiBadRequest, "not an HTTP request: " + error.message());
  }
  if (error) return Close();

  busy_.emplace(shared_);
  http::request<http::string_body> message = parser_->release();
  if (message.count(http::field::host) > 1) {
    return Refuse(400, codes::kApiBadRequest, "the request has more than one Host header");
  }
  if (!has_room_) return RefuseAsBusy();
  keep_alive_ = message.keep_alive();
  is_head_ = message.method() == http::verb::head;
  HttpRequest request;
  request.method = is_head_ ? "GET" : std::string(message.method_string());
  request.is_head = is_head_;
  request.target = std::string(message.target());
  request.host = std::string(message[http::field::host]);
  UseAbsoluteTarget(&request);
  request.origin = std::string(message[http::field::origin]);
  request.fetch_site = std::string(message["Sec-Fetch-Site"]);
  request.last_event_id = std::string(message["Last-Event-ID"]);
  request.cookie = std::string(message[http::field::cookie]);
  request.authorization = std::string(message[http::field::authorization]);
  const auto forwarded = message.equal_range("X-Forwarded-For");
  for (auto it = forwarded.first; it != forwarded.second; ++it) {
    request.forwarded_for = std::string(it->value());
  }
  request.body = std::move(message.body());
  stream_.plain().expires_never();
  listener_->handler->Handle(std::move(request), shared_from_this());
}

// Formats the header manually, as for streams, because Beast's serializer is slow to compile.
std::string HeadOf(const HttpResponse& reply, bool keep_alive) {
  const auto status = http::int_to_status(static_cast<unsigned>(reply.http_status));
  std::string more;
  for (const auto& [name, value] : reply.headers) absl::StrAppend(&more, name, ": ", value, "\r\n");
  return absl::StrCat(
      "HTTP/1.1 ", reply.http_status, " ", std::string(http::obsolete_reason(status)),
      "\r\nServer: sotto\r\nContent-Type: ", reply.content_type, "\r\nCache-Control: no-store\r\n",
      more, reply.allow.empty() ? "" : "Allow: " + reply.allow + "\r\n",
      keep_alive ? "" : "Connection: close\r\n",
      "Content-Length: ", reply.body.size() + (reply.secret_end ? reply.secret_end->size() : 0),
      "\r\n\r\n");
}

void Session::Answer(const HttpResponse& reply) {
  listener_->streams.erase(this);
  listener_->waits.erase(this);
  const bool is_crowded =
      listener_->sessions.size() > listener_->limits.connections_max / 2 + listener_->waits.size();
  bool keep_alive = keep_alive_ && !reply.close && !(reply.close_if_crowded && is_crowded);
  {
    const MutexLock lock(shared_->mutex);
    keep_alive = keep_alive && !shared_->stopping;
  }
  out_ = absl::StrCat(HeadOf(reply, keep_alive), is_head_ ? "" : reply.body);
  const std::shared_ptr<const SecretBytes> secret = is_head_ ? nullptr : reply.secret_end;
  // A pipelined request must go through the event loop, or it would be handled inside this call.
  const size_t sent = keep_alive && buffer_.size() == 0 && !secret ? SendAtOnce() : 0;
  if (sent == out_.size()) return OnAnswered(keep_alive);
  const std::array<asio::const_buffer, 2> parts = {
      asio::buffer(out_) + sent,
      secret ? asio::const_buffer(secret->view().data(), secret->size()) : asio::const_buffer()};
  stream_.plain().expires_after(listener_->limits.deadline);
  asio::async_write(stream_, parts,
                    [self = shared_from_this(), secret, keep_alive](error_code error, size_t) {
                      self->OnAnswered(keep_alive && !error);
                    });
}

size_t Session::SendAtOnce() {
  if (stream_.is_secure()) return 0;
  const ssize_t sent = send(socket(), out_.data(), out_.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
  return sent < 0 ? 0 : static_cast<size_t>(sent);
}

void Session::OnAnswered(bool keep_alive) {
  busy_.reset();
  out_.clear();
  if (!keep_alive) return Close();
  Read();
}

// Ends a local connection so that the client knows that its request had no effect. A request that
// has begun gets API_BUSY. A later one fails with EPIPE. An idle client gets no response.
void RefuseUnhandled(int fd, HttpHandler& handler, bool has_request) {
  shutdown(fd, SHUT_RD);
  char input[kReadBufferBytes];
  while (recv(fd, input, sizeof input, MSG_DONTWAIT) > 0) has_request = true;
  if (has_request) {
    const HttpResponse reply = handler.Refusal(503, codes::kApiBusy, "the server is stopping");
    const std::string bytes = HeadOf(reply, false) + reply.body;
    static_cast<void>(send(fd, bytes.data(), bytes.size(), MSG_DONTWAIT | MSG_NOSIGNAL));
  }
  shutdown(fd, SHUT_WR);
}

void Session::RefuseAtStop() {
  if (!parser_ || (!waits_since_ && !unfinished_since_) || stream_.is_secure()) return;
  RefuseUnhandled(socket(), *listener_->handler,
                  unfinished_since_ || (first_byte_ != nullptr && *first_byte_ != '\0'));
}

void Session::Close() {
  listener_->streams.erase(this);
  listener_->waits.erase(this);
  parser_.reset();
  waits_since_ = std::chrono::steady_clock::now();
  if (std::exchange(is_closing_, true)) return;
  if (!stream_.is_secure()) return EndOutput();
  stream_.plain().expires_after(kPartingTime);
  stream_.async_shutdown([self = shared_from_this()](error_code) { self->EndOutput(); });
}

// Drains the input first. Closing with unread input sends a reset, which can discard the response.
void Session::EndOutput() {
  error_code ignored;
  stream_.plain().socket().shutdown(asio::socket_base::shutdown_send, ignored);
  if (is_watched_) return;
  stream_.plain().expires_after(kPartingTime);
  WatchForEnd();
}

void Session::Cut() {
  timer_.cancel();
  stream_.plain().close();
}

// ---- event streams ------------------------------------------------------------------------------

bool Session::ReserveWait(size_t waits_max) {
  if (listener_->waits.size() >= waits_max) return false;
  listener_->waits.insert(this);
  return true;
}

bool Session::ReserveStream() {
  const auto counts = [this](Session* stream) { return !listener_->waits.contains(stream); };
  const auto open = static_cast<size_t>(std::ranges::count_if(listener_->streams, counts));
  if (open >= listener_->limits.streams_max) return false;
  listener_->streams.insert(this);
  return true;
}

void Session::Stream(std::shared_ptr<HttpStream> stream) {
  listener_->streams.insert(this);
  busy_.reset();
  events_ = std::move(stream);
  stream_.plain().expires_never();
  WatchForEnd();
  out_ = absl::StrCat(std::string(kStreamHead), std::string(events_->content_type()), "\r\n\r\n",
                      events_->Take());
  WriteStream();
  WaitForComment();
}

void Session::Pump() {
  if (events_ == nullptr) return;  // reserved, but not started
  const HttpStream::State state = events_->state();
  if (state == HttpStream::State::kBroken) return Cut();
  if (writing_ || is_closing_) return;
  out_ = events_->Take();
  if (!out_.empty()) return WriteStream();
  if (state == HttpStream::State::kOpen) return;
  timer_.cancel();
  Close();
}

void Session::WriteStream() {
  writing_ = true;
  if (events_->has_write_deadline())
    stream_.plain().expires_after(listener_->limits.stream_deadline);
  asio::async_write(stream_, asio::buffer(out_),
                    [self = shared_from_this()](error_code error, size_t) {
                      self->writing_ = false;
                      std::string().swap(self->out_);  // an idle stream keeps no buffer
                      if (error) return self->Cut();
                      self->Pump();
                    });
}

// Sends periodic comments, so that the client and proxies know that the stream is alive.
void Session::WaitForComment() {
  timer_.expires_after(listener_->limits.comment_interval);
  timer_.async_wait([weak = weak_from_this()](error_code error) {
    const auto self = weak.lock();
    if (error || !self || self->is_closing_) return;
    if (!self->writing_) {
      self->out_ = ": still here\n\n";
      self->WriteStream();
    }
    self->WaitForComment();
  });
}

// Reads and discards input, to detect when the client disconnects.
void Session::WatchForEnd() {
  is_watched_ = true;
  const auto on_read = [self = shared_from_this()](error_code error, size_t) {
    if (!error) return self->WatchForEnd();
    self->Cut();
  };
  if (is_closing_) return stream_.plain().async_read_some(asio::buffer(scratch_), on_read);
  stream_.async_read_some(asio::buffer(scratch_), on_read);
}

// ---- listeners ----------------------------------------------------------------------------------

class Listener {
 public:
  Listener(Shared* shared, ListenerState* state, int fd)
      : shared_(shared),
        state_(state),
        protocol_(FamilyOf(fd), 0),
        acceptor_(shared->io, protocol_, fd),
        back_off_(shared->io),
        room_check_(shared->io) {
    error_code ignored;
    acceptor_.native_non_blocking(true, ignored);
  }

  void Accept() {
    acceptor_.async_wait(asio::socket_base::wait_read, [this](error_code error) {
      if (error == asio::error::operation_aborted || !acceptor_.is_open()) return;
      const bool may_wait =
          is_local() && silent_.size() + ready_.size() < state_->limits.pending_max;
      if (!error && !may_wait && (!ready_.empty() || WaitsForRoom()))
        return AcceptAfter(kRoomCheckInterval);
      stream_protocol::socket socket(shared_->io);
      if (!error) {
        // SOCK_CLOEXEC keeps event handler processes from inheriting the socket.
        TakeDescriptor(socket, protocol_,
                       accept4(acceptor_.native_handle(), nullptr, nullptr, SOCK_CLOEXEC), error);
      }
      if (error == asio::error::would_block) return Accept();  // the client has disconnected
      if (!error) {
        if (may_wait) {
          AwaitRequest(std::move(socket));
        } else {
          Admit(std::move(socket));
        }
        if (state_->turned_away < kTurnedAwayMax) return Accept();
      }
      // Out of descriptors: without a pause this would spin.
      AcceptAfter(kAcceptBackOff);
    });
  }

  void RefuseAtStop() {
    if (!is_local()) return;
    Close();
    for (Session* session : state_->sessions) session->RefuseAtStop();
    const auto refuse = [this](int fd) { RefuseUnhandled(fd, *state_->handler, false); };
    for (const auto& waiter : silent_) refuse(waiter->socket.native_handle());
    for (stream_protocol::socket& socket : ready_) refuse(socket.native_handle());
  }

  void Close() {
    if (!acceptor_.is_open()) return;
    // Closing would reset the connections in the listen queue. After the shutdown, none is added.
    if (is_local() && shutdown(acceptor_.native_handle(), SHUT_RD) == 0) {
      while (true) {
        const Descriptor queued(accept4(acceptor_.native_handle(), nullptr, nullptr, SOCK_CLOEXEC));
        if (!queued.ok()) break;
        RefuseUnhandled(queued.get(), *state_->handler, false);
      }
    }
    error_code ignored;
    acceptor_.close(ignored);
    back_off_.cancel();
  }

 private:
  struct Silent {
    stream_protocol::socket socket;
    asio::steady_timer deadline;
  };

  void Admit(stream_protocol::socket socket) {
    const bool has_room = HasRoom() || MakeRoom();
    std::make_shared<Session>(shared_, state_, std::move(socket), has_room)->Begin();
  }

  // A busy client can take seconds to write to its new connections. Until then, they need no slot.
  void AwaitRequest(stream_protocol::socket socket) {
    const auto waiter = std::make_shared<Silent>(
        Silent{std::move(socket), asio::steady_timer(shared_->io, state_->limits.deadline)});
    silent_.insert(waiter);
    const std::weak_ptr<Silent> weak = waiter;
    waiter->deadline.async_wait([this, weak](error_code) { silent_.erase(weak.lock()); });
    waiter->socket.async_wait(asio::socket_base::wait_read, [this, weak](error_code) {
      const std::shared_ptr<Silent> readable = weak.lock();
      if (silent_.erase(readable) == 0) return;
      ready_.push_back(std::move(readable->socket));
      if (ready_.size() == 1) AdmitReady();
    });
  }

  void AdmitReady() {
    while (!ready_.empty() && !WaitsForRoom() && state_->turned_away < kTurnedAwayMax) {
      const bool had_room = HasRoom();
      Admit(std::move(ready_.front()));
      ready_.pop_front();
      if (!had_room) break;  // the admitted requests may free slots for the others
    }
    if (ready_.empty()) return;
    room_check_.expires_after(kRoomCheckInterval);
    room_check_.async_wait([this](error_code cancelled) {
      if (!cancelled) AdmitReady();
    });
  }

  static int FamilyOf(int fd) {
    sockaddr_storage address{};
    socklen_t size = sizeof address;
    const int result = getsockname(fd, reinterpret_cast<sockaddr*>(&address), &size);
    return result == 0 ? address.ss_family : AF_UNIX;
  }

  bool is_local() const { return protocol_.family() == AF_UNIX; }
  bool HasRoom() const {
    return state_->sessions.size() < state_->limits.connections_max + state_->waits.size();
  }

  void AcceptAfter(std::chrono::milliseconds pause) {
    back_off_.expires_after(pause);
    back_off_.async_wait([this](error_code cancelled) {
      if (!cancelled) Accept();
    });
  }

  // A client may open all of its connections before it writes to any of them. Closing an idle one
  // at once would fail a request of that burst.
  bool WaitsForRoom() {
    if (!is_local() || HasRoom()) {
      full_since_.reset();
      return false;
    }
    const auto now = std::chrono::steady_clock::now();
    if (!full_since_) full_since_ = now;
    return now - *full_since_ < kRoomPatience;
  }

  // Closes the longest idle connection, or else the one with the oldest incomplete request. Returns
  // false if none qualifies.
  bool MakeRoom() {
    Session* last = Oldest(kIdleAfter, [](Session& session) { return session.IdleSince(); });
    if (last == nullptr) {
      last = Oldest(kSlowAfter, [](Session& session) { return session.UnfinishedSince(); });
    }
    if (last != nullptr) last->GiveWay();
    return last != nullptr;
  }

  // Returns the session with the earliest `since` time that is at least `age` ago, or null.
  template <typename Since>
  Session* Oldest(std::chrono::milliseconds age, Since since) const {
    auto oldest = std::chrono::steady_clock::now() - age;
    Session* found = nullptr;
    for (Session* session : state_->sessions) {
      const auto moment = since(*session);
      if (!moment || *moment > oldest) continue;
      oldest = *moment;
      found = session;
    }
    return found;
  }

  Shared* const shared_;
  ListenerState* const state_;
  const stream_protocol protocol_;
  asio::basic_socket_acceptor<stream_protocol> acceptor_;
  asio::steady_timer back_off_;
  asio::steady_timer room_check_;
  std::set<std::shared_ptr<Silent>> silent_;  // accepted connections without input
  std::list<stream_protocol::socket> ready_;  // those with input, which wait for a slot
  std::optional<std::chrono::steady_clock::time_point> full_since_;
};

}  // namespace

class HttpServer::Impl {
 public:
  Impl()
      : loop_(std::make_shared<Loop>(&shared_.io)),
        work_(shared_.io.get_executor()),
        thread_([this] {
          NameThread("sotto-http");
          shared_.io.run();
        }) {}

  ~Impl() {
    Stop(std::chrono::milliseconds(0));
    loop_->Close();
  }

  void Listen(int listener, const HttpLimits& limits, HttpHandler* handler, TlsContextSource tls) {
    ListenerState& state = AddListenerState();
    state.limits = limits;
    state.handler = handler;
    state.tls = std::move(tls);
    Listener& made = listeners_.emplace_back(&shared_, &state, listener);
    asio::post(shared_.io, [&made] { made.Accept(); });
  }

  void WakeStreams() {
    if (wake_pending_.exchange(true)) return;
    loop_->Post([this] {
      wake_pending_ = false;
      // Iterate over a copy, because a stream that finishes removes itself from its set.
      for (Session* session : Streams()) session->Pump();
    });
  }

  void Stop(std::chrono::milliseconds grace) {
    AwaitIdle(grace);
    shared_.io.stop();
    if (!thread_.joinable()) return;
    thread_.join();
    for (Listener& listener : listeners_) listener.RefuseAtStop();
  }

  std::shared_ptr<HttpLoop> loop() const { return loop_; }

 private:
  ListenerState& AddListenerState() {
    const MutexLock lock(shared_.mutex);
    return shared_.listener_states.emplace_back();
  }

  // Stops accepting connections, and waits for the responses that are due.
  void AwaitIdle(std::chrono::milliseconds grace) {
    const MutexLock lock(shared_.mutex);
    if (!std::exchange(shared_.stopping, true)) {
      asio::post(shared_.io, [this] {
        for (Listener& listener : listeners_) listener.Close();
      });
    }
    shared_.idle.wait_for(
        shared_.mutex, grace,
        [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(shared_.mutex) { return shared_.busy == 0; });
  }

  std::vector<Session*> Streams() {
    const MutexLock lock(shared_.mutex);
    std::vector<Session*> out;
    for (const ListenerState& state : shared_.listener_states) {
      out.insert(out.end(), state.streams.begin(), state.streams.end());
    }
    return out;
  }

  Shared shared_;
  const std::shared_ptr<Loop> loop_;
  std::list<Listener> listeners_;
  asio::executor_work_guard<asio::io_context::executor_type> work_;
  std::atomic<bool> wake_pending_{false};
  std::thread thread_;
};

HttpServer::HttpServer() : impl_(std::make_unique<Impl>()) {}
HttpServer::~HttpServer() = default;

void HttpServer::Listen(int listener, const HttpLimits& limits, HttpHandler* handler,
                        TlsContextSource tls) {
  impl_->Listen(listener, limits, handler, std::move(tls));
}
void HttpServer::WakeStreams() { impl_->WakeStreams(); }
std::shared_ptr<HttpLoop> HttpServer::loop() const { return impl_->loop(); }
void HttpServer::Stop(std::chrono::milliseconds grace) { impl_->Stop(grace); }

}  // namespace sotto
