#include "sotto/node.h"

#include <algorithm>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <future>
#include <mutex>
#include <optional>
#include <stop_token>
#include <type_traits>
#include <utility>

#include "crypto/openssl_check.h"
#include "gossip/base/fork_watch.h"
#include "gossip/base/status_macros.h"
#include "gossip/bus/cancellation.h"
#include "gossip/bus/guarded_callback.h"
#include "gossip/network/system_limits.h"
#include "gossip/node/ask_and_wait.h"
#include "gossip/node/exception_log.h"
#include "gossip/node/first_result.h"
#include "gossip/node/leave_status.h"
#include "gossip/node/log_queue.h"
#include "gossip/node/loop_thread.h"
#include "gossip/node/node_callbacks.h"
#include "gossip/node/node_core.h"
#include "gossip/node/node_internals.h"
#include "gossip/node/node_parts.h"
#include "gossip/node/node_watch.h"
#include "gossip/wire/verified_store.h"
#include "sotto/coded_error.h"

namespace sotto {

namespace asio = boost::asio;

namespace {

// What a call waits beyond its timeout for the loop to say that it has passed.
constexpr std::chrono::seconds kLoopGrace{1};
constexpr std::chrono::milliseconds kWaitCheckInterval{2};
// How long Send waits in a callback before it suspects a deadlock.
constexpr Duration kCallbackSendPatience = Duration::Millis(250);

// What the destructor gives the log sink for the records that still wait.
constexpr std::chrono::seconds kLogGrace{1};

// For ever means a year: no clock overflows by it.
std::chrono::milliseconds Bounded(std::chrono::milliseconds timeout) {
  return std::clamp(timeout, std::chrono::milliseconds(0),
                    std::chrono::milliseconds(std::chrono::hours(365 * 24)));
}

std::chrono::milliseconds TimeLeftUntil(Instant deadline) {
  return Bounded(std::chrono::milliseconds((deadline - SteadyNow()).millis()));
}

}  // namespace

// Owns the node's threads, where it has its own, and takes its turn.
class Node::Impl {
 public:
  ~Impl() {
    Stop();
    core_.reset();  // before the loops that its sockets belong to
  }

  absl::Status Start(InternalNodeOptions options) {
    SOTTO_RETURN_IF_ERROR(options.Validate());
    embedder_io_ = options.io;
    callbacks_io_ = options.post_callback ? nullptr : options.callbacks_io;
    merge_tags_ = options.merge_tags;
    merge_services_ = options.merge_services;
    if (options.io == nullptr) protocol_loop_.emplace("sotto-protocol");
    asio::io_context& io = options.io != nullptr ? *options.io : protocol_loop_->io();
    runner_ = MakeRunner(options, "sotto-callbacks", &callbacks_loop_);
    if (options.log) {
      log_ = std::make_shared<LogQueue>(std::move(options.log),
                                        MakeRunner(options, "sotto-log", &log_loop_));
      options.log = [log = log_](const LogRecord& record) { log->Write(record); };
      runner_->SetExceptionListener(ExceptionLog(options.log));
    }
    SOTTO_ASSIGN_OR_RETURN(core_, NodeCore::Create(std::move(options), io, runner_));
    auto view = std::make_shared<NodeView>(*views().View());
    view->leader.clear();
    view_in_child_ = std::move(view);
    trust_in_child_ = core_->parts().trust.store();
    asio::post(context().executor(), [core = core_] { core->Begin(); });
    return absl::OkStatus();
  }

  void LetKeep(std::shared_ptr<KeyCourier> courier, Node* node) {
    courier_ = std::move(courier);
    const LogSink silent = [](const LogRecord&) {};
    const LogSink queued = [log = log_](const LogRecord& record) { log->Write(record); };
    courier_->Begin(node, log_ ? queued : silent);
  }

  // The program sees to the keys itself from now on.
  void EndKeeping() {
    const std::shared_ptr<KeyCourier> courier = Run([this](NodeParts& parts) {
      parts.keys.DropCourier();
      return std::exchange(courier_, nullptr);
    });
    if (courier) courier->Stop();
  }

