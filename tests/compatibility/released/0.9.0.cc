// Uses every unreserved member of the headers that the manual of 0.9.0 links, and every name that
// its prose shows. It is compiled and linked, but does nothing when it runs. Never remove a name.
//
// Each part follows the first header that must declare its names. Designated initializers also fix
// the order of the members.
#include <sotto/node.h>

#include <cstdlib>
#include <type_traits>

using namespace sotto;

using Millis = std::chrono::milliseconds;
using Nanos = std::chrono::nanoseconds;
using Strings = std::vector<std::string>;
using absl::Status;
using absl::StatusOr;
using std::function;
using std::optional;
using std::shared_ptr;
using std::string;
using std::string_view;
using std::unique_ptr;
using std::vector;

template <typename T>
T Any() {
  std::abort();
}

template <typename T, typename... Values>
void Is(const Values&... /*values*/) {
  static_assert((std::is_same_v<T, Values> && ...));
}

static_assert(SOTTO_VERSION_NUMBER >= 900);
static_assert(!string_view(SOTTO_VERSION).empty());

void UseNodeOptions() {
  Is<int>(SOTTO_VERSION_MAJOR, SOTTO_VERSION_MINOR, SOTTO_VERSION_PATCH);
  Is<NodeOptions>(NodeOptions::Lan(), NodeOptions::Local(), NodeOptions::Wan());
  Is<ProtocolOptions>(ProtocolOptions::Lan(), ProtocolOptions::Local(), ProtocolOptions::Wan());
  Is<shared_ptr<SharedCache>>(MakeSharedCache());
  const NodeOptions options{
      .cluster = string(),
      .name = string(),
      .bind = Strings(),
      .advertise = Strings(),
      .join = Strings(),
      .hints = Strings(),
      .tags = vector<Tag>{{.key = "role", .value = "web"}},
      .protocol = ProtocolOptions(),
      .tls = TlsMaterial{.ca_pem = "", .cert_pem = "", .key_pem = "", .crl_pem = ""},
      .keys = vector<ClusterKeyRef>(),
      .courier = shared_ptr<KeyCourier>(),
      .certificates = shared_ptr<CertificateCourier>(),
      .boot_number = Any<uint32_t>(),
      .persist_boot = function<Status(uint32_t)>(),
      .log = Any<LogSink>(),
      .io = Any<boost::asio::io_context*>(),
      .callbacks_io = Any<boost::asio::io_context*>(),
      .post_callback = function<void(function<void()>)>(),
      .shared_cache = MakeSharedCache(),
      .on_message = [](const ReceivedMessage& got) { Is<string>(got.from, got.payload); },
      .on_datagram = function<void(const ReceivedMessage&)>(),
      .on_guest = function<void(int)>(),
      .seed = Any<uint64_t>(),
      .software = string(),
      .on_agent_query = function<string(const ReceivedQuery&)>(),
      .state = StateEntries(),
      .services = vector<Service>(),
      .persist_state = function<Status(const StateEntries&)>(),
      .expected_members = Strings(),
      .post_disk_work = function<void(function<void()>)>(),
      .was_only_member = true,
      .backs_off_hints = true,
  };
  Is<Status>(options.Validate());
  Is<StatusOr<unique_ptr<Node>>>(Node::Start(options));
}

void UseNodeStats(const NodeStats& stats) {
  Is<std::array<uint64_t, kDropReasons>>(stats.drops);
  Is<uint64_t>(stats.frames_sent, stats.frames_received, stats.hellos_sent, stats.hellos_received,
               stats.udp_bytes_sent, stats.udp_bytes_received, stats.sync_bytes_sent,
               stats.sync_bytes_received, stats.syncs_equal, stats.syncs_merged, stats.syncs_failed,
               stats.syncs_busy, stats.tls_accepted, stats.tls_dialed, stats.frames_sealed,
               stats.send_errors, stats.certificates_cached, stats.statements_cached,
               stats.messages_delivered, stats.messages_received, stats.messages_refused,
               stats.datagrams_dropped, stats.coordinates_rejected, stats.callback_exceptions);
  Is<vector<std::pair<string, uint64_t>>>(stats.refusals);
  Is<ProtocolCounters>(stats.protocol);
}

