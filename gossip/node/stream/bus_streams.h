// The bus of a real node: it gives BusDriver its TLS streams, its timer and the message callback.
//
// Ownership: refers to the parts that it is given. Threads: the node's strand.
// Errors: a stream that fails is closed, and the driver opens another.
#ifndef SOTTO_GOSSIP_NODE_STREAM_BUS_STREAMS_H_
#define SOTTO_GOSSIP_NODE_STREAM_BUS_STREAMS_H_

#include <boost/asio/awaitable.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "gossip/bus/bus_driver.h"
#include "gossip/node/stream/dialer.h"
#include "gossip/node/stream/message_inbox.h"
#include "gossip/node/stream/session_parts.h"

namespace sotto {

class AppEvents;
class Conversation;
class Joiner;
class PipelinedChannel;

class BusStreams final : private BusHost {
 public:
  BusStreams(const SessionParts& sessions, const Dialer& dialer, const Joiner& joiner,
             AppEvents& events, const NodeOptions& options,
             std::shared_ptr<std::recursive_mutex> lock);

  BusDriver& driver() const { return *driver_; }
  MessageInbox& inbox() { return inbox_; }

  // Answers a BusOpen and takes the stream over. False if the caller must close it.
  boost::asio::awaitable<bool> Adopt(std::shared_ptr<Conversation> talk, uint64_t session);
  // Closes the stream to a process that has hung up. A message that is never written is known to
  // be undelivered.
  void CheckOutbound(const BootId& boot_id);
  void Stop();

 private:
  // `talk` and `channel` are null until the stream is open.
  struct Stream {
    std::shared_ptr<Conversation> talk;
    std::shared_ptr<PipelinedChannel> channel;
    Instant verified_at;
    Instant partial_frame_at;  // when one was last reported
    BootId dialed;             // zero if the peer dialed
  };

  Instant Now() override { return SteadyNow(); }
  const Protocol& Membership() override { return context_.protocol(); }
  BootId OwnBootId() override { return sessions_.cipher.identity()->boot_id(); }
  void WakeAt(Instant time) override;
  bool MayBlock() override;
  bool ExpectsMembers() override;
  void Gossip(const QueryRequest& query) override;
  void Dial(const bus::DialStream& dial) override;
  void Close(bus::StreamId id) override;
  bool CanWrite(bus::StreamId id) override;
  void Write(bus::StreamId id, std::span<const bus::Frame> frames) override;
  void Deliver(const bus::DeliverMessage& message) override;
  void Deliver(std::shared_ptr<IncomingCall> call) override { inbox_.Post(std::move(call)); }
  std::optional<MemberGroup> GroupOfDialer(const BootId& boot_id) override;

  boost::asio::awaitable<absl::Status> Connect(SessionPartsRef parts, bus::DialStream dial);
  absl::Status Attach(bus::StreamId id, const std::shared_ptr<Conversation>& talk);
  absl::StatusOr<size_t> OnInput(bus::StreamId id, std::string_view bytes);
  // An error if the stream's keys or the peer's certificate must no longer be used.
  absl::Status CheckCurrent(Stream& stream);
  void Fail(bus::StreamId id, const absl::Status& status);

  const SessionParts& sessions_;
  NodeContext& context_;
  const Dialer& dialer_;
  const Joiner& joiner_;
  AppEvents& events_;
  const bool has_expected_members_;
  boost::asio::io_context* const embedder_io_;
  MessageInbox inbox_;
  const std::shared_ptr<BusDriver> driver_;
  std::map<bus::StreamId, Stream> streams_;
  boost::asio::steady_timer timer_;
  Instant wakes_at_ = Instant::Never();
  bool is_step_posted_ = false;
  std::string header_;              // reused
  std::vector<bus::Frame> frames_;  // reused
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_STREAM_BUS_STREAMS_H_
