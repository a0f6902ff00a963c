#include "gossip/node/stream/bus_streams.h"

#include <algorithm>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/post.hpp>
#include <chrono>
#include <exception>
#include <utility>
#include <variant>
#include <vector>

#include "crypto/pki/limited_groups.h"
#include "gossip/base/status_macros.h"
#include "gossip/network/pipelined_channel.h"
#include "gossip/node/app_events.h"
#include "gossip/node/joiner.h"
#include "gossip/node/stream/conversation.h"
#include "gossip/wire/bus_codec.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

// How often a busy stream checks that the peer's certificate has not expired.
constexpr Duration kVerifyEvery = Duration::Seconds(1);
constexpr Duration kReportPartialFrameEvery = Duration::Seconds(1);

// The active key first.
std::vector<KeyId> KeyIdsIn(const Keyring& ring) {
  std::vector<KeyId> ids = {ring.sealing()->id()};
  for (const ClusterKeyRef& key : ring.keys()) ids.push_back(key->id());
  return ids;
}

}  // namespace

BusStreams::BusStreams(const SessionParts& sessions, const Dialer& dialer, const Joiner& joiner,
                       AppEvents& events, const NodeOptions& options,
                       std::shared_ptr<std::recursive_mutex> lock)
    : sessions_(sessions),
      context_(sessions.context),
      dialer_(dialer),
      joiner_(joiner),
      events_(events),
      has_expected_members_(!options.expected_members.empty()),
      embedder_io_(options.io),
      inbox_(context_.runner(), options.on_message),
      driver_(std::make_shared<BusDriver>(static_cast<BusHost&>(*this), options.name,
                                          std::move(lock), context_.runner(), inbox_.receivers(),
                                          bus::Limits())),
      timer_(context_.executor()) {}

void BusStreams::Stop() {
  driver_->Stop();
  timer_.cancel();
  // A stream keeps the node's parts alive.
  while (!streams_.empty()) Close(streams_.begin()->first);
}

void BusStreams::WakeAt(Instant time) {
  if (time == Instant()) {
    if (std::exchange(is_step_posted_, true)) return;
    boost::asio::post(context_.executor(), context_.IfRunning([this] {
      is_step_posted_ = false;
      driver_->Step();
    }));
  } else if (time < wakes_at_) {
    wakes_at_ = time;
    timer_.expires_at(time);
    timer_.async_wait(context_.IfRunning([this](const boost::system::error_code& ec) {
      if (ec) return;
      wakes_at_ = Instant::Never();
      driver_->Step();
    }));
  }
}

bool BusStreams::MayBlock() {
  return embedder_io_ == nullptr || !embedder_io_->get_executor().running_in_this_thread();
}

bool BusStreams::ExpectsMembers() {
  const auto is_other = [](const ContactInfo& contact) { return !contact.is_self; };
  return has_expected_members_ || std::ranges::any_of(joiner_.contacts(), is_other);
}

void BusStreams::Gossip(const QueryRequest& query) {
  events_.Query({.name = query.name, .filter = query.filter, .acks = query.acks}, nullptr, nullptr)
      .IgnoreError();
}

// ---- opening and closing ------------------------------------------------------------------------

void BusStreams::Dial(const bus::DialStream& dial) {
  streams_[dial.stream].dialed = dial.boot_id;
  const auto report = [this, dial, keys = KeyIdsIn(sessions_.cipher.keyring())](
                          const std::exception_ptr& error, const absl::Status& status) {
    if (error) return Fail(dial.stream, absl::ResourceExhaustedError("out of resources"));
    const auto it = streams_.find(dial.stream);
    if (status.ok() || it == streams_.end()) return;
    // A rotation can outdate the keys that the handshake has announced. That must fail no message.
    if (!it->second.channel && keys != KeyIdsIn(sessions_.cipher.keyring())) return Dial(dial);
    Fail(dial.stream, status);
  };
  boost::asio::co_spawn(context_.executor(), Connect(sessions_.Hold(), dial),
                        context_.IfRunning(report));
}

