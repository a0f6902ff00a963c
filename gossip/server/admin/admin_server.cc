#include "gossip/server/admin/admin_server.h"

#include <atomic>
#include <chrono>
#include <functional>
#include <map>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/worker_pool.h"
#include "gossip/node/ask_and_wait.h"
#include "gossip/server/admin/access.h"
#include "gossip/server/admin/admin_routes.h"
#include "gossip/server/admin/admin_socket.h"
#include "gossip/server/admin/api_json.h"
#include "gossip/server/admin/group_access.h"
#include "gossip/server/admin/json_parts.h"
#include "gossip/server/admin/monitor_handler.h"
#include "gossip/server/api/json_text.h"
#include "gossip/server/api/topics/frames.h"
#include "gossip/server/handlers/api_responders.h"
#include "gossip/server/leases/lease_routes.h"
#include "gossip/server/services/state_streams.h"
#include "gossip/server/topics/topic_routes.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

constexpr size_t kCommandThreads = 4;
constexpr size_t kAppCommandThreads = 2;
constexpr size_t kLockWaitersMax = 192;
constexpr size_t kSlowCallsMax = kLockWaitersMax + 32;  // with queries and lock listings
constexpr size_t kEventsAtOnce = 256;
// Who only reads has no use for more.
constexpr HttpLimits kMonitorLimits{.streams_max = 0, .body_bytes_max = 1024};
// Who only looks gets who hears whom as it was told lately: each question asks all members.
constexpr std::chrono::seconds kReachKept{10};
// Answers of queries that a slow client has not taken yet; beyond, it is cut off.
constexpr size_t kQueryBacklogBytesMax = size_t{4} << 20;
// An application with one thread cannot answer its check until its own undrain returns.
constexpr std::chrono::milliseconds kRecheckWaitMax{500};
constexpr std::chrono::milliseconds kRecheckPollInterval{20};

bool IsUndrainRoute(const api::Route* route) {
  return route == &api::kPostServiceUndrain || route == &api::kPostHostUndrain;
}

HttpResponse NoThread() {
  return Problem(503, codes::kApiBusy,
                 "the node cannot start another thread: a system limit was reached");
}

HttpResponse TooManySlowCalls() {
  return Problem(503, codes::kApiBusy, "too many lock requests and queries are waiting");
}

HttpResponse TooManyStreams() {
  return Problem(503, codes::kApiBusy, "too many event streams are open");
}

// The result owns both.
std::shared_ptr<HttpStream> WithSlot(const std::shared_ptr<HttpStream>& stream,
                                     const StreamQuota::Slot& slot) {
  using Both = std::pair<std::shared_ptr<HttpStream>, StreamQuota::Slot>;
  return {std::make_shared<Both>(stream, slot), stream.get()};
}

absl::StatusOr<std::shared_ptr<HttpStream>> OpenResponderStream(const StateAdmin& state,
                                                                const ApiRequest& request) {
  api::Responder responder;
  SOTTO_RETURN_IF_ERROR(api::ParseRequest(request.target, request.body, &responder));
  const std::string response = Respond(api::kPostResponder, {state.self, UnixMillis()}, responder);
  return state.responders->Open(responder.names, request.is_application,
                                ServerEvent("open", response));
}

// The ring's events for one client: a snapshot, then each change.
class EventStream final : public HttpStream {
 public:
  // Counts itself in `clients`.
  EventStream(const EventRing& ring, const AdminBackend& backend, std::optional<uint64_t> since,
              std::atomic<size_t>* clients)
      : ring_(ring), backend_(backend), since_(since), clients_(clients) {
    ++*clients_;
  }
  ~EventStream() override { --*clients_; }

  std::string Take() override {
    if (!begun_) return Begin();
    const uint64_t now = ring_.next_seq();
    const EventRing::Page page = ring_.Read(next_event_, kEventsAtOnce);
    if (page.gap) {
      const std::string resync = Resync(next_event_);
      next_event_ = now;
      return resync + Snapshot();
    }
    std::string out;
    for (const RingEvent& event : page.events) {
      absl::StrAppend(&out, "event: event\nid: ", event.seq, "\ndata: ", EventJson(event), "\n\n");
    }
    next_event_ = page.next;
    return out;
  }
  State state() const override { return State::kOpen; }