  void Stop() {
    if (courier_) courier_->Stop();
    if (core_) Run([this](NodeParts&) { core_->Stop(); });
    if (runner_) runner_->Stop();
    if (core_) context().disk_runner()->Stop();
    if (log_) log_->Finish(kLogGrace);
    if (protocol_loop_) protocol_loop_->Stop();
    if (callbacks_loop_) callbacks_loop_->Stop();
    if (log_loop_) log_loop_->Stop();
  }

  // Does `work` now, in the calling thread: nothing else touches the node meanwhile.
  // A forked child gets an error instead, or an empty value.
  template <typename Work>
  auto Run(Work work) -> decltype(work(std::declval<NodeParts&>())) {
    using Result = decltype(work(core_->parts()));
    if (fork_.InChild()) {
      if constexpr (std::is_convertible_v<absl::Status, Result>) {
        return fork_.Check();
      } else {
        return Result();
      }
    }
    const std::lock_guard turn(context().lock());
    return work(core_->parts());
  }

  // Begins `work`, which calls back once, and waits for it; `begun` where nobody may wait.
  // A result from `check` ends the wait early.
  template <typename Result, typename Work>
  Result Wait(std::chrono::milliseconds timeout, Result begun, Work work,
              const std::function<std::optional<absl::Status>()>& check = nullptr) {
    const auto promise = std::make_shared<FirstResult<Result>>();
    const absl::Status state = Run([&](NodeParts& parts) -> absl::Status {
      if (parts.context.stopped()) return absl::CancelledError("the node has stopped");
      work(parts, [promise](Result result) { promise->Set(std::move(result)); });
      return absl::OkStatus();
    });
    if (!state.ok()) return state;
    if (MustNotBlock()) return begun;
    const std::stop_callback on_cancel(waits_.get_token(), [&] { promise->Set(StoppingError()); });
    for (std::chrono::milliseconds left = timeout + kLoopGrace; left.count() > 0;) {
      if (const auto early = check ? check() : std::nullopt) return *early;
      const auto wait = check ? std::min(left, kWaitCheckInterval) : left;
      if (std::optional<Result> result = promise->Take(wait)) return *std::move(result);
      left -= wait;
    }
    return CodedError(
        absl::StatusCode::kDeadlineExceeded, codes::kNodeUnresponsive,
        "the call timed out because no thread of this program runs the node's event loop "
        "(io_context::run)");
  }

  // Waits for every `done` of SendAsync and Call, unless this thread may have to run them.
  // The deadline protects a caller that holds a lock which they need.
  absl::Status AwaitSendCallbacks(Instant deadline) {
    if (MustNotBlock() || runner_->InCallback()) return absl::OkStatus();
    if (callbacks_io_ != nullptr &&
        (callbacks_io_->stopped() || callbacks_io_->get_executor().running_in_this_thread())) {
      return absl::OkStatus();
    }
    const auto owes_callbacks = [](NodeParts& parts) {
      return parts.messaging.owes_callbacks() || parts.bus.driver().owes_callbacks();
    };
    const auto drain = [this](NodeParts& parts, auto done) {
      parts.bus.driver().LimitSends({});  // a `done` may send again
      runner_->Post([done] { done(absl::OkStatus()); });
    };
    // A call that is refused has a `done` too, so one round may not be enough.
    const Instant end = std::max(deadline, SteadyNow()) + kLoopGrace;
    bool is_in_time = true;
    while (is_in_time && Run(owes_callbacks)) {
      is_in_time = SteadyNow() < end && Wait(TimeLeftUntil(deadline), absl::OkStatus(), drain).ok();
    }
    Run([](NodeParts& parts) { parts.bus.driver().UnlimitSends(); });
    if (is_in_time) return absl::OkStatus();
    return CodedError(absl::StatusCode::kDeadlineExceeded, codes::kMessageTimeout,
                      "the node has left, but callbacks of SendAsync or Call have not finished in "
                      "time; keep what they use valid until the node is destroyed");
  }