boost::asio::awaitable<absl::Status> BusStreams::Connect(SessionPartsRef parts,
                                                         bus::DialStream dial) {
  const StatementRef alive = context_.protocol().FindBoot(dial.boot_id);
  if (!alive || context_.stopped()) co_return absl::UnavailableError("the member is not alive");
  absl::Status status;
  StreamTarget target = dialer_.TargetOf(*alive);
  target.on_path_trouble =
      context_.IfRunning([this, id = dial.stream] { driver_->OnPathTrouble(id); });
  const std::shared_ptr<Conversation> talk = co_await sotto::Dial(parts, target, &status);
  if (!talk) co_return status;
  if (talk->peer().boot_id != dial.boot_id) {
    co_return absl::UnavailableError("another process answers at the member's address");
  }
  if (!streams_.contains(dial.stream)) co_return absl::CancelledError();
  StreamMessage request = BusOpen{dial.session};
  status = co_await talk->Send(std::move(request));
  if (!status.ok()) co_return status;
  const absl::StatusOr<StreamMessage> answer = co_await talk->Next();
  if (talk->channel().HaveSegmentsStalled()) co_return co_await Connect(parts, dial);
  if (!answer.ok()) co_return answer.status();
  const auto* open = std::get_if<BusOpen>(&*answer);
  if (open == nullptr) co_return absl::UnavailableError("the member has too many connections");
  status = Attach(dial.stream, talk);
  if (status.ok()) driver_->OnOpened(dial.stream, open->session);
  co_return status;
}

boost::asio::awaitable<bool> BusStreams::Adopt(std::shared_ptr<Conversation> talk,
                                               uint64_t session) {
  // A subscriber dials first, so a publisher knows the distance before its first message.
  ReportRoundTrip(context_, talk->peer().name, talk->channel().RoundTrip());
  const auto accepted = driver_->Accept(talk->peer().name, talk->peer().boot_id, session,
                                        MemberGroupOf(*talk->channel().peer().certificate));
  if (!accepted) co_return false;
  streams_.try_emplace(accepted->stream);
  StreamMessage answer = BusOpen{accepted->session};
  absl::Status status = co_await talk->Send(std::move(answer));
  if (status.ok()) status = Attach(accepted->stream, talk);
  if (status.ok()) co_return true;
  talk->channel().Close();
  Fail(accepted->stream, status);
  co_return false;
}

absl::Status BusStreams::Attach(bus::StreamId id, const std::shared_ptr<Conversation>& talk) {
  const auto it = streams_.find(id);
  if (it == streams_.end()) return absl::CancelledError();
  Stream& stream = it->second;
  talk->CountTraffic();
  stream.talk = talk;
  stream.verified_at = SteadyNow();
  // The handlers are not called after Close(), and `talk` keeps this object alive until then.
  stream.channel = std::make_shared<PipelinedChannel>(
      talk->channel().shared_from_this(),
      PipelinedChannel::Handlers{[this, id](std::string_view bytes) { return OnInput(id, bytes); },
                                 [this] { driver_->Step(); },
                                 [this, id](const absl::Status& status) { Fail(id, status); }});
  return stream.channel->Start();
}

void BusStreams::Close(bus::StreamId id) {
  const auto closed = streams_.extract(id);
  if (closed && closed.mapped().channel) closed.mapped().channel->Close();
}

void BusStreams::Fail(bus::StreamId id, const absl::Status& status) {
  const auto it = streams_.find(id);
  if (it == streams_.end()) return;
  if (const std::shared_ptr<Conversation>& talk = it->second.talk) {
    const DropReason drop = talk->channel().last_drop();
    if (drop != DropReason::kNone) ++context_.stats().drops[static_cast<size_t>(drop)];
    if (ErrorCode(status) == codes::kStreamMalformed) {
      context_.reporter().Refuse(status, talk->peer().name);
    }
  }
  Close(id);
  driver_->OnClosed(id, Describe(status));
}

