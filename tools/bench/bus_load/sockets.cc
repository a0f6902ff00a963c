// The systems behind a socket: minimal clients of NATS and of sottod, and bare TLS.
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <array>
#include <charconv>
#include <chrono>
#include <cstring>
#include <ctime>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "crypto/pki/authority.h"
#include "tools/bench/bus_load/transport.h"
#include "tools/bench/openssl_gcm.h"

namespace sotto::bench {
namespace {

constexpr size_t kClientBufferBytes = size_t{128} << 10;

sockaddr_in Loopback(int port) {
  return {AF_INET, htons(static_cast<uint16_t>(port)), {htonl(INADDR_LOOPBACK)}};
}

// `address` is a socket path, or a port on 127.0.0.1.
int ConnectTo(const std::string& address) {
  const bool is_path = address.starts_with('/');
  const int fd = socket(is_path ? AF_UNIX : AF_INET, SOCK_STREAM, 0);
  sockaddr_un path{AF_UNIX};
  address.copy(path.sun_path, sizeof path.sun_path - 1);
  sockaddr_in port = Loopback(is_path ? 0 : std::stoi(address));
  const int result = is_path ? connect(fd, reinterpret_cast<sockaddr*>(&path), sizeof path)
                             : connect(fd, reinterpret_cast<sockaddr*>(&port), sizeof port);
  Require(result == 0, "cannot connect to " + address);
  const int on = 1;
  if (!is_path) setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  return fd;
}

size_t LastNumber(std::string_view line) {
  size_t number = 0;
  std::from_chars(line.data() + line.rfind(' ') + 1, line.data() + line.size(), number);
  return number;
}

// A view is valid until the next read.
class Connection {
 public:
  explicit Connection(const std::string& address) : fd_(ConnectTo(address)) {}

  void Write(std::string_view bytes) const {
    const ssize_t sent = send(fd_, bytes.data(), bytes.size(), MSG_NOSIGNAL);
    Require(sent == static_cast<ssize_t>(bytes.size()), "the server closed the connection");
  }
  bool has_input() const { return !rest_.empty(); }
  std::string_view Line() {
    while (rest_.find('\n') == std::string_view::npos) Fill();
    return Bytes(rest_.find('\n') + 1);
  }
  std::string_view Bytes(size_t size) {
    while (rest_.size() < size) Fill();
    const std::string_view bytes = rest_.substr(0, size);
    rest_.remove_prefix(size);
    return bytes;
  }

 private:
  void Fill() {
    if (!rest_.empty()) std::memmove(buffer_.data(), rest_.data(), rest_.size());
    const ssize_t got = recv(fd_, buffer_.data() + rest_.size(), buffer_.size() - rest_.size(), 0);
    Require(got > 0, "the server closed the connection");
    rest_ = {buffer_.data(), rest_.size() + static_cast<size_t>(got)};
  }

  const int fd_;
  std::string buffer_ = std::string(2 * kClientBufferBytes, '\0');
  std::string_view rest_;
};

class Nats final : public Transport {
 public:
  Nats(Sinks& sinks, const std::vector<std::string>& addresses) : publisher_(addresses.at(0)) {
    publisher_.Write("CONNECT {\"verbose\":false}\r\nSUB reply 1\r\n");
    for (size_t i = 0; i < sinks.size(); ++i) {
      std::thread(Subscribe, addresses.at(i + 1), std::ref(sinks[i])).detach();
    }
    // NATS does not say when the other servers know of a subscription.
    std::this_thread::sleep_for(std::chrono::milliseconds(500));
  }