  // This thread runs the embedder's loop, and may be the only one that does.
  bool MustNotBlock() const {
    return embedder_io_ != nullptr && embedder_io_->get_executor().running_in_this_thread();
  }

  // For the few calls that need no node lock.
  const ForkGuard& fork() const { return fork_; }
  const std::shared_ptr<const NodeView>& view_in_child() const { return view_in_child_; }
  const TrustStoreRef& trust_in_child() const { return trust_in_child_; }
  const NodeContext& context() const { return core_->parts().context; }
  ViewPublisher& views() const { return core_->parts().views; }
  const StatePublisher& state() const { return core_->parts().state; }
  BusDriver& bus() const { return core_->parts().bus.driver(); }
  const MessageInbox& inbox() const { return core_->parts().bus.inbox(); }
  StateWriter& state_writer() const { return core_->parts().state_writer; }
  uint64_t log_exceptions() const { return log_ ? log_->exceptions() : 0; }
  const auto& merge_tags() const { return merge_tags_; }
  const auto& merge_services() const { return merge_services_; }
  void CancelWaits() { waits_.request_stop(); }

 private:
  // Where the options name no place for what calls back, `own` becomes a thread for it.
  static std::shared_ptr<CallbackRunner> MakeRunner(const NodeOptions& options, const char* name,
                                                    std::optional<LoopThread>* own) {
    if (options.post_callback) return std::make_shared<CallbackRunner>(options.post_callback);
    asio::io_context* io = options.callbacks_io != nullptr ? options.callbacks_io : options.io;
    if (io == nullptr) io = &own->emplace(name).io();
    return std::make_shared<CallbackRunner>(*io);
  }

  const ForkGuard fork_;
  // From the start, because a child cannot take the locks that guard the current values.
  std::shared_ptr<const NodeView> view_in_child_;
  TrustStoreRef trust_in_child_;
  asio::io_context* embedder_io_ = nullptr;
  asio::io_context* callbacks_io_ = nullptr;
  decltype(InternalNodeOptions::merge_tags) merge_tags_;
  decltype(InternalNodeOptions::merge_services) merge_services_;
  std::stop_source waits_;
  std::optional<LoopThread> protocol_loop_;
  std::optional<LoopThread> callbacks_loop_;
  std::optional<LoopThread> log_loop_;
  std::shared_ptr<LogQueue> log_;
  std::shared_ptr<CallbackRunner> runner_;
  std::shared_ptr<NodeCore> core_;
  std::shared_ptr<KeyCourier> courier_;  // null: it has not begun
};

std::shared_ptr<SharedCache> MakeSharedCache() { return std::make_shared<SharedCache>(); }

Node::Node() = default;
Node::~Node() {
  if (impl_ && impl_->fork().InChild()) NeverDestroy(std::exchange(impl_, nullptr));
  if (impl_) impl_->Stop();  // callbacks may use the node until this returns
}

absl::StatusOr<std::unique_ptr<Node>> Node::Start(NodeOptions options) {
  return NodeInternals::Start({std::move(options)});
}

absl::StatusOr<std::unique_ptr<Node>> NodeInternals::Start(InternalNodeOptions options) {
  SOTTO_RETURN_IF_ERROR(CheckLinkedOpenSsl());
  auto node = std::unique_ptr<Node>(new Node());
  node->impl_ = std::make_shared<Node::Impl>();
  std::shared_ptr<KeyCourier> courier = options.courier;
  SOTTO_RETURN_IF_ERROR(CatchSystemLimits([&] {
    absl::Status status = node->impl_->Start(std::move(options));
    if (status.ok() && courier) node->impl_->LetKeep(std::move(courier), node.get());
    return status;
  }));
  return node;
}

std::shared_ptr<const NodeView> Node::View() const {
  return impl_->fork().InChild() ? impl_->view_in_child() : impl_->views().View();
}

NodeStats Node::Stats() const {
  NodeStats stats = impl_->Run([](NodeParts& parts) { return parts.Stats(); });
  stats.callback_exceptions += impl_->log_exceptions();
  return stats;
}

std::vector<Refusal> Node::Refusals() const {
  return impl_->Run([](NodeParts& parts) { return parts.context.reporter().Refusals(); });
}

class Node::Subscription::Impl {
 public:
  template <typename Source>
  explicit Impl(std::shared_ptr<Source> source)
      : closer_(MakeSubscription([source] { source->Close(); })) {}

