#include "gossip/server/config/schema.h"

#include <algorithm>
#include <array>
#include <limits>
#include <optional>
#include <type_traits>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "crypto/frame/frame_codec.h"
#include "gossip/base/edit_distance.h"
#include "gossip/base/number.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/typed_path.h"

namespace sotto {
namespace {

using Node = Config::Node;
using Gossip = Config::Gossip;
using Encryption = Config::Encryption;
using Discovery = Config::Discovery;
using Rotation = Config::Rotation;
using Store = Config::Store;
using Tls = Config::Tls;
using Admin = Config::Admin;
using Http = Config::Http;
using Dns = Config::Dns;
using Log = Config::Log;

constexpr size_t kTextBytesMax = 4096;  // a path's limit

constexpr int64_t kMs = 1'000'000;
constexpr int64_t kSecond = 1'000 * kMs;
constexpr int64_t kMinute = 60 * kSecond;
constexpr int64_t kHour = 60 * kMinute;
constexpr int64_t kDay = 24 * kHour;

template <auto kSection, auto kField>
void Set(Config& config, const Value& value) {
  auto& field = (config.*kSection).*kField;
  field = std::get<std::remove_reference_t<decltype(field)>>(value);
}

template <auto kSection, auto kField>
Value Get(const Config& config) {
  return Value((config.*kSection).*kField);
}

template <auto kKnob>
void SetKnob(Config& config, const Value& value) {
  auto& knob = config.gossip.protocol.*kKnob;
  using Type = std::remove_reference_t<decltype(knob)>;
  if constexpr (std::is_same_v<Type, Duration>) {
    knob = std::get<Duration>(value);
  } else {
    knob = static_cast<Type>(std::get<int64_t>(value));
  }
}

template <auto kKnob>
Value GetKnob(const Config& config) {
  const auto& knob = config.gossip.protocol.*kKnob;
  using Type = std::remove_cvref_t<decltype(knob)>;
  if constexpr (std::is_same_v<Type, Duration>) {
    return Value(knob);
  } else {
    return Value(static_cast<int64_t>(knob));
  }
}

template <auto kSection, auto kField>
constexpr KeySpec Key(std::string_view key, ValueType type, std::string_view fallback,
                      std::string_view doc, std::string_view words = "") {
  return {.key = key,
          .type = type,
          .fallback = fallback,
          .doc = doc,
          .words = words,
          .set = &Set<kSection, kField>,
          .get = &Get<kSection, kField>};
}

// A duration or a count of the protocol, whose default comes from gossip.profile.
template <auto kKnob>
constexpr KeySpec Knob(std::string_view key, int64_t min, int64_t max, std::string_view doc) {
  constexpr bool kIsTime = std::is_same_v<decltype(kKnob), Duration ProtocolOptions::*>;
  return {.key = key,
          .type = kIsTime ? ValueType::kDuration : ValueType::kInteger,
          .doc = doc,
          .min = min,
          .max = max,
          .from_profile = true,
          .set = &SetKnob<kKnob>,
          .get = &GetKnob<kKnob>};
}

constexpr KeySpec Reloadable(KeySpec spec) {
  spec.reloadable = true;
  return spec;
}

constexpr KeySpec Ranged(KeySpec spec, int64_t min, int64_t max) {
  spec.min = min;
  spec.max = max;
  return spec;
}

// Operators know the datagram; the core knows what is left of it inside the frame.
void SetDatagram(Config& config, const Value& value) {
  config.gossip.protocol.packet_bytes_max =
      static_cast<size_t>(std::get<int64_t>(value)) - kFrameOverheadBytes;
}
Value GetDatagram(const Config& config) {
  return Value(static_cast<int64_t>(config.gossip.protocol.packet_bytes_max + kFrameOverheadBytes));
}

void SetLevel(Config& config, const Value& value) {
  const std::string& word = std::get<std::string>(value);
  for (const LogLevel level :
       {LogLevel::kDebug, LogLevel::kInfo, LogLevel::kWarn, LogLevel::kError}) {
    if (ToString(level) == word) config.log.level = level;
  }
}
Value GetLevel(const Config& config) { return Value(std::string(ToString(config.log.level))); }

constexpr std::array<std::string_view, 3> kFormatWords = {"auto", "text", "json"};
void SetFormat(Config& config, const Value& value) {
  const auto* word =
      std::find(kFormatWords.begin(), kFormatWords.end(), std::get<std::string>(value));
  config.log.format = static_cast<LogFormat>(word - kFormatWords.begin());
}
Value GetFormat(const Config& config) {
  return Value(std::string(kFormatWords[static_cast<size_t>(config.log.format)]));
}

using P = ProtocolOptions;
using enum ValueType;

constexpr KeySpec kSchema[] = {
    Key<&Config::node, &Node::cluster>(
        "node.cluster", kText, "", "cluster name; must match the name in the node's certificate"),
    Key<&Config::node, &Node::name>("node.name", kText, "",
                                    "unique name of this node; default: the host name"),
    Reloadable(Key<&Config::node, &Node::tags>(
        "node.tags", kTags, "",
        "key-value labels visible to all members, at most 512 bytes in total")),
    Key<&Config::node, &Node::state_dir>(
        "node.state_dir", kPath, "",
        "directory for this node's persistent state; default: /var/lib/sotto for root, otherwise "
        "$XDG_STATE_HOME/sotto"),
    Key<&Config::node, &Node::replica>(
        "node.replica", kBool, "false",
        "this node is one of several identical replicas that each deploy replaces; changes other "
        "defaults (docs/replicas.md)"),

    Key<&Config::gossip, &Gossip::bind>(
        "gossip.bind", kTextList, "",
        "addresses to listen on for UDP and TCP: an IP address, an interface, a host name or auto"),
    Key<&Config::gossip, &Gossip::advertise>("gossip.advertise", kTextList, "",
                                             "addresses at which other nodes reach this node, for "
                                             "example behind NAT; default: gossip.bind"),
    Key<&Config::gossip, &Gossip::join>(
        "gossip.join", kTextList, "",
        "addresses of up to 64 seed nodes, retried indefinitely; one reachable node is enough"),
    Key<&Config::gossip, &Gossip::rejoin_after_leave>(
        "gossip.rejoin_after_leave", kBool, "false",
        "reconnect to previously known members at startup, even after `sotto leave`"),
    Key<&Config::gossip, &Gossip::profile>(
        "gossip.profile", kText, "lan",
        "preset for all gossip timers; use the same value on all nodes", "local|lan|wan"),
    Key<&Config::gossip, &Gossip::patience>(
        "gossip.patience", kText, "steady",
        "fast detects failures 1 to 2 seconds sooner, but reports a quick restart as a failure; "
        "use the same value on all nodes",
        "steady|fast"),
    Knob<&P::outage_tolerance>(
        "gossip.outage_tolerance", 0, kHour / 6,
        "longest freeze or network outage that must not count as a failure; real failures take "
        "longer than this to detect; use the same value on all nodes"),
    Knob<&P::probe_interval>("gossip.probe_interval", 10 * kMs, kHour / 6,
                             "time between probes; each probe checks one member"),
    Knob<&P::probe_timeout>("gossip.probe_timeout", kMs, kHour / 6,
                            "time to wait for a reply before asking other members to probe; it "
                            "grows by itself for a far member"),
    Knob<&P::indirect_probes>(
        "gossip.indirect_probes", 0, 16,
        "number of members asked to probe a node that did not reply to a direct probe"),
    Knob<&P::nack_percent>(
        "gossip.nack_percent", 1, 99,
        "percentage of the probe timeout after which an indirect probe reports no reply (nack)"),
    Knob<&P::suspicion_alpha>("gossip.suspicion_alpha", 1, 100,
                              "a suspect is declared dead after at least suspicion_alpha * "
                              "log10(members) * probe_interval"),
    Knob<&P::suspicion_beta>("gossip.suspicion_beta", 1, 100,
                             "maximum suspicion timeout, as a multiple of the minimum"),
    Knob<&P::suspicion_confirmations>("gossip.suspicion_confirmations", 0, 16,
                                      "number of confirmations from other members that reduces "
                                      "the suspicion timeout to its minimum"),
    Knob<&P::health_score_max>(
        "gossip.health_score_max", 0, 64,
        "maximum local health score; a degraded node waits score + 1 times "
        "as long for a probe's reply, but starts its probes at the same rate"),
    Knob<&P::gossip_interval>("gossip.gossip_interval", 5 * kMs, kHour / 60,
                              "time between gossip rounds"),
    Knob<&P::gossip_fanout>("gossip.gossip_fanout", 1, 64,
                            "number of members to send to in each gossip round"),
    Knob<&P::retransmit_mult>("gossip.retransmit_mult", 1, 64,
                              "each broadcast is sent this many times, multiplied by the number "
                              "of digits in the member count"),
    Knob<&P::gossip_bytes_per_s>("gossip.gossip_bytes_per_s", 1024, int64_t{1} << 32,
                                 "maximum bytes per second when sending a backlog of broadcasts"),
    Knob<&P::gossip_to_dead>(
        "gossip.gossip_to_dead", 0, kDay,
        "how long to keep gossiping to a dead member, so that it can prove it is alive"),
    {"gossip.datagram_bytes_max", kInteger, "",
     "maximum UDP payload size in bytes; 1232 fits the minimum IPv6 MTU", "",
     1024 + int64_t{kFrameOverheadBytes}, static_cast<int64_t>(kDatagramBytesMax), false, true,
     &SetDatagram, &GetDatagram},
    Knob<&P::sync_interval>("gossip.sync_interval", 100 * kMs, 7 * kDay,
                            "time between routine full state syncs with a random member"),
    Knob<&P::sync_settle>("gossip.sync_settle", 0, kHour,
                          "how long the member list must be unchanged before syncing with a member "
                          "whose list differs"),
    Knob<&P::sync_settle_max>("gossip.sync_settle_max", 0, kDay,
                              "maximum delay before syncing with a member whose list differs, even "
                              "if broadcasts are pending"),
    Knob<&P::join_settle>("gossip.join_settle", kMs, kHour,
                          "how long a joining node's member list must be unchanged before it is "
                          "compared with other members' lists; also scales the pauses between its "
                          "polls of the seed node"),
    Knob<&P::join_settle_max>("gossip.join_settle_max", kMs, kHour,
                              "maximum delay before a joining node compares its member list, even "
                              "if the list is still changing; also limits how long it postpones "
                              "probes; up to three times as long while the cluster grows"),
    Knob<&P::retry_min>(
        "gossip.retry_min", 10 * kMs, kDay,
        "initial delay before retrying a seed node or dead member; doubles after each attempt"),
    Knob<&P::retry_max>("gossip.retry_max", 10 * kMs, kDay,
                        "maximum delay before retrying a seed node or dead member"),
    Knob<&P::show_dead>("gossip.show_dead", 0, 365 * kDay,
                        "how long dead members are shown in the member list"),
    Knob<&P::show_left>("gossip.show_left", 0, 365 * kDay,
                        "how long members that left are shown in the member list"),
    Knob<&P::keep_dead>("gossip.keep_dead", 0, 365 * kDay,
                        "how long to keep the records of dead members"),
    Knob<&P::keep_left>("gossip.keep_left", 0, 365 * kDay,
                        "how long to keep the records of members that left"),
    Knob<&P::accusers_max>("gossip.accusers_max", 1, 64,
                           "maximum number of reporting nodes recorded for each suspected member"),
    Knob<&P::members_max>(
        "gossip.members_max", 2, 1 << 20,
        "maximum number of member records, including dead and departed members; limits memory use"),
    Knob<&P::lost_members_max>("gossip.lost_members_max", 0, 1 << 20,
                               "maximum number of lost members whose addresses are still retried "
                               "after their records expire"),
    Knob<&P::accusation_burst>("gossip.accusation_burst", 1, 10'000,
                               "maximum number of suspicions accepted from one member in a burst"),
    Knob<&P::accusations_per_s>(
        "gossip.accusations_per_s", 1, 10'000,
        "sustained number of suspicions per second accepted from one member"),

    Key<&Config::encryption, &Encryption::allow_weak_key>(
        "encryption.allow_weak_key", kBool, "false",
        "accept a key that does not look random; for tests only"),
    Key<&Config::encryption, &Encryption::allow_hex_looking_key>(
        "encryption.allow_hex_looking_key", kBool, "false",
        "accept a base64 key that consists only of hex digits"),
    Reloadable(Key<&Config::encryption, &Encryption::kek>(
        "encryption.kek", kText, "",
        "source of the key-encryption key (KEK) that encrypts the stored cluster key: file:PATH, "
        "folder:PATH, credential:NAME or "
        "env:NAME; "
        "default: none")),
    Reloadable(Key<&Config::encryption, &Encryption::kek_active>(
        "encryption.kek_active", kText, "",
        "with a folder:PATH source, the file name of the KEK used to encrypt; the other KEKs only "
        "decrypt")),
    Reloadable(Key<&Config::encryption, &Encryption::accept_plain_update>(
        "encryption.accept_plain_update", kBool, "false",
        "accept an unencrypted cluster key from the database even if encryption.kek is set")),

    Key<&Config::store, &Store::url>("store.url", kText, "",
                                     "database that stores the cluster key: sqlite:/path, "
                                     "postgres://user@host/database, "
                                     "mysql://user@host/database, or env:NAME for a variable "
                                     "whose URL may contain the password; default: "
                                     "sqlite:<node.state_dir>/sotto.db"),
    Key<&Config::store, &Store::password_file>(
        "store.password_file", kPath, "",
        "file that contains the database password; must have mode 0600"),
    Key<&Config::store, &Store::password>("store.password", kText, "",
                                          "alternative source of the database password: "
                                          "credential:NAME or env:NAME, never the password itself"),
    Key<&Config::store, &Store::ca>(
        "store.ca", kPath, "",
        "CA certificates that verify the database server, as a file or env:NAME; a CA in store.url "
        "overrides it; default: the system's CAs"),
    Key<&Config::store, &Store::create>(
        "store.create", kBool, "false",
        "create the SQLite file and the Systems table if they do not exist"),
    Key<&Config::store, &Store::sole_reader>(
        "store.sole_reader", kBool, "false",
        "no other program reads the cluster key, although the Systems table has an application's "
        "rows; set it on every node to let the rotation schedule run"),
    Ranged(Key<&Config::store, &Store::poll>("store.poll", kDuration, "10s",
                                             "how often to poll the database for key changes"),
           100 * kMs, kDay),
    Key<&Config::store, &Store::when_down>(
        "store.when_down", kText, "cached",
        "what to do if the database is down at startup: use the key cache in node.state_dir, or "
        "refuse to start. cached needs a KEK; cached-plain also caches the keys without one",
        "cached|refuse|cached-plain"),

    Key<&Config::discovery, &Discovery::enabled>(
        "discovery.enabled", kBool, "",
        "register this node in the database's ClusterDiscovery table and find other nodes there; "
        "default: true "
        "on a database server, false on SQLite"),
    Ranged(Key<&Config::discovery, &Discovery::interval>(
               "discovery.interval", kDuration, "60s",
               "how often this node refreshes its ClusterDiscovery row; rows older than 30 minutes "
               "are ignored"),
           kSecond, 10 * kMinute),

    Key<&Config::locks, &Config::Locks::granted_by>(
        "locks.granted_by", kText, "voters",
        "who grants locks: named voters, or the PostgreSQL or MySQL database that all nodes share. "
        "Use the same value on every node",
        "voters|database"),

    Ranged(
        Key<&Config::rotation, &Rotation::interval>(
            "rotation.interval", kDuration, "30d",
            "time between automatic rotations of the cluster key; with 0s, this node starts none"),
        0, 3650 * kDay),
    Ranged(Key<&Config::rotation, &Rotation::retire_after>(
               "rotation.retire_after", kDuration, "24h",
               "how long an old key is still accepted after a rotation; extended while a member "
               "lacks a newer key"),
           0, 3650 * kDay),
    Ranged(Key<&Config::rotation, &Rotation::frames_max>(
               "rotation.frames_max", kInteger, "1099511627776",
               "rotate the key after one node has encrypted this many packets with it; 0 disables "
               "the limit"),
           0, int64_t{1} << 62),

    Reloadable(Key<&Config::tls, &Tls::ca>(
        "sync.tls.ca", kPath, "", "file or env:NAME with the cluster's CA certificates (PEM)")),
    Reloadable(Key<&Config::tls, &Tls::cert>(
        "sync.tls.cert", kPath, "", "file or env:NAME with this node's certificate (PEM)")),
    Reloadable(Key<&Config::tls, &Tls::key>(
        "sync.tls.key", kPath, "",
        "file with mode 0600, or env:NAME, with this node's private key (PEM)")),
    Reloadable(Key<&Config::tls, &Tls::crl>(
        "sync.tls.crl", kPath, "",
        "file with the certificate revocation list (PEM or DER); default: none")),
    Key<&Config::tls, &Tls::ca_key>(
        "sync.tls.ca_key", kPath, "",
        "file or env:NAME with the CA's private key, for identical replicas that sign their own "
        "certificates; "
        "replaces cert and key, and implies node.replica; default: none"),
    Reloadable(Key<&Config::tls, &Tls::members>(
        "sync.tls.members", kText, "",
        "which certificates without a sotto URI are members, such as dns:{name}.shop.corp.example "
        "(docs/company-certificates.md); default: none")),

    Key<&Config::admin, &Admin::socket>(
        "admin.socket", kPath, "",
        "Unix socket of the admin API; default: "
        "/run/sotto/admin.sock or $XDG_RUNTIME_DIR/sotto/admin.sock"),
    Key<&Config::admin, &Admin::group>("admin.group", kText, "",
                                       "group whose members may use the admin socket; sottod's "
                                       "user must belong to it; default: none"),
    Key<&Config::admin, &Admin::view_socket>(
        "admin.view_socket", kPath, "",
        "additional read-only Unix socket, used by sotto-web; default: none"),
    Key<&Config::admin, &Admin::view_group>(
        "admin.view_group", kText, "",
        "group whose members may use the read-only socket; default: none"),
    Key<&Config::admin, &Admin::app_socket>(
        "admin.app_socket", kPath, "",
        "Unix socket for applications, in a separate directory; default: "
        "/run/sotto-app/app.sock under the systemd unit, otherwise none"),
    Key<&Config::admin, &Admin::app_group>(
        "admin.app_group", kText, "sotto-app",
        "group whose members may use the application socket; sottod's user must belong to it"),
    Key<&Config::admin, &Admin::app_triggers>(
        "admin.app_triggers", kTextList, "",
        "user events and queries that applications may send, such as user_event:deploy-* or "
        "query:load; default: none"),

    Key<&Config::http, &Http::bind>(
        "http.bind", kText, "",
        "address of the unauthenticated HTTP listener for /metrics, /livez and "
        "/readyz: IP:PORT, or a port alone for loopback; [::] serves IPv6 and IPv4; default: "
        "disabled"),
    Key<&Config::http, &Http::hosts>(
        "http.hosts", kTextList, "",
        "additional names accepted in the HTTP Host header, such as *.example.com; IP addresses "
        "and this host's own name are always accepted"),
    Key<&Config::http, &Http::service_discovery>(
        "http.service_discovery", kBool, "false",
        "list the services at /sd for Prometheus; anyone who can reach http.bind can read them"),
    Key<&Config::http, &Http::tls_cert>(
        "http.tls.cert", kPath, "",
        "file with a certificate chain (PEM) that puts http.bind behind TLS; default: none"),
    Key<&Config::http, &Http::tls_key>(
        "http.tls.key", kPath, "",
        "file with the private key (PEM) for http.tls.cert; must have mode 0600"),

    Key<&Config::dns, &Dns::bind>(
        "dns.bind", kText, "",
        "address of the DNS server for services (UDP and TCP): IP:PORT, or a port alone for "
        "loopback; default: disabled"),
    Key<&Config::dns, &Dns::domain>("dns.domain", kText, "sotto.internal",
                                    "DNS domain of the services, as in web.sotto.internal"),
    Ranged(Key<&Config::dns, &Dns::ttl>(
               "dns.ttl", kDuration, "0s",
               "how long resolvers may cache a record, rounded down to seconds"),
           0, kDay),
    Ranged(Key<&Config::dns, &Dns::addresses_max>(
               "dns.addresses_max", kInteger, "0",
               "maximum number of addresses in an A or AAAA reply; 0 disables the limit"),
           0, 8),

    Key<&Config::catalog, &Config::Catalog::never_stale>(
        "catalog.never_stale", kTextList, "",
        "services whose instances this node drops as soon as their member is dead; * means all"),
    Key<&Config::catalog, &Config::Catalog::check_networks>(
        "catalog.check_networks", kTextList, "",
        "networks, such as 172.17.0.0/16, that checks from the API may connect to besides this "
        "host"),

    Key<&Config::consul, &Config::Consul::bind>(
        "consul.bind", kText, "",
        "address of the unencrypted, unauthenticated, read-only Consul API: IP:PORT, or a port "
        "alone for loopback; default: disabled"),
    Key<&Config::consul, &Config::Consul::datacenter>(
        "consul.datacenter", kText, "dc1", "datacenter name that the Consul API reports"),

    {"log.level", kText, "info", "minimum severity of logged messages", "debug|info|warn|error", 0,
     0, true, false, &SetLevel, &GetLevel},
    {"log.format", kText, "auto",
     "log format; auto uses text on a terminal or under systemd, and JSON otherwise",
     "auto|text|json", 0, 0, false, false, &SetFormat, &GetFormat},
    Key<&Config::log, &Log::file>("log.file", kPath, "",
                                  "file to write the log to; default: standard error"),
};

std::string_view ParentOf(std::string_view key) {
  const size_t dot = key.rfind('.');
  return dot == std::string_view::npos ? std::string_view() : key.substr(0, dot);
}

std::string_view LeafOf(std::string_view key) { return key.substr(key.rfind('.') + 1); }

absl::Status WrongType(std::string_view message) {
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kConfigWrongType, message);
}

absl::Status OutOfRange(std::string_view message) {
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kConfigOutOfRange, message);
}

