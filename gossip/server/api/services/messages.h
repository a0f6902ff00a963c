// The requests and responses of the admin API for member state, services and placement.
// docs/state.md and docs/services.md explain the fields. messages.cc has the limits.
//
// Threads: plain values. Errors: none.
#ifndef SOTTO_GOSSIP_SERVER_API_SERVICES_MESSAGES_H_
#define SOTTO_GOSSIP_SERVER_API_SERVICES_MESSAGES_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "gossip/server/api/type.h"

namespace sotto::api {

struct StateRequest {
  std::string prefix;
  std::string member;  // empty: all members
  bool all = false;    // also the last known keys of members that are dead or have left
  static const Type& Describe();
};

struct StateStreamRequest {
  std::string prefix;
  std::string member;  // empty: all members
  static const Type& Describe();
};

// One atomic change of this node's document.
struct StateUpdateRequest {
  Map<std::string> set;
  Map<std::string> set_base64;
  Strings unset;
  std::optional<uint64_t> if_version;
  static const Type& Describe();
};

// The keys of one member that match the prefix. Each key is in one of the two maps.
struct MemberDocument {
  std::string member;
  bool self = false;
  uint64_t version = 0;
  Map<std::string> values;
  Map<std::string> values_base64;  // the values that are not UTF-8
  static const Type& Describe();
};

// The `change` event of the state stream. The keys of a member that dies or leaves are in `unset`.
struct DocumentChange {
  std::string member;
  Map<std::string> set;
  Map<std::string> set_base64;
  Strings unset;
  static const Type& Describe();
};

struct StateUpdated {
  uint64_t version = 0;
  bool changed = true;
  Strings taken_over{};  // keys that an application had set, and that it can no longer change
  static const Type& Describe();
};

struct ServicesRequest {
  std::string name;     // empty: all services
  bool all = false;     // also the instances that are not served
  std::string tag{};    // empty: with any tags
  std::string names{};  // more services, separated by commas
  static const Type& Describe();
};

// An instance of a service on any member. Lists are sorted by service, member and id.
struct Instance {
  std::string service;
  std::string id;
  std::string member;
  std::string member_state;
  std::string address;  // an IP address without brackets
  uint64_t port = 0;
  uint64_t weight = 0;
  Map<std::string> labels;
  std::string status;   // "passing", "failing" or "draining"
  std::string reason;   // why it is failing; otherwise empty
  bool served = false;  // it passes, and its member is alive or suspect
  Strings tags{};       // free text
  // It is not served here, but a lookup by tag serves it as stale if that finds nothing else.
  bool fallback = false;
  // Its member is lost or suspect, and the node cannot repeat its check. A lookup serves such
  // instances if they outnumber the passing ones on alive members.
  bool unchecked = false;
  static const Type& Describe();
};

// Exactly one of `http`, `tcp` and `ttl_s` is set. The API has no command checks.
struct CheckRequest {
  std::string http;  // the path
  bool tcp = false;
  std::optional<double> ttl_s;
  std::string address;
  std::optional<uint64_t> port;
  std::optional<double> interval_s;
  std::optional<double> timeout_s;
  std::optional<uint64_t> rise;
  std::optional<uint64_t> fall;
  bool tls = false;
  Map<std::string> headers{};
  std::vector<uint64_t> statuses{};
  std::optional<double> remove_after_s{};
  std::string tls_ca{};
  std::string tls_server_name{};
  bool tls_skip_verify = false;
  static const Type& Describe();
};

// Adds an instance to this node, or replaces the one with the same id.
struct AddServiceRequest {
  std::string name;
  std::string id;       // empty: the name
  std::string address;  // empty: this node's address
  uint64_t port = 0;
  std::optional<uint64_t> weight;
  Map<std::string> labels;
  std::optional<CheckRequest> check;
  Strings tags{};
  static const Type& Describe();
};

struct ServiceIdRequest {
  std::string id;
  static const Type& Describe();
};

// An instance on this node, with the details that other members never receive.
struct LocalInstance {
  std::string service;
  std::string id;
  std::string source;   // "config", "api", or "program" on an embedded server
  std::string address;  // empty: this node's address
  uint64_t port = 0;
  uint64_t weight = 0;
  Map<std::string> labels;
  std::string status;
  std::string reason;  // why its check fails, also while it is draining
  std::string check;   // "none", "http", "tcp", "run" or "ttl"
  std::string detail;  // the result of the last check
  Strings tags{};
  std::optional<bool> changed{};        // only in the response to an addition
  std::optional<uint64_t> owner_uid{};  // of an application; unset for the operator
  std::string target{};                 // of the check; only in GET /v1/services/local
  static const Type& Describe();
};

// What `sotto render` tells the node about its file.
struct RenderReport {
  std::string file;
  std::string problem;          // empty: the file is up to date
  std::optional<double> ttl_s;  // the next report is due within this time; unset: the process ends
  static const Type& Describe();
};

struct EvictedMembers {
  Strings members;      // sorted, without the names that a later host has taken
  Strings replaced;     // sorted; a new host has the name, and this node does not know that host
  Strings forgotten{};  // sorted; the hosts that an operator has reset or forgotten
  static const Type& Describe();
};

struct OwnerRequest {
  std::string service;
  std::string key;
  std::optional<uint64_t> n;    // the number of owners; default: 1
  std::optional<uint64_t> min;  // refuse if fewer instances are served; default: 1
  std::string tag{};            // empty: with any tags
  static const Type& Describe();
};

struct KeyOwners {
  std::string service;
  std::string key;
  std::vector<Instance> owners;  // the best first
  uint64_t candidates = 0;
  std::string candidates_hash;  // equal on all nodes that see the same candidates
  static const Type& Describe();
};

// Adds `bytes` to `text` if they are UTF-8, and otherwise to `base64`.
void AddStateValue(const std::string& key, const std::string& bytes, Map<std::string>* text,
                   Map<std::string>* base64);
// The decoded values of both maps, sorted by key. Returns nothing if a value is not base64.
std::optional<Map<std::string>> DecodeStateValues(const Map<std::string>& text,
                                                  const Map<std::string>& base64);

}  // namespace sotto::api

#endif  // SOTTO_GOSSIP_SERVER_API_SERVICES_MESSAGES_H_