 private:
  std::string Begin() {
    begun_ = true;
    const uint64_t now = ring_.next_seq();
    const bool gap = since_ && ring_.Read(*since_, 0).gap;
    next_event_ = gap ? now : since_.value_or(now);
    return absl::StrCat(gap ? Resync(*since_) : "", Snapshot());
  }
  static std::string Resync(uint64_t since) {
    return ServerEvent("resync", api::JsonLine(api::ToJson(api::Resync{since})));
  }
  // The picture is taken after the number up to which it holds at least: a change in between is
  // told twice rather than never.
  std::string Snapshot() const {
    return absl::StrCat("event: snapshot\nid: ", next_event_ - 1,
                        "\ndata: ", MembersJson(backend_.Look(), false), "\n\n");
  }

  const EventRing& ring_;
  const AdminBackend& backend_;
  const std::optional<uint64_t> since_;
  std::atomic<size_t>* const clients_;
  bool begun_ = false;
  uint64_t next_event_ = 1;
};

// A query's answer, which comes in pieces.
class QueryStream final : public HttpStream {
 public:
  void Add(const std::string& piece) { pieces_ += piece; }
  void End(const std::string& piece) {
    Add(piece);
    is_over_ = true;
  }

  std::string Take() override { return std::exchange(pieces_, {}); }
  State state() const override {
    if (pieces_.size() > kQueryBacklogBytesMax) return State::kBroken;
    return is_over_ ? State::kOver : State::kOpen;
  }

 private:
  std::string pieces_;
  bool is_over_ = false;
};

}  // namespace

class AdminServer::Impl final {
 public:
  // The clients of one socket. Each socket has its own limits, so that the clients of one cannot
  // keep out those of another.
  struct Clients final : HttpHandler {
    Clients(Impl* impl, api::Permission highest, std::shared_ptr<SubscriberPool> subscribers)
        : server(impl), level(highest), topics(impl->http_.loop(), std::move(subscribers)) {}

    void Handle(HttpRequest request, std::shared_ptr<HttpCall> call) override {
      server->Serve(*this, std::move(request), std::move(call));
    }
    HttpResponse Refusal(int http_status, std::string_view code,
                         std::string_view message) override {
      return Problem(http_status, code, message);
    }
    uint64_t BodyBytesMax(std::string_view target, uint64_t usual) override {
      const bool publishes =
          level >= api::kPostTopic.permission && target.starts_with(api::kPostTopic.Prefix());
      return publishes ? api::kBatchBytesMax : usual;
    }
    // Topics have their own limits, so their connections do not count here.
    bool ReserveSlowCall(HttpCall& call, size_t calls_max) const {
      const size_t watched =
          level == api::Permission::kRead
              ? 0
              : server->options_.publishers->size(level == api::Permission::kApp);
      return call.ReserveWait(calls_max + topics.reserved() + watched);
    }

    Impl* const server;
    const api::Permission level;
    std::optional<gid_t> group;
    size_t commands = 0;      // running or waiting
    size_t writes = 0;        // likewise, on state_writes_
    bool is_showing = false;  // Show() is waiting for a command thread
    TopicRoutes topics;
  };

  Impl(Options options, AdminBackend* backend, EventRing* events,
       std::unique_ptr<AdminSocket> socket)
      : options_(std::move(options)),
        backend_(backend),
        events_(events),
        socket_(std::move(socket)) {
    Listen(socket_.get(), &operators_);
    Listen(options_.app_socket.get(), &applications_);
    Listen(options_.view_socket.get(), &viewers_);
    if (options_.monitor_listener >= 0) {
      http_.Listen(options_.monitor_listener, kMonitorLimits, &monitor_, options_.monitor_tls);
    }
    SetStreamListener([this] { http_.WakeStreams(); });
  }

  ~Impl() {
    Stop(std::chrono::milliseconds(0));
    pool_.Join();
    looks_.Join();
    for (WorkerPool* pool : {&app_pool_, &state_reads_, &state_writes_, &heartbeats_}) pool->Join();
  }

  size_t watch_clients() const { return watch_clients_; }
  void RefuseCommands() { refuses_commands_ = true; }

  void RefusePublishers() {
    operators_.topics.RefusePublishers();
    applications_.topics.RefusePublishers();
    options_.publishers->RefuseFinish();
  }

  bool Stop(std::chrono::milliseconds grace) {
    SetStreamListener(nullptr);
    // A restart must not wait for clients that wait for a lease.
    http_.loop()->Post([this] {
      is_stopping_ = true;
      lease_calls_.clear();
      operators_.topics.Stop();
      applications_.topics.Stop();
    });
    http_.Stop(grace);
    options_.publishers->Stop();
    state_watch_.reset();
    socket_.reset();
    options_.view_socket.reset();
    options_.app_socket.reset();
    return running_ == 0;
  }

