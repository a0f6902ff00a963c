#include "tests/sim/agent/node.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_replace.h"
#include "gossip/agent/keys/key_startup.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "tests/sim/agent/exemptions.h"
#include "tests/sim/agent/key_checks.h"
#include "tests/sim/agent/network.h"

namespace sotto::agent_sim {
namespace {

AgentConfig ConfigOf(const World& world, const Host& host) {
  AgentConfig config;
  config.node = {kCluster, host.name, {}, host.directory};
  config.node.replica = world.has_replicas;
  config.tls = {host.directory + "/ca.crt", host.directory + "/node.crt",
                host.directory + "/node.key", ""};
  config.gossip.join = host.seeds;
  // The URL only selects the agent's behaviour. Nothing connects to it.
  config.store.url =
      world.shared_database ? "postgres://sim@database.invalid/sim" : "sqlite:keys.db";
  config.store.poll = Duration::Millis(kPollMs);
  config.store.when_down = world.has_key_cache ? "cached" : "refuse";
  config.encryption.accept_plain_update = true;
  if (world.policy.keks) config.encryption.kek = "file:" + world.directory + "/kek";
  // An unsupported host runs this release's agent, which never waits for itself. Its own schedule
  // must not hide whether the others wait for it.
  const int64_t slowdown = host.capabilities == kRequiredCapabilities ? 1 : 1'000'000;
  config.rotation.interval = Duration::Millis(world.rotation.interval_ms * slowdown);
  config.rotation.retire_after = Duration::Millis(world.rotation.retire_after_ms);
  return config;
}

std::shared_ptr<const AliveClaims> ClaimsOf(const Host& host) {
  auto claims = std::make_shared<AliveClaims>();
  claims->addresses = {ParseEndpoint(host.address()).value()};
  claims->software = host.version;
  claims->capabilities = host.capabilities;
  return claims;
}

}  // namespace

absl::Status SimNode::Start(World* world, Host* host) {
  ++host->boots;
  host->claims = ClaimsOf(*host);
  const auto node = std::make_shared<SimNode>(world, host);
  SOTTO_RETURN_IF_ERROR(node->Open());
  host->node = node;
  StartDialing(*node);
  CheckAfterStart(*node);
  node->agent_->Begin();
  node->StepWithin(0);
  node->PublishView();
  node->After(world->Between(1, 5'000), &SimNode::TickForever);
  return absl::OkStatus();
}

absl::Status SimNode::Open() {
  SOTTO_ASSIGN_OR_RETURN(const ProcessIdentityRef identity,
                         ProcessIdentity::Create(kCluster, host_.name));
  peer_ = {identity->boot_id(), identity->x25519_public()};
  codec_ = std::make_unique<FrameCodec>(identity, &ring_, [this](const BootId& id) {
    const FramePeer* found = nullptr;
    for (const Host& other : world_.hosts) {
      if (other.node && other.node->peer().boot_id == id) found = &other.node->peer();
    }
    return found;
  });
  const auto database = AccessDatabase(host_.database, &host_.storage, !world_.shared_database);
  table_ = std::make_shared<KeyTable>(database, kCluster, [this] { return UnixMs(); });
  return OpenAgent(ConfigOf(world_, host_), database);
}

absl::Status SimNode::OpenAgent(const AgentConfig& config, std::shared_ptr<Database> database) {
  agent_ = std::make_unique<AgentParts>(AgentRuntime{this, this, this, std::move(database)});
  agent_->config = config;
  agent_->log = std::bind_front(&SimNode::Log, this);
  SOTTO_ASSIGN_OR_RETURN(const FirstContacts first,
                         agent_->Open(std::exchange(host_.accepts_rollback, false)));
  contacts_ = first.join;
  // Half of the processes read only a part of the member rows, as in a large cluster.
  if ((host_.index + host_.boots) % 2 == 1) reconciler()->parts().sampler.set_page_rows(2);
  for (Host& other : world_.hosts) {
    const std::string address = other.address();
    if (std::ranges::count(first.hints, address) + std::ranges::count(contacts_, address) > 0) {
      Dial(*this, other);
    }
  }
  SOTTO_RETURN_IF_ERROR(ReloadTls(ToMaterial(agent_->tls->files())));
  courier()->OnRecord(record());
  is_withholding_keys_ = !reconciler()->parts().orders.may_pass_keys();
  SOTTO_RETURN_IF_ERROR(RefreshKeys());
  return agent_->Connect();
}

void SimNode::Log(const LogRecord& record) {
  const std::string line = FormatRecord(record).substr(record.event.size());
  world_.Note(record.event, host_.name + absl::StrReplaceAll(line, {{world_.directory, ""}}));
  if (record.event == "leaked_keys_destroyed") ExcuseUnknownHosts(*this);
}

absl::StatusOr<ClusterRows> SimNode::Rows() const {
  SOTTO_ASSIGN_OR_RETURN(ClusterRows rows, table_->Read());
  reconciler()->parts().hosts.DropUncounted(&rows);
  return rows;
}

absl::Status SimNode::RefreshKeys() { return SetKeys(courier()->Keys()); }

absl::Status SimNode::SetKeys(const KeySet& set) {
  Keyring next;
  for (const ClusterKeyRef& key : set.keys) SOTTO_RETURN_IF_ERROR(next.Install(key));
  SOTTO_RETURN_IF_ERROR(next.Use(set.sealing));
  for (const ClusterKeyRef& key : ring_.keys()) {
    if (next.Find(key->id()) != nullptr) continue;
    codec_->ForgetKey(key->id());
    held_since_ms_.erase(key->id());
  }
  ring_ = std::move(next);
  view_ = nullptr;
  for (const ClusterKeyRef& key : set.keys) {
    held_since_ms_.try_emplace(key->id(), world_.now_ms);
    host_.had.insert(key->id());
    if (world_.keys.try_emplace(key->id(), World::Key{key}).second) CheckNewKey(*this);
  }
  int64_t& first_used_ms = world_.keys[set.sealing].first_used_ms;
  if (first_used_ms == 0) first_used_ms = world_.now_ms;
  return absl::OkStatus();
}

void SimNode::TakeKey(const std::string& wrapped, const std::string& labels) {
  if (!agent_) return;
  const absl::Status status = courier()->TakeLabelled(wrapped, labels);
  if (status.ok()) world_.Require(RefreshKeys(), host_.name + " cannot use its ring");
  world_.Note(status.ok() ? "key_taken" : "key_refused", host_.name + " " + ErrorCode(status));
}

void SimNode::NoteUnknownKey(KeyId id) {
  if (!agent_ || world_.now_ms < unknown_key_after_ms_) return;
  unknown_key_after_ms_ = world_.now_ms + 1'000;
  if (courier()->OnUnknownKey(id)) SyncSoon({});
}

void SimNode::ConsiderSealing(KeyId id) {
  const ClusterKeyRef key = ring_.Find(id);
  if (!agent_ || !key || key->generation() <= ring_.sealing()->generation()) return;
  if (courier()->UseNewer(id)) world_.Require(RefreshKeys(), host_.name + " cannot use its ring");
}

void SimNode::SyncSoon(std::string_view member) {
  if (world_.now_ms < seek_after_ms_) return;
  seek_after_ms_ = world_.now_ms + (member.empty() ? 1'000 : 150);
  Host* other = Listed()[std::string(member)];
  if (other == nullptr || !SeesAlive(*other)) {
    other = world_.Pick([this](const Host& one) { return SeesAlive(one); });
  }
  if (other != nullptr) Dial(*this, *other);
}

}  // namespace sotto::agent_sim
