// Messages for members of releases without the bus: for each member a queue, and one stream at a
// time that empties it. The stream then stays open briefly for the next message.
//
// Threads: the node's strand. Ownership: it belongs to the owner of the session parts, which every
// coroutine here keeps alive. `done` is called exactly once for each accepted message.
#ifndef SOTTO_GOSSIP_NODE_STREAM_OUTBOXES_H_
#define SOTTO_GOSSIP_NODE_STREAM_OUTBOXES_H_

#include <boost/asio/awaitable.hpp>
#include <boost/asio/steady_timer.hpp>
#include <chrono>
#include <cstddef>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/network/stream_channel.h"
#include "gossip/node/stream/conversation.h"
#include "gossip/node/stream/kept_streams.h"

namespace sotto {

class Outboxes {
 public:
  // Returns a member's current address, or the reason why it is unreachable.
  using Locate = std::function<absl::StatusOr<StreamTarget>(const std::string& member)>;

  Outboxes(const SessionParts& sessions, Locate locate);

  // An error means that the queue is full. `done` is then not called.
  absl::Status Send(const std::string& member, std::string payload,
                    std::chrono::milliseconds timeout, std::function<void(absl::Status)> done);
  // Fails all pending messages with `status`. Do not call Send() afterwards.
  void Stop(const absl::Status& status);

 private:
  // Accepted messages that have not completed.
  struct Backlog {
    size_t messages = 0;
    size_t bytes = 0;
  };
  struct Message {
    std::string payload;
    std::chrono::steady_clock::time_point deadline;
    boost::asio::steady_timer timer;
    std::function<void(absl::Status)> done;  // null after completion
    Backlog* backlog;                        // of its member; valid while `done` is set
  };
  struct Outbox {
    std::deque<std::shared_ptr<Message>> waiting;
    std::shared_ptr<Message> sending;
    std::weak_ptr<StreamChannel> channel;  // the channel that carries `sending`
    Backlog backlog;
    bool running = false;
  };

  absl::Status CheckRoom(const std::string& member, size_t bytes) const;
  void Start();
  boost::asio::awaitable<void> Drive(SessionPartsRef parts, std::string member);
  boost::asio::awaitable<absl::Status> SendNext(SessionPartsRef parts, std::string member,
                                                Outbox* box, std::shared_ptr<Conversation>* talk);
  boost::asio::awaitable<absl::Status> Open(SessionPartsRef parts, std::string member,
                                            std::shared_ptr<Conversation>* talk);
  void Fail(Outbox* box, absl::Status status);
  void Finish(const std::shared_ptr<Message>& message, absl::Status status);
  void OnTimeout(const std::string& member, const std::shared_ptr<Message>& message);

  const SessionParts& sessions_;
  const Locate locate_;
  std::map<std::string, Outbox> boxes_;
  size_t running_ = 0;
  Backlog total_;
  KeptStreams idle_streams_;
  bool stopped_ = false;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_STREAM_OUTBOXES_H_
