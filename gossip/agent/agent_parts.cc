#include "gossip/agent/agent_parts.h"

#include <unistd.h>

#include <chrono>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "crypto/secure_random.h"
#include "crypto/sha256.h"
#include "gossip/agent/agent_cluster.h"
#include "gossip/agent/catalog/stale_prober.h"
#include "gossip/agent/certs/ca_rotator.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/certs/tls_files.h"
#include "gossip/agent/diagnostics/reverse_ping.h"
#include "gossip/agent/enroll/last_admission.h"
#include "gossip/agent/enroll/preshared_token.h"
#include "gossip/agent/enroll/revocation_dating.h"
#include "gossip/agent/events/change_report.h"
#include "gossip/agent/eviction/stored_eviction.h"
#include "gossip/agent/eviction/token_revocation.h"
#include "gossip/agent/hosts/first_contacts.h"
#include "gossip/agent/hosts/roster_inputs.h"
#include "gossip/agent/keys/database/store_probe.h"
#include "gossip/agent/keys/exchange/join_secrets.h"
#include "gossip/agent/keys/key_startup.h"
#include "gossip/agent/lease/boot_clock.h"
#include "gossip/agent/paused_loop_internal.h"
#include "gossip/agent/settings.h"
#include "gossip/agent/ticker_internal.h"
#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/status_record.h"
#include "gossip/node/node_callbacks.h"
#include "gossip/node/node_internals.h"
#include "sotto/coded_error.h"
#include "store/files/first_start.h"
#include "store/files/pending_writes.h"
#include "store/files/state_directory.h"
#include "store/tables/lease_rows.h"
#include "store/tables/server_watch.h"