 private:
  using Call = std::shared_ptr<HttpCall>;

  void SetStreamListener(const std::function<void()>& wake) {
    events_->SetListener(wake);
    const StateAdmin* const state = backend_->state();
    if (state != nullptr && state->responders != nullptr) state->responders->SetListener(wake);
  }
  void Listen(AdminSocket* socket, Clients* clients) {
    if (socket == nullptr) return;
    clients->group = socket->group();
    HttpLimits limits = static_cast<const HttpLimits&>(options_);
    if (clients == &applications_ && options_.app_streams != nullptr) {
      limits.connections_max += StreamQuota::kTotalMax - limits.streams_max;
      limits.streams_max = StreamQuota::kTotalMax;
    }
    if (clients == &viewers_) limits.pending_max = 0;
    http_.Listen(socket->TakeListener(), limits, clients);
  }
  // An application's stream must keep `slot`.
  bool ReserveStream(const ApiRequest& request, HttpCall& call, StreamQuota::Slot* slot) const {
    if (request.is_application && options_.app_streams != nullptr) {
      *slot = options_.app_streams->Take(request.peer_uid);
      if (*slot == nullptr) return false;
    }
    return call.ReserveStream();
  }
  WorkerPool& CommandPoolOf(const Clients& clients) {
    return &clients == &applications_ ? app_pool_ : pool_;
  }
  void Serve(Clients& clients, HttpRequest http, Call call);
  void StreamState(const StateAdmin& state, const ApiRequest& request, Call call);
  void OpenResponder(const StateAdmin& state, const ApiRequest& request, HttpCall& call);
  void ServeLeases(const Clients& clients, LeaseDriver& leases, const ApiRequest& request,
                   Call call);
  WorkerPool* OwnPoolOf(const api::Route* route);
  void Dispatch(Clients& clients, ApiRequest request, Call call);
  void Show(Clients& clients, ApiRequest request, Call call);
  // `after` is called on the server's thread, ahead of the answer; may be null.
  using After = std::function<void(const HttpResponse& reply)>;
  void RunOn(WorkerPool& pool, ApiRequest request, Call call, After after = nullptr);
  void AwaitRechecks(const ApiRequest& request, Call call, HttpResponse reply,
                     std::chrono::steady_clock::time_point deadline);
  void RunQuery(WorkerPool& pool, QueryParams params, const ApiRequest& request, Call call);

  Options options_;
  AdminBackend* const backend_;
  EventRing* const events_;
  std::unique_ptr<AdminSocket> socket_;
  HttpResponse reach_;  // the last response of Show() to kGetReach, and its time
  std::chrono::steady_clock::time_point reached_;

  std::unique_ptr<Node::Subscription> state_watch_;  // from the first stream of state on

  std::atomic<size_t> running_{0};  // on the pools
  std::atomic<size_t> watch_clients_{0};
  std::atomic<bool> refuses_commands_{false};
  // Before the pools, which bring their answers here.
  HttpServer http_;
  // The calls that wait for the voters. They stay on the server's thread, and end before it.
  std::map<uint64_t, Call> lease_calls_;
  uint64_t last_lease_call_ = 0;
  bool is_stopping_ = false;  // used only on the server's thread
  Clients operators_{this, api::Permission::kOwner, options_.admin_subscribers};
  Clients applications_{this, api::Permission::kApp, options_.app_subscribers};
  Clients viewers_{this, api::Permission::kRead, std::make_shared<SubscriberPool>(0)};
  WorkerPool pool_{"sotto-commands", kCommandThreads};
  WorkerPool app_pool_{"sotto-apps", kAppCommandThreads};
  // Of its own: commands that wait must not hide the status.
  WorkerPool looks_{"sotto-looks", 1};
  WorkerPool state_reads_{"sotto-reads", 1};
  WorkerPool state_writes_{"sotto-writes", 1};
  WorkerPool heartbeats_{"sotto-reports", 1};
  MonitorHandler monitor_{backend_, options_.monitor_hosts, &watch_clients_,
                          &looks_,  http_.loop(),           options_.service_discovery};
};