std::vector<std::string> SplitList(std::string_view text) {
  if (text.empty()) return {};
  std::vector<std::string> parts = absl::StrSplit(std::string(text), ',');
  for (std::string& part : parts) absl::StripAsciiWhitespace(&part);
  return parts;
}

absl::StatusOr<Value> ParseTags(std::string_view text) {
  std::vector<Tag> tags;
  for (const std::string& part : SplitList(text)) {
    const size_t equals = part.find('=');
    if (equals == std::string::npos) return WrongType("expected key=value,key=value");
    tags.push_back({part.substr(0, equals), part.substr(equals + 1)});
  }
  std::sort(tags.begin(), tags.end());
  return Value(std::move(tags));
}

bool HasControlCharacter(std::string_view text) {
  return std::any_of(text.begin(), text.end(),
                     [](char c) { return absl::ascii_iscntrl(static_cast<unsigned char>(c)); });
}

absl::Status CheckNoSecret(const KeySpec& spec, std::string_view text) {
  // These settings have their own checks, which give better advice.
  const bool is_checked_later =
      spec.key == "store.url" || spec.key == "store.password" || spec.key == "encryption.kek";
  if (is_checked_later || !LooksLikeSecret(text)) return absl::OkStatus();
  return OutOfRange(absl::StrCat(
      kSecretInValue, TakesPemVariable(spec) ? ". Put it into a file or into another variable, and "
                                               "set this to the path or to env:NAME"
                      : spec.type == kPath   ? ". This setting takes a path"
                                             : ""));
}

