// Takes over an open StreamChannel for traffic in both directions at once, without a time limit.
// The bytes on the wire are the same: encrypted frames inside TLS. Asio's TLS stream makes a system
// call for every 16 KiB, so this class drives OpenSSL itself and makes one for each Flush().
//
// The channel must have no unread input and no pending operation. Closing it closes this stream.
// Ownership: shared with its pending operations. Threads: the socket's executor, or a thread that
// excludes it. Errors: after an error the stream is unusable.
#ifndef SOTTO_GOSSIP_NETWORK_PIPELINED_CHANNEL_H_
#define SOTTO_GOSSIP_NETWORK_PIPELINED_CHANNEL_H_

#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/network/stream_channel.h"

namespace sotto {

class PipelinedChannel : public std::enable_shared_from_this<PipelinedChannel> {
 public:
  // Only Close() stops the calls.
  struct Handlers {
    // Gets all unconsumed plaintext, and returns how much of it was consumed.
    std::function<absl::StatusOr<size_t>(std::string_view)> on_input;
    std::function<void()> on_drained;  // is_blocked() has become false
    std::function<void(const absl::Status&)> on_error;
  };
  // The TLS records on their way between OpenSSL and the socket.
  struct Records {
    std::string_view received;
    std::string unsent;
  };

  PipelinedChannel(std::shared_ptr<StreamChannel> channel, Handlers handlers);
  ~PipelinedChannel() { Close(); }

  absl::Status Start();
  absl::Status Append(std::string_view plaintext);
  // Sends what was appended. What the socket does not take is sent later.
  absl::Status Flush();
  bool is_blocked() const { return is_blocked_; }
  // Whether the kernel already knows that the peer has closed the stream.
  bool HasHungUp();
  void Close();

 private:
  absl::Status Seal(std::string_view plaintext);
  absl::Status SendRecords();
  void Read();
  absl::Status OnRead(size_t size);
  absl::Status OpenFrames();

  const std::shared_ptr<StreamChannel> channel_;
  const Handlers handlers_;
  Records records_;
  bool is_closed_ = false;
  bool is_blocked_ = false;

  std::string gathered_;  // small pieces of plaintext that will share a frame
  std::string sealed_;
  size_t sent_ = 0;  // of records_.unsent

  std::vector<char> socket_input_;
  const std::unique_ptr<char[]> sealed_input_;
  size_t sealed_input_size_ = 0;
  std::string plain_input_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NETWORK_PIPELINED_CHANNEL_H_