void AdminServer::Impl::Serve(Clients& clients, HttpRequest http, Call call) {
  const absl::StatusOr<PeerCredentials> peer = ReadPeerCredentials(call->socket());
  if (!peer.ok()) return;
  ApiRequest request{api::ParseTarget(http.method, http.target), std::move(http.body), peer->uid,
                     peer->pid, &clients == &applications_};
  absl::Status refusal =
      CheckAccess({clients.level, clients.group, options_.app_triggers}, *peer, request);
  if (const StateAdmin* state = backend_->state(); refusal.ok() && state != nullptr) {
    refusal = CheckGroupAccess(*state->node->View(), request);
  }
  if (!refusal.ok()) {
    backend_->Audit("admin", peer->uid, peer->pid, refusal);
    HttpResponse reply = Problem(refusal, options_.real_values);
    reply.close = true;
    return call->Answer(reply);
  }
  const api::Route* const route = request.target.status.ok() ? request.target.route : nullptr;
  if (route == &api::kGetStream && !http.is_head) {
    const auto since = StreamStartOf(request, http.last_event_id);
    if (!since.ok()) return call->Answer(Problem(since.status()));
    StreamQuota::Slot slot;
    if (!ReserveStream(request, *call, &slot)) return call->Answer(TooManyStreams());
    return call->Stream(WithSlot(
        std::make_shared<EventStream>(*events_, *backend_, *since, &watch_clients_), slot));
  }
  const bool is_state_stream = route == &api::kGetStateStream || route == &api::kGetServicesStream;
  if (is_state_stream && !http.is_head && backend_->state() != nullptr) {
    return StreamState(*backend_->state(), request, std::move(call));
  }
  if (route == &api::kPostResponder && backend_->state() != nullptr) {
    return OpenResponder(*backend_->state(), request, *call);
  }
  if (route == &api::kPostTopic && backend_->state() != nullptr) {
    return clients.topics.Publish(*backend_->state(), std::move(request), std::move(call));
  }
  if (route == &api::kGetTopic && !http.is_head && backend_->state() != nullptr) {
    return clients.topics.Subscribe(*backend_->state(), request, call);
  }
  if (IsPublisherRoute(route) && backend_->state() != nullptr) {
    return options_.publishers->Serve(*backend_, request, call);
  }
  if (IsLeaseRoute(route) && backend_->cluster().leases() != nullptr) {
    return ServeLeases(clients, *backend_->cluster().leases(), request, std::move(call));
  }
  if (route == &api::kPostQuery) {
    absl::StatusOr<QueryParams> query = QueryParamsOf(request);
    if (!query.ok()) {
      backend_->Audit(api::kPostQuery.path, peer->uid, peer->pid, query.status());
      return call->Answer(Problem(query.status()));
    }
    if (!clients.ReserveSlowCall(*call, kSlowCallsMax)) return call->Answer(TooManySlowCalls());
    return RunQuery(CommandPoolOf(clients), *std::move(query), request, std::move(call));
  }
  Dispatch(clients, std::move(request), std::move(call));
}

void AdminServer::Impl::Dispatch(Clients& clients, ApiRequest request, Call call) {
  if (WorkerPool* const pool = OwnPoolOf(request.target.route)) {
    if (pool != &state_writes_) return RunOn(*pool, std::move(request), std::move(call));
    if (clients.writes >= options_.commands_max) {
      return call->Answer(
          Problem(503, codes::kApiBusy, "too many changes are waiting for the disk"));
    }
    ++clients.writes;
    return RunOn(*pool, std::move(request), std::move(call),
                 [&clients](const HttpResponse&) { --clients.writes; });
  }
  switch (request.target.route == nullptr ? api::Pool::kInline : request.target.route->pool) {
    case api::Pool::kInline:
      return call->Answer(AnswerRequest(request, *backend_, *events_, options_.real_values));
    case api::Pool::kStatus:
      return RunOn(looks_, std::move(request), std::move(call));
    case api::Pool::kCommands:
      break;
  }
  if (&clients != &operators_ && !request.target.route->HasBody()) {
    return Show(clients, std::move(request), std::move(call));
  }
  if (clients.commands >= options_.commands_max) {
    return call->Answer(
        Problem(503, codes::kApiBusy, "the node is busy: too many commands are waiting"));
  }
  ++clients.commands;
  RunOn(CommandPoolOf(clients), std::move(request), std::move(call),
        [&clients](const HttpResponse&) { --clients.commands; });
}

