// The responses of the admin API, defined once for the daemon, its clients and the schema.
// docs/reference/api.md explains the fields. responses.cc has their order, and says which can be
// null.
//
// Times are UTC strings. Durations are seconds. An empty string often stands for null.
// Threads: plain values. Errors: none.
#ifndef SOTTO_GOSSIP_SERVER_API_RESPONSES_H_
#define SOTTO_GOSSIP_SERVER_API_RESPONSES_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "gossip/server/api/type.h"

namespace sotto::api {

// The fields around the `data` of every response.
struct Envelope {
  std::string schema;
  std::string observer;
  std::string as_of;
  bool complete = true;
  std::optional<uint64_t> next;  // only in a page of events: the number to ask for next
  std::optional<bool> changed;   // only after a change of tags, whose `data` has no fixed keys
  static const Type& Describe();
};

// One thing that a request costs the cluster.
struct Warning {
  std::string code;
  std::string level;
  std::string text;
  Strings members;
  static const Type& Describe();
};
using Warnings = std::vector<Warning>;

// The body of every error response.
struct Problem {
  int64_t status = 0;
  std::string code;
  std::string title;
  std::string detail;
  std::string fix;
  bool detail_has_fix = false;
  static const Type& Describe();
};

struct Version {
  std::string version;
  uint64_t api = 0;
  uint64_t frame_version = 0;
  std::string commit;
  static const Type& Describe();
};

struct Incarnation {
  uint64_t boot_number = 0;
  uint64_t counter = 0;
  static const Type& Describe();
};

struct Evidence {
  bool direct_failed = false;
  uint64_t relays_asked = 0;
  uint64_t relays_nacked = 0;
  std::string stream;
  double silent_s = 0;
  uint64_t health_score = 0;
  static const Type& Describe();
};

struct Accuser {
  std::string name;
  std::string said;
  std::string heard;
  std::optional<Evidence> evidence;
  std::string text;
  static const Type& Describe();
};

// One suspicion of a member, with its outcome.
struct Suspicion {
  std::string began;
  std::string ended;
  Incarnation incarnation;
  std::string end;
  std::optional<Incarnation> answered_with;
  std::vector<Accuser> accusers;
  static const Type& Describe();
};

struct Member {
  std::string name;
  bool self = false;
  std::string state;
  double since_s = 0;
  Strings addresses;
  Map<std::string> tags;
  Incarnation incarnation;
  std::string boot_id;
  std::optional<double> rtt_s;
  Strings suspected_by;
  std::optional<double> dies_in_s;
  std::string certificate_sha256;
  std::string certificate_not_after;
  std::string version;
  std::optional<std::vector<Suspicion>> cases;  // only in the response about one member
  std::string group{};
  std::string allow{};  // the rule that limits the member
  static const Type& Describe();
};

struct Note {
  std::string code;
  std::string level;
  std::string text;
  Strings members;
  static const Type& Describe();
};

// As HealthFinding in sotto/health_note.h.
struct Finding {
  std::string code;
  std::string level;
  std::string text;
  Strings members;
  bool local = false;
  std::string subject;
  std::string layer;
  std::string cause;
  std::string remedy;
  std::string command;
  static const Type& Describe();
};

struct MemberCounts {
  uint64_t alive = 0;
  uint64_t suspect = 0;
  uint64_t dead = 0;
  uint64_t left = 0;
  uint64_t forgotten = 0;
  static const Type& Describe();
};

struct Views {
  uint64_t agree = 0;
  uint64_t known = 0;
  std::string set_hash;
  static const Type& Describe();
};

struct Standing {
  bool announced = false;
  bool isolated = false;
  bool minority = false;
  bool name_conflict = false;
  bool leaving = false;
  bool left = false;
  uint64_t health_score = 0;
  uint64_t broadcasts_queued = 0;
  static const Type& Describe();
};

struct KeyInUse {
  std::string id;
  std::string algorithm;
  uint64_t generation = 0;
  uint64_t frames_sealed = 0;
  uint64_t held = 0;
  static const Type& Describe();
};

struct FrameCounts {
  uint64_t sent = 0;
  uint64_t received = 0;
  uint64_t hellos_sent = 0;
  uint64_t hellos_received = 0;
  uint64_t bytes_sent = 0;
  uint64_t bytes_received = 0;
  uint64_t send_errors = 0;
  Map<uint64_t> dropped;  // by reason
  static const Type& Describe();
};

struct SyncCounts {
  uint64_t equal = 0;
  uint64_t merged = 0;
  uint64_t failed = 0;
  uint64_t busy = 0;
  uint64_t bytes_sent = 0;
  uint64_t bytes_received = 0;
  uint64_t tls_accepted = 0;
  uint64_t tls_dialed = 0;
  Map<uint64_t> refused;  // by error code
  static const Type& Describe();
};

struct Store {
  std::string url;
  bool ok = false;
  std::string code;
  std::string message;
  static const Type& Describe();
};

struct StoreStatus : Store {
  std::optional<double> last_read_s_ago;
  std::optional<double> read_ms;
  static const Type& Describe();
};

struct NodeCertificate {
  std::string subject;
  std::string not_after;
  int64_t valid_s = 0;
  static const Type& Describe();
};

struct Refusal {
  std::string at;
  std::string code;
  std::string peer;
  std::string message;
  static const Type& Describe();
};

struct Handler {
  Strings on;
  std::string program;
  uint64_t runs = 0;
  uint64_t failed = 0;
  uint64_t dropped = 0;
  uint64_t waiting = 0;
  std::string last_error;
  static const Type& Describe();
};

struct Status {
  std::string cluster;
  std::string node;
  std::string version;
  uint64_t pid = 0;
  double up_s = 0;
  std::string health;
  std::vector<Note> notes;  // the worst first
  MemberCounts members;
  Views views;
  Standing standing;
  Incarnation incarnation;
  std::string boot_id;
  Strings bound;
  Strings advertised;
  KeyInUse key;
  FrameCounts frames;
  SyncCounts sync;
  StoreStatus store;
  std::optional<NodeCertificate> certificate;
  std::vector<Refusal> refusals;
  std::vector<Handler> handlers;
  std::optional<bool> ready;
  std::string not_ready_reason;
  // Of the whole cluster. CheckHasVerdicts tests that this and `ready` are present.
  std::optional<std::vector<Finding>> findings;
  bool embedded = false;
  static const Type& Describe();
};

// Application bytes in an event, a query or a reply.
struct Payload {
  std::optional<std::string> payload;  // null unless the bytes are UTF-8
  std::string payload_base64;
  static const Type& Describe();
};

struct UserMessage {
  std::string name;
  Payload content;
  uint64_t lamport = 0;
  bool replayed = false;
  static const Type& Describe();
};

struct Event {
  uint64_t seq = 0;
  std::string t;
  std::string event;
  std::string member;
  Strings by;
  Incarnation incarnation;
  std::string detail;
  UserMessage message;  // empty unless this is a user event or a query
  static const Type& Describe();
};

// Tells the reader of the event stream that events were lost.
struct Resync {
  uint64_t since = 0;
  static const Type& Describe();
};

struct EventSent {
  std::string name;
  uint64_t payload_bytes = 0;
  static const Type& Describe();
};

struct QueryReply {
  std::string from;
  bool ack = false;
  Payload content;
  bool unhandled = false;
  static const Type& Describe();
};

struct QuerySummary {
  std::string name;
  uint64_t expected = 0;
  uint64_t acked = 0;
  uint64_t answered = 0;
  Strings silent;
  bool timed_out = false;
  Strings unhandled;  // `answered` includes them
  static const Type& Describe();
};

struct Ping {
  std::string member;
  std::optional<double> udp_s;
  std::optional<double> tcp_s;
  std::string tls_group;
  static const Type& Describe();
};

struct Rtt {
  std::string a;
  std::string b;
  double rtt_s = 0;
  static const Type& Describe();
};

struct ReachFinding {
  std::string from;
  std::string to;
  std::string what;
  std::string text;
  std::string fix;
  static const Type& Describe();
};

struct Reach {
  Strings members;
  Map<Map<std::string>> rows;  // by sender, then by receiver
  Strings silent;
  Strings differs;
  std::vector<ReachFinding> findings;
  static const Type& Describe();
};

struct Joined {
  uint64_t answered = 0;
  static const Type& Describe();
};

struct Left {
  bool heard = false;
  bool forgotten = false;
  bool keeps_row = false;
  Warnings warnings{};
  bool answered = true;  // false: the node listed live members, and none of them answered
  static const Type& Describe();
};

struct Forgotten {
  std::string name;
  bool announced = false;  // false: a member did not confirm it, and may still count the host
  static const Type& Describe();
};

struct Reloaded {
  Strings applied;
  Strings unchanged;
  Strings needs_restart;
  static const Type& Describe();
};

struct Eviction {
  std::string name;
  Strings refused_by;
  Strings unheard;
  uint64_t ended_invitations = 0;
  Strings still_knows;
  Strings unwritable;
  Strings down;
  Strings earlier_release;
  bool was_issuer = false;
  bool has_store_access = false;
  Strings admitted_hosts;
  bool admitted_hosts_truncated = false;
  Strings issuers_pending;
  Strings issuers_down{};
  int64_t uncovered_unix_ms = 0;
  Warnings warnings{};
  static const Type& Describe();
};

// A key's number in one database, and its fingerprint. Generation 0 means no key.
struct KeyName {
  uint64_t generation = 0;
  std::string id;
  static const Type& Describe();
};

// A member that lacks a key.
struct MissingHolder {
  std::string name;
  std::string state;
  std::string trouble;
  bool heard = true;  // false: it has a separate database and did not answer
  static const Type& Describe();
};

struct Key {
  std::string id;
  std::string state;
  std::string algorithm;
  uint64_t generation = 0;
  std::string kek;
  std::optional<uint64_t> frames_sealed;
  std::string created_at;
  std::string activated_at;
  std::string retire_at;
  std::string actor;
  bool automatic = false;
  bool held_here = true;
  bool seals_here = false;
  uint64_t held_by = 0;
  uint64_t seals_for = 0;
  uint64_t known = 0;
  uint64_t other_stores = 0;
  std::vector<MissingHolder> missing;
  static const Type& Describe();
};

struct ActiveKey : KeyName {
  std::string activated_at;
  static const Type& Describe();
};

struct NextKey : KeyName {
  bool automatic = false;  // the leader activates it
  std::string actor;
  std::string created_at;
  std::string kek;
  static const Type& Describe();
};

struct RetiringKey {
  KeyName key;
  std::string retire_at;
  static const Type& Describe();
};

// What is known about the keys of one member.
struct KeyHolder {
  std::string name;
  std::string state;                // empty: gossip does not know the member
  bool living = false;              // alive or suspect
  std::optional<uint64_t> held;     // the newest generation that it can decrypt
  std::optional<uint64_t> sealing;  // the generation that it encrypts with
  std::string held_id;
  std::string sealing_id;
  std::string trouble;                // the error code that keeps it from a newer key
  std::optional<double> seen_s;       // since it last reported its keys or went down
  bool in_store = false;              // it uses the daemon's database
  bool answered = false;              // it has just reported its keys
  std::optional<uint64_t> key_drops;  // frames that it dropped because of a key, since it started
  std::optional<Strings> keks;        // the ids of its loaded KEKs, if it answered
  std::optional<bool> has_schedule = {};  // nothing: the member did not report it
  static const Type& Describe();
};

struct Error {
  std::string code;
  std::string message;
  static const Type& Describe();
};

struct Requirement : Error {
  Strings members;
  static const Type& Describe();
};

// What evictions and leaks still require. The lists hold member names.
struct KeySecurity {
  std::vector<Requirement> unmet;
  Strings exposed;
  bool has_leaked_keys = false;
  Strings needing;
  Strings unconfirmed;
  Strings cannot_confirm;
  static const Type& Describe();
};

struct KeyStatus {
  std::string cluster;
  Store store;
  std::string leader;
  ActiveKey active;
  NextKey next;  // the newest prepared key
  std::vector<RetiringKey> retiring;
  std::vector<KeyHolder> members;
  std::string next_rotation_at;
  int64_t retire_after_s = 0;
  Error blocked;
  Error remark;  // a warning to read before the key is changed
  bool key_agreed = false;
  std::optional<KeySecurity> security;         // every supported daemon sends it
  std::vector<Error> notes = {};               // about the Systems row
  Error obstacle = {};                         // what would refuse the command in `dry_run`
  std::optional<Strings> would_lock_out = {};  // the hosts that are down and need an old key
  static const Type& Describe();
};

struct PreparedKey {
  KeyName key;
  KeyName active;
  std::string kek;
  bool resumed = false;
  Strings removed_early = {};  // the retired keys that made room for it
  static const Type& Describe();
};

struct KeyStep {
  uint64_t generation = 0;
  static const Type& Describe();
};

// When, where, by whom and why a key was made.
struct KeyOrigin {
  std::string reason;  // "unknown" if nothing was recorded
  std::string at;
  std::string host;
  std::string user;
  Strings lock_out;
  uint64_t lock_out_omitted = 0;
  static const Type& Describe();
};

struct KeyChange {
  std::string at;
  std::string actor;
  std::string action;
  uint64_t generation = 0;
  std::string id;
  std::string detail;
  std::optional<KeyOrigin> origin = {};  // for a change that adds a key
  static const Type& Describe();
};

struct KeyCheck {
  std::string name;
  bool ok = false;
  std::string code;
  std::string message;
  bool repaired = false;
  static const Type& Describe();
};

struct Certificate {
  std::string use;
  std::string subject;
  std::string issuer;
  std::string serial;
  std::string key;
  std::string not_before;
  std::string not_after;
  int64_t valid_s = 0;
  std::string sha256;
  std::string expiry;
  static const Type& Describe();
};

struct MemberCertificate : Certificate {
  std::string member;
  bool self = false;
  std::string state;
  std::string renewal;
  std::string ca_key;
  std::string group{};
  bool reads_ca_key = false;
  static const Type& Describe();
};

struct IssuerAdded {
  std::string name;
  std::string waiting_for;
  bool changed = true;
  static const Type& Describe();
};

struct IssuerRemoved {
  bool changed = false;
  Warnings warnings{};
  static const Type& Describe();
};

struct TrustedCa {
  std::string fingerprint;
  std::string not_after;
  static const Type& Describe();
};

struct CaHost {
  std::string name;
  std::string ca;
  std::string step;
  static const Type& Describe();
};

struct CaStatus {
  std::string cluster;
  std::string phase;
  std::vector<TrustedCa> cas;  // the newest first
  std::vector<CaHost> hosts;
  bool has_key = false;
  bool shared_store = false;
  bool kek = false;
  std::string problem;
  static const Type& Describe();
};

struct CaRecovery {
  std::string fingerprint;
  std::string recovery;  // secret
  static const Type& Describe();
};

struct Invitation {
  std::string token;  // secret
  uint64_t uses = 0;
  int64_t valid_s = 0;
  std::string name;
  std::string group;
  int64_t ephemeral_s = 0;
  std::string id;
  std::string allow{};  // the group's rule
  Warnings warnings{};
  static const Type& Describe();
};

struct Token {
  std::string id;
  std::string state;
  std::string group;
  std::string name;
  uint64_t hosts = 0;
  std::optional<uint64_t> uses;
  std::optional<int64_t> ephemeral_s;
  std::string address;
  std::string created_by;
  std::string created;
  std::string expires;
  static const Type& Describe();
};

struct Group {
  std::string group;
  std::string allow;  // empty: the limit was lifted
  std::string changed_by;
  std::string changed_at;
  static const Type& Describe();
};

struct GroupRuleSet {
  std::string group;
  std::string allow;
  bool changed = false;
  Strings unconfirmed;
  Strings not_enforcing;
  Warnings warnings{};
  static const Type& Describe();
};

struct TokenRevoked {
  std::string id;
  Strings unconfirmed;
  static const Type& Describe();
};

struct InvitationsEnded {
  uint64_t ended = 0;
  std::optional<Strings> unconfirmed;  // issuers
  static const Type& Describe();
};

Payload EncodePayload(const std::string& bytes);
std::string DecodePayload(const Payload& content);

}  // namespace sotto::api

#endif  // SOTTO_GOSSIP_SERVER_API_RESPONSES_H_