 private:
  const std::unique_ptr<Cluster::Subscription> closer_;
};

Node::Subscription::Subscription() = default;
Node::Subscription::~Subscription() = default;

std::unique_ptr<Node::Subscription> Node::Watch(WatchCallback callback, WatchOptions options) {
  auto subscription = std::unique_ptr<Subscription>(new Subscription());
  if (impl_->fork().InChild()) return subscription;
  subscription->impl_ = std::make_unique<Subscription::Impl>(impl_->Run(
      [&](NodeParts& parts) { return parts.views.Watch(std::move(callback), options); }));
  return subscription;
}

ClusterStateRef Node::State() const {
  if (impl_->fork().InChild()) return std::make_shared<const ClusterState>();
  return impl_->state().Snapshot();
}

std::unique_ptr<Node::Subscription> Node::WatchState(StateWatcher watcher) {
  auto subscription = std::unique_ptr<Subscription>(new Subscription());
  if (impl_->fork().InChild()) return subscription;
  subscription->impl_ = std::make_unique<Subscription::Impl>(
      impl_->Run([&](NodeParts& parts) { return parts.state.Watch(std::move(watcher)); }));
  return subscription;
}

absl::StatusOr<uint64_t> Node::UpdateState(const StateUpdate& update) {
  SOTTO_RETURN_IF_ERROR(impl_->fork().Check());
  const bool changes_services = !update.offer.empty() || !update.withdraw.empty();
  if (changes_services && impl_->merge_services()) return impl_->merge_services()(*this, update);
  return NodeInternals(*this).ApplyState(update);
}

absl::Status Node::Offer(Service service) {
  return UpdateState({.offer = {std::move(service)}}).status();
}

absl::Status Node::Withdraw(std::string_view id) {
  return UpdateState({.withdraw = {std::string(id)}}).status();
}

absl::StatusOr<int> Node::Join(const std::vector<std::string>& contacts,
                               std::chrono::milliseconds timeout) {
  timeout = Bounded(timeout);
  return impl_->Wait(timeout, absl::StatusOr<int>(0),
                     [contacts, timeout](NodeParts& parts, auto done) {
                       parts.joiner.Join(contacts, timeout, std::move(done));
                     });
}

KnockAnswer Node::Knock(std::string_view address) {
  if (impl_->fork().InChild()) return KnockAnswer::kSilent;
  return impl_->Run([&](NodeParts& parts) { return parts.joiner.AddHint(address); });
}

absl::Status Node::Leave(std::chrono::milliseconds timeout) {
  timeout = Bounded(timeout);
  const Instant deadline = SteadyNow() + timeout;
  // A caller that cannot wait may stop its loop next, so the announcement must not be delayed.
  const auto drain = impl_->MustNotBlock() ? std::chrono::milliseconds(0) : timeout / 2;
  const auto flushed = std::make_shared<absl::Status>();  // under the node lock
  const auto leave = [timeout, drain, deadline, flushed](NodeParts& parts, auto done) {
    parts.bus.driver().LimitSends(timeout / 2);
    parts.bus.driver().BeginLeave(drain, [&parts, deadline, flushed, done](absl::Status status) {
      if (absl::IsCancelled(status)) return done(status);
      *flushed = std::move(status);
      parts.commands.Leave(TimeLeftUntil(deadline), [&parts, deadline, done](absl::Status result) {
        parts.bus.driver().EndLeave(deadline, [done, result = std::move(result)] { done(result); });
      });
    });
  };
  absl::Status announced = impl_->Wait(timeout, absl::OkStatus(), leave);
  if (!announced.ok() && ErrorCode(announced) != codes::kLeaveTimeout) return announced;
  const absl::Status drained = impl_->AwaitSendCallbacks(deadline);
  return impl_->Run(
      [&](NodeParts&) { return LeaveStatus(flushed->ok() ? drained : *flushed, announced); });
}

absl::Status Node::SendEvent(std::string_view name, std::string_view payload, bool coalesce) {
  return impl_->Run([&](NodeParts& parts) -> absl::Status {
    SOTTO_RETURN_IF_ERROR(parts.bus.driver().CheckNotEvicted());
    return parts.events.SendEvent(name, payload, coalesce);
  });
}

absl::StatusOr<QueryId> Node::Query(QueryParams params, QueryReplyCallback on_reply,
                                    QueryEndCallback on_end) {
  return impl_->Run([&](NodeParts& parts) {
    return parts.events.Query(std::move(params), std::move(on_reply), std::move(on_end));
  });
}

absl::Status Node::Answer(const QueryId& query, std::string_view payload) {
  return impl_->Run([&](NodeParts& parts) { return parts.events.Answer(query, payload); });
}

std::optional<GroupRule> Node::RuleOf(std::string_view member) const {
  if (impl_->fork().InChild()) return GroupRule();
  return impl_->Run([&](NodeParts& parts) { return parts.context.protocol().RuleOf(member); });
}

absl::Status Node::Forget(std::string_view name) {
  return impl_->Run([&](NodeParts& parts) -> absl::Status {
    SOTTO_RETURN_IF_ERROR(
        parts.context.CheckOwnRule(Permission::kAdminister, "forget other hosts"));
    return parts.commands.Forget(name);
  });
}

std::vector<SuspicionCase> Node::CasesOf(std::string_view member) const {
  return impl_->Run([&](NodeParts& parts) { return parts.context.protocol().CasesOf(member); });
}

TlsMaterial Node::Tls() const {
  return impl_->Run([](NodeParts& parts) { return parts.trust.TlsInUse(); });
}

TrustStoreRef Node::Trust() const {
  if (impl_->fork().InChild()) return impl_->trust_in_child();
  return impl_->Run([](NodeParts& parts) { return parts.trust.store(); });
}

absl::Status Node::MergeRecord(std::string_view lines) {
  SOTTO_RETURN_IF_ERROR(impl_->fork().Check());
  const bool is_merged = impl_->Run([lines](NodeParts& parts) {
    parts.trust.MergeRecord(lines);
    return parts.trust.store()->record().Covers(lines);
  });
  if (is_merged) return absl::OkStatus();
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kRecordInvalid,
                    "the change to the cluster's list of CAs and evicted hosts was rejected: no "
                    "trusted CA signed it, the list is full, or it would revoke this node");
}