void AdminServer::Impl::StreamState(const StateAdmin& state, const ApiRequest& request, Call call) {
  StreamQuota::Slot slot;
  if (!ReserveStream(request, *call, &slot)) return call->Answer(TooManyStreams());
  if (state_watch_ == nullptr) {
    state_watch_ = state.node->WatchState([this](const ClusterStateRef&) { http_.WakeStreams(); });
  }
  ++running_;
  const bool is_taken =
      state_reads_.Post([this, &state, target = request.target, call, slot]() mutable {
        auto stream = OpenStateStream(target, *state.node, state.self, state.access);
        --running_;
        http_.loop()->Post(
            [call = std::move(call), stream = std::move(stream), slot = std::move(slot)] {
              if (stream.ok()) return call->Stream(WithSlot(*stream, slot));
              call->Answer(Problem(stream.status()));
            });
      });
  if (is_taken) return;
  --running_;
  call->Answer(NoThread());
}

void AdminServer::Impl::OpenResponder(const StateAdmin& state, const ApiRequest& request,
                                      HttpCall& call) {
  StreamQuota::Slot slot;
  if (!ReserveStream(request, call, &slot)) return call.Answer(TooManyStreams());
  const auto stream = OpenResponderStream(state, request);
  backend_->Audit(api::kPostResponder.path, request.peer_uid, request.peer_pid, stream.status());
  if (!stream.ok()) return call.Answer(Problem(stream.status()));
  call.Stream(WithSlot(*stream, slot));
}

// Large reads, and writes to a stalled disk, must not delay heartbeats, answers, drains or the
// status.
WorkerPool* AdminServer::Impl::OwnPoolOf(const api::Route* route) {
  if (route == &api::kGetState || route == &api::kGetServices) return &state_reads_;
  if (route == &api::kPostServicePass || route == &api::kPostServiceFail ||
      route == &api::kPostAnswer) {
    return &heartbeats_;
  }
  const bool writes = route == &api::kPostState || route == &api::kPostService ||
                      route == &api::kPostServiceRemove || IsUndrainRoute(route);
  return writes ? &state_writes_ : nullptr;
}

void AdminServer::Impl::ServeLeases(const Clients& clients, LeaseDriver& leases,
                                    const ApiRequest& request, Call call) {
  const api::Route* const route = request.target.route;
  // Calls that can wait long must leave the connections to renewals and other commands.
  const bool is_waiter = route == &api::kPostLeaseAcquire;
  if ((is_waiter || route == &api::kGetLeases) &&
      !clients.ReserveSlowCall(*call, is_waiter ? kLockWaitersMax : kSlowCallsMax)) {
    return call->Answer(TooManySlowCalls());
  }
  LeaseClient client;
  if (request.is_application) {
    client.user = static_cast<uint32_t>(request.peer_uid);
    if (const StateAdmin* state = backend_->state()) client.vips = state->vips;
  }
  const uint64_t number = ++last_lease_call_;
  lease_calls_[number] = std::move(call);
  const auto finish = [this, &leases, number, route, client, uid = request.peer_uid,
                       pid = request.peer_pid](const absl::StatusOr<std::string>& answer,
                                               const lease::Grant& grant) {
    if (route == &api::kPostLeaseVoters) backend_->Audit(route->path, uid, pid, answer.status());
    const auto waiting = lease_calls_.extract(number);
    if (waiting.empty()) return;
    if (route == &api::kPostLeaseAcquire && answer.ok()) {
      const absl::Status confirmed =
          ConfirmGrant(leases, client, waiting.mapped()->socket(), grant);
      if (!confirmed.ok()) return waiting.mapped()->Answer(Problem(confirmed));
    }
    waiting.mapped()->Answer(answer.ok() ? HttpResponse{.body = *answer}
                                         : Problem(answer.status(), options_.real_values));
  };
  AnswerLeaseRequest(leases, request.target, request.body, client,
                     [loop = http_.loop(), finish](const auto& answer, const lease::Grant& grant) {
                       loop->Post(std::bind_front(finish, answer, grant));
                     });
}

// The slow reads of one socket take at most one command thread.
void AdminServer::Impl::Show(Clients& clients, ApiRequest request, Call call) {
  const bool is_reach = request.target.route == &api::kGetReach;
  const auto now = std::chrono::steady_clock::now();
  if (is_reach && !reach_.body.empty() && (clients.is_showing || now - reached_ < kReachKept)) {
    return call->Answer(reach_);
  }
  if (clients.is_showing) {
    return call->Answer(Problem(503, codes::kApiBusy,
                                "another slow request on this socket is in progress; try again"));
  }
  clients.is_showing = true;
  if (is_reach)
    request.target = api::ParseTarget("GET", api::TargetOf(api::kGetReach, {.timeout_s = 2}));
  RunOn(CommandPoolOf(clients), std::move(request), std::move(call),
        [this, &clients, is_reach](const HttpResponse& reply) {
          clients.is_showing = false;
          if (!is_reach || reply.http_status != 200) return;
          reach_ = reply;
          reached_ = std::chrono::steady_clock::now();
        });
}

