// The byte stream of one HTTP connection, plain or TLS, with deadlines. Only for http_server.cc,
// which compiles Beast.
#ifndef SOTTO_GOSSIP_SERVER_HTTP_HTTP_WIRE_INTERNAL_H_
#define SOTTO_GOSSIP_SERVER_HTTP_HTTP_WIRE_INTERNAL_H_

#include <openssl/ssl.h>

#include <boost/asio/generic/stream_protocol.hpp>
#include <boost/asio/ssl/context.hpp>
#include <boost/asio/ssl/stream_base.hpp>
#include <boost/beast/core/basic_stream.hpp>
#include <boost/beast/ssl/ssl_stream.hpp>
#include <memory>
#include <optional>
#include <utility>

namespace sotto {

class HttpWire {
 public:
  using Plain = boost::beast::basic_stream<boost::asio::generic::stream_protocol>;
  using executor_type = Plain::executor_type;
  using Socket = boost::asio::generic::stream_protocol::socket;

  // `context`: null for a plain connection.
  HttpWire(Socket socket, std::shared_ptr<boost::asio::ssl::context> context)
      : context_(std::move(context)) {
    if (context_ != nullptr) {
      tls_.emplace(Plain(std::move(socket)), *context_);
    } else {
      plain_.emplace(std::move(socket));
    }
  }

  bool is_secure() const { return tls_ && !skips_tls_; }
  // Instead of the handshake: the connection is plain from now on.
  void SkipTls() { skips_tls_ = true; }
  Plain& plain() { return tls_ ? tls_->next_layer() : *plain_; }
  executor_type get_executor() { return plain().get_executor(); }

  // Must be the first operation on a TLS connection. `first` was already read from plain().
  template <typename Handler>
  void async_handshake(boost::asio::const_buffer first, Handler&& handler) {
    tls_->async_handshake(boost::asio::ssl::stream_base::server, first,
                          std::forward<Handler>(handler));
  }
  // Sends close_notify, and does not wait for the client's. Only plain() can be read afterwards.
  template <typename Handler>
  void async_shutdown(Handler&& handler) {
    SSL* const ssl = tls_->native_handle();
    SSL_set_shutdown(ssl, SSL_get_shutdown(ssl) | SSL_RECEIVED_SHUTDOWN);
    tls_->async_shutdown(std::forward<Handler>(handler));
  }
  template <typename Buffers, typename Handler>
  void async_read_some(const Buffers& buffers, Handler&& handler) {
    if (is_secure()) return tls_->async_read_some(buffers, std::forward<Handler>(handler));
    plain().async_read_some(buffers, std::forward<Handler>(handler));
  }
  template <typename Buffers, typename Handler>
  void async_write_some(const Buffers& buffers, Handler&& handler) {
    if (is_secure()) return tls_->async_write_some(buffers, std::forward<Handler>(handler));
    plain().async_write_some(buffers, std::forward<Handler>(handler));
  }

 private:
  const std::shared_ptr<boost::asio::ssl::context> context_;
  std::optional<Plain> plain_;
  std::optional<boost::beast::ssl_stream<Plain>> tls_;
  bool skips_tls_ = false;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_HTTP_HTTP_WIRE_INTERNAL_H_
