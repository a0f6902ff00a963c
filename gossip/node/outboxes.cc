#include "gossip/node/outboxes.h"

#include <boost/asio/co_spawn.hpp>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/coded_error.h"
#include "gossip/node/message_session.h"

namespace sotto {

namespace asio = boost::asio;
using asio::awaitable;
using boost::system::error_code;
using std::chrono::steady_clock;

namespace {

// Streams for messages at one time, and what may wait for them.
constexpr size_t kRunningMax = 16;
constexpr size_t kMessagesMax = 256;
constexpr size_t kBytesMax = 16 * kMessageBytesMax;
// A stream lives for 30 s; after this long another one is opened for the next message.
constexpr std::chrono::seconds kStreamLeftMin{20};
// And after so many parts of messages: the other end reads four times as many from one stream.
constexpr int kStreamSendsMax = Conversation::kMessagesMax / 4;

absl::Status NotDelivered(std::string_view why) {
  return CodedError(absl::StatusCode::kUnavailable, "MEMBER_UNREACHABLE",
                    absl::StrCat("the message was not delivered: ", std::string(why)));
}

// The other end has read the message, and the stream may carry another.
bool IsAnswer(const absl::Status& status) {
  const std::string code = ErrorCode(status);
  return status.ok() || code == "MESSAGE_REFUSED" || code == "MEMBER_BUSY" ||
         code == "MESSAGE_FAILED";
}

}  // namespace

Outboxes::Outboxes(std::weak_ptr<SyncHost> host, asio::any_io_executor executor, Locate locate)
    : host_(std::move(host)), executor_(std::move(executor)), locate_(std::move(locate)) {}

// ---- what goes in, and how it ends --------------------------------------------------------------

void Outboxes::Send(const std::string& member, std::string payload,
                    std::chrono::milliseconds timeout, std::function<void(absl::Status)> done) {
  if (messages_ >= kMessagesMax || bytes_ + payload.size() > kBytesMax) {
    return done(
        CodedError(absl::StatusCode::kResourceExhausted, "MESSAGES_EXHAUSTED",
                   absl::StrCat(messages_, " messages (", bytes_,
                                " bytes) are already waiting to be sent; the send queue is full")));
  }
  const auto deadline = steady_clock::now() + timeout;
  auto message = std::make_shared<Message>(Message{
      std::move(payload), deadline, asio::steady_timer(executor_, deadline), std::move(done)});
  ++messages_;
  bytes_ += message->payload.size();
  message->timer.async_wait([this, weak = host_, member, message](const error_code& ec) {
    const auto host = weak.lock();
    if (!ec && host) OnTimeout(member, message);
  });
  boxes_[member].waiting.push_back(std::move(message));
  Start();
}

void Outboxes::Stop(const absl::Status& status) {
  stopped_ = true;
  for (auto& [member, box] : boxes_) Fail(&box, status);
}

void Outboxes::Finish(const std::shared_ptr<Message>& message, absl::Status status) {
  auto done = std::exchange(message->done, nullptr);
  if (!done) return;
  --messages_;
  bytes_ -= message->payload.size();
  message->payload.clear();
  message->timer.cancel();
  if (const auto host = host_.lock()) host->stats().messages_delivered += status.ok();
  done(std::move(status));
}

void Outboxes::Fail(Outbox* box, absl::Status status) {
  auto failed = std::exchange(box->waiting, {});
  if (box->sending) failed.push_front(std::exchange(box->sending, nullptr));
  if (failed.empty()) return;
  // The last one gets `status` itself: no reference to it is let go here while others read it.
  const std::shared_ptr<Message> last = std::move(failed.back());
  failed.pop_back();
  for (const auto& message : failed) Finish(message, status);
  Finish(last, std::move(status));
}

void Outboxes::OnTimeout(const std::string& member, const std::shared_ptr<Message>& message) {
  const auto it = boxes_.find(member);
  const bool sending = it != boxes_.end() && it->second.sending == message;
  if (sending) {
    // Half a message may be on the stream: it ends here.
    if (const auto channel = it->second.channel.lock()) channel->Close();
  } else if (it != boxes_.end()) {
    std::erase(it->second.waiting, message);
  }
  Finish(
      message,
      CodedError(
          absl::StatusCode::kDeadlineExceeded, "MESSAGE_TIMEOUT",
          sending ? "no acknowledgement arrived in time; the message may still have been delivered"
                  : "the message timed out in the send queue and was not sent"));
}

// ---- streams ------------------------------------------------------------------------------------

void Outboxes::Start() {
  for (auto& [member, box] : boxes_) {
    const auto host = host_.lock();
    if (running_ >= kRunningMax || stopped_ || !host) return;
    if (box.running || box.waiting.empty()) continue;
    box.running = true;
    ++running_;
    asio::co_spawn(executor_, Drive(host, member),
                   [this, weak = host_, name = member](const std::exception_ptr& error) {
                     const auto alive = weak.lock();
                     if (!alive || stopped_) return;
                     --running_;
                     const auto it = boxes_.find(name);
                     it->second.running = false;
                     if (error) Fail(&it->second, NotDelivered("out of resources"));
                     if (it->second.waiting.empty()) boxes_.erase(it);
                     Start();
                   });
  }
}

awaitable<void> Outboxes::Drive(std::shared_ptr<SyncHost> host, std::string member) {
  std::shared_ptr<Conversation> talk;
  Outbox& box = boxes_.at(member);  // not erased while this runs
  while (!stopped_ && !box.waiting.empty()) {
    box.sending = box.waiting.front();
    box.waiting.pop_front();
    absl::Status status = co_await SendNext(host, member, &box, &talk);
    if (stopped_) co_return;
    const std::shared_ptr<Message> message = std::exchange(box.sending, nullptr);
    if (!message) continue;
    Finish(message, std::move(status));
  }
  if (talk) co_await sotto::Finish(talk);
}

awaitable<absl::Status> Outboxes::SendNext(std::shared_ptr<SyncHost> host, std::string member,
                                           Outbox* box, std::shared_ptr<Conversation>* talk) {
  const std::shared_ptr<Message> message = box->sending;
  const bool aged =
      *talk && ((*talk)->sent() >= kStreamSendsMax ||
                (*talk)->channel().whole_end() - steady_clock::now() < kStreamLeftMin);
  if (aged) {
    co_await sotto::Finish(*talk);
    talk->reset();
  }
  if (!*talk) {
    absl::Status status = co_await Open(host, member, talk);
    if (!status.ok()) {
      // Who waits behind it would only wait for the same.
      Fail(box, std::move(status));
      co_return absl::OkStatus();
    }
  }
  if (!message->done) co_return absl::OkStatus();  // its time was up while we dialed
  box->channel = (*talk)->channel().weak_from_this();
  absl::Status status = co_await SendMessage(*talk, message->payload, message->deadline);
  box->channel.reset();
  if (!IsAnswer(status)) {
    (*talk)->channel().Close();
    talk->reset();
  }
  co_return status;
}

awaitable<absl::Status> Outboxes::Open(std::shared_ptr<SyncHost> host, std::string member,
                                       std::shared_ptr<Conversation>* talk) {
  const absl::StatusOr<StreamTarget> target = locate_(member);
  if (!target.ok()) co_return NotDelivered(Describe(target.status()));
  absl::Status status;
  *talk = co_await Dial(host, executor_, *target, &status);
  if (*talk && (*talk)->is_self()) {
    talk->reset();
    status = absl::UnavailableError("the member's address points to this node");
  }
  co_return *talk ? absl::OkStatus() : NotDelivered(Describe(status));
}

}  // namespace sotto