absl::Status CheckText(const KeySpec& spec, const std::string& text) {
  SOTTO_RETURN_IF_ERROR(CheckNoSecret(spec, text));
  if (text.size() > kTextBytesMax) {
    return OutOfRange(
        absl::StrCat("the value has ", text.size(), " bytes; the maximum is ", kTextBytesMax));
  }
  if (text.ends_with('\r')) return OutOfRange(EnvFileDoubt(text));
  if (HasControlCharacter(text)) return OutOfRange("the value contains a control character");
  if (text.starts_with(' ') || text.ends_with(' ')) {
    return OutOfRange("the value starts or ends with a space");
  }
  if (spec.words.empty()) return absl::OkStatus();
  const std::vector<std::string> words = absl::StrSplit(std::string(spec.words), '|');
  if (std::find(words.begin(), words.end(), text) != words.end()) return absl::OkStatus();
  return OutOfRange(absl::StrCat("\"", text, "\" is not one of ", absl::StrJoin(words, ", ")));
}

}  // namespace

std::span<const KeySpec> ConfigSchema() { return kSchema; }

const KeySpec* FindKey(std::string_view key) {
  for (const KeySpec& spec : kSchema) {
    if (spec.key == key) return &spec;
  }
  return nullptr;
}

bool TakesPemVariable(const KeySpec& spec) {
  if (spec.key == "store.ca") return true;
  return spec.key.starts_with("sync.tls.") && spec.type == kPath && spec.key != "sync.tls.crl";
}

