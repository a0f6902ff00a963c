// The interface between the HTTP server and its handlers: requests, responses and event streams.
//
// Threads: all calls run on the server's thread. Use HttpServer::loop() to post to it.
#ifndef SOTTO_GOSSIP_SERVER_HTTP_HTTP_HANDLER_H_
#define SOTTO_GOSSIP_SERVER_HTTP_HTTP_HANDLER_H_

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "sotto/secret_bytes.h"

namespace sotto {

struct HttpRequest {
  std::string method;    // "GET" also for HEAD; the server omits the body
  bool is_head = false;  // a HEAD request cannot get a stream
  std::string target;    // "/v1/members?all=1"
  std::string host;      // empty if the header is missing
  std::string last_event_id;
  std::string cookie, authorization;  // raw header values
  std::string forwarded_for;          // the last entry of X-Forwarded-For
  std::string origin, fetch_site;     // Origin and Sec-Fetch-Site
  std::string body;
};

struct HttpResponse {
  int http_status = 200;
  std::string content_type = "application/json";
  std::string body;
  std::string allow;   // for status 405: the allowed methods
  bool close = false;  // closes the connection after the response
  std::vector<std::pair<std::string, std::string>> headers;  // extra headers, sent in this order
  // Closes the connection if half of the listener's are in use. Clients that never pause then
  // cannot keep others out.
  bool close_if_crowded = false;
  // The rest of the body, if it has a secret. The server sends it without making a copy.
  std::shared_ptr<const SecretBytes> secret_end = nullptr;
};

// Server-sent events for one client, which reads them at its own pace.
class HttpStream {
 public:
  virtual ~HttpStream() = default;
  // Returns the data queued since the last call, which may be empty.
  virtual std::string Take() = 0;
  enum class State { kOpen, kOver, kBroken };  // kOver: close when drained; kBroken: close now
  virtual State state() const = 0;
  virtual std::string_view content_type() const { return "text/event-stream"; }
  // Whether HttpLimits::stream_deadline applies.
  virtual bool has_write_deadline() const { return true; }
};

// A pending request. Call Answer() or Stream() exactly once. Dropping the call without a response
// closes the connection.
class HttpCall {
 public:
  virtual ~HttpCall() = default;
  virtual void Answer(const HttpResponse& reply) = 0;
  // Reserves a stream slot until the stream ends or Answer() is called. False if none is free.
  virtual bool ReserveStream() = 0;
  // For a slow call: its connection stops counting against the listener's limits until the call
  // ends. False if `waits_max` calls already wait. Stream() may follow.
  virtual bool ReserveWait(size_t waits_max) = 0;
  virtual void Stream(std::shared_ptr<HttpStream> stream) = 0;
  // Sends the stream's new data. HttpServer::WakeStreams does this for all streams.
  virtual void Pump() = 0;
  // The connection's socket, for looking up the peer's address or credentials.
  virtual int socket() = 0;
};

class HttpHandler {
 public:
  virtual ~HttpHandler() = default;
  // Must not block.
  virtual void Handle(HttpRequest request, std::shared_ptr<HttpCall> call) = 0;
  // The largest body of a request. `usual` is the listener's limit.
  virtual uint64_t BodyBytesMax(std::string_view /*target*/, uint64_t usual) { return usual; }
  // Builds the response for the server's own errors: API_TOO_LARGE, API_BAD_REQUEST, API_BUSY.
  virtual HttpResponse Refusal(int http_status, std::string_view code,
                               std::string_view message) = 0;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_HTTP_HTTP_HANDLER_H_