  void Publish(std::string_view topic, std::string_view payload) override {
    absl::StrAppend(&pending_.append("PUB ").append(topic), " ", payload.size(), "\r\n");
    pending_.append(payload).append("\r\n");
    if (pending_.size() >= kClientBufferBytes) Flush();
  }
  void Flush() override {
    if (!pending_.empty()) publisher_.Write(pending_);
    pending_.clear();
  }
  void Confirm() override {
    pending_.append("PING\r\n");
    Flush();
    while (!publisher_.Line().starts_with("PONG")) continue;
  }
  // Like NATS's own clients, both ends write once for all the messages that one read has brought.
  uint64_t Repeat(const Exchange& exchange, int64_t end_nanos) override {
    const std::string request =
        absl::StrCat("PUB t reply ", exchange.payload.size(), "\r\n", exchange.payload, "\r\n");
    for (int i = 0; i < exchange.in_flight; ++i) pending_ += request;
    uint64_t count = 0;
    for (int open = exchange.in_flight; open > 0;) {
      if (!publisher_.has_input()) Flush();
      const std::string_view line = publisher_.Line();
      if (line.starts_with("PING")) pending_ += "PONG\r\n";
      if (!line.starts_with("MSG")) continue;
      publisher_.Bytes(LastNumber(line) + 2);
      ++count;
      if (NowNanos() < end_nanos) {
        pending_ += request;
      } else {
        --open;
      }
    }
    return count;
  }

 private:
  static void Subscribe(const std::string& address, Sink& sink) {
    Connection connection(address);
    connection.Write("CONNECT {\"verbose\":false}\r\nSUB t 1\r\nPING\r\n");
    for (std::string replies;;) {
      if (!replies.empty() && !connection.has_input()) connection.Write(std::exchange(replies, {}));
      const std::string_view line = connection.Line();
      if (line.starts_with("MSG t 1 reply")) {
        const size_t size = LastNumber(line);
        absl::StrAppend(&replies, "PUB reply ", size, "\r\n");
        replies += connection.Bytes(size + 2);
      } else if (line.starts_with("MSG")) {
        sink.Take(connection.Bytes(LastNumber(line) + 2));
      } else if (line.starts_with("PING")) {
        connection.Write("PONG\r\n");
      } else if (line.starts_with("PONG")) {
        sink.is_ready = true;
      }
    }
  }

  Connection publisher_;
  std::string pending_;
};

class Daemon final : public Transport {
 public:
  Daemon(Sinks& sinks, const std::vector<std::string>& addresses) : publisher_(addresses.at(0)) {
    for (size_t i = 0; i < sinks.size(); ++i) {
      std::thread(Subscribe, addresses.at(i + 1), std::ref(sinks[i])).detach();
    }
  }

  // A batch has one topic, which is that of its first message.
  void Publish(std::string_view topic, std::string_view payload) override {
    if (pending_.empty()) topic_ = topic;
    absl::StrAppend(&pending_, payload.size(), "\n");
    pending_.append(payload).append("\n");
    if (pending_.size() >= kClientBufferBytes) Flush();
  }
  // One request is in flight while the next batch is built.
  void Flush() override {
    if (pending_.empty()) return;
    if (std::exchange(has_request_, true)) ReadResponse();
    publisher_.Write(absl::StrCat("POST /v1/topics/", topic_,
                                  "?batch=1 HTTP/1.1\r\nHost: localhost\r\nContent-Length: ",
                                  pending_.size(), "\r\n\r\n", pending_));
    pending_.clear();
  }
  void Confirm() override {
    Flush();
    if (std::exchange(has_request_, false)) ReadResponse();
  }

 private:
  void ReadResponse() {
    std::string_view line = publisher_.Line();
    Require(line.starts_with("HTTP/1.1 200"), line);
    size_t length = 0;
    while ((line = publisher_.Line()) != "\r\n") {
      if (line.starts_with("Content-Length")) length = LastNumber(line);
    }
    publisher_.Bytes(length);
  }

  static void Subscribe(const std::string& address, Sink& sink) {
    Connection connection(address);
    const std::string target = sink.uses_prefix ? absl::StrCat(kRoomPrefix, "?prefix=1") : "t";
    connection.Write("GET /v1/topics/" + target + " HTTP/1.1\r\nHost: localhost\r\n\r\n");
    std::string_view line = connection.Line();
    Require(line.starts_with("HTTP/1.1 200"), line);
    while (true) {
      line = connection.Line();
      if (line.starts_with("message ")) {
        sink.Take(connection.Bytes(LastNumber(line) + 1));
      } else if (line.starts_with("gap ")) {
        ++sink.gaps;
      } else if (line == "ready\n") {
        sink.is_ready = true;
      }
    }
  }

