#include "gossip/node/stream/outboxes.h"

#include <boost/asio/co_spawn.hpp>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "gossip/node/stream/message_session.h"

namespace sotto {

namespace asio = boost::asio;
using asio::awaitable;
using boost::system::error_code;
using std::chrono::steady_clock;

namespace {

// Limits on concurrent message streams and on their queues.
constexpr size_t kRunningMax = 16;
constexpr size_t kMemberMessagesMax = 256;
constexpr size_t kMemberBytesMax = 16 * kMessageBytesMax;
constexpr size_t kTotalMessagesMax = 16 * kMemberMessagesMax;
constexpr size_t kTotalBytesMax = 4 * kMemberBytesMax;
constexpr size_t kIdleStreamsMax = 64;
// Short, because an idle stream takes one of the receiver's StreamAdmission::kKnownMax slots.
constexpr std::chrono::milliseconds kMessageStreamIdle{100};
// A stream lasts at most 30 s. With less than this left, the next message opens a new one.
constexpr std::chrono::seconds kStreamLeftMin{20};
// A stream is also replaced after this many message parts, a quarter of the receiver's limit.
constexpr int kStreamSendsMax = Conversation::kMessagesMax / 4;

absl::Status NotDelivered(std::string_view why) {
  return CodedError(absl::StatusCode::kUnavailable, codes::kMemberUnreachable,
                    absl::StrCat("the message was not delivered: ", std::string(why)));
}

// Whether the peer has read the message, so that the stream can be reused.
bool IsAnswer(const absl::Status& status) {
  const std::string code = ErrorCode(status);
  return status.ok() || code == codes::kMessageRefused || code == codes::kMemberBusy ||
         code == codes::kMessageFailed;
}

bool NeedsRenewal(Conversation& talk) {
  return talk.sent() >= kStreamSendsMax ||
         talk.channel().whole_end() - steady_clock::now() < kStreamLeftMin;
}

}  // namespace

Outboxes::Outboxes(const SessionParts& sessions, Locate locate)
    : sessions_(sessions),
      locate_(std::move(locate)),
      idle_streams_(kIdleStreamsMax, kMessageStreamIdle) {}

// ---- queueing and completion --------------------------------------------------------------------

absl::Status Outboxes::CheckRoom(const std::string& member, size_t bytes) const {
  const auto full = [](const Backlog& backlog, const std::string& receiver) {
    return CodedError(
        absl::StatusCode::kResourceExhausted, codes::kMessagesExhausted,
        absl::StrCat("the send queue is full: ", backlog.messages, " messages (", backlog.bytes,
                     " bytes) are waiting for ", receiver, "; retry after some have completed"));
  };
  if (const auto it = boxes_.find(member); it != boxes_.end()) {
    const Backlog& backlog = it->second.backlog;
    if (backlog.messages >= kMemberMessagesMax || backlog.bytes + bytes > kMemberBytesMax) {
      return full(backlog, member);
    }
  }
  if (total_.messages >= kTotalMessagesMax || total_.bytes + bytes > kTotalBytesMax) {
    return full(total_, "all members together");
  }
  return absl::OkStatus();
}

absl::Status Outboxes::Send(const std::string& member, std::string payload,
                            std::chrono::milliseconds timeout,
                            std::function<void(absl::Status)> done) {
  SOTTO_RETURN_IF_ERROR(CheckRoom(member, payload.size()));
  Outbox& box = boxes_[member];
  const auto deadline = steady_clock::now() + timeout;
  auto message = std::make_shared<Message>(Message{
      std::move(payload), deadline, asio::steady_timer(sessions_.context.executor(), deadline),
      std::move(done), &box.backlog});
  for (Backlog* backlog : {&total_, message->backlog}) {
    ++backlog->messages;
    backlog->bytes += message->payload.size();
  }
  message->timer.async_wait(
      sessions_.context.IfAlive([this, member, message](const error_code& ec) {
        if (!ec) OnTimeout(member, message);
      }));
  box.waiting.push_back(std::move(message));
  Start();
  return absl::OkStatus();
}

void Outboxes::Stop(const absl::Status& status) {
  stopped_ = true;
  for (auto& [member, box] : boxes_) Fail(&box, status);
}

void Outboxes::Finish(const std::shared_ptr<Message>& message, absl::Status status) {
  auto done = std::exchange(message->done, nullptr);
  if (!done) return;
  for (Backlog* backlog : {&total_, message->backlog}) {
    --backlog->messages;
    backlog->bytes -= message->payload.size();
  }
  message->payload.clear();
  message->timer.cancel();
  sessions_.context.stats().messages_delivered += status.ok();
  done(std::move(status));
}

void Outboxes::Fail(Outbox* box, absl::Status status) {
  auto failed = std::exchange(box->waiting, {});
  if (box->sending) failed.push_front(std::exchange(box->sending, nullptr));
  if (failed.empty()) return;
  // Move `status` into the last call, so no reference is released here while callbacks read it.
  const std::shared_ptr<Message> last = std::move(failed.back());
  failed.pop_back();
  for (const auto& message : failed) Finish(message, status);
  Finish(last, std::move(status));
}

void Outboxes::OnTimeout(const std::string& member, const std::shared_ptr<Message>& message) {
  const auto it = boxes_.find(member);
  const bool sending = it != boxes_.end() && it->second.sending == message;
  if (sending) {
    // Close the stream, because it may hold a partial message.
    if (const auto channel = it->second.channel.lock()) channel->Close();
  } else if (it != boxes_.end()) {
    std::erase(it->second.waiting, message);
  }
  Finish(
      message,
      CodedError(
          absl::StatusCode::kDeadlineExceeded, codes::kMessageTimeout,
          sending ? "no acknowledgement arrived in time; the message may still have been delivered"
                  : "the message timed out in the send queue and was not sent"));
}

// ---- streams ------------------------------------------------------------------------------------

void Outboxes::Start() {
  for (auto& [member, box] : boxes_) {
    if (running_ >= kRunningMax || stopped_) return;
    if (box.running || box.waiting.empty()) continue;
    box.running = true;
    ++running_;
    const auto on_end = [this, name = member](const std::exception_ptr& error) {
      if (stopped_) return;
      --running_;
      const auto it = boxes_.find(name);
      it->second.running = false;
      if (error) Fail(&it->second, NotDelivered("out of resources"));
      if (it->second.waiting.empty()) boxes_.erase(it);
      Start();
    };
    asio::co_spawn(sessions_.context.executor(), Drive(sessions_.Hold(), member),
                   sessions_.context.IfAlive(on_end));
  }
}

awaitable<void> Outboxes::Drive(SessionPartsRef parts, std::string member) {
  std::shared_ptr<Conversation> talk;
  Outbox& box = boxes_.at(member);  // not erased while this runs
  bool is_peer_busy = false;        // a busy peer may be about to close the stream
  while (!stopped_ && !box.waiting.empty()) {
    box.sending = box.waiting.front();
    box.waiting.pop_front();
    absl::Status status = co_await SendNext(parts, member, &box, &talk);
    if (stopped_) co_return;
    is_peer_busy = ErrorCode(status) == codes::kMemberBusy;
    const std::shared_ptr<Message> message = std::exchange(box.sending, nullptr);
    if (!message) continue;
    Finish(message, std::move(status));
  }
  if (!talk) co_return;
  if (stopped_ || is_peer_busy) {
    co_await sotto::Finish(talk);
  } else {
    idle_streams_.Keep(talk);
  }
}

awaitable<absl::Status> Outboxes::SendNext(SessionPartsRef parts, std::string member, Outbox* box,
                                           std::shared_ptr<Conversation>* talk) {
  const std::shared_ptr<Message> message = box->sending;
  if (*talk && NeedsRenewal(**talk)) {
    co_await sotto::Finish(*talk);
    talk->reset();
  }
  if (!*talk) {
    absl::Status status = co_await Open(parts, member, talk);
    if (!status.ok()) {
      // Fail the whole queue, because the other messages would get the same error.
      Fail(box, std::move(status));
      co_return absl::OkStatus();
    }
  }
  if (!message->done) co_return absl::OkStatus();  // it timed out while connecting
  box->channel = (*talk)->channel().weak_from_this();
  absl::Status status = co_await SendMessage(*talk, message->payload, message->deadline);
  box->channel.reset();
  if (!IsAnswer(status)) {
    (*talk)->channel().Close();
    talk->reset();
  }
  co_return status;
}

awaitable<absl::Status> Outboxes::Open(SessionPartsRef parts, std::string member,
                                       std::shared_ptr<Conversation>* talk) {
  const absl::StatusOr<StreamTarget> target = locate_(member);
  if (!target.ok()) co_return NotDelivered(Describe(target.status()));
  if (const std::shared_ptr<Conversation> idle = idle_streams_.Take(target->process)) {
    // A message is never sent twice, so it must not go onto a stream that the peer has closed, or
    // whose key the peer may remove soon.
    if (!NeedsRenewal(*idle) && idle->UsesActiveKey() && !idle->channel().HasInput()) {
      *talk = idle;
      co_return absl::OkStatus();
    }
    idle->channel().Close();
  }
  absl::Status status;
  *talk = co_await Dial(parts, *target, &status);
  if (*talk && (*talk)->is_self()) {
    talk->reset();
    status = absl::UnavailableError("the member's address points to this node");
  }
  co_return *talk ? absl::OkStatus() : NotDelivered(Describe(status));
}

}  // namespace sotto