void BusStreams::CheckOutbound(const BootId& boot_id) {
  for (const auto& [id, stream] : streams_) {
    if (stream.dialed != boot_id || !stream.channel || !stream.channel->HasHungUp()) continue;
    return Fail(id, absl::UnavailableError("the peer closed the connection"));
  }
}

absl::Status BusStreams::CheckCurrent(Stream& stream) {
  if (!stream.talk->HasCurrentKeys()) return absl::UnavailableError("the cluster key has changed");
  const Instant now = SteadyNow();
  if (now - stream.verified_at < kVerifyEvery) return absl::OkStatus();
  stream.verified_at = now;
  if (stream.talk->IsStillTrusted(UnixSeconds())) return absl::OkStatus();
  return absl::UnavailableError("the peer's certificate is no longer valid");
}

// ---- traffic ------------------------------------------------------------------------------------

bool BusStreams::CanWrite(bus::StreamId id) {
  const auto it = streams_.find(id);
  if (it == streams_.end() || !it->second.channel) return false;
  const absl::Status status = CheckCurrent(it->second);
  if (status.ok()) return !it->second.channel->is_blocked();
  Fail(id, status);
  return false;
}

void BusStreams::Write(bus::StreamId id, std::span<const bus::Frame> frames) {
  PipelinedChannel& channel = *streams_.at(id).channel;
  absl::Status status;
  for (const bus::Frame& frame : frames) {
    header_.clear();
    const std::string_view data = bus::EncodeFrame(frame, &header_);
    context_.stats().sync_bytes_sent += header_.size() + data.size();
    status.Update(channel.Append(header_));
    status.Update(channel.Append(data));
  }
  if (status.ok()) status = channel.Flush();
  if (!status.ok()) Fail(id, status);
}

absl::StatusOr<size_t> BusStreams::OnInput(bus::StreamId id, std::string_view bytes) {
  Stream& stream = streams_.at(id);
  SOTTO_RETURN_IF_ERROR(CheckCurrent(stream));
  const absl::StatusOr<size_t> consumed = bus::DecodeFrames(bytes, &frames_);
  if (consumed.ok() && !frames_.empty()) {
    context_.stats().sync_bytes_received += *consumed;
    driver_->OnFrames(id, frames_);
  } else if (Now() - stream.partial_frame_at >= kReportPartialFrameEvery) {
    stream.partial_frame_at = Now();
    driver_->OnPartialFrame(id);
  }
  frames_.clear();
  return consumed;
}

std::optional<MemberGroup> BusStreams::GroupOfDialer(const BootId& boot_id) {
  for (const auto& [id, stream] : streams_) {
    if (stream.talk == nullptr || stream.talk->peer().boot_id != boot_id) continue;
    return MemberGroupOf(*stream.talk->channel().peer().certificate);
  }
  return std::nullopt;
}

void BusStreams::Deliver(const bus::DeliverMessage& message) {
  // A process with this node's own name has stolen its certificate.
  const bool is_accepted = inbox_.is_open() && message.from != context_.name();
  MessageInbox::Place place =
      is_accepted ? inbox_.Admit(message.from, message.payload->size()) : nullptr;
  if (!place) {
    ++context_.stats().messages_refused;
    return driver_->FinishMessage(
        message.ticket, {.outcome = is_accepted ? bus::Outcome::kBusy : bus::Outcome::kRefused});
  }
  ++context_.stats().messages_received;
  inbox_.Post({message.from, *message.payload}, std::move(place),
              [weak = std::weak_ptr(driver_), ticket = message.ticket](bus::Outcome outcome) {
                if (const auto driver = weak.lock()) {
                  driver->FinishMessage(ticket, {.outcome = outcome});
                }
              });
}

}  // namespace sotto