std::map<std::string, CertificateRef> Node::MemberCertificates() const {
  return impl_->Run([](NodeParts& parts) {
    return parts.trust.CertificatesOf(parts.context.protocol().Members(true));
  });
}

absl::Status Node::SetTags(std::vector<Tag> tags) {
  SOTTO_RETURN_IF_ERROR(impl_->fork().Check());
  if (impl_->merge_tags()) return impl_->merge_tags()(*this, std::move(tags));
  return NodeInternals(*this).ApplyTags(std::move(tags));
}

absl::Status Node::ReloadTls(const TlsMaterial& tls) {
  SOTTO_RETURN_IF_ERROR(impl_->fork().Check());
  // While this store exists, the protocol thread shares its revocation lists and parses none.
  absl::StatusOr<TrustStoreRef> parsed;
  if (!tls.crl_pem.empty()) parsed = TrustStore::Create(tls.ca_pem, tls.crl_pem, "", 0);
  return impl_->Run([&](NodeParts& parts) { return parts.trust.ReloadTls(tls); });
}

absl::Status Node::SetKeys(std::vector<ClusterKeyRef> keys, KeyId sealing) {
  impl_->EndKeeping();
  return impl_->Run([&](NodeParts& parts) { return parts.keys.SetKeys(keys, sealing); });
}