bool IsSection(std::string_view section) {
  const std::string prefix = absl::StrCat(std::string(section), ".");
  return std::any_of(std::begin(kSchema), std::end(kSchema),
                     [&prefix](const KeySpec& spec) { return spec.key.starts_with(prefix); });
}

std::string NearestKey(std::string_view key) {
  std::vector<std::string_view> candidates = {kHandlerKey, kServiceKey};
  for (const KeySpec& spec : kSchema) {
    candidates.push_back(spec.key);
    for (std::string_view up = ParentOf(spec.key); !up.empty(); up = ParentOf(up)) {
      if (std::find(candidates.begin(), candidates.end(), up) == candidates.end()) {
        candidates.push_back(up);
      }
    }
  }
  std::string_view best;
  size_t best_distance = std::numeric_limits<size_t>::max();
  for (const std::string_view candidate : candidates) {
    size_t distance = EditDistance(key, candidate);
    // The right word in the wrong section counts as one slip. A misplaced "ca" means sync.tls.ca.
    if (ParentOf(key) != ParentOf(candidate) && candidate != "store.ca") {
      distance = std::min(distance, EditDistance(LeafOf(key), LeafOf(candidate)) + 1);
    }
    const bool is_near = distance <= 1 + LeafOf(candidate).size() / 4;
    if (is_near && distance < best_distance) {
      best = candidate;
      best_distance = distance;
    }
  }
  return std::string(best);
}