void UseNodeView(const NodeView& view, const ContactInfo& contact, const MemberInfo& member) {
  Is<uint64_t>(view.sequence, view.epoch, view.last_item);
  Is<vector<MemberInfo>>(view.members);
  Is<string>(view.leader, view.certificate_subject, contact.address, member.name);
  Is<Standing>(view.standing);
  Is<bool>(view.standing.isolated, view.standing.minority, member.is_self);
  Is<int>(view.standing.health_score);
  Is<Incarnation>(view.incarnation);
  Is<SetHash>(view.set_hash);
  Is<BootId>(view.boot_id);
  Is<vector<KeyId>>(view.keys);
  Is<KeyId>(view.sealing_key);
  Is<AeadAlgorithm>(view.algorithm);
  Is<vector<Endpoint>>(view.bound, view.advertised);
  Is<int64_t>(view.certificate_not_after_unix_s, view.clock_skew_s);
  Is<Instant>(view.now);
  Is<size_t>(view.views_agree, view.views_known);
  Is<vector<ContactInfo>>(view.contacts);
  Is<Status>(view.record_status, contact.failure);
  Is<Strings>(view.unreachable_for_topics, view.too_old_for_prefixes);
  Is<GroupRules>(view.rules);
  Is<MemberGroup>(view.group);
  Is<bool>(contact.configured, contact.is_self, contact.answered);
  Is<MemberState>(member.state, MemberState::kAlive, MemberState::kSuspect, MemberState::kDead,
                  MemberState::kLeft);
}

void UseNodeResults(const Refusal& refusal, PingResult ping, const Status& status) {
  Is<int64_t>(refusal.unix_ms);
  Is<string>(refusal.code, refusal.peer, refusal.message, refusal.peer_name, ping.tls_group);
  Is<optional<KeyId>>(refusal.peer_key);
  Is<bool>(refusal.is_resolved);
  const auto [udp, tcp] = ping;
  Is<optional<Duration>>(ping.udp, ping.tcp, ping.get<0>(), udp, tcp);
  Is<KnockAnswer>(KnockAnswer::kBegun, KnockAnswer::kLater, KnockAnswer::kInvalid,
                  KnockAnswer::kSilent);
  Is<string>(ErrorCode(status), Describe(status));
}

void UseWatchItem(const WatchItem& item) {
  const auto& snapshot = std::get<WatchSnapshot>(item.body);
  Is<uint64_t>(item.epoch, item.sequence, snapshot.missed);
  Is<WatchBody>(item.body);
  Is<shared_ptr<const NodeView>>(item.view, snapshot.view);
  Is<string>(std::get<Event>(item.body).member);
  Is<bool>(std::get<UserEvent>(item.body).replayed);
  Is<QueryId>(std::get<ReceivedQuery>(item.body).id, Hash256());
}

// The calls that Node and Cluster share.
template <typename Member>
void UseMember(Member& member) {
  using Subscription = unique_ptr<typename Member::Subscription>;
  Is<shared_ptr<const NodeView>>(member.View());
  Is<Subscription>(member.Watch(WatchCallback(UseWatchItem)),
                   member.Watch(nullptr, WatchOptions{.queue_max = 1, .answers_queries = true}),
                   member.WatchState(StateWatcher()),
                   member.WatchState(WatchPrefix("", [](const vector<StateChange>&) {})),
                   member.WatchState(WatchService("", [](const vector<ServiceInstance>&) {})));
  Is<ClusterStateRef>(member.State());
  Is<StatusOr<uint64_t>>(member.UpdateState(StateUpdate{.set = StateEntries(),
                                                        .unset = {""},
                                                        .offer = {Service()},
                                                        .withdraw = {""},
                                                        .if_version = 1}));
  Is<Status>(member.Offer(Service{.name = "", .port = 1, .status = ServiceStatus::kFailing}),
             member.Withdraw(string_view()), member.SetTags(vector<Tag>()),
             member.SendEvent(string_view(), string_view()), member.SendEvent("", "", false),
             member.Answer(QueryId(), string_view()),
             member.SendAsync(string_view(), string(), Millis(), function<void(Status)>()));
  Is<StatusOr<QueryId>>(member.Query(
      QueryParams{.name = string(),
                  .payload = string(),
                  .filter = QueryFilter{.names = Strings(), .tags = vector<Tag>()},
                  .timeout = Millis(),
                  .acks = false,
                  .relays = 1},
      QueryReplyCallback([](const QueryReply&) {}), QueryEndCallback([](const QuerySummary&) {})));
  Is<Topics>(member.topics());
}

