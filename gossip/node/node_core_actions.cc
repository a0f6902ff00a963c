// What the core asks for beyond datagrams: signatures, streams, the disk, events; and accepting
// streams.
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/guest.h"
#include "gossip/base/thread_name.h"
#include "gossip/network/uninherited.h"
#include "gossip/node/node_core.h"
#include "gossip/version.h"

namespace sotto {

namespace asio = boost::asio;
using asio::awaitable;
using asio::redirect_error;
using asio::use_awaitable;
using asio::ip::tcp;
using boost::system::error_code;

namespace {

constexpr std::chrono::seconds kResolveTimeout{3};
constexpr std::chrono::seconds kFirstByteWithin{5};  // of a connection
// Connections taken before other work has its turn: hundreds may join at once.
constexpr size_t kAcceptsPerTurn = 8;
constexpr std::chrono::milliseconds kFullPause{20};

// Whoever has given up while its connection waited to be taken needs no handshake.
bool HasHungUp(tcp::socket& socket) {
  pollfd look{socket.native_handle(), POLLRDHUP, 0};
  return poll(&look, 1, 0) == 1 && (look.revents & (POLLRDHUP | POLLHUP | POLLERR)) != 0;
}

bool IsHostName(const std::string& contact) { return !ParseEndpoint(contact).ok(); }

bool IsAnsweredName(const ContactInfo& contact) {
  return contact.answered && IsHostName(contact.address);
}

bool LeadsTo(const StreamTarget::Route& route, const std::vector<Endpoint>& addresses) {
  const Endpoint to = FromAsio(route.to.address(), route.to.port());
  return std::find(addresses.begin(), addresses.end(), to) != addresses.end();
}

// Includes this node's own.
std::vector<Endpoint> LiveAddresses(const Protocol& protocol) {
  std::vector<Endpoint> all;
  for (const MemberInfo& member : protocol.Members()) {
    if (member.state > MemberState::kSuspect) continue;
    all.insert(all.end(), member.claims->addresses.begin(), member.claims->addresses.end());
  }
  return all;
}

absl::Status CallPersist(const std::function<absl::Status(uint32_t)>& persist, uint32_t number) {
  try {
    return persist(number);
  } catch (...) {
    return absl::UnknownError("the persist_boot callback threw an exception");
  }
}

}  // namespace

// ---- actions ------------------------------------------------------------------------------------

void NodeCore::Pump() {
  if (stopped_) return;
  if (pumping_) {
    pump_again_ = true;  // an action's answer; the outer call goes on with it
    return;
  }
  pumping_ = true;
  const auto self = shared_from_this();
  do {
    pump_again_ = false;
    for (std::vector<Action> actions = protocol_->TakeActions(); !actions.empty() && !stopped_;
         actions = protocol_->TakeActions()) {
      for (const Action& action : actions) {
        std::visit([this](const auto& a) { Perform(a); }, action);
        if (stopped_) break;
      }
    }
  } while (pump_again_ && !stopped_);
  pumping_ = false;
  ConsiderItems();
  if (!stopped_) ArmTimer();
}

StatementContext NodeCore::SigningContext() const {
  StatementContext context;
  context.cluster = options_.cluster;
  context.name = options_.name;
  context.identity = identity_;
  context.addresses = advertised_;
  context.credentials = credentials_;
  context.software = options_.software.empty() ? SOTTO_VERSION : options_.software;
  return context;
}

void NodeCore::Perform(const SignStatement& action) {
  const absl::StatusOr<StatementRef> statement = SignDraft(action.draft, SigningContext());
  if (!statement.ok()) {
    Log(LogLevel::kError, "sign_failed", {{"error", Describe(statement.status())}});
    return;
  }
  cache_->AddOwn(*statement);
  protocol_->HandleSigned(Now(), *statement);
}

void NodeCore::Perform(const PersistBoot& action) {
  const uint32_t number = action.boot_number;
  if (!options_.persist_boot) {
    protocol_->HandleBootPersisted(Now(), number);
    return;
  }
  if (!disk_) disk_ = std::make_unique<asio::thread_pool>(1);
  asio::post(*disk_, [weak = weak_from_this(), persist = options_.persist_boot, number,
                      executor = executor_] {
    NameThread("sotto-disk");
    const absl::Status status = CallPersist(persist, number);
    asio::post(executor, [weak, number, status] {
      const auto self = weak.lock();
      if (!self || self->stopped_) return;
      if (status.ok()) {
        self->protocol_->HandleBootPersisted(self->Now(), number);
      } else {
        self->Log(LogLevel::kError, "boot_number_not_written", {{"error", Describe(status)}});
        self->protocol_->HandleBootPersistFailed(self->Now(), number);
      }
      self->Pump();
    });
  });
}

void NodeCore::AddRoute(const Endpoint& to, StreamTarget* target) const {
  target->routes.push_back({ToTcp(to), transport_->StreamSource(to)});
}

StreamTarget NodeCore::TargetOf(const Statement& alive) const {
  StreamTarget target;
  target.expected_name = alive.subject;
  target.text = alive.subject;
  for (const Endpoint& endpoint : alive.alive->addresses) {
    if (transport_->CanReach(endpoint)) AddRoute(endpoint, &target);
  }
  return target;
}

awaitable<absl::StatusOr<StreamTarget>> NodeCore::ResolveContact(std::string contact) {
  const auto self = shared_from_this();
  StreamTarget target;
  target.text = contact;
  const absl::StatusOr<HostPort> parts = SplitHostPort(contact);
  if (!parts.ok()) co_return parts.status();
  const absl::StatusOr<Endpoint> literal = ParseEndpoint(contact);
  if (literal.ok()) {
    if (transport_->CanReach(*literal)) AddRoute(*literal, &target);
    co_return target;
  }
  const auto resolver = std::make_shared<tcp::resolver>(executor_);
  const auto timer = std::make_shared<asio::steady_timer>(executor_, kResolveTimeout);
  timer->async_wait([resolver](const error_code& cancelled) {
    if (!cancelled) resolver->cancel();
  });
  error_code ec;
  const auto found = co_await resolver->async_resolve(parts->host, absl::StrCat(parts->port),
                                                      redirect_error(use_awaitable, ec));
  timer->cancel();
  if (ec) {
    co_return CodedError(
        absl::StatusCode::kUnavailable, "CONTACT_NOT_RESOLVED",
        absl::StrCat("cannot resolve the seed address ", contact, ": ", ec.message()));
  }
  for (const auto& entry : found) {
    const Endpoint endpoint = FromAsio(entry.endpoint().address(), entry.endpoint().port());
    if (transport_->CanReach(endpoint)) AddRoute(endpoint, &target);
  }
  co_return target;
}

awaitable<SyncResult> NodeCore::SyncWithAny(StreamTarget target, StartSync action) {
  const auto self = shared_from_this();
  SyncResult best;
  best.outcome = SyncOutcome::kSelf;
  const std::vector<StreamTarget::Route> routes = std::move(target.routes);
  for (const StreamTarget::Route& route : routes) {
    if (stopped_) break;
    if (LeadsTo(route, advertised_) || LeadsTo(route, transport_->bound())) continue;
    target.routes.assign(1, route);
    SyncResult result = co_await RunSync(self, executor_, target, action.reason, action.by_ids);
    if (Succeeded(result.outcome) || result.outcome == SyncOutcome::kBusy) co_return result;
    // A refusal tells the operator more than a connection error does.
    if (result.outcome != SyncOutcome::kSelf && best.outcome != SyncOutcome::kRefused) {
      best = std::move(result);
    }
  }
  co_return best;
}

void NodeCore::BeginContactSweep() {
  if (stopped_ || is_sweeping_) return;
  if (std::none_of(contact_infos_.begin(), contact_infos_.end(), IsAnsweredName)) return;
  is_sweeping_ = true;
  asio::co_spawn(executor_, SweepContacts(), [weak = weak_from_this()](const std::exception_ptr&) {
    if (const auto self = weak.lock()) self->is_sweeping_ = false;
  });
}

awaitable<void> NodeCore::SweepContacts() {
  const auto self = shared_from_this();
  // Join() may add contacts meanwhile.
  for (size_t i = 0; i < contact_infos_.size() && !stopped_; ++i) {
    if (IsAnsweredName(contact_infos_[i])) co_await SweepContact(contacts_[i]);
  }
}

awaitable<void> NodeCore::SweepContact(std::string contact) {
  const auto self = shared_from_this();
  absl::StatusOr<StreamTarget> target = co_await ResolveContact(contact);
  if (stopped_ || !target.ok() || target->routes.size() < 2) co_return;
  const std::vector<StreamTarget::Route> routes = std::move(target->routes);
  std::vector<Endpoint> live = LiveAddresses(*protocol_);
  for (const StreamTarget::Route& route : routes) {
    const Standing standing = protocol_->standing();
    if (standing.leaving || standing.left || standing.name_conflict) co_return;
    if (LeadsTo(route, live) || LeadsTo(route, transport_->bound())) continue;
    target->routes.assign(1, route);
    const SyncResult result = co_await RunSync(self, executor_, *target, SyncReason::kJoin, false);
    if (stopped_) co_return;
    Pump();
    if (result.outcome == SyncOutcome::kMerged) live = LiveAddresses(*protocol_);
  }
}

awaitable<void> NodeCore::DriveSync(StartSync action) {
  const auto self = shared_from_this();
  StreamTarget target;
  SyncResult result;
  const auto* contact = std::get_if<ContactId>(&action.target);
  bool dial = true;
  bool is_name = false;
  if (contact != nullptr) {
    const bool is_hint = contact->index >= kFirstOneOff;
    const std::string text = is_hint ? one_offs_.at(contact->index) : contacts_[contact->index];
    absl::StatusOr<StreamTarget> resolved = co_await ResolveContact(text);
    if (resolved.ok()) {
      target = *std::move(resolved);
      is_name = IsHostName(text) && !target.routes.empty();
    } else {
      result.status = resolved.status();
      dial = false;
      Log(is_hint ? LogLevel::kInfo : LogLevel::kWarn, "contact_failed",
          {{"peer", text},
           {"code", ErrorCode(result.status)},
           {"error", std::string(result.status.message())}});
    }
  } else {
    target = TargetOf(*std::get<StatementRef>(action.target));
  }
  if (is_name) {
    result = co_await SyncWithAny(target, action);
  } else if (dial && !stopped_) {
    result = co_await RunSync(self, executor_, target, action.reason, action.by_ids);
  }
  if (stopped_) co_return;
  // A name that resolves only to this node may get more records, so the protocol must retry it.
  const bool is_own_name = is_name && result.outcome == SyncOutcome::kSelf;
  const bool may_have_more = is_name && Succeeded(result.outcome) && target.routes.size() > 1;
  protocol_->HandleSyncFinished(Now(), action.id,
                                is_own_name ? SyncOutcome::kUnreachable : result.outcome,
                                result.answered ? &result.peer : nullptr);
  Pump();
  if (contact != nullptr) FinishContact(contact->index, std::move(result));
  if (may_have_more) BeginContactSweep();
}

void NodeCore::FinishContact(uint32_t index, SyncResult result) {
  const bool good = result.outcome == SyncOutcome::kEqual || result.outcome == SyncOutcome::kMerged;
  view_dirty_ = true;
  if (index >= kFirstOneOff) {
    const auto knock = one_offs_.extract(index);
    if (knock.empty()) return;
    one_off_joins_.End(Now(), knock.mapped(), good || result.outcome == SyncOutcome::kBusy);
    return;
  }
  if (result.outcome == SyncOutcome::kSelf) {
    result.status = CodedError(absl::StatusCode::kFailedPrecondition, "CONTACT_IS_SELF",
                               "the seed address is this node's own address");
  }
  if (result.answered) contact_members_[index] = result.peer.name;
  ContactInfo& info = contact_infos_[index];
  info.is_self = result.outcome == SyncOutcome::kSelf;
  info.answered |= good || result.outcome == SyncOutcome::kBusy;
  info.failure = info.answered || info.is_self ? absl::OkStatus() : result.status;
  FinishJoins(index, good ? absl::OkStatus() : result.status);
}

void NodeCore::Perform(const StartSync& action) {
  const auto* contact = std::get_if<ContactId>(&action.target);
  const uint32_t knock = contact != nullptr && contact->index >= kFirstOneOff ? contact->index : 0;
  asio::co_spawn(executor_, DriveSync(action),
                 [weak = weak_from_this(), id = action.id, knock](const std::exception_ptr& error) {
                   const auto self = weak.lock();
                   if (!error || !self || self->stopped_) return;
                   // No memory or no thread: the core must hear of it, or it waits for ever.
                   self->Log(LogLevel::kError, "sync_failed", {{"error", "out of resources"}});
                   self->protocol_->HandleSyncFinished(self->Now(), id, SyncOutcome::kUnreachable,
                                                       nullptr);
                   self->Pump();
                   if (knock != 0) self->FinishContact(knock, {});
                 });
}

void NodeCore::Perform(const SendStreamPing& action) {
  const uint64_t nonce = action.nonce;
  StreamTarget target = TargetOf(*action.to);
  target.on_host = [weak = weak_from_this(), to = action.to](bool takes) {
    const auto self = weak.lock();
    if (!self || self->stopped_) return;
    self->protocol_->HandleStreamHost(self->Now(), to->subject, to->alive->boot_id, takes);
    self->Pump();
  };
  asio::co_spawn(executor_, RunStreamPing(shared_from_this(), executor_, std::move(target), nonce),
                 [weak = weak_from_this(), nonce](const std::exception_ptr& error,
                                                  const StreamPingResult& result) {
                   const auto self = weak.lock();
                   if (!self || self->stopped_) return;
                   // An exception: no memory or no thread, which is this machine's fault as well.
                   if (error || result.unsent) {
                     self->protocol_->HandleStreamUnsent(self->Now(), nonce);
                   } else if (result.rtt) {
                     self->protocol_->HandleStreamAck(self->Now(), nonce);
                   } else {
                     return;
                   }
                   self->Pump();
                 });
}

void NodeCore::Perform(const EmitEvent& action) { Tell(action.event); }

void NodeCore::Perform(const LeaveFinished&) {
  PublishView();  // whoever waited sees it at once
  for (auto& done : std::exchange(leaves_, {})) done(absl::OkStatus());
}

awaitable<void> NodeCore::Accept(size_t index) {
  const auto self = shared_from_this();
  asio::steady_timer pause(executor_);
  std::chrono::milliseconds backoff{5};
  for (size_t taken = 0; !stopped_; ++taken) {
    error_code ec;
    tcp::acceptor& acceptor = transport_->acceptors()[index];
    if (taken % kAcceptsPerTurn == 0) {
      co_await acceptor.async_wait(tcp::acceptor::wait_read, redirect_error(use_awaitable, ec));
      if (stopped_ || ec == asio::error::operation_aborted) co_return;
    }
    if (admission_->IsFull()) {  // whoever comes is held by the listen queue
      pause.expires_after(kFullPause);
      co_await pause.async_wait(redirect_error(use_awaitable, ec));
      continue;
    }
    tcp::socket socket = AcceptUninherited(acceptor, executor_, ec);
    if (ec == asio::error::connection_aborted) continue;  // gone again before it was taken
    if (ec) taken = kAcceptsPerTurn - 1;                  // waits for the next one
    if (ec == asio::error::would_block) continue;
    if (ec) {
      // Out of descriptors, most likely: waiting is all that helps, and the listen queue holds.
      Log(LogLevel::kWarn, "accept_failed", {{"error", ec.message()}});
      pause.expires_after(backoff);
      backoff = std::min(backoff * 2, std::chrono::milliseconds(1'000));
      co_await pause.async_wait(redirect_error(use_awaitable, ec));
      continue;
    }
    backoff = std::chrono::milliseconds(5);
    const auto remote = socket.remote_endpoint(ec);
    if (ec) continue;  // gone again already
    auto place = std::make_shared<StreamAdmission::Place>(
        admission_->AdmitAddress(remote.address().to_string()));
    if (!*place) {
      Refuse(CodedError(absl::StatusCode::kResourceExhausted, "STREAMS_EXHAUSTED",
                        "too many incoming connections have not completed the TLS handshake"),
             remote.address().to_string());
      continue;
    }
    asio::co_spawn(executor_, Receive(std::move(socket), std::move(place)), asio::detached);
  }
}

awaitable<void> NodeCore::Receive(tcp::socket accepted,
                                  std::shared_ptr<StreamAdmission::Place> place) {
  const auto self = shared_from_this();
  if (options_.on_guest) {
    const auto socket = std::make_shared<tcp::socket>(std::move(accepted));
    asio::steady_timer patience(executor_, kFirstByteWithin);
    patience.async_wait([weak = std::weak_ptr(socket)](const error_code& cancelled) {
      const auto late = cancelled ? nullptr : weak.lock();
      if (late) late->cancel();
    });
    error_code ec;
    co_await socket->async_wait(tcp::socket::wait_read, redirect_error(use_awaitable, ec));
    patience.cancel();
    char first = 0;
    if (ec || stopped_ || recv(socket->native_handle(), &first, 1, MSG_PEEK) != 1) co_return;
    if (first == kGuestPreface) {
      if (recv(socket->native_handle(), &first, 1, 0) == 1) ReceiveGuest(socket->release(ec));
      co_return;
    }
    accepted = std::move(*socket);
  }
  if (HasHungUp(accepted)) co_return;
  co_await ServeStream(self, std::move(accepted), admission_, std::move(place));
}

void NodeCore::ReceiveGuest(int fd) {
  // Closed where the node ends before its callback runs.
  const std::shared_ptr<int> held(new int(fd), [](int* descriptor) {
    if (*descriptor >= 0) close(*descriptor);
    delete descriptor;
  });
  runner_->PostCall([on_guest = options_.on_guest, held] { on_guest(std::exchange(*held, -1)); });
}

}  // namespace sotto