std::string EnvironmentName(std::string_view key) {
  return absl::StrCat("SOTTO_",
                      absl::AsciiStrToUpper(absl::StrReplaceAll(std::string(key), {{".", "__"}})));
}

absl::StatusOr<Value> ParseValue(const KeySpec& spec, std::string_view text) {
  switch (spec.type) {
    case kText:
    case kPath:
      return Value(std::string(text));
    case kTextList:
      return Value(SplitList(text));
    case kBool:
      if (text == "true") return Value(true);
      if (text == "false") return Value(false);
      return WrongType("expected true or false");
    case kInteger: {
      const std::optional<int64_t> number = ParseWholeNumber(text);
      if (!number.has_value()) return WrongType("expected an integer");
      return Value(*number);
    }
    case kDuration: {
      SOTTO_RETURN_IF_ERROR(CheckNoSecret(spec, text));
      SOTTO_ASSIGN_OR_RETURN(const Duration duration, ParseDuration(text));
      return Value(duration);
    }
    case kTags:
      return ParseTags(text);
  }
  return WrongType("unknown value type");
}

absl::Status CheckValue(const KeySpec& spec, const Value& value) {
  const bool is_ranged = spec.min != 0 || spec.max != 0;
  if (const auto* text = std::get_if<std::string>(&value)) return CheckText(spec, *text);
  if (const auto* texts = std::get_if<std::vector<std::string>>(&value)) {
    for (const std::string& text : *texts) SOTTO_RETURN_IF_ERROR(CheckText(spec, text));
  }
  if (const auto* number = std::get_if<int64_t>(&value)) {
    if (is_ranged && (*number < spec.min || *number > spec.max)) {
      return OutOfRange(
          absl::StrCat(*number, " is outside the allowed range of ", spec.min, " to ", spec.max));
    }
  }
  if (const auto* duration = std::get_if<Duration>(&value)) {
    if (is_ranged && (duration->nanos() < spec.min || duration->nanos() > spec.max)) {
      return OutOfRange(absl::StrCat(ToText(*duration), " is outside the allowed range of ",
                                     ToText(Duration::Nanos(spec.min)), " to ",
                                     ToText(Duration::Nanos(spec.max))));
    }
  }
  return absl::OkStatus();
}

