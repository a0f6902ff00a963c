#include "cmd/sottod/startup.h"

#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "store/agent/discovery/discovery_keeper.h"
#include "store/agent/discovery/ephemeral_reaper.h"
#include "store/agent/keys/gift.h"
#include "store/agent/discovery/peer_keeper.h"
#include "cmd/start_exit.h"
#include "cmd/version.h"
#include "crypto/kek/envelope.h"
#include "crypto/pki/certificate.h"
#include "crypto/pki/certificate_request.h"
#include "gossip/base/clock.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/endpoint_text.h"
#include "gossip/base/status_macros.h"
#include "gossip/node/contacts.h"
#include "store/certificates/effective_ca.h"
#include "store/certificates/issuer.h"
#include "store/certificates/renewed_pair.h"
#include "store/files/file_rules.h"
#include "store/keys/key_table.h"
#include "store/keys/local_server.h"
#include "store/open_store.h"
#include "store/schema.h"
#include "store/systems_table.h"

namespace sotto {
namespace {

absl::StatusOr<std::shared_ptr<NodeState>> OpenState(const Config& config, const LogSink& log) {
  SOTTO_ASSIGN_OR_RETURN(
      std::unique_ptr<NodeState> state,
      NodeState::Open(config.node.state_dir, config.node.cluster, config.node.name));
  if (!state->recovered().ok()) {
    log({LogLevel::kWarn,
         "state_recovered",
         {{"code", ErrorCode(state->recovered())},
          {"message", std::string(state->recovered().message())}}});
  }
  return std::shared_ptr<NodeState>(std::move(state));
}

std::unique_ptr<PeerBook> OpenPeers(const Config& config, const LogSink& log) {
  auto peers =
      std::make_unique<PeerBook>(config.node.state_dir, config.node.cluster, config.node.name);
  if (!peers->recovered().ok()) {
    log({LogLevel::kWarn,
         "peers_recovered",
         {{"code", ErrorCode(peers->recovered())},
          {"message", std::string(peers->recovered().message())}}});
  }
  return peers;
}

// A node that knew members on other machines founds no second cluster with a key of its own.
bool KnowsOtherMachines(const Config& config, const PeerBook& peers) {
  for (const KnownPeer& peer : peers.Peers()) {
    for (const Endpoint& address : peer.addresses) {
      if (IsOutsideThisMachine(ToString(address), config.gossip.bind)) return true;
    }
  }
  return false;
}

// A dual-stack peer is contacted at an address of an IP version that this node listens on.
void UseReachableAddress(const Config& config, const std::vector<KnownPeer>& peers,
                         std::string* contact) {
  const auto is_reachable = [&config](const Endpoint& address) {
    return std::any_of(
        config.gossip.bind.begin(), config.gossip.bind.end(),
        [&address](const std::string& bound) { return bound.starts_with('[') != IsV4(address); });
  };
  for (const KnownPeer& peer : peers) {
    if (ToString(peer.addresses.front()) != *contact) continue;
    const auto found = std::find_if(peer.addresses.begin(), peer.addresses.end(), is_reachable);
    if (found != peer.addresses.end()) *contact = ToString(*found);
    return;
  }
}

// Ephemeral peers may have stopped for good, so they are dialed once and are not contacts.
// Those that still run keep dialing the permanent members.
std::vector<std::string> TakeEphemeralPeers(const Config& config, RunningParts* parts) {
  const std::vector<KnownPeer> book = parts->peers->Peers();
  std::vector<std::string> addresses =
      DropGonePeers(parts->keeper->reconciler().context().roster.Get().gone, parts->peers.get());
  if (parts->peers->left() && !config.gossip.rejoin_after_leave) return {};
  for (std::string& address : addresses) UseReachableAddress(config, book, &address);
  return addresses;
}

// The configured contacts, then peers known before.
std::vector<std::string> ContactsOf(const Config& config, const PeerBook& peers, uint32_t boot,
                                    const LogSink& log) {
  std::vector<std::string> contacts =
      AddKnownContacts(config.gossip.join, peers, config.gossip.rejoin_after_leave,
                       std::hash<std::string>()(config.node.name) + boot);
  const std::vector<KnownPeer> book = peers.Peers();
  for (auto at = contacts.begin() + std::ssize(config.gossip.join); at != contacts.end();) {
    UseReachableAddress(config, book, &*at);
    at = std::find(contacts.begin(), at, *at) == at ? at + 1 : contacts.erase(at);
  }
  const std::vector<std::string> known(
      contacts.begin() + static_cast<std::ptrdiff_t>(config.gossip.join.size()), contacts.end());
  if (!known.empty()) {
    log({LogLevel::kInfo, "rejoining", {{"known_peers", absl::StrJoin(known, ",")}}});
  } else if (peers.left() && !config.gossip.rejoin_after_leave && contacts.empty()) {
    log({LogLevel::kInfo,
         "not_rejoining",
         {{"why",
           "this node left with `sotto leave`, so it does not contact its former peers. It joins "
           "only through gossip.join, `sotto join` or database discovery"}}});
  }
  return contacts;
}

// The ring of the cache.
absl::StatusOr<NodeKeys> ReadCache(const Config& config, const KekRing& keks,
                                   uint64_t generation_seen) {
  SOTTO_ASSIGN_OR_RETURN(const KeyCache cache,
                         ReadKeyCache(KeyCachePlaceOf(config), keks, UnixSeconds()));
  if (cache.active()->generation() < generation_seen) {
    return CodedError(
        absl::StatusCode::kFailedPrecondition, "KEY_ROLLBACK",
        absl::StrCat(KeyCachePlaceOf(config).path(),
                     ": the cached cluster key is out of date: it is generation ",
                     cache.active()->generation(), ", but this node has already used generation ",
                     generation_seen));
  }
  NodeKeys ring;
  ring.sealing = cache.active()->id();
  for (const CachedKey& cached : cache.keys) {
    SOTTO_ASSIGN_OR_RETURN(std::string wrapped, WrapKey(*cached.key, *keks.active()));
    ring.keys.push_back({cached.key, cached.state, std::move(wrapped)});
  }
  std::sort(ring.keys.begin(), ring.keys.end(), [](const NodeKey& one, const NodeKey& other) {
    return one.key->generation() > other.key->generation();
  });
  return ring;
}

std::shared_ptr<KeyAgent> MakeAgent(const Config& config, const RunningParts& parts,
                                    NodeKeys ring) {
  return std::make_shared<KeyAgent>(
      KeyAgent::Options{config.node.cluster, config.node.name, parts.policy,
                        parts.state->removed_keys(), KeyLineage::Load(parts.state->folder())},
      std::move(ring));
}

// The agent of a node whose database gave `table_status`; that status again where the cache does
// not serve, or the trouble is of a kind that a person has to mend.
absl::Status StartWithoutTable(const Config& config, const absl::Status& table_status,
                               const LogSink& log, RunningParts* parts) {
  const bool is_away = ExitCodeOf(table_status) == kExitTryAgain;
  if (!is_away || !UsesKeyCache(config) || parts->policy.keks == nullptr) return table_status;
  absl::StatusOr<NodeKeys> ring =
      ReadCache(config, *parts->policy.keks, parts->policy.generation_seen);
  if (!ring.ok()) {
    log({LogLevel::kWarn,
         "key_cache_unusable",
         {{"code", ErrorCode(ring.status())}, {"message", std::string(ring.status().message())}}});
    return table_status;
  }
  parts->table_status = table_status;
  parts->from_cache = true;
  log({LogLevel::kWarn,
       "started_from_key_cache",
       {{"code", ErrorCode(table_status)},
        {"message", std::string(table_status.message())},
        {"key", ToString(ring->sealing)}}});
  parts->agent = MakeAgent(config, *parts, *std::move(ring));
  return absl::OkStatus();
}

// The key of the Systems row, which is made where there is none and this node may.
absl::StatusOr<StoredKey> KeyOfSystems(const Config& config, const RunningParts& parts,
                                       const LogSink& log) {
  SystemsTable systems(parts.database);
  SOTTO_ASSIGN_OR_RETURN(StoredKey key,
                         LoadOrCreateClusterKey(systems, config.node.cluster, parts.policy));
  if (key.created) {
    log({LogLevel::kInfo,
         "key_created",
         {{"key", ToString(key.key->id())}, {"row", key.row}, {"store", systems.DisplayUrl()}}});
  }
  if (key.created && !config.gossip.join.empty() && IsLocalServer(config.store.url)) {
    log({LogLevel::kWarn,
         "key_may_be_alone",
         {{"message",
           "this node created a new cluster key. The nodes in gossip.join will reject this node "
           "unless they share its database. To use their key, run `sotto keys import --prepared "
           "--from FILE`, then `sotto keys activate FINGERPRINT`"}}});
  }
  return key;
}

absl::Status StartWithRowAlone(const Config& config, const absl::Status& why, const LogSink& log,
                               RunningParts* parts) {
  SOTTO_ASSIGN_OR_RETURN(StoredKey key, KeyOfSystems(config, *parts, log));
  NodeKeys ring;
  ring.sealing = key.key->id();
  ring.keys.push_back({std::move(key.key), KeyState::kActive, ""});
  parts->agent = MakeAgent(config, *parts, std::move(ring));
  log({LogLevel::kWarn,
       "no_key_table",
       {{"code", ErrorCode(why)}, {"message", std::string(why.message())}}});
  return absl::OkStatus();
}

// Looks at the table for the first time; a table without a row of this cluster takes over the key
// of Systems.
absl::Status FirstLook(const Config& config, bool accept_rollback, const LogSink& log,
                       RunningParts* parts) {
  SOTTO_ASSIGN_OR_RETURN(const std::shared_ptr<KeyTable> table,
                         OpenKeyTable(parts->database, config.node.cluster));
  parts->agent = MakeAgent(config, *parts, NodeKeys());
  KeyLook look = parts->agent->Look(*table);
  if (ErrorCode(look.status) == "KEY_TABLE_EMPTY") {
    SOTTO_RETURN_IF_ERROR(KeyOfSystems(config, *parts, log).status());
    SOTTO_RETURN_IF_ERROR(table->Adopt(parts->policy, config.node.name));
    look = parts->agent->Look(*table);
  }
  const std::string code = ErrorCode(look.status);
  if ((code == "KEY_ROLLBACK" || code == "KEY_RETURNS") && accept_rollback) {
    parts->agent->AcceptRollback();
    look = parts->agent->Look(*table);
    // What this node remembers stays where the table cannot be used.
    if (parts->agent->ring().keys.empty()) return look.status;
    SOTTO_RETURN_IF_ERROR(
        parts->state->AcceptRollbackTo(parts->agent->ring().sealing_generation()));
    log({LogLevel::kWarn,
         "rollback_accepted",
         {{"generation", absl::StrCat(parts->agent->ring().sealing_generation())}}});
  }
  // A wrong row of Systems does not keep a node from the keys of the table.
  if (parts->agent->ring().keys.empty()) return look.status;
  parts->table_status = look.status;
  // Before others can see this node alive, so that it is known to share this store.
  const absl::Status acknowledged = table->Acknowledge(parts->agent->Ack(table->Now()));
  if (!acknowledged.ok()) {
    log({LogLevel::kWarn,
         "key_not_acknowledged",
         {{"code", ErrorCode(acknowledged)}, {"message", std::string(acknowledged.message())}}});
  }
  return absl::OkStatus();
}

// Fills in database, policy and agent.
absl::Status OpenKeys(const Config& config, bool accept_rollback, const LogSink& log,
                      RunningParts* parts) {
  SOTTO_ASSIGN_OR_RETURN(KekRingRef keks, parts->kek_loader.Load(KekSettingsOf(config)));
  parts->policy = KeyPolicyOf(config, std::move(keks));
  parts->policy.generation_seen = parts->state->key_generation();
  // On a server the other machines find the same key, whoever made it, unless it is this host's own
  // (KeyOfSystems warns). Who has used a key and finds none has lost it: a fresh one would be a
  // second cluster.
  const bool is_first =
      IsServerStore(config) || (MayMintKey(config) && !KnowsOtherMachines(config, *parts->peers));
  parts->policy.may_create = parts->policy.generation_seen == 0 && is_first;
  const StoreOptions options = StoreOptionsOf(config);
  SOTTO_ASSIGN_OR_RETURN(parts->database, OpenDatabase(config.store.url, options));
  absl::Status status = CheckStore(*parts->database, options.create);
  if (status.ok()) status = FirstLook(config, accept_rollback, log, parts);
  if (status.ok()) return status;
  if (IsNotAllowed(status)) return StartWithRowAlone(config, status, log, parts);
  return StartWithoutTable(config, status, log, parts);
}

SharingWatch::Options SharingOf(const Config& config, const PeerBook& peers) {
  SharingWatch::Options sharing;
  sharing.one_machine = !IsServerStore(config);
  sharing.local_server = IsLocalServer(config.store.url);
  sharing.state_dir = config.node.state_dir;
  for (const KnownPeer& peer : peers.Peers()) sharing.known.push_back(peer.name);
  sharing.poll = std::chrono::milliseconds(config.store.poll.millis());
  return sharing;
}

// The keeper, which begins to work once there is a node.
void MakeKeeper(const Config& config, const LogSink& log, RunningParts* parts) {
  parts->key_cache = std::make_unique<KeyCacheKeeper>(KeyCachePlaceOf(config), log);
  if (UsesKeyCache(config)) parts->key_cache->SetKeks(parts->policy.keks);
  if (!parts->from_cache) parts->key_cache->Note(parts->agent->ring());
  KeyKeeper::Options options;
  options.cluster = config.node.cluster;
  options.node = config.node.name;
  options.poll = std::chrono::milliseconds(config.store.poll.millis());
  options.rotation.interval_ms = config.rotation.interval.millis();
  options.rotation.retire_after_ms = config.rotation.retire_after.millis();
  options.frames_max = static_cast<uint64_t>(config.rotation.frames_max);
  options.table_status = parts->table_status;
  options.from_cache = parts->from_cache;
  options.log = log;
  options.state = parts->state;
  options.cache = parts->key_cache.get();
  options.sharing = SharingOf(config, *parts->peers);
  options.roster = {config.node.state_dir, config.gossip.protocol.keep_dead.millis(),
                    config.gossip.protocol.keep_left.millis()};
  for (const KnownPeer& peer : parts->peers->Peers()) {
    options.roster.peers[peer.name] =
        std::max<int64_t>(UnixSeconds() - peer.seen_unix_s, 0) * 1'000;
  }
  parts->keeper = std::make_shared<KeyKeeper>(std::move(options), parts->database, parts->agent);
}

void MakeJoinServer(const Config& config, const LogSink& log, RunningParts* parts) {
  parts->eviction_guard = std::make_shared<EvictionGuard>(config.node.name, config.node.state_dir,
                                                          parts->tls_files.cert_pem, log);
  parts->join_server = std::make_shared<JoinServer>(JoinServer::Options{
      config.node.cluster, config.node.state_dir,
      [config, agent = parts->agent] { return GiftOf(config, *agent); }, log,
      [guard = parts->eviction_guard](Node& node) { return guard->CheckMayAdmit(node); },
      [keys = std::weak_ptr(parts->keeper)](const std::string& name) -> std::optional<MemberState> {
        const std::shared_ptr<KeyKeeper> keeper = keys.lock();
        if (keeper == nullptr) return std::nullopt;
        const Roster::Census census = keeper->reconciler().context().roster.Get();
        if (census.dead.contains(name)) return MemberState::kDead;
        return census.left.contains(name) ? std::optional(MemberState::kLeft) : std::nullopt;
      }});
}

// An issuer that has lost `renewed.pem` after a CA rotation has only a certificate of the retired
// CA. It may be the only host that can sign a new one.
absl::Status RenewUnderNewCa(const Config& config) {
  const std::string& state_dir = config.node.state_dir;
  SOTTO_RETURN_IF_ERROR(Issuer::Open(state_dir).status());
  SOTTO_ASSIGN_OR_RETURN(TlsFiles files, ReadTlsFiles(config));
  const absl::Cleanup wipe = [&files] { WipeText(&files.key_pem); };
  const std::string cas = EffectiveCaPem(state_dir, config.node.cluster, files.ca_pem);
  if (cas == files.ca_pem) return absl::OkStatus();
  SOTTO_ASSIGN_OR_RETURN(const std::vector<CertificateRef> chain,
                         Certificate::AllFromPem(files.cert_pem));
  SOTTO_ASSIGN_OR_RETURN(const TrustStoreRef trust,
                         TrustStore::Create(cas, "", config.node.cluster, 1, nullptr, ""));
  if (chain.empty()) return absl::OkStatus();
  const absl::Status verdict =
      trust->Verify(*chain.front(), chain, CertificateRole::kNode, kAnyTime).status();
  if (ErrorCode(verdict) != "CERT_UNTRUSTED") return absl::OkStatus();
  SOTTO_ASSIGN_OR_RETURN(const Issuer issuer, Issuer::OpenTrusted(state_dir, cas));
  SOTTO_ASSIGN_OR_RETURN(const std::string request, CreateCertificateRequest(files.key_pem));
  SOTTO_ASSIGN_OR_RETURN(
      const CertificateRef renewed,
      issuer.Renew({config.node.cluster, CertificateRole::kNode, config.node.name}, *chain.front(),
                   request));
  PemPair pair{ToPem(*renewed), files.key_pem};
  const absl::Cleanup wipe_pair = [&pair] { WipeText(&pair.key_pem); };
  return KeepRenewedPair(state_dir, files.configured, pair);
}

}  // namespace

DaemonExit ExitCodeOf(const absl::Status& status) {
  if (status.ok()) return kExitOk;
  if (TimeMends(ErrorCode(status))) return kExitTryAgain;
  switch (status.code()) {
    case absl::StatusCode::kUnavailable:
    case absl::StatusCode::kDeadlineExceeded:
    case absl::StatusCode::kAborted:
      return kExitTryAgain;
    case absl::StatusCode::kInternal:
    case absl::StatusCode::kUnknown:
      return kExitFailed;
    default:
      return kExitBadConfig;
  }
}

KeyCachePlace KeyCachePlaceOf(const Config& config) {
  return {config.node.state_dir, config.node.cluster, config.node.name};
}

const std::vector<std::string>& AdvertisedAddresses(const Config& config) {
  return config.gossip.advertise.empty() ? config.gossip.bind : config.gossip.advertise;
}

bool UsesKeyCache(const Config& config) { return config.store.when_down == "cached"; }

TlsMaterial ToMaterial(const TlsFiles& files) {
  TlsMaterial material{files.ca_pem, files.cert_pem, files.key_pem, files.crl_pem};
  material.evicted = files.evicted;
  return material;
}

absl::Status PrepareIdentity(const Config& config) {
  const std::string& state_dir = config.node.state_dir;
  if (access((state_dir + "/rejoin-unfinished").c_str(), F_OK) == 0) {
    return CodedError(absl::StatusCode::kFailedPrecondition, "REJOIN_UNFINISHED",
                      "the last `sotto join` on this host did not finish");
  }
  // If this fails, the configuration check reports the untrusted certificate.
  static_cast<void>(RenewUnderNewCa(config));
  return absl::OkStatus();
}

absl::StatusOr<RunningParts> StartParts(const Config& config, bool accept_rollback,
                                        const LogSink& log) {
  RunningParts parts;
  SOTTO_ASSIGN_OR_RETURN(parts.tls_files, ReadTlsFiles(config));
  SOTTO_ASSIGN_OR_RETURN(parts.state, OpenState(config, log));
  unlink((config.node.state_dir + "/left").c_str());  // a start undoes `sotto leave`
  parts.peers = OpenPeers(config, log);

  SOTTO_RETURN_IF_ERROR(OpenKeys(config, accept_rollback, log, &parts));
  SOTTO_RETURN_IF_ERROR(parts.state->RaiseKeyGenerationTo(parts.agent->generation_seen()));
  SOTTO_RETURN_IF_ERROR(parts.state->AddRemovedKeys(parts.agent->removed()));
  MakeKeeper(config, log, &parts);
  // Durable before anything is said under it.
  SOTTO_ASSIGN_OR_RETURN(parts.boot_number, parts.state->Bump());

  NodeOptions options;
  options.software = BuildVersion();
  options.cluster = config.node.cluster;
  options.name = config.node.name;
  options.bind = config.gossip.bind;
  options.advertise = config.gossip.advertise;
  const std::vector<std::string> ephemeral = TakeEphemeralPeers(config, &parts);
  options.join = ContactsOf(config, *parts.peers, parts.boot_number, log);
  if (config.discovery.enabled && !parts.from_cache) {
    options.hints = FirstHints(parts.database, config.node.cluster, config.node.name,
                               AdvertisedAddresses(config));
    if (!options.hints.empty()) {
      log({LogLevel::kInfo, "hints", {{"addresses", absl::StrJoin(options.hints, ",")}}});
    }
  }
  options.hints.insert(options.hints.end(), ephemeral.begin(), ephemeral.end());
  if (options.hints.size() > kHintsMax) options.hints.resize(kHintsMax);
  options.tags = config.node.tags;
  options.protocol = config.gossip.protocol;
  options.tls = ToMaterial(parts.tls_files);
  options.keys = parts.agent->ring().Keys();
  options.courier = parts.keeper->courier();
  parts.certificate_keeper = std::make_shared<CertificateKeeper>(
      config.node.cluster, config.node.name, config.node.state_dir, log);
  parts.certificate_keeper->SetConfigured(parts.tls_files.configured);
  parts.certificate_keeper->SetInUse(parts.tls_files.cert_pem, parts.tls_files.key_pem);
  options.certificates = parts.certificate_keeper;
  MakeJoinServer(config, log, &parts);
  options.on_guest = [server = parts.join_server](int fd) { server->Receive(fd); };
  options.on_agent_query = [queries = parts.agent_queries](const ReceivedQuery& query) {
    return queries->Answer(query);
  };
  options.boot_number = parts.boot_number;
  options.persist_boot = [state = parts.state](uint32_t boot) { return state->RaiseTo(boot); };
  options.log = log;
  parts.callbacks = std::make_unique<CallbackThread>();
  options.post_callback = [thread = parts.callbacks.get()](std::function<void()> work) {
    thread->Post(std::move(work));
  };
  SOTTO_ASSIGN_OR_RETURN(parts.node, Node::Start(std::move(options)));
  return parts;
}

std::vector<HealthNote> CheckAdvertised(const Config& config, const NodeView& view) {
  std::vector<HealthNote> notes;
  const bool has_outside_contact = std::any_of(
      config.gossip.join.begin(), config.gossip.join.end(),
      [&](const auto& contact) { return IsOutsideThisMachine(contact, config.gossip.bind); });
  const bool has_outside_listener =
      std::any_of(view.bound.begin(), view.bound.end(),
                  [](const Endpoint& endpoint) { return !IsLoopback(endpoint); });
  for (const Endpoint& endpoint : view.advertised) {
    if (IsWildcard(endpoint) || IsUnroutable(endpoint)) {
      notes.push_back({"BAD_ADVERTISE", NoteLevel::kRed,
                       absl::StrCat("the advertised address ", ToString(endpoint),
                                    " does not identify a single host, so other members cannot "
                                    "reach this node. Set gossip.advertise")});
    } else if (IsLoopback(endpoint) && (has_outside_contact || has_outside_listener)) {
      notes.push_back({"BAD_ADVERTISE", NoteLevel::kYellow,
                       absl::StrCat("the advertised address ", ToString(endpoint),
                                    " is a loopback address, so other hosts cannot reach this "
                                    "node. Set gossip.advertise")});
    }
  }
  return notes;
}

}  // namespace sotto