void AdminServer::Impl::RunOn(WorkerPool& pool, ApiRequest request, Call call, After after) {
  ++running_;
  // The call goes back to the server's thread with the answer, so that its connection ends there.
  const bool is_taken = pool.Post([this, request = std::move(request), call, after]() mutable {
    HttpResponse reply = refuses_commands_
                             ? Problem(StoppingError())
                             : AnswerRequest(request, *backend_, *events_, options_.real_values);
    --running_;
    http_.loop()->Post([this, request = std::move(request), call = std::move(call),
                        reply = std::move(reply), after = std::move(after)] {
      if (after) after(reply);
      if (reply.http_status != 200 || !IsUndrainRoute(request.target.route)) {
        return call->Answer(reply);
      }
      AwaitRechecks(request, call, reply, std::chrono::steady_clock::now() + kRecheckWaitMax);
    });
  });
  if (is_taken) return;
  --running_;
  const HttpResponse busy = NoThread();
  if (after) after(busy);
  call->Answer(busy);
}

// Answers an undrain once its rechecks have a result. It holds no thread in the meantime, so a
// check that hangs delays no other request.
void AdminServer::Impl::AwaitRechecks(const ApiRequest& request, Call call, HttpResponse reply,
                                      std::chrono::steady_clock::time_point deadline) {
  if (is_stopping_) return call->Answer(reply);
  ++running_;
  const bool is_taken = heartbeats_.Post([this, request, call, reply, deadline]() mutable {
    const bool is_final = RefreshUndrainReply(request, *backend_->state(), reply);
    --running_;
    const auto next = std::chrono::steady_clock::now() + kRecheckPollInterval;
    if (is_final || next >= deadline) {
      return http_.loop()->Post([call = std::move(call), reply] { call->Answer(reply); });
    }
    http_.loop()->PostAt(next, [this, request, call = std::move(call), reply, deadline] {
      AwaitRechecks(request, call, reply, deadline);
    });
  });
  if (is_taken) return;
  --running_;
  call->Answer(reply);
}

void AdminServer::Impl::RunQuery(WorkerPool& pool, QueryParams params, const ApiRequest& request,
                                 Call call) {
  ++running_;
  const bool is_taken = pool.Post([this, params = std::move(params), uid = request.peer_uid,
                                   pid = request.peer_pid, call]() mutable {
    const auto pieces = std::make_shared<QueryStream>();
    // The callbacks may outlive server and backend: what they bring is looked at on the server's
    // thread, as long as there is one.
    const std::shared_ptr<HttpLoop> loop = http_.loop();
    const std::weak_ptr<QueryStream> weak = pieces;
    const absl::Status status = backend_->Query(
        params,
        [this, loop, weak](const QueryReply& reply) {
          loop->Post([this, weak, piece = QueryReplyEvent(reply)] {
            if (const auto stream = weak.lock()) stream->Add(piece);
            http_.WakeStreams();
          });
        },
        [this, loop, weak, params](const QuerySummary& outcome) {
          loop->Post([this, weak, params, outcome] {
            const auto stream = weak.lock();
            if (stream != nullptr) stream->End(QueryEndEvent(*backend_, params, outcome));
            http_.WakeStreams();
          });
        });
    backend_->Audit(api::kPostQuery.path, uid, pid, status);
    --running_;
    loop->Post([this, call = std::move(call), pieces, status] {
      if (status.ok()) return call->Stream(pieces);
      call->Answer(Problem(status, options_.real_values));
    });
  });
  if (is_taken) return;
  --running_;
  call->Answer(NoThread());
}

AdminServer::AdminServer(Options options, std::unique_ptr<AdminSocket> socket,
                         AdminBackend* backend, EventRing* events)
    : impl_(std::make_unique<Impl>(std::move(options), backend, events, std::move(socket))) {}

AdminServer::~AdminServer() = default;

void AdminServer::RefusePublishers() { impl_->RefusePublishers(); }

void AdminServer::RefuseCommands() { impl_->RefuseCommands(); }

size_t AdminServer::watch_clients() const { return impl_->watch_clients(); }

bool AdminServer::Stop(std::chrono::milliseconds grace) { return impl_->Stop(grace); }

}  // namespace sotto