std::string QuoteToml(std::string_view text) {
  std::string quoted = "\"";
  for (const char c : text) {
    if (c == '"' || c == '\\') quoted += '\\';
    if (absl::ascii_iscntrl(static_cast<unsigned char>(c))) {
      absl::StrAppendFormat(&quoted, "\\u%04x", static_cast<unsigned char>(c));
    } else {
      quoted += c;
    }
  }
  return quoted + "\"";
}

std::string ToToml(const Value& value) {
  struct Writer {
    std::string operator()(const std::string& text) const { return QuoteToml(text); }
    std::string operator()(const std::vector<std::string>& texts) const {
      std::vector<std::string> quoted;
      for (const std::string& text : texts) quoted.push_back(QuoteToml(text));
      return absl::StrCat("[", absl::StrJoin(quoted, ", "), "]");
    }
    std::string operator()(bool yes) const { return yes ? "true" : "false"; }
    std::string operator()(int64_t number) const { return absl::StrCat(number); }
    std::string operator()(Duration duration) const { return QuoteToml(ToText(duration)); }
    std::string operator()(const std::vector<Tag>& tags) const {
      if (tags.empty()) return "{}";
      std::vector<std::string> pairs;
      for (const Tag& tag : tags) {
        pairs.push_back(absl::StrCat(QuoteToml(tag.key), " = ", QuoteToml(tag.value)));
      }
      return absl::StrCat("{ ", absl::StrJoin(pairs, ", "), " }");
    }
  };
  return std::visit(Writer{}, value);
}

}  // namespace sotto