void UseNode(Node& node, string_view name) {
  UseMember(node);
  const Node& constant = node;
  Is<NodeStats>(constant.Stats());
  Is<vector<Refusal>>(constant.Refusals());
  Is<optional<GroupRule>>(constant.RuleOf(name));
  Is<vector<SuspicionCase>>(constant.CasesOf(name));
  Is<TlsMaterial>(constant.Tls());
  Is<TrustStoreRef>(constant.Trust());
  Is<std::map<string, CertificateRef>>(constant.MemberCertificates());
  Is<StatusOr<Duration>>(constant.Rtt(name, name));
  Is<StatusOr<int>>(node.Join(Strings(), Millis()));
  Is<KnockAnswer>(node.Knock(name));
  Is<Status>(node.Leave(Millis()), node.Forget(name), node.MergeRecord(string_view()),
             node.ReloadTls(TlsMaterial()), node.SetKeys(vector<ClusterKeyRef>(), KeyId()),
             node.RefreshKeys(), node.Send(name, string_view(), Millis()),
             node.SendDatagram(name, string_view()));
  node.SeekKeys();
  node.SeekKeys(name);
  Is<StatusOr<PingResult>>(node.Ping(name, Millis()));
  Is<bool>(node.IsResponsive(Millis()));
}

void UseClusterState(const ClusterState& state, const ServiceInstance& instance,
                     const Placement& placement, string_view name) {
  Is<Service>(instance.service);
  Is<string>(instance.member);
  Is<MemberState>(instance.member_state);
  Is<Endpoint>(instance.endpoint);
  Is<bool>(instance.served, instance.stale, instance.fallback, instance == ServiceInstance());
  Is<vector<ServiceInstance>>(placement.owners);
  Is<size_t>(placement.candidates);
  Is<uint64_t>(placement.candidates_hash, state.revision(), state.services_revision());
  Is<bool>(state.ready());
  Is<Status>(state.CheckReady());
  Is<const StateDocument*>(state.StateOf(name));
  Is<vector<const StateDocument*>>(state.Documents());
  Is<StatusOr<vector<ServiceInstance>>>(
      state.Instances(name), state.Instances(name, InstanceFilter::kServed),
      state.Instances(name, InstanceFilter::kLiving), state.InstancesWithTag(name, name),
      state.InstancesWithTag(name, name, InstanceFilter::kAll));
  Is<StatusOr<Placement>>(state.Owners(name, name), state.Owners(name, name, 1, 1, name));
  const StaleSet stale{.accepting = {},
                       .restored = {},
                       .unverified = {},
                       .is_cut_off = true,
                       .is_served_early = true,
                       .fallbacks = {}};
  Is<ClusterStateRef>(state.With(ClusterState::Changes(), true), state.WithStale(stale));
  Is<StaleSetRef>(state.stale());
  Is<bool>(stale == *state.stale());
}

void UseTopics(Topics& topics, TopicSubscription& subscription, const TopicItems& taken) {
  const TopicItem& item = taken.items.front();
  Is<vector<shared_ptr<const void>>>(taken.storage);
  Is<TopicItem::Kind>(item.kind, TopicItem::kMessage, TopicItem::kGap, TopicItem::kReady);
  Is<string_view>(item.from, item.payload, item.topic, ToString(item.reason));
  Is<GapReason>(item.reason, GapReason::kOverflow, GapReason::kSenderGone,
                GapReason::kSenderRestarted, GapReason::kLateSubscription,
                GapReason::kSlowSubscriber, GapReason::kSenderUnreachable,
                GapReason::kCallbackFailed, GapReason::kNotMember, GapReason::kSenderTooOld);
  Is<StatusOr<TopicItems>>(subscription.Take(Millis()));
  Is<Status>(ValidateTopic(item.topic), topics.PublishBatch(item.topic, vector<string_view>()),
             topics.Publish(item.topic, item.payload, Millis()), topics.Flush(Millis()));
  topics.WhenRoom(item.topic, function<void()>());
  Is<StatusOr<unique_ptr<TopicSubscription>>>(
      topics.Subscribe(item.topic, Topics::Callback()),
      topics.Subscribe(item.topic, nullptr,
                       SubscribeOptions{.queue_bytes_max = 1,
                                        .include_own = false,
                                        .on_available = function<void()>(),
                                        .prefix = true}));
  Is<Strings>(topics.Subscribers(item.topic));
  const TopicStats stats = topics.Stats();
  Is<uint64_t>(stats.published, stats.received, stats.gaps, stats.queued_bytes,
               stats.subscriptions);
  topics.Finish();
}

#include <sotto/store.h>