absl::Status Node::RefreshKeys() {
  return impl_->Run([](NodeParts& parts) { return parts.keys.RefreshKeys(); });
}

void Node::SeekKeys() {
  impl_->Run([](NodeParts& parts) { parts.keys.SeekKeys(); });
}

void Node::SeekKeys(std::string_view member) {
  impl_->Run([member](NodeParts& parts) { parts.keys.SeekKeys(member); });
}

absl::Status Node::Send(std::string_view member, std::string_view payload,
                        std::chrono::milliseconds timeout) {
  SOTTO_RETURN_IF_ERROR(impl_->fork().Check());
  timeout = Bounded(timeout);
  // The receiver's callback may be sending to this node, and both would wait for each other.
  std::function<std::optional<absl::Status>()> check_deadlock;
  if (impl_->context().runner()->InCallback()) {
    check_deadlock = [&inbox = impl_->inbox(), member,
                      start = SteadyNow()]() -> std::optional<absl::Status> {
      if (!inbox.HasWaiting() || SteadyNow() - start < kCallbackSendPatience) return std::nullopt;
      return SendStatus(bus::Outcome::kUnconfirmed, std::string(member),
                        "Send stopped waiting, because its callback blocks incoming messages. The "
                        "message stays queued; use SendAsync in callbacks");
    };
  }
  absl::Status queued;
  const auto send = [&](NodeParts& parts, auto done) {
    queued = parts.messaging.Send(member, std::string(payload), timeout, done);
    if (!queued.ok()) done(queued);
  };
  const absl::Status outcome = impl_->Wait(timeout, absl::OkStatus(), send, check_deadlock);
  return queued.ok() ? outcome : queued;
}

absl::Status Node::SendAsync(std::string_view member, std::string payload,
                             std::chrono::milliseconds timeout,
                             std::function<void(absl::Status)> done) {
  return impl_->Run([&](NodeParts& parts) {
    if (parts.context.stopped()) return absl::CancelledError("the node has stopped");
    return parts.messaging.SendAsync(member, std::move(payload), Bounded(timeout), std::move(done));
  });
}

Topics& Node::topics() { return impl_->bus(); }

absl::Status Node::SendDatagram(std::string_view member, std::string_view payload) {
  return impl_->Run(
      [&](NodeParts& parts) { return parts.messaging.SendDatagram(member, payload); });
}

absl::StatusOr<PingResult> Node::Ping(std::string_view member, std::chrono::milliseconds timeout) {
  timeout = Bounded(timeout);
  const absl::Status begun =
      CodedError(absl::StatusCode::kFailedPrecondition, codes::kMustNotBlock,
                 "Node::Ping blocks, so it must not be called from the node's event loop thread");
  return impl_->Wait(timeout, absl::StatusOr<PingResult>(begun),
                     [member = std::string(member), timeout](NodeParts& parts, auto done) {
                       parts.messaging.Ping(member, timeout, std::move(done));
                     });
}

absl::StatusOr<Duration> Node::Rtt(std::string_view a, std::string_view b) const {
  return impl_->Run([&](NodeParts& parts) { return parts.rtt.Rtt(a, b); });
}

bool Node::IsResponsive(std::chrono::milliseconds timeout) {
  if (impl_->fork().InChild()) return false;
  if (impl_->MustNotBlock()) return true;  // this thread is the loop
  const auto promise = std::make_shared<std::promise<void>>();
  std::future<void> future = promise->get_future();
  asio::post(impl_->context().executor(), [promise] { promise->set_value(); });
  return future.wait_for(Bounded(timeout)) == std::future_status::ready;
}

void NodeInternals::SetRosterMinority(bool is_minority) {
  impl_->Run([&](NodeParts& parts) { parts.views.SetRosterMinority(is_minority); });
}

