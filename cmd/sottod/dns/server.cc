#include "cmd/sottod/dns/server.h"

#include <algorithm>
#include <array>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/write.hpp>
#include <cstdint>
#include <optional>
#include <thread>
#include <utility>
#include <vector>

#include "cmd/sottod/dns/udp_queries.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/thread_name.h"
#include "gossip/network/udp_transport.h"
#include "gossip/network/uninherited.h"
#include "sotto/endpoint_text.h"

namespace sotto::dns {
namespace {

namespace asio = boost::asio;
using asio::ip::tcp;
using boost::system::error_code;

// After a failed accept, for example at the limit of open files.
constexpr std::chrono::milliseconds kAcceptPause{100};

// Answers the queries of one TCP client, one after the other. Its pending operations own it.
class Connection : public std::enable_shared_from_this<Connection> {
 public:
  Connection(tcp::socket socket, Responder* responder, std::chrono::milliseconds deadline)
      : socket_(std::move(socket)), responder_(responder), deadline_(deadline) {}

  void AwaitQuery() {
    timer_.expires_after(deadline_);
    timer_.async_wait([weak = weak_from_this()](error_code error) {
      if (const auto self = weak.lock(); self != nullptr && !error) self->Close();
    });
    asio::async_read(socket_, asio::buffer(length_), Then{shared_from_this(), &Connection::Read});
  }

  void Close() {
    error_code ignored;
    socket_.close(ignored);
  }

  asio::steady_timer::time_point expiry() const { return timer_.expiry(); }

 private:
  struct Then {
    std::shared_ptr<Connection> self;
    void (Connection::*next)();
    void operator()(error_code error, size_t) const {
      if (!error) (self.get()->*next)();
    }
  };

  void Read() {
    const size_t size = size_t{length_[0]} << 8 | length_[1];
    if (size > kQueryBytesMax) return;
    buffer_.resize(size);
    asio::async_read(socket_, asio::buffer(buffer_), Then{shared_from_this(), &Connection::Reply});
  }

  void Reply() {
    buffer_ = responder_->Answer(buffer_, Transport::kTcp);
    if (buffer_.empty()) return;
    length_ = {static_cast<uint8_t>(buffer_.size() >> 8), static_cast<uint8_t>(buffer_.size())};
    buffer_.insert(buffer_.begin(), length_.begin(), length_.end());
    asio::async_write(socket_, asio::buffer(buffer_),
                      Then{shared_from_this(), &Connection::AwaitQuery});
  }

  tcp::socket socket_;
  Responder* const responder_;
  const std::chrono::milliseconds deadline_;
  asio::steady_timer timer_{socket_.get_executor()};
  std::array<uint8_t, 2> length_{};
  std::vector<uint8_t> buffer_;
};

class AsioServer final : public Server {
 public:
  explicit AsioServer(const ServerLimits& limits) : limits_(limits) {}
  ~AsioServer() override {
    io_.stop();
    if (thread_.joinable()) thread_.join();
  }

  absl::Status Bind(const Endpoint& endpoint) {
    SOTTO_ASSIGN_OR_RETURN(sockets_, UdpTransport::Open(io_.get_executor(), {endpoint}));
    // Any other socket replies from the address that it is bound to.
    if (IsWildcard(endpoint)) {
      ReportDestinations(sockets_->udp_socket(0).native_handle(), IsV4(endpoint));
    }
    return absl::OkStatus();
  }

  void Start(Responder responder) override {
    responder_.emplace(std::move(responder));
    AwaitDatagrams();
    AwaitClient();
    thread_ = std::thread([this] {
      NameThread("sotto-dns");
      io_.run();
    });
  }

  Endpoint bound() const override { return sockets_->bound().front(); }

 private:
  void AwaitDatagrams() {
    sockets_->udp_socket(0).async_wait(asio::socket_base::wait_read, [this](error_code error) {
      if (error == asio::error::operation_aborted) return;
      AnswerUdpQueries(sockets_->udp_socket(0).native_handle(), *responder_);
      AwaitDatagrams();
    });
  }

  void AwaitClient() {
    sockets_->acceptors().front().async_wait(tcp::acceptor::wait_read, [this](error_code error) {
      if (error != asio::error::operation_aborted) Accept();
    });
  }

  void Accept() {
    error_code error;
    tcp::socket socket =
        AcceptUninherited(sockets_->acceptors().front(), io_.get_executor(), error);
    if (error && error != asio::error::would_block) {
      pause_.expires_after(kAcceptPause);
      return pause_.async_wait([this](error_code) { AwaitClient(); });
    }
    if (!error) {
      MakeRoom();
      const auto connection =
          std::make_shared<Connection>(std::move(socket), &*responder_, limits_.deadline);
      connections_.push_back(connection);
      connection->AwaitQuery();
    }
    AwaitClient();
  }

  void MakeRoom() {
    std::erase_if(connections_, [](const auto& connection) { return connection.expired(); });
    if (connections_.size() < limits_.connections_max) return;
    const auto oldest = std::ranges::min_element(
        connections_, {}, [](const auto& connection) { return connection.lock()->expiry(); });
    oldest->lock()->Close();
    connections_.erase(oldest);
  }

  const ServerLimits limits_;
  std::optional<Responder> responder_;
  asio::io_context io_{1};
  asio::steady_timer pause_{io_};
  std::unique_ptr<UdpTransport> sockets_;
  std::vector<std::weak_ptr<Connection>> connections_;
  std::thread thread_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<Server>> Server::Open(const Endpoint& endpoint,
                                                     const ServerLimits& limits) {
  auto server = std::make_unique<AsioServer>(limits);
  SOTTO_RETURN_IF_ERROR(server->Bind(endpoint));
  return std::unique_ptr<Server>(std::move(server));
}

}  // namespace sotto::dns