void UseNodeFiles(NodeOptions* options) {
  Is<NodeFiles>(NodeFiles::In(string()));
  Is<Status>(LoadNodeFiles(NodeFiles{.ca = string(),
                                     .cert = string(),
                                     .key = string(),
                                     .crl = string(),
                                     .store = string(),
                                     .store_password = string(),
                                     .state = string(),
                                     .kek = string(),
                                     .rotation_interval = Millis(),
                                     .retire_after = Millis(),
                                     .members = string()},
                           options));
}

#include <sotto/agent.h>

void UseCluster(Cluster& cluster) {
  UseMember(cluster);
  Is<string>(cluster.name());
  Is<unique_ptr<Cluster::Subscription>>(cluster.WatchMessages(Cluster::MessageCallback()));
  Is<Leases>(cluster.leases());
}

void UseLeases(Leases& leases, const Lease& lease) {
  Is<StatusOr<unique_ptr<Lease>>>(
      leases.Request(string_view(), LeaseOptions{.ttl = kDefaultLeaseTtl,
                                                 .on_acquired = function<void(uint64_t)>(),
                                                 .on_lost = function<void()>()}));
  leases.SetVoters(VoterChange{.voters = Strings(),
                               .reset_token_floor = optional<uint64_t>(),
                               .gone = Strings(),
                               .allow_ephemeral = true},
                   function<void(Status)>());
  Is<optional<uint64_t>>(lease.Token());
  Is<Nanos>(lease.Remaining());
  Is<Status>(lease.LastFailure());
}

// The members that AgentOptions and ServerOptions share.
template <typename Options>
void UseCallbacks(const Options& options) {
  Is<function<void(Agent&, const Event&, const NodeView&)>>(options.on_event);
  Is<function<void(Agent&, const UserEvent&)>>(options.on_user_event);
  Is<function<void(Agent&, const ReceivedQuery&)>>(options.on_query);
  Is<LogSink>(options.log);
  Is<function<void(NodeOptions&)>>(options.configure_node);
}

void UseAgentOptions(const AgentOptions& options) {
  UseCallbacks(options);
  const AgentConfig& config = options;
  Is<string>(options.token, config.node.cluster, config.node.name, config.node.state_dir,
             config.gossip.profile, config.gossip.patience, config.encryption.kek,
             config.encryption.kek_active, config.store.url, config.store.password,
             config.store.password_file, config.store.when_down, config.store.ca, config.tls.ca,
             config.tls.cert, config.tls.key, config.tls.crl, config.tls.ca_key, config.tls.members,
             config.locks.granted_by);
  Is<bool>(options.accept_new_ca, config.node.replica, config.gossip.rejoin_after_leave,
           config.encryption.allow_weak_key, config.encryption.allow_hex_looking_key,
           config.encryption.accept_plain_update, config.store.create, config.discovery.enabled);
  Is<Strings>(options.never_stale, config.gossip.bind, config.gossip.advertise, config.gossip.join);
  Is<vector<Tag>>(config.node.tags);
  Is<ProtocolOptions>(config.gossip.protocol);
  Is<Duration>(config.store.poll, config.discovery.interval, config.rotation.interval,
               config.rotation.retire_after);
  Is<int64_t>(config.rotation.frames_max);
  Is<StatusOr<unique_ptr<Agent>>>(Agent::Start(options));
}

void UseAgent(Agent& agent, const string& name) {
  const Agent& constant = agent;
  CostGuard guard{.strict = true, .warnings = vector<HealthNote>()};
  Is<Node>(agent.node());
  Is<Leases>(agent.leases());
  Is<Cluster>(agent.cluster());
  Is<vector<MemberInfo>>(constant.Members(), constant.Members(true));
  Is<bool>(constant.is_evicted(), agent.MayActOn(Event()));
  Is<vector<HealthNote>>(constant.Problems());
  Is<vector<HealthFinding>>(constant.Findings());
  Is<StatusOr<string>>(agent.Invite(), agent.Invite(InviteParams()), agent.Invite({}, guard));
  Is<StatusOr<EvictOutcome>>(agent.Evict(name, Millis()), agent.Evict(name, Millis(), guard));
  Is<vector<HealthNote>>(EvictOutcome().warnings);
  Is<StatusOr<KeyId>>(agent.RotateKey(Millis()));
  Is<Status>(agent.Leave(Millis()), agent.Leave(Millis(), guard),
             agent.CheckVoters(VoterChange(), guard));
}

#include <sotto/server.h>