void NodeInternals::SetEvicted(bool is_evicted) {
  impl_->Run([&](NodeParts& parts) { parts.bus.driver().SetEvicted(is_evicted); });
}

void NodeInternals::CheckRevocation(const std::string& member,
                                    const std::vector<Endpoint>& addresses) {
  impl_->Run([&](NodeParts& parts) { parts.dialer.CheckRevocation(member, addresses); });
}

absl::Status NodeInternals::ApplyForget(std::string_view name) {
  return impl_->Run([&](NodeParts& parts) { return parts.commands.Forget(name); });
}

std::map<std::string, CertificateRef> NodeInternals::CertificatesOf(
    const std::vector<std::string>& names) const {
  return impl_->Run([&](NodeParts& parts) {
    std::vector<MemberInfo> members;
    for (const std::string& name : names) {
      if (auto member = parts.context.protocol().Find(name)) members.push_back(*std::move(member));
    }
    return parts.trust.CertificatesOf(members);
  });
}

absl::Status NodeInternals::SetFindings(std::vector<std::string> findings) {
  return impl_->Run([&](NodeParts& parts) {
    parts.context.protocol().SetFindings(SteadyNow(), std::move(findings));
    parts.context.RunActions();
    return absl::OkStatus();
  });
}

absl::Status NodeInternals::ApplyTags(std::vector<Tag> tags) {
  return impl_->Run([&](NodeParts& parts) { return parts.commands.SetTags(std::move(tags)); });
}

absl::StatusOr<uint64_t> NodeInternals::ApplyState(const StateUpdate& update) {
  SOTTO_RETURN_IF_ERROR(impl_->fork().Check());
  return impl_->state_writer().Update(update);
}

absl::Status NodeInternals::SetVipCandidates(const StateEntries& candidates) {
  SOTTO_RETURN_IF_ERROR(impl_->fork().Check());
  return impl_->state_writer().SetVipCandidates(candidates);
}

void NodeInternals::SetDocumentListener(std::function<void()> listener) {
  impl_->Run([&](NodeParts& parts) { parts.state.set_document_listener(std::move(listener)); });
}

void NodeInternals::SetStale(StaleSet stale) {
  impl_->Run([&](NodeParts& parts) { parts.state.SetStale(std::move(stale)); });
}

void NodeInternals::SendLeaseDatagram(std::string_view member, std::string payload) {
  impl_->Run(
      [&](NodeParts& parts) { parts.messaging.SendLeaseDatagram(member, std::move(payload)); });
}

MessageReceivers& NodeInternals::message_receivers() { return *impl_->inbox().receivers(); }

BusDriver& NodeInternals::bus() { return impl_->bus(); }

CallbackRunner& NodeInternals::callbacks() { return *impl_->context().runner(); }

void NodeInternals::After(std::chrono::milliseconds delay, std::function<void()> callback,
                          std::stop_token stop) {
  if (impl_->fork().InChild()) return;
  const auto start = [this, delay](std::function<void()> on_time) {
    return impl_->Run(
        [&](NodeParts& parts) { return parts.timers.Start(Bounded(delay), std::move(on_time)); });
  };
  StartCancellableTimer(impl_->context().runner(), std::move(callback), std::move(stop), start);
}

void NodeInternals::ExpectMembersFor(std::chrono::milliseconds time) {
  impl_->Run([&](NodeParts& parts) { parts.bus.driver().ExpectMembersFor(time); });
}

size_t NodeInternals::CountQueryHandlers() const {
  return impl_->Run([](NodeParts& parts) { return parts.views.CountQueryHandlers(); });
}

absl::Status NodeInternals::ReplyUnhandled(const QueryId& query) {
  return impl_->Run([&](NodeParts& parts) { return parts.events.Answer(query, std::nullopt); });
}

void NodeInternals::CancelWaits() {
  if (!impl_->fork().InChild()) impl_->CancelWaits();
}

}  // namespace sotto