  Connection publisher_;
  std::string pending_;
  std::string topic_;
  bool has_request_ = false;
};

// Every block has the same size, so it needs no framing.
class BareTls final : public Transport {
 public:
  BareTls(Sink& sink, size_t payload_bytes)
      : payload_bytes_(payload_bytes), sealed_(kBlock * payload_bytes + OpenSslGcm::kTagBytes) {
    const int listener = socket(AF_INET, SOCK_STREAM, 0);
    sockaddr_in address = Loopback(0);
    socklen_t size = sizeof address;
    auto* generic = reinterpret_cast<sockaddr*>(&address);
    Require(bind(listener, generic, size) == 0 && listen(listener, 1) == 0 &&
                getsockname(listener, generic, &size) == 0,
            "cannot listen");
    SSL_set_fd(ssl_, ConnectTo(std::to_string(ntohs(address.sin_port))));
    std::thread([this, &sink, fd = accept(listener, nullptr, nullptr)] {
      Serve(fd, sink);
    }).detach();
    Require(SSL_connect(ssl_) == 1, "the TLS handshake failed");
  }

  void Publish(std::string_view, std::string_view payload) override {
    plain_.insert(plain_.end(), payload.begin(), payload.end());
    if (plain_.size() < kBlock * payload_bytes_) return;
    size_t written = 0;
    Require(gcm_.Seal(counter_++, kKey, plain_, sealed_) &&
                SSL_write_ex(ssl_, sealed_.data(), sealed_.size(), &written) == 1,
            "cannot write a block");
    plain_.clear();
  }

 private:
  static constexpr size_t kBlock = 128;  // messages; the load publishes a multiple of it
  static constexpr std::array<uint8_t, 32> kKey{1};

  void Serve(int fd, Sink& sink) const {
    const PemPair pem = CreateAuthority("bench", SigningKeyKind::kP256, std::time(nullptr)).value();
    const auto bio = [](const std::string& text) { return BIO_new_mem_buf(text.c_str(), -1); };
    SSL* ssl = SSL_new(SSL_CTX_new(TLS_server_method()));
    SSL_use_certificate(ssl,
                        PEM_read_bio_X509(bio(pem.certificate_pem), nullptr, nullptr, nullptr));
    SSL_use_PrivateKey(ssl, PEM_read_bio_PrivateKey(bio(pem.key_pem), nullptr, nullptr, nullptr));
    SSL_set_fd(ssl, fd);
    SSL_set_read_ahead(ssl, 1);
    Require(SSL_accept(ssl) == 1, "the TLS handshake failed");
    sink.is_ready = true;
    OpenSslGcm gcm(kKey);
    std::vector<uint8_t> sealed(sealed_.size());
    std::vector<uint8_t> plain(kBlock * payload_bytes_);
    for (uint64_t counter = 0;; ++counter) {
      for (size_t have = 0, got = 0; have < sealed.size(); have += got) {
        Require(SSL_read_ex(ssl, &sealed[have], sealed.size() - have, &got) == 1, "cannot read");
      }
      Require(gcm.Open(counter, kKey, sealed, plain), "cannot decrypt a block");
      for (size_t at = 0; at < plain.size(); at += payload_bytes_) {
        sink.Take({reinterpret_cast<const char*>(&plain[at]), payload_bytes_});
      }
    }
  }

  const size_t payload_bytes_;
  SSL* const ssl_ = SSL_new(SSL_CTX_new(TLS_client_method()));
  OpenSslGcm gcm_{kKey};
  uint64_t counter_ = 0;
  std::vector<uint8_t> plain_;
  std::vector<uint8_t> sealed_;
};

}  // namespace

std::unique_ptr<Transport> MakeBareTls(Sinks& sinks, size_t payload_bytes) {
  return std::make_unique<BareTls>(sinks.front(), payload_bytes);
}
std::unique_ptr<Transport> MakeNats(Sinks& sinks, const std::vector<std::string>& addresses) {
  return std::make_unique<Nats>(sinks, addresses);
}
std::unique_ptr<Transport> MakeDaemon(Sinks& sinks, const std::vector<std::string>& addresses) {
  return std::make_unique<Daemon>(sinks, addresses);
}

}  // namespace sotto::bench