namespace sotto {
namespace {

absl::StatusOr<std::shared_ptr<NodeState>> OpenState(const AgentConfig& config,
                                                     const LogSink& log) {
  SOTTO_ASSIGN_OR_RETURN(
      std::unique_ptr<NodeState> state,
      NodeState::Open(config.node.state_dir, config.node.cluster, config.node.name));
  RemoveTemporaryFiles(config.node.state_dir);
  RemoveTemporaryFiles(AuthorityFolderIn(config.node.state_dir));
  if (!state->recovered().ok()) {
    log(StatusRecord(LogLevel::kWarn, "state_recovered", state->recovered()));
  }
  return std::shared_ptr<NodeState>(std::move(state));
}

// Only the host that created a cluster has the CA key before it has met another member.
bool IsFirstNode(const AgentConfig& config, const PeerBook& peers) {
  return peers.recovered().ok() && !peers.left() && peers.Peers().empty() &&
         access(CaKeyPathIn(config.node.state_dir).c_str(), F_OK) == 0;
}

absl::Status OpenRosterAndKeys(bool accept_rollback, AgentParts& parts) {
  const AgentConfig& config = parts.config;
  KeyStartup start{config, parts.state, parts.peers->Peers(), parts.log, accept_rollback};
  start.database = parts.database;
  start.ca_pem = parts.tls->files().ca_pem;
  start.unix_ms = std::bind_front(&AgentEnv::UnixMs, parts.env);
  SOTTO_ASSIGN_OR_RETURN(KekRingRef keks, parts.kek_loader.Load(KekSettingsOf(config)));
  SOTTO_ASSIGN_OR_RETURN(KeyOptions options, OpenKeys(start, std::move(keks)));
  parts.database = options.database;
  Roster::Options roster = RosterOptionsOf(config, start.peers, start.unix_ms);
  roster.database = ShortDigest(parts.database->display_url());
  parts.host_roster = std::make_unique<Roster>(std::move(roster));
  parts.keys = std::make_shared<KeyReconciler>(std::move(options), parts.env, &parts.roster(),
                                               &parts.key_scheduler);
  return absl::OkStatus();
}

// Reads everything that the node needs from the disk and the database.
absl::StatusOr<FirstContacts> OpenStorage(bool accept_rollback, AgentParts& parts) {
  std::unique_ptr<PeerBook>& peers = parts.peers;
  const AgentConfig& config = parts.config;
  SOTTO_ASSIGN_OR_RETURN(TlsFiles files, ReadTlsFiles(config));
  SOTTO_ASSIGN_OR_RETURN(parts.state, OpenState(config, parts.log));
  SOTTO_ASSIGN_OR_RETURN(parts.checked_files, CheckStateFiles(*parts.state, parts.log));
  parts.tls = std::make_unique<TlsIdentity>(config, std::move(files), parts.log,
                                            std::bind_front(&AgentEnv::UnixS, parts.env));
  parts.tokens =
      std::make_unique<TokenDesk>(parts.env, config.node.state_dir, [&parts]() -> absl::Status {
        SOTTO_RETURN_IF_ERROR(parts.admin.CheckUnlimited("admit hosts"));
        return parts.eviction_guard->CheckMayAdmit();
      });
  parts.eviction_guard = std::make_unique<EvictionGuard>(
      parts.env, parts.tokens.get(), config.node.name, config.node.state_dir,
      parts.tls->files().cert_pem, [&parts] { parts.runner.Wake(parts.eviction_guard.get()); });
  parts.runner.Add(parts.eviction_guard.get());
  // A node cannot start without a key, and a server has the key that replaced the evicted node's.
  if (IsServerStore(config)) SOTTO_RETURN_IF_ERROR(parts.eviction_guard->CheckMayUseDatabase());
  // A start undoes `sotto leave`.
  StateDirectory(config.node.state_dir).Remove(StateFile::kLeft).IgnoreError();
  peers = OpenPeers(config, parts.log);
  SOTTO_RETURN_IF_ERROR(OpenRosterAndKeys(accept_rollback, parts));
  const bool is_from_cache = parts.keys->settings().from_cache;
  if (IsServerStore(config) && !is_from_cache) {
    SOTTO_RETURN_IF_ERROR(CheckStoredEvictions(config, parts.tls->files(), *parts.database));
  }
  parts.eviction_guard->GuardDatabase(parts.database.get(), &parts.key_scheduler);
  parts.boot_number = parts.state->boot_number();  // OpenKeys has raised it
  const bool wants_hints = config.discovery.enabled && !is_from_cache;
  FirstContacts contacts =
      ChooseFirstContacts(config, parts.boot_number, parts.roster().Get()->gone,
                          wants_hints ? parts.database : nullptr, peers.get(), parts.log);
  if (peers->left() && !config.gossip.rejoin_after_leave) {
    // This node does not dial its former peers, so their silence means nothing.
    const std::vector<std::string> former = parts.roster().Awaited();
    parts.roster().EndWait({former.begin(), former.end()});
  }
  parts.is_first_node = IsFirstNode(config, *peers);
  return contacts;
}

void MakeAdmissions(AgentParts& parts) {
  const AgentConfig::Node& own = parts.config.node;
  Admissions::Options options{
      own.cluster, own.state_dir,
      [&parts] {
        KeyReconciler& keys = *parts.keys;
        keys.UpdateIdentity();
        auto bundle = CollectJoinSecrets(parts.config, keys.keyring(), *parts.database,
                                         parts.roster(), &keys.access());
        // The new host recognizes the database by the current CA, which a restore may have erased.
        if (bundle.ok() && IsRemoteStore(parts.config)) keys.RecordIdentity().IgnoreError();
        return bundle;
      },
      [&parts](const std::string& name) { return parts.hosts->DownState(name); }};
  options.lock_voters = [&parts](const std::string& name, bool ask) {
    if (parts.leases == nullptr) return std::map<std::string, std::string>();
    return parts.leases->VoterStatesFor(name, ask);
  };
  options.on_admitted = [&parts](const std::string& name, const Certificate& certificate) {
    parts.ca->admitted().Add(name, certificate);
  };
  options.known_hosts = [&parts] {
    std::set<std::string> names;
    for (const Roster::Newcomer& host : parts.roster().Newcomers()) names.insert(host.name);
    const Roster::CensusRef census = parts.roster().Get();
    for (auto* part : {&census->live, &census->dead, &census->left}) names.insert_range(*part);
    return names;
  };
  options.remembers = [&parts](const std::string& name) { return parts.roster().Remembers(name); };
  options.is_member_rule_pending = [&parts] {
    return parts.member_rule && parts.member_rule->is_pending();
  };
  parts.admissions =
      std::make_unique<Admissions>(parts.env, parts.tokens.get(), std::move(options));
}

bool WasOnlyMember(const FirstContacts& contacts, const AgentParts& parts) {
  const Roster& roster = parts.roster();
  return contacts.join == parts.config.gossip.join && contacts.hints.empty() &&
         roster.damage().ok() && roster.Down().empty() && roster.Get()->gone.empty();
}

absl::Status MakeLeases(const AgentHost& host, AgentParts& parts) {
  const AgentConfig& config = parts.config;
  SOTTO_ASSIGN_OR_RETURN(const uint64_t lease_seed, RandomSeed64());
  const auto post = [&parts](std::function<void()> callback) {
    NodeInternals(*parts.node).callbacks().PostCall(std::move(callback));
  };
  LeaseService::Options lease_options{config.node.name, config.node.state_dir, lease_seed, post,
                                      parts.log};
  SOTTO_RETURN_IF_ERROR(FillRandom(lease_options.new_handle_key));
  lease_options.is_evicted = [&parts] { return parts.eviction_guard->is_evicted(); };
  lease_options.roster = &parts.roster();
  lease_options.ephemeral_delays = [&parts] { return parts.env->EphemeralDelays(); };
  // A report can wait for its budget, which must not delay a renewal.
  lease_options.report_change = [&parts](const std::string& action) {
    parts.disk_queue.Post([&parts, action] { ReportChange(*parts.env, action); });
  };
  lease_options.on_holder_change = host.on_holder_change;
  lease_options.cluster = config.node.cluster;
  if (IsServerStore(config)) lease_options.database = parts.database;
  if (UsesDatabaseLocks(config)) {
    // A second handle, because even a new connection of the first would wait for its transactions.
    SOTTO_ASSIGN_OR_RETURN(auto own, OpenDatabase(config.store.url, StoreOptionsOf(config)));
    // A separate ClusterIdentity, because the key thread's one holds its mutex during statements.
    const auto check_owner = [&config](SqlTransaction& transaction) {
      return ClusterIdentity(config, ReadIdentityEvidence(config)).Check(transaction);
    };
    lease_options.rows =
        std::make_shared<LeaseRows>(std::move(own), config.node.cluster, check_owner);
    lease_options.servers =
        std::make_shared<ServerWatch>(config.store.url, StoreOptionsOf(config), BootNow);
  }
  parts.leases = std::make_unique<LeaseService>(std::move(lease_options));
  return absl::OkStatus();
}

// The node binds its sockets, but does nothing until its loop is released.
absl::Status CreateNode(FirstContacts contacts, const std::function<void(NodeOptions&)>& configure,
                        const AgentHost& host, FirstStart& first_start, AgentParts& parts) {
  const AgentConfig& config = parts.config;
  InternalNodeOptions options;
  options.bind = config.gossip.bind;
  options.advertise = config.gossip.advertise;
  const bool may_have_peers = !contacts.hints.empty() || contacts.has_unread_hints;
  options.was_only_member = WasOnlyMember(contacts, parts);
  options.join = std::move(contacts.join);
  options.hints = std::move(contacts.hints);
  options.has_unread_hints = contacts.has_unread_hints;
  // A replica dials only running nodes, and must find them soon after a network repair.
  options.backs_off_hints = PolicyOf(config).peers_return;
  options.expected_members = parts.roster().Awaited();
  options.tags = config.node.tags;
  options.protocol = config.gossip.protocol;
  options.state = parts.document->Load(parts.log);
  options.persist_state = std::bind_front(&DocumentFile::Save, parts.document.get());
  if (configure) configure(options);
  if (host.finish_node_options) host.finish_node_options(options);
  // Written here, the file costs no second inventory. KnownHosts repeats a failed write.
  if (FirstStart::IsRunning()) parts.peers->Save().IgnoreError();
  SOTTO_RETURN_IF_ERROR(first_start.Finish(parts.boot_number));
  options.cluster = config.node.cluster;
  options.name = config.node.name;
  options.tls = ToMaterial(parts.tls->files());
  options.certificates = parts.tls->keeper();
  options.keys = parts.keys->keyring().ring().Keys();
  options.courier = {parts.keys, &parts.keys->gossip()};
  options.on_guest = [server = parts.join_server](int fd) { server->Receive(fd); };
  options.on_agent_query = std::bind_front(&AgentQueries::Answer, parts.queries);
  options.agent_query_uses_disk = std::bind_front(&AgentQueries::UsesDisk, parts.queries);
  options.post_disk_work = std::bind_front(&DiskQueue::Post, &parts.disk_queue);
  options.boot_number = parts.boot_number;
  options.persist_boot = std::bind_front(&NodeState::RaiseTo, parts.state);
  options.log = parts.log;
  parts.protocol_loop = std::make_unique<PausedLoop>("sotto-protocol");
  options.io = &parts.protocol_loop->io();
  options.callbacks_io = nullptr;
  options.post_callback = std::bind_front(&CallbackThread::Post, &parts.callbacks);
  SOTTO_RETURN_IF_ERROR(MakeLeases(host, parts));
  options.has_database_locks = UsesDatabaseLocks(config);
  options.on_lease_datagram = std::bind_front(&LeaseService::Receive, parts.leases.get());
  parts.node_env.SetChangeListener(host.on_cluster_change);
  // This calls KeyThread::Begin, which gives node_env the node before the first key step.
  auto node = NodeInternals::Start(std::move(options));
  if (!node.ok()) return InTlsSettings(node.status());
  parts.node = *std::move(node);
  if (may_have_peers && !PolicyOf(config).peers_return) {
    // DiscoveryKeeper corrects this when it first reads the rows.
    NodeInternals(*parts.node)
        .ExpectMembersFor(std::chrono::milliseconds(config.discovery.interval.millis()) *
                          UnmetReplicas::kRunningIntervals);
  }
  parts.leases->SetNode(parts.node.get());
  parts.cluster = MakeAgentCluster(config.node.name, *parts.node, parts.leases->driver());
  parts.eviction_guard->SetListener(
      std::bind_front(&NodeInternals::SetEvicted, NodeInternals(*parts.node)));
  return absl::OkStatus();
}

CertContext CertContextOf(AgentParts& parts) {
  const AgentConfig::Node& own = parts.config.node;
  return {own.cluster,
          own.name,
          own.state_dir,
          parts.env,
          std::bind_front(&Scheduler::Wake, &parts.runner),
          [&parts] { return parts.eviction_guard->is_evicted(); },
          PolicyOf(parts.config).keeps_state};
}

void MakeCertificateServices(AgentParts& parts) {
  const CertContext context = CertContextOf(parts);
  parts.issuers = std::make_unique<IssuerService>(context, parts.tls->keeper().get());
  const auto replace_secrets = [&parts]() -> absl::Status {
    SOTTO_RETURN_IF_ERROR(parts.tokens->RevokeAll().status());
    return parts.keys->ResetKey();
  };
  // A stolen CA key may have evicted this node. Under its new CA, the node needs the database back.
  const auto reload_tls = [&parts] {
    absl::Status status = parts.tls->Reload();
    parts.eviction_guard->Update();
    return status;
  };
  parts.ca =
      std::make_unique<CaKeeper>(context, CaReset::Parts{parts.config, replace_secrets, reload_tls},
                                 &parts.roster(), [&parts] { parts.issuers->Wake(); });
  parts.runner.Add(parts.issuers.get(), IssuerService::kPause);
  parts.runner.Add(&parts.issuers->rounds());
  parts.runner.Add(parts.ca.get(), CaKeeper::kPause);
  parts.runner.Add(&parts.ca->admitted(), AdmittedHosts::kPause);
  const auto lock_voters = [&parts] {
    return parts.leases ? parts.leases->driver().health().list.Names() : GroupKeeper::Names();
  };
  parts.groups = std::make_unique<GroupKeeper>(context, &parts.roster(), lock_voters);
  parts.group_audit = std::make_unique<GroupAudit>(context, parts.tokens.get(), lock_voters,
                                                   [&parts] { parts.issuers->rounds().Wake(); });
  parts.runner.Add(parts.group_audit.get());
}

void PostDeath(const MemberInfo& member, AgentParts& parts) {
  if (parts.events == nullptr) return;
  parts.callbacks.Post([&parts, member] {
    const MutexLock lock(parts.report_mutex);
    if (!parts.is_reporting || parts.eviction_guard->is_evicted()) return;
    parts.events->ReportMissing(member);
    parts.runner.Wake(parts.hosts.get());  // stores that the death was reported
  });
}

void MakeServices(std::unique_ptr<PeerBook> peers, AgentParts& parts) {
  const AgentConfig& config = parts.config;
  Node* const node = parts.node.get();
  parts.hosts = std::make_unique<KnownHosts>(
      parts.env, &parts.roster(), std::move(peers),
      [&parts](const std::string& name) {
        parts.key_scheduler.Wake(KeyWake::kNow);
        parts.ca->Forget(name);
      },
      [&parts](const MemberInfo& member) { PostDeath(member, parts); });
  parts.evictor = std::make_unique<Evictor>(
      parts.env,
      Evictor::Parts{config.node.state_dir, parts.roster(), *parts.keys, *parts.hosts,
                     *parts.tokens, *parts.eviction_guard,
                     [&parts](const std::string& name) { return parts.ca->Forget(name); }});
  parts.key_operations = std::make_unique<KeyOperations>(parts.keys.get());
  if (config.discovery.enabled) {
    const std::chrono::milliseconds interval(config.discovery.interval.millis());
    parts.discovery = std::make_unique<DiscoveryKeeper>(
        DiscoveryKeeper::Options{config.node.cluster, config.node.name, interval, parts.log,
                                 !PolicyOf(config).peers_return},
        parts.database, node);
  }
  MakeCertificateServices(parts);
  parts.late_admissions =
      std::make_unique<LateAdmissions>(CertContextOf(parts), parts.evictor.get(), parts.keys.get());
  parts.runner.Add(parts.late_admissions.get());
  parts.reaper = std::make_unique<EphemeralReaper>(
      parts.env, parts.roster().Get()->gone,
      [&parts](const std::string& name) { return parts.evictor->Forget(name); });
  parts.runner.Add(parts.hosts.get(), KnownHosts::kPause);
  parts.runner.Add(&parts.hosts->first_peer_writer());
  parts.runner.Add(parts.reaper.get());
  parts.runner.Add(&parts.document->loss_check());
  for (RecoverableFile& file : parts.checked_files) parts.runner.Add(&file);
}

void MakeDiagnostics(AgentParts& parts) {
  const AgentConfig::Node& own = parts.config.node;
  parts.disk = std::make_unique<DiskCheck>(parts.env, own.state_dir,
                                           [&parts] { parts.key_scheduler.Wake(KeyWake::kNow); });
  parts.runner.Add(parts.disk.get());
  parts.findings = std::make_unique<FindingReporter>(
      own.name, parts.log, [&parts](const std::vector<std::string>& shared) {
        return parts.env->IsResponsive() && NodeInternals(*parts.node).SetFindings(shared).ok();
      });
}

// A renewal changes both the member's Alive and the version of its document.
std::string ViewDigest(const Node& node) {
  const ClusterStateRef state = node.State();
  uint64_t versions = 0;
  for (const StateDocument* document : state->Documents()) {
    if (document->visible) versions += document->version;
  }
  return absl::StrCat(node.View()->set_hash.low, " ", versions);
}

}  // namespace

AgentParts::AgentParts() = default;

AgentParts::AgentParts(AgentRuntime runtime)
    : env(runtime.env),
      runner(*runtime.runner),
      key_scheduler(*runtime.key_scheduler),
      database(std::move(runtime.database)) {}

absl::StatusOr<FirstContacts> AgentParts::Open(bool accept_rollback) {
  SOTTO_ASSIGN_OR_RETURN(FirstContacts contacts, OpenStorage(accept_rollback, *this));
  MakeAdmissions(*this);
  document = std::make_unique<DocumentFile>(config.node.state_dir);
  return contacts;
}

absl::Status AgentParts::Connect() {
  MakeServices(std::move(peers), *this);
  SOTTO_RETURN_IF_ERROR(tls->Begin(env));
  queries->Register(KnownHosts::kTopic, [this](const std::string& from, const std::string& body) {
    std::string answer = hosts->Answer(from, body);
    runner.Wake(hosts.get());
    return answer;
  });
  queries->RegisterDiskWork(AdmittedHosts::kTopic,
                            std::bind_front(&AdmittedHosts::Answer, &ca->admitted()));
  queries->RegisterForLimited(
      KnownHosts::kTopic,
      [this](const std::string&, const std::string& body) { return hosts->Report(body); });
  const auto on_reset = [this](const std::string& from, const std::string& body) {
    std::string answer = hosts->AnswerReset(from, body);
    if (!answer.empty()) keys->probe().NoteLeaving(from);
    return answer;
  };
  queries->Register(KnownHosts::kResetTopic, on_reset);
  queries->RegisterForLimited(KnownHosts::kResetTopic, on_reset);
  ServeChangeReports(env, queries.get());
  started_ns = env->Now().nanos();
  return absl::OkStatus();
}

void AgentParts::Begin() {
  queries->RegisterDiskWork(std::string(kRevokeTokensTopic),
                            [this](const std::string&, const std::string& body) {
                              return AnswerTokenRevocation(*env, *tokens, body);
                            });
  queries->RegisterDiskWork(
      std::string(kLastAdmissionTopic), [this](const std::string&, const std::string& body) {
        return AnswerLastAdmission(*env, roster(), config.node.state_dir, body);
      });
  queries->RegisterDiskWork(std::string(kTokenAdmissionsTopic),
                            [this](const std::string&, const std::string& body) {
                              return AnswerTokenAdmissions(tokens->invitations(), body);
                            });
  const auto on_leaving = [this](const std::string& from, const std::string&) {
    keys->probe().NoteLeaving(from);
    return std::string();
  };
  queries->Register(kLeavingTopic, on_leaving);
  queries->RegisterForLimited(kLeavingTopic, on_leaving);
  queries->RegisterDiskWork(kStoreProbeTopic, [this](const std::string&, const std::string& body) {
    return keys->probe().Answer(body);
  });
  eviction_guard->ReconcileTokens();
  issuers->Begin(queries.get());
}

void AgentParts::AddMemberRule(const std::string& value) {
  member_rule = std::make_unique<MemberRuleOption>(
      CertContextOf(*this), &roster(), value, [this](const std::string& allow) {
        return admin.SetGroupRule(kPresharedMembersGroup, allow).status();
      });
  runner.Add(member_rule.get(), std::chrono::milliseconds(500));
}

void AgentParts::OnView(const NodeView& view) {
  if (hosts->NoteFirstPeer(view)) runner.Wake(&hosts->first_peer_writer());
  eviction_guard->OnView(view);
  runner.Wake(hosts.get());
}

void AgentParts::Tick() {
  if (env->IsResponsive()) eviction_guard->Update();
  runner.Tick();
}

absl::Status AgentParts::Start(const AgentHost& host,
                               const std::function<void(NodeOptions&)>& configure_node,
                               EventFeed::Consumers consumers) {
  // CheckAgentOptions cannot check this, because a join token can supply the store later.
  if (UsesDatabaseLocks(config) && !IsServerStore(config)) {
    return CodedError(absl::StatusCode::kInvalidArgument, codes::kOptionsInvalid,
                      "locks.granted_by = \"database\" needs PostgreSQL or MySQL in store.url, "
                      "because the nodes do not share an SQLite file");
  }
  FirstStart first_start(config.node.state_dir);
  SOTTO_ASSIGN_OR_RETURN(FirstContacts contacts, Open(host.accept_rollback));
  join_server = std::make_shared<JoinServer>(admissions.get(), log);
  SOTTO_RETURN_IF_ERROR(CreateNode(std::move(contacts), configure_node, host, first_start, *this));
  if (host.io == nullptr) timer_loop = std::make_unique<PausedLoop>("sotto-agent");
  boost::asio::io_context& timers = host.io != nullptr ? *host.io : timer_loop->io();
  SOTTO_RETURN_IF_ERROR(Connect());
  if (host.member_allow != nullptr) AddMemberRule(host.member_allow);
  stale = std::make_unique<StaleProber>(
      node.get(), &roster(),
      StaleProber::Options{config.node.state_dir, never_stale, config.gossip.protocol.show_dead,
                           [this] { return eviction_guard->is_evicted(); },
                           [this] { runner.Wake(stale.get()); }});
  runner.Add(stale.get(), StaleProber::kPause);
  roster().SetDeathListener([this] { runner.Wake(stale.get()); });
  // A cluster without a record has never had an issuer. Only a revocation list can reject a node
  // there, and a new certificate is the remedy.
  tls_watch = std::make_unique<TlsWatch>(env, tls.get(), [this] {
    return eviction_guard->is_evicted() && !env->Trust()->record().Text().empty();
  });
  runner.Add(tls_watch.get());
  MakeDiagnostics(*this);
  ticker = std::make_unique<Ticker>(timers, kTickInterval, [this] {
    callbacks.Tick();
    Tick();
    if (timer_loop && env->IsResponsive()) admin.ReportFindings(admin.Findings());
  });

  consumers.log = log;
  consumers.on_view = [this](const std::shared_ptr<const NodeView>& view) {
    OnView(*view);
    runner.Wake(stale.get());
  };
  consumers.on_event = [this, next = std::move(consumers.on_event)](const Event& event,
                                                                    const NodeView& view) {
    if (IsUrgent(event)) ticker->TickSoon();
    const bool is_alive = event.kind == EventKind::kJoined || event.kind == EventKind::kReturned;
    if (is_alive) issuers->OnMemberAlive();
    const std::optional<Event> reported = hosts->WithoutRepeats(event, view);
    if (next && reported) next(*reported, view);
  };
  events = std::make_unique<EventFeed>(timers, node.get(), std::move(consumers));
  // A minority that lasts from the previous process is no news, so it starts no handler.
  hosts->WatchMinority(config.gossip.protocol.show_dead,
                       std::bind_front(&NodeInternals::SetRosterMinority, NodeInternals(*node)),
                       discovery ? discovery->lost_replicas() : nullptr);
  events->Subscribe();
  queries->Register(CaRotator::kViewTopic,
                    [this](const std::string&, const std::string&) { return ViewDigest(*node); });
  protocol_loop->Release();
  runner.Wake(stale.get());
  leases->Begin();

  ServeReversePings(PingAtAnyDistance(node.get()), queries.get());
  // A new cluster gets its rule before it admits a host.
  if (member_rule && member_rule->Step()) runner.Wake(member_rule.get());
  join_server->Begin();
  Begin();
  if (timer_loop) timer_loop->Release();
  return absl::OkStatus();
}

AgentParts::~AgentParts() {
  if (timer_loop) timer_loop->Stop();
  if (leases) leases->Stop();
  if (events == nullptr) {  // the start failed before the node ran
    step_threads.Stop();
    return;
  }
  events->Unsubscribe();
  {
    const MutexLock reporting(report_mutex);
    const MutexLock lock(stop_mutex);
    is_reporting = false;
    is_stopping = true;
  }
  join_server->Stop();
  node_env.Stop();
  queries->Clear();
  step_threads.Stop();
  stale->Stop();
  disk_queue.Step();
  hosts->Store();
  eviction_guard->Update();
  eviction_guard->Store();
  tls->Stop();
  if (discovery != nullptr) discovery->Stop(/*remove=*/has_left);
  admin.FinishLeave();
}

}  // namespace sotto
