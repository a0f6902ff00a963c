#include "gossip/node/stream/stream_listener.h"

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <chrono>
#include <utility>

#include "gossip/base/guest.h"
#include "gossip/network/udp_transport.h"
#include "gossip/network/uninherited.h"
#include "gossip/node/stream/sync_session.h"
#include "sotto/coded_error.h"

namespace sotto {

namespace asio = boost::asio;
using asio::awaitable;
using asio::redirect_error;
using asio::use_awaitable;
using asio::ip::tcp;
using boost::system::error_code;

namespace {

constexpr std::chrono::seconds kFirstByteTimeout{5};
// The loop yields to other work after this many connections, because hundreds may join at once.
constexpr size_t kAcceptsPerTurn = 8;
constexpr std::chrono::milliseconds kFullPause{20};

// A peer that gave up while its connection was in the listen queue needs no handshake.
bool HasHungUp(tcp::socket& socket) {
  pollfd state{socket.native_handle(), POLLRDHUP, 0};
  return poll(&state, 1, 0) == 1 && (state.revents & (POLLRDHUP | POLLHUP | POLLERR)) != 0;
}

}  // namespace

StreamListener::StreamListener(const SessionParts& sessions, BusStreams& bus, QueryStreams& queries,
                               const NodeOptions& options)
    : sessions_(sessions),
      context_(sessions.context),
      on_guest_(options.on_guest),
      bus_(bus),
      queries_(queries) {}

void StreamListener::Start(UdpTransport& transport) {
  for (tcp::acceptor& acceptor : transport.acceptors()) {
    asio::co_spawn(context_.executor(), Accept(sessions_.Hold(), &acceptor), IgnoreOutcome{});
  }
}

awaitable<void> StreamListener::Accept(SessionPartsRef held, tcp::acceptor* acceptor) {
  asio::steady_timer pause(context_.executor());
  std::chrono::milliseconds backoff{5};
  for (size_t taken = 0; !context_.stopped(); ++taken) {
    error_code ec;
    if (taken % kAcceptsPerTurn == 0) {
      co_await acceptor->async_wait(tcp::acceptor::wait_read, redirect_error(use_awaitable, ec));
      if (context_.stopped() || ec == asio::error::operation_aborted) co_return;
    }
    if (admission_->IsFull()) {  // new connections wait in the listen queue
      pause.expires_after(kFullPause);
      co_await pause.async_wait(redirect_error(use_awaitable, ec));
      continue;
    }
    tcp::socket socket = AcceptUninherited(*acceptor, context_.executor(), ec);
    if (ec == asio::error::connection_aborted) continue;  // the peer has closed it
    if (ec) taken = kAcceptsPerTurn - 1;                  // waits for the next one
    if (ec == asio::error::would_block) continue;
    if (ec) {
      // The process is probably out of descriptors. Connections wait in the listen queue.
      context_.reporter().Log(LogLevel::kWarn, "accept_failed", {{"error", ec.message()}});
      pause.expires_after(backoff);
      backoff = std::min(backoff * 2, std::chrono::milliseconds(1'000));
      co_await pause.async_wait(redirect_error(use_awaitable, ec));
      continue;
    }
    backoff = std::chrono::milliseconds(5);
    const auto remote = socket.remote_endpoint(ec);
    if (ec) continue;  // the peer has closed it
    auto place = std::make_shared<StreamAdmission::Place>(
        admission_->AdmitAddress(remote.address().to_string()));
    if (!*place) {
      context_.reporter().Refuse(
          CodedError(absl::StatusCode::kResourceExhausted, codes::kStreamsExhausted,
                     "too many incoming connections have not completed the TLS handshake"),
          remote.address().to_string());
      continue;
    }
    asio::co_spawn(context_.executor(), Serve(held, std::move(socket), std::move(place)),
                   IgnoreOutcome{});
  }
}

awaitable<void> StreamListener::Serve(SessionPartsRef held, tcp::socket accepted,
                                      std::shared_ptr<StreamAdmission::Place> place) {
  if (on_guest_) {
    const auto socket = std::make_shared<tcp::socket>(std::move(accepted));
    asio::steady_timer timeout(context_.executor(), kFirstByteTimeout);
    timeout.async_wait([weak = std::weak_ptr(socket)](const error_code& cancelled) {
      const auto late = cancelled ? nullptr : weak.lock();
      if (late) late->cancel();
    });
    error_code ec;
    co_await socket->async_wait(tcp::socket::wait_read, redirect_error(use_awaitable, ec));
    timeout.cancel();
    char first = 0;
    if (ec || context_.stopped() || recv(socket->native_handle(), &first, 1, MSG_PEEK) != 1) {
      co_return;
    }
    if (first == kGuestPreface) {
      if (recv(socket->native_handle(), &first, 1, 0) == 1) HandOverGuest(socket->release(ec));
      co_return;
    }
    accepted = std::move(*socket);
  }
  if (HasHungUp(accepted)) co_return;
  co_await ServeStream(held, &bus_, &queries_, std::move(accepted), admission_, std::move(place));
}

void StreamListener::HandOverGuest(int fd) {
  // Closes the descriptor if the node stops before the callback runs.
  const std::shared_ptr<int> held(new int(fd), [](int* descriptor) {
    if (*descriptor >= 0) close(*descriptor);
    delete descriptor;
  });
  context_.runner()->PostCall([on_guest = on_guest_, held] { on_guest(std::exchange(*held, -1)); });
}

}  // namespace sotto
