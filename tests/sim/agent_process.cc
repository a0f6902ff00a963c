#include "tests/sim/agent_process.h"

#include <algorithm>
#include <utility>

#include "cmd/agent/diagnostics/member_health.h"
#include "cmd/agent/eviction/token_revocation.h"
#include "cmd/agent/hosts/first_contacts.h"
#include "cmd/agent/keys/gift.h"
#include "cmd/agent/keys/key_service.h"
#include "gossip/base/coded_error.h"
#include "tests/sim/rotation_network.h"

namespace sotto::rotation_sim {
namespace {

constexpr int64_t kTickMs = 5'000;

Roster& RosterOf(const SimNode& node) { return node.reconciler()->context().roster; }

// Also chooses the contacts, and dials the hints.
std::unique_ptr<PeerBook> OpenPeersOf(Cluster& cluster, SimNode& node, SimEnv& env) {
  const Host& host = node.host();
  AgentConfig config;
  config.node.name = host.name;
  config.gossip.join = cluster.Of(host).seeds;
  auto peers = std::make_unique<PeerBook>(host.directory, kCluster, host.name);
  const FirstContacts first =
      ChooseFirstContacts(config, host.boots, RosterOf(node).Get().gone, nullptr, peers.get(),
                          [&](const LogRecord& record) { node.Log(record); });
  env.contacts = first.join;
  for (Host& other : cluster.world.hosts) {
    const bool is_hint = std::ranges::count(first.hints, cluster.AddressOf(other)) > 0;
    if (is_hint || env.Dials(other)) Dial(node, other);
  }
  return peers;
}

absl::StatusOr<ClusterGift> GiftFrom(const SimNode& node) {
  return GiftOf(AgentConfig(), *node.reconciler()->context().agent, *node.database());
}

}  // namespace

SimAgent::SimAgent(Cluster* cluster, SimNode* node)
    : env(cluster, node),
      tokens(&env, node->host().directory, [this] { return guard.CheckMayAdmit(); }),
      guard(&env, &tokens, node->host().name, node->host().directory, env.Tls().cert_pem,
            [this] { Wake(&guard); }),
      hosts(&env, &RosterOf(*node), OpenPeersOf(*cluster, *node, env),
            [node](const std::string&) { node->Wake(KeyWake::kNow); }),
      admissions(&env, &tokens,
                 {kCluster, node->host().directory, [node] { return GiftFrom(*node); },
                  std::bind_front(&KnownHosts::DownState, &hosts)}),
      evictor(&env, {node->host().directory, *node->reconciler(), hosts, tokens, guard,
                     [](const std::string&) { return false; }}),
      reaper(&env, RosterOf(*node).Get().gone, std::bind_front(&Evictor::Forget, &evictor)),
      cluster_(*cluster),
      node_(*node) {
  guard.GuardDatabase(node);
  env.queries.Register(KnownHosts::kTopic,
                       [this](const std::string& from, const std::string& body) {
                         Wake(&hosts);
                         return hosts.Answer(from, body);
                       });
  env.queries.Register(std::string(kRevokeTokensTopic),
                       [this](const std::string&, const std::string& body) {
                         return AnswerTokenRevocation(env, tokens, body);
                       });
  Wake(&guard);
  PublishView();
  After(kTickMs, [this] { Tick(); });
}

void SimAgent::After(int64_t delay_ms, std::function<void()> work) {
  node_.After(delay_ms, [due = std::move(work)](SimNode& node) {
    const StorageScope scope(&node.host().storage);
    due();
  });
}

void SimAgent::Tick() {
  After(kTickMs, [this] { Tick(); });
  guard.Update();
  for (Reconciler* reconciler : std::initializer_list<Reconciler*>{&guard, &hosts, &reaper}) {
    if (reconciler->IsDue()) Wake(reconciler);
  }
}

void SimAgent::Wake(Reconciler* reconciler) {
  Slot& slot = slots_[reconciler];
  if (std::exchange(slot.is_woken, true)) return;
  After(std::max<int64_t>(slot.rests_until_ms - node_.world().now_ms, 1),
        [this, reconciler, &slot] {
          const std::chrono::milliseconds pause =
              reconciler == &hosts ? KnownHosts::kPause : std::chrono::seconds(0);
          slot = {node_.world().now_ms + pause.count(), false};
          if (reconciler->Step()) Wake(reconciler);
        });
}

void SimAgent::PublishView() {
  After(1, [this] {
    if (hosts.NoteFirstPeer(*env.View())) Wake(&hosts.first_peer_writer());
    guard.OnView(*env.View());
    Wake(&hosts);
  });
}

void SimAgent::OnMember(const Host& other, MemberState state) {
  if (state == MemberState::kLeft || state == MemberState::kForgotten) cluster_.Release(other);
  PublishView();
}

void SimAgent::OnRejected(const Host& by) {
  // A starting node announces itself when its first contacts have answered or failed.
  if (env.Now() - started_ < Duration::Millis(100)) PublishView();
  env.NoteRejection(by);
}

int64_t SimAgent::AdmittedMsOf(const std::string& member) const {
  const CertificateRef certificate = env.MemberCertificates()[member];
  return certificate == nullptr ? 0 : AdmittedMs(*certificate);
}

bool SimAgent::Run(const std::function<void()>& command) {
  if (std::exchange(is_busy_, true)) return false;
  // The command's frames use this object until they have unwound.
  const std::shared_ptr<NodeExtension> keep = node_.extension();
  const StorageScope scope(&node_.host().storage);
  env.may_wait = true;
  try {
    command();
  } catch (const ProcessEnded&) {
    cluster_.world.Note("command_interrupted", "");
    return false;
  }
  env.may_wait = is_busy_ = false;
  return true;
}

std::vector<HealthNote> SimAgent::Problems() const {
  const KeyReport report = node_.reconciler()->Report();
  AgentStatus facts;
  facts.node = node_.host().name;
  facts.up_s = static_cast<double>((env.Now() - started_).millis()) / 1e3;
  facts.unix_ms = env.UnixMs();
  facts.view = env.View();
  facts.refusals = env.Refusals();
  facts.store.ok = report.status.ok();
  facts.store.code = ErrorCode(report.status);
  std::vector<Unmet> unmet;
  std::vector<HealthNote> notes =
      KeyNotes(node_.reconciler()->context(), report, *facts.view, &unmet);
  for (HealthNote& note : guard.Notes()) notes.push_back(std::move(note));
  hosts.AddNotes(ProtocolOptions().show_dead, &notes);
  return DiagnoseAgent(facts, std::move(notes));
}

}  // namespace sotto::rotation_sim
