#include "gossip/network/stream_channel.h"

#include <openssl/ssl.h>

#include <algorithm>
#include <array>
#include <boost/asio/buffer.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/ssl/error.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>
#include <ctime>
#include <span>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gossip/base/check.h"
#include "gossip/wire/wire.h"
#include "sotto/coded_error.h"

namespace sotto {

namespace asio = boost::asio;
using asio::awaitable;
using asio::redirect_error;
using asio::use_awaitable;
using asio::ip::tcp;
using boost::system::error_code;

namespace {

constexpr size_t kSealedFrameBytesMax = kStreamChunkBytesMax + kFrameOverheadBytes;
// Longer than a busy peer makes a sync wait, and shorter than kStepTimeout.
constexpr Duration kFrameExpectedWithin = Duration::Seconds(5);

SSL_CTX* Retain(SSL_CTX* context) {
  SSL_CTX_up_ref(context);
  return context;
}

void PutU32(uint32_t value, std::string& out) {
  for (int shift = 24; shift >= 0; shift -= 8) out.push_back(static_cast<char>(value >> shift));
}

absl::Status NotSealed() {
  return CodedError(absl::StatusCode::kFailedPrecondition, codes::kStreamFailed,
                    "the connection cannot be used because this process connected to itself");
}

uint32_t GetU32(const uint8_t* bytes) {
  return uint32_t{bytes[0]} << 24 | uint32_t{bytes[1]} << 16 | uint32_t{bytes[2]} << 8 | bytes[3];
}

}  // namespace

std::shared_ptr<StreamChannel> StreamChannel::Create(tcp::socket socket, TlsContextRef tls,
                                                     bool is_server, std::string expected_name) {
  return std::shared_ptr<StreamChannel>(
      new StreamChannel(std::move(socket), std::move(tls), is_server, std::move(expected_name)));
}

StreamChannel::StreamChannel(tcp::socket socket, TlsContextRef tls, bool is_server,
                             std::string expected_name)
    : tls_(std::move(tls)),
      is_server_(is_server),
      expected_name_(std::move(expected_name)),
      context_(Retain(tls_->native())),
      stream_(std::move(socket), context_),
      timer_(stream_.get_executor()),
      whole_end_(std::chrono::steady_clock::now() + kWholeTimeout),
      message_bytes_max_(kStreamMessageBytesMax) {
  error_code ignored;
  remote_ = stream_.lowest_layer().remote_endpoint(ignored);
  stream_.lowest_layer().set_option(tcp::no_delay(true), ignored);
  tls_->Prepare(stream_.native_handle(), is_server_, expected_name_, &peer_,
                [] { return static_cast<int64_t>(std::time(nullptr)); });
}

StreamChannel::~StreamChannel() { Close(); }

void StreamChannel::Close() {
  error_code ignored;
  timer_.cancel();
  if (watch_) watch_->Stop();
  // A child's copy of the descriptor would keep the connection open.
  if (!fork_.InChild()) stream_.lowest_layer().shutdown(tcp::socket::shutdown_send, ignored);
  stream_.lowest_layer().close(ignored);
}

void StreamChannel::WatchSegments(Duration patience, SegmentWatch::Handlers handlers) {
  watch_ = std::make_shared<SegmentWatch>(stream_.next_layer(), std::move(handlers));
  watch_->ExpectInput(patience);
}

void StreamChannel::Arm(std::chrono::steady_clock::duration step) {
  if (watch_) watch_->Wake();
  timer_.expires_at(std::min(std::chrono::steady_clock::now() + step, whole_end_));
  timer_.async_wait([weak = weak_from_this()](const error_code& ec) {
    const std::shared_ptr<StreamChannel> self = weak.lock();
    if (!self || ec) return;
    if (self->timer_.expiry() > std::chrono::steady_clock::now()) return;  // armed anew meanwhile
    self->timed_out_ = true;
    error_code ignored;
    self->stream_.lowest_layer().close(ignored);
  });
}

absl::Status StreamChannel::Explain(std::string_view what, const error_code& ec) {
  const std::string action(what);
  if (HaveSegmentsStalled()) {
    return CodedError(
        absl::StatusCode::kUnavailable, codes::kStreamFailed,
        absl::StrCat(action, ": large packets were lost; the next connection uses small ones"));
  }
  if (timed_out_) {
    return CodedError(absl::StatusCode::kDeadlineExceeded, codes::kStreamTimeout,
                      absl::StrCat(action, ": the peer did not respond in time"));
  }
  if (!peer_.verdict.ok() || ec.category() == asio::error::get_ssl_category()) {
    // Asio has taken the error off OpenSSL's queue into `ec`.
    const bool ssl = ec.category() == asio::error::get_ssl_category();
    return DescribeTlsFailure(
        what, peer_, ssl ? static_cast<unsigned long>(static_cast<unsigned>(ec.value())) : 0);
  }
  if (ec == asio::error::eof || ec == asio::ssl::error::stream_truncated ||
      ec == asio::error::connection_reset || ec == asio::error::broken_pipe) {
    return CodedError(absl::StatusCode::kUnavailable, codes::kStreamClosed,
                      absl::StrCat(action, ": the peer closed the connection"));
  }
  return CodedError(absl::StatusCode::kUnavailable, codes::kStreamFailed,
                    absl::StrCat(action, ": ", ec.message()));
}

awaitable<absl::Status> StreamChannel::Handshake(std::chrono::seconds timeout) {
  if (fork_.InChild()) co_return fork_.Check();
  const auto self = shared_from_this();
  Arm(timeout);
  error_code ec;
  const auto side = is_server_ ? asio::ssl::stream_base::server : asio::ssl::stream_base::client;
  co_await stream_.async_handshake(side, redirect_error(use_awaitable, ec));
  if (ec) co_return Explain("TLS handshake", ec);
  tls_description_ = DescribeTls(stream_.native_handle());
  co_return tls_->CheckHandshake(stream_.native_handle(), peer_);
}

awaitable<absl::Status> StreamChannel::ReadExactly(uint8_t* data, size_t size) {
  error_code ec;
  co_await asio::async_read(stream_, asio::buffer(data, size), redirect_error(use_awaitable, ec));
  if (ec) co_return Explain("reading", ec);
  co_return absl::OkStatus();
}

awaitable<absl::Status> StreamChannel::WritePreamble(std::string bytes) {
  if (fork_.InChild()) co_return fork_.Check();
  const auto self = shared_from_this();
  SOTTO_CHECK(bytes.size() <= kPreambleBytesMax);
  Arm(kStepTimeout);
  std::string out;
  PutU32(static_cast<uint32_t>(bytes.size()), out);
  out += bytes;
  error_code ec;
  co_await asio::async_write(stream_, asio::buffer(out), redirect_error(use_awaitable, ec));
  if (ec) co_return Explain("sending the handshake message", ec);
  co_return absl::OkStatus();
}

awaitable<absl::StatusOr<std::string>> StreamChannel::ReadPreamble() {
  const auto self = shared_from_this();
  Arm(kStepTimeout);
  std::array<uint8_t, 4> header;
  absl::Status status = co_await ReadExactly(header.data(), header.size());
  if (!status.ok()) co_return status;
  const uint32_t size = GetU32(header.data());
  if (size == 0 || size > kPreambleBytesMax) {
    co_return CodedError(
        absl::StatusCode::kInvalidArgument, codes::kStreamMalformed,
        absl::StrCat("the peer sent a handshake message with an invalid length of ", size,
                     " bytes"));
  }
  std::string bytes(size, '\0');
  status = co_await ReadExactly(reinterpret_cast<uint8_t*>(bytes.data()), size);
  if (!status.ok()) co_return status;
  co_return bytes;
}

void StreamChannel::BeginSealed(std::unique_ptr<StreamSealer> sealer,
                                std::unique_ptr<StreamOpener> opener) {
  sealer_ = std::move(sealer);
  opener_ = std::move(opener);
  if (watch_) watch_->ExpectInput(std::nullopt);
}

awaitable<absl::Status> StreamChannel::Write(std::string message) {
  const auto self = shared_from_this();
  if (sealer_ == nullptr) co_return NotSealed();
  SOTTO_CHECK(message.size() <= kStreamMessageBytesMax);
  payload_sent_ += message.size();
  std::string plain;
  plain.reserve(4 + message.size());
  PutU32(static_cast<uint32_t>(message.size()), plain);
  plain += message;
  std::string().swap(message);  // frees it before the write waits
  for (size_t at = 0; at < plain.size();) {
    const size_t size = std::min(kStreamChunkBytesMax, plain.size() - at);
    std::string out(2, '\0');
    const absl::Status sealed = sealer_->Seal(
        std::span<const uint8_t>(reinterpret_cast<const uint8_t*>(plain.data()) + at, size), out);
    if (!sealed.ok()) co_return sealed;
    const size_t frame_size = out.size() - 2;
    out[0] = static_cast<char>(frame_size >> 8);
    out[1] = static_cast<char>(frame_size);
    Arm(kStepTimeout);
    error_code ec;
    co_await asio::async_write(stream_, asio::buffer(out), redirect_error(use_awaitable, ec));
    if (ec) co_return Explain("writing", ec);
    at += size;
  }
  co_return absl::OkStatus();
}

awaitable<absl::Status> StreamChannel::ReadFrame() {
  Arm(kStepTimeout);
  std::array<uint8_t, 2> header;
  absl::Status status = co_await ReadExactly(header.data(), header.size());
  if (!status.ok()) co_return status;
  const size_t size = size_t{header[0]} << 8 | header[1];
  status = CheckFrameSize(size);
  if (!status.ok()) co_return status;
  std::vector<uint8_t> frame(size);
  status = co_await ReadExactly(frame.data(), size);
  if (!status.ok()) co_return status;
  co_return OpenFrame(frame, received_);
}

absl::Status StreamChannel::CheckFrameSize(size_t size) {
  if (size > kFrameOverheadBytes && size <= kSealedFrameBytesMax) return absl::OkStatus();
  last_drop_ = size <= kFrameOverheadBytes ? DropReason::kTooShort : DropReason::kTooLong;
  return CodedError(
      absl::StatusCode::kInvalidArgument, codes::kStreamMalformed,
      absl::StrCat("the peer sent a frame with an invalid length of ", size, " bytes"));
}

absl::Status StreamChannel::OpenFrame(std::span<const uint8_t> frame, std::string& out) {
  last_drop_ = opener_->Open(frame, out);
  if (last_drop_ == DropReason::kNone) return absl::OkStatus();
  return CodedError(absl::StatusCode::kUnauthenticated, codes::kStreamFrameRefused,
                    absl::StrCat("an encrypted frame from the peer was rejected: ",
                                 std::string(ToString(last_drop_))));
}

awaitable<absl::StatusOr<std::string>> StreamChannel::Read() {
  const auto self = shared_from_this();
  if (opener_ == nullptr) co_return NotSealed();
  while (true) {
    if (received_.size() >= 4) {
      const uint32_t size = GetU32(reinterpret_cast<const uint8_t*>(received_.data()));
      if (size > message_bytes_max_) {
        co_return CodedError(absl::StatusCode::kInvalidArgument, codes::kStreamMalformed,
                             absl::StrCat("the peer sent a message of ", size,
                                          " bytes, over the limit of ", message_bytes_max_));
      }
      if (received_.size() - 4 >= size) {
        // Moves the buffer into the message, so that an idle stream holds none.
        std::string message = std::exchange(received_, received_.substr(4 + size));
        message.resize(4 + size);
        message.erase(0, 4);
        payload_received_ += size;
        co_return message;
      }
    }
    if (watch_) watch_->ExpectInput(kFrameExpectedWithin);
    const absl::Status status = co_await ReadFrame();
    if (watch_) watch_->ExpectInput(std::nullopt);
    if (!status.ok()) co_return status;
  }
}

awaitable<void> StreamChannel::AwaitInput(std::chrono::milliseconds timeout) {
  const auto self = shared_from_this();
  Arm(timeout);
  error_code ignored;
  co_await stream_.lowest_layer().async_wait(tcp::socket::wait_read,
                                             redirect_error(use_awaitable, ignored));
}

bool StreamChannel::HasReceivedBytes() {
  return BIO_number_read(SSL_get_rbio(stream_.native_handle())) > 0;
}

void StreamChannel::CancelWait() {
  error_code ignored;
  stream_.lowest_layer().cancel(ignored);
}

awaitable<void> StreamChannel::Shutdown() {
  if (fork_.InChild()) co_return;
  const auto self = shared_from_this();
  Arm(std::chrono::seconds(1));
  error_code ignored;
  co_await stream_.async_shutdown(redirect_error(use_awaitable, ignored));
  Close();
}

}  // namespace sotto
