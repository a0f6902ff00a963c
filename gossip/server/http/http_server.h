// An HTTP/1.1 server for Unix and TCP sockets, with optional TLS. It handles framing, limits,
// deadlines and event streams. Handlers interpret the requests.
//
// Threads: one thread serves all connections and never blocks. The owner must create the server,
// call Listen() and Stop(), and destroy it from a single thread.
// Ownership: handlers are borrowed and must outlive the server.
// Invariant: clients cannot make memory grow without bound. Connections, headers, bodies and each
// stream's backlog are limited.
#ifndef SOTTO_GOSSIP_SERVER_HTTP_HTTP_SERVER_H_
#define SOTTO_GOSSIP_SERVER_HTTP_HTTP_SERVER_H_

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>

#include "gossip/server/http/http_handler.h"

namespace boost::asio::ssl {
class context;
}

namespace sotto {

// Returns the TLS context for the next connection, so that a change needs no restart. Runs on the
// server's thread and must not block.
using TlsContextSource = std::function<std::shared_ptr<boost::asio::ssl::context>()>;

// The limits of one listener.
struct HttpLimits {
  // At this limit, a new connection replaces an idle or slow one, or else gets API_BUSY.
  // On a Unix socket it first waits, unless no connection has ended for a second.
  size_t connections_max = 64;
  size_t streams_max = 32;  // part of connections_max; the rest stays free for requests
  uint64_t body_bytes_max = 64 * 1024;
  // Time for a client to send its whole request, and to read the response.
  std::chrono::milliseconds deadline = std::chrono::seconds(10);
  // Time for a stream's client to read one write.
  std::chrono::milliseconds stream_deadline = std::chrono::seconds(60);
  std::chrono::milliseconds comment_interval = std::chrono::seconds(15);
  // On a Unix socket, this many new connections can wait outside connections_max: first for their
  // request to begin, and then for a free slot. No other client can displace them.
  size_t pending_max = 0;
};

// Posts work to the server's thread. Thread-safe. Work is dropped once the server is destroyed.
class HttpLoop {
 public:
  virtual ~HttpLoop() = default;
  virtual void Post(std::function<void()> run) = 0;
  virtual void PostAt(std::chrono::steady_clock::time_point time, std::function<void()> run) = 0;
};

class HttpServer {
 public:
  static constexpr uint32_t kHeaderBytesMax = 8 * 1024;

  HttpServer();
  // Closes all connections.
  ~HttpServer();
  HttpServer(const HttpServer&) = delete;
  HttpServer& operator=(const HttpServer&) = delete;

  // Takes ownership of a listening socket, which may already have queued connections. `tls` is null
  // for plain HTTP.
  void Listen(int listener, const HttpLimits& limits, HttpHandler* handler,
              TlsContextSource tls = nullptr);

  // Signals that streams have new data. Thread-safe. Calls in a burst are coalesced.
  void WakeStreams();
  std::shared_ptr<HttpLoop> loop() const;

  // Stops accepting connections, waits up to `grace` for pending responses, then joins the thread.
  // No handler is called afterwards.
  void Stop(std::chrono::milliseconds grace);

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_HTTP_HTTP_SERVER_H_
