// One TLS connection between two nodes: handshake, preamble, then sealed frames that carry
// messages. docs/internals/protocol.md, Streams, has the bytes; crypto/pki/tls_context.h says who
// may speak.
//
// Limits are checked before memory is taken, and memory follows the bytes that came, not the ones
// that were promised. Each step has a deadline, and the whole has one. Threads: all on the socket's
// executor. Included by the node's shell only.
#ifndef SOTTO_GOSSIP_NETWORK_STREAM_CHANNEL_H_
#define SOTTO_GOSSIP_NETWORK_STREAM_CHANNEL_H_

#include <boost/asio/awaitable.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ssl/context.hpp>
#include <boost/asio/ssl/stream.hpp>
#include <boost/asio/steady_timer.hpp>
#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "crypto/frame/frame_codec.h"
#include "crypto/pki/tls_context.h"
#include "gossip/base/fork_watch.h"
#include "gossip/network/segment_watch.h"

namespace sotto {

class StreamChannel : public std::enable_shared_from_this<StreamChannel> {
 public:
  static constexpr std::chrono::seconds kHandshakeTimeout{5};
  static constexpr std::chrono::seconds kStepTimeout{10};
  static constexpr std::chrono::seconds kWholeTimeout{30};

  // `socket` is connected. `expected_name` empty: any node of the cluster.
  static std::shared_ptr<StreamChannel> Create(boost::asio::ip::tcp::socket socket,
                                               TlsContextRef tls, bool is_server,
                                               std::string expected_name);
  ~StreamChannel();

  // For the dialer: ends the stream if large segments stall. Until BeginSealed(), the peer should
  // answer within `patience`.
  void WatchSegments(Duration patience, SegmentWatch::Handlers handlers);
  bool HaveSegmentsStalled() const { return watch_ && watch_->has_stalled(); }
  std::optional<Duration> RoundTrip() {
    return TcpRoundTrip(stream_.lowest_layer().native_handle());
  }

  boost::asio::awaitable<absl::Status> Handshake(std::chrono::seconds timeout = kHandshakeTimeout);
  boost::asio::awaitable<absl::Status> WritePreamble(std::string bytes);
  boost::asio::awaitable<absl::StatusOr<std::string>> ReadPreamble();

  // From here on messages pass. `sealer` and `opener` are of this stream's two directions.
  void BeginSealed(std::unique_ptr<StreamSealer> sealer, std::unique_ptr<StreamOpener> opener);
  boost::asio::awaitable<absl::Status> Write(std::string message);
  boost::asio::awaitable<absl::StatusOr<std::string>> Read();

  // The longest message that Read() takes; at first kStreamMessageBytesMax.
  void LimitMessages(size_t bytes) { message_bytes_max_ = bytes; }
  std::chrono::steady_clock::time_point whole_end() const { return whole_end_; }

  // Waits until the peer sends or closes, or until CancelWait(). The timeout closes the stream.
  boost::asio::awaitable<void> AwaitInput(std::chrono::milliseconds timeout);
  void CancelWait();
  // Whether TLS has read anything from the peer.
  bool HasReceivedBytes();

  // Says goodbye by TLS within a second, then closes.
  boost::asio::awaitable<void> Shutdown();
  // Ends everything at once; pending operations fail.
  void Close();
  bool is_open() const { return stream_.lowest_layer().is_open(); }

  const TlsPeer& peer() const { return peer_; }
  // "TLSv1.3 TLS_AES_256_GCM_SHA384 X25519", after the handshake.
  const std::string& tls_description() const { return tls_description_; }
  std::string tls_group() { return TlsGroup(stream_.native_handle()); }  // after the handshake
  const boost::asio::ip::tcp::endpoint& remote() const { return remote_; }
  // Why the last frame was refused; kNone if none was.
  DropReason last_drop() const { return last_drop_; }
  uint64_t payload_sent() const { return payload_sent_; }
  uint64_t payload_received() const { return payload_received_; }

 private:
  friend class PipelinedChannel;

  StreamChannel(boost::asio::ip::tcp::socket socket, TlsContextRef tls, bool is_server,
                std::string expected_name);
  void Arm(std::chrono::steady_clock::duration step);
  absl::Status Explain(std::string_view what, const boost::system::error_code& ec);
  boost::asio::awaitable<absl::Status> ReadExactly(uint8_t* data, size_t size);
  boost::asio::awaitable<absl::Status> ReadFrame();
  absl::Status CheckFrameSize(size_t size);
  // Appends the plaintext to `out`.
  absl::Status OpenFrame(std::span<const uint8_t> frame, std::string& out);

  const ForkGuard fork_;  // a forked child must not write TLS records
  const TlsContextRef tls_;
  const bool is_server_;
  const std::string expected_name_;
  TlsPeer peer_;  // before the stream, which it must outlive
  boost::asio::ssl::context context_;
  boost::asio::ssl::stream<boost::asio::ip::tcp::socket> stream_;
  boost::asio::steady_timer timer_;
  std::shared_ptr<SegmentWatch> watch_;  // may be null
  const std::chrono::steady_clock::time_point whole_end_;
  boost::asio::ip::tcp::endpoint remote_;
  std::string tls_description_;
  std::unique_ptr<StreamSealer> sealer_;
  std::unique_ptr<StreamOpener> opener_;
  std::string received_;  // opened plaintext not yet taken
  size_t message_bytes_max_;
  bool timed_out_ = false;
  DropReason last_drop_ = DropReason::kNone;
  uint64_t payload_sent_ = 0;
  uint64_t payload_received_ = 0;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NETWORK_STREAM_CHANNEL_H_