void UseServer(Server& server) {
  const ServerOptions options{.config_file = string(),
                              .overrides = Strings(),
                              .accept_rollback = true,
                              .on_event = nullptr,
                              .on_user_event = nullptr,
                              .on_query = nullptr,
                              .on_left = function<void()>(),
                              .log = StderrLog(),
                              .configure_node = nullptr,
                              .handle_signals = true};
  UseCallbacks(options);
  Is<LogSink>(StderrLog());
  Is<StatusOr<unique_ptr<Server>>>(Server::Start(options), Server::Start({}));
  const Server& constant = server;
  Is<Agent>(server.agent());
  Is<string>(constant.Metrics(), DescribeWithAdvice(Status()));
  Is<Status>(server.Reload(), constant.Ready(), constant.WaitReady(Millis()),
             server.Leave(Millis()), server.PrepareRestart(Millis()));
  Is<bool>(server.WaitForStop(), server.WaitForStop(Millis()));
}

// CheckSeeds needs GoogleTest, so only the manual's unit test uses it.
#include <sotto/testing.h>

using sotto::testing::Chaos;
using sotto::testing::ChaosOptions;
using sotto::testing::FindFailingSeed;
using sotto::testing::SimCluster;
using sotto::testing::SimOptions;

void UseSimCluster(uint32_t node, const string& name) {
  SimCluster sim(SimOptions{.nodes = 1, .seed = 1, .protocol = {}, .bus = bus::Limits()});
  const SimCluster& constant = sim;
  Is<SimCluster>(SimCluster(1), SimCluster(1, 1));
  Is<uint32_t>(constant.size());
  Is<uint64_t>(constant.seed(), constant.callback_exceptions());
  Is<string>(constant.Name(node), constant.Report());
  Is<Cluster>(sim.cluster(node));
  sim.Start(node);
  sim.StartAll();
  sim.Crash(node);
  sim.Restart(node);
  sim.Leave(node);
  sim.Pause(node);
  sim.Resume(node);
  sim.SetTags(node, vector<Tag>());
  Is<bool>(sim.SendEvent(node, name, name), sim.SendDatagram(node, string_view(), string_view()),
           constant.running(node), constant.Agreed(), constant.broken(),
           sim.RunUntil(function<bool()>(), Nanos()));
  Is<StatusOr<uint64_t>>(sim.UpdateState(node, StateUpdate()));
  Is<Status>(sim.Offer(node, Service()), sim.Withdraw(node, string_view()),
             sim.SendAsync(node, string_view(), string(), Millis(), function<void(Status)>()));
  Is<ClusterStateRef>(constant.State(node));
  sim.WatchState(node, StateWatcher());
  Is<Leases>(sim.leases(node));
  Is<Topics>(sim.topics(node));
  sim.OnMessage(node, function<void(const ReceivedMessage&)>());
  sim.OnDatagram(node, function<void(const ReceivedMessage&)>());
  sim.OnEvent(node, WatchCallback());
  sim.BreakStreams(node);
  sim.SetGroup(node, MemberGroup());
  sim.SetRules(node, GroupRules());
  sim.Partition({{0, 1}, {2}});
  sim.CutOneWay(node, node);
  sim.Heal();
  sim.SetLoss(1);
  sim.SetRoundTrip(node, node, Millis());
  Is<Nanos>(constant.Now(), constant.DetectionBound(), constant.HealBound());
  sim.RunFor(Nanos());
  sim.After(Nanos(), function<void()>());
  Is<shared_ptr<const NodeView>>(constant.View(node));
  Is<optional<MemberState>>(constant.StateAt(node, string_view()));
  sim.Note(string_view());
}

void UseChaos(SimCluster& sim, const Chaos<int>::Factory& create) {
  Chaos<int> chaos(sim, create,
                   ChaosOptions{.duration = Millis(),
                                .step_interval = Millis(),
                                .fault_interval = Millis(),
                                .fault_duration_max = Millis(),
                                .start_delay_max = Millis(),
                                .set_voters = false,
                                .partitions = false,
                                .one_way_cuts = false,
                                .loss = false,
                                .pauses = false,
                                .crashes = false,
                                .leaves = false,
                                .restarts = false,
                                .connection_resets = false});
  Is<Chaos<int>>(Chaos<int>(sim, create));
  const function<bool(int&)> done;
  Is<bool>(chaos.Run(function<void(int&, uint32_t)>()), chaos.RunUntilAll(done),
           chaos.RunUntilAll(done, Nanos()));
  chaos.Fail(string_view());
  Is<uint64_t>(chaos.Random(1));
  Is<int*>(chaos.app(0));
  Is<string>(FindFailingSeed(1, function<void(uint64_t)>()));
}

int main() {}
