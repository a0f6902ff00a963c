// The requests of the admin API, defined once for the daemon, its clients and the schema. A GET
// request's fields are query parameters, and a POST request's fields are its JSON body.
// requests.cc has the limits.
//
// The daemon rejects unknown fields. A new field must therefore be omitted while it is unused, or
// older daemons reject every request. Threads: plain values. Errors: none.
#ifndef SOTTO_GOSSIP_SERVER_API_REQUESTS_H_
#define SOTTO_GOSSIP_SERVER_API_REQUESTS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "gossip/server/api/type.h"

namespace sotto::api {

// The limit for the numbers of a join token. Only a group token's `valid_s` may be higher.
inline constexpr int64_t kTokenNumberMax = int64_t{366} * 86'400;

struct EmptyRequest {
  static const Type& Describe();
};

struct MembersRequest {
  bool all = false;
  static const Type& Describe();
};

struct MemberRequest {
  std::string name;
  static const Type& Describe();
};

struct EventsRequest {
  std::optional<uint64_t> since;
  std::optional<uint64_t> limit;
  static const Type& Describe();
};

struct StreamRequest {
  std::optional<uint64_t> since;
  static const Type& Describe();
};

struct PingRequest {
  std::string name;
  std::optional<double> timeout_s;
  bool reverse = false;
  static const Type& Describe();
};

struct RttRequest {
  std::string a;
  std::string b;  // empty: this node
  static const Type& Describe();
};

struct TimeoutRequest {
  std::optional<double> timeout_s;
  static const Type& Describe();
};

struct LeaveRequest {
  std::optional<double> timeout_s;
  bool reset = false;
  bool strict = false;
  static const Type& Describe();
};

struct CostRequest {
  std::string evict{};
  bool leave = false;
  std::string voters{};  // separated by commas
  std::string group{};
  std::string allow{};
  bool skip_voters = false;
  static const Type& Describe();
};

struct JoinRequest {
  Strings contacts;
  std::optional<double> timeout_s;
  static const Type& Describe();
};

struct NameRequest {
  std::string name;
  static const Type& Describe();
};

struct TagsRequest {
  Map<std::string> set;
  Strings unset;
  bool persist = false;  // the change survives a restart
  static const Type& Describe();
};

// Application bytes. At most one field may be set.
struct RequestPayload {
  std::optional<std::string> payload;
  std::optional<std::string> payload_base64;
  static const Type& Describe();
};

struct EventRequest {
  std::string name;
  bool coalesce = true;
  RequestPayload content;
  static const Type& Describe();
};

struct QueryRequest {
  std::string name;
  Strings names;          // globs
  Map<std::string> tags;  // the values are globs
  bool acks = true;
  int64_t relays = 0;
  std::optional<double> timeout_s;
  RequestPayload content;
  static const Type& Describe();
};

struct EvictRequest {
  std::string name;
  std::optional<bool> rekey;
  bool access_removed = false;
  std::string line;
  bool check = false;
  bool strict = false;
  static const Type& Describe();
};

struct KeysRequest {
  bool ask = false;  // first query the live members and record their answers
  bool removed = false;
  static const Type& Describe();
};

struct KeyStatusRequest {
  bool ask = false;  // first query the live members and record their answers
  bool removed = false;
  std::string dry_run{};  // "rotate" or "now": also report what would refuse that command
  std::string skip{};     // the command's --skip, separated by commas
  static const Type& Describe();
};

struct KeyHistoryRequest {
  std::optional<uint64_t> limit;
  static const Type& Describe();
};

struct PrepareKeyRequest {
  bool automatic = false;
  Strings skip;
  static const Type& Describe();
};

struct ReplaceKeyRequest {
  Strings skip;
  bool leaked = false;
  Strings lock_out;
  static const Type& Describe();
};

struct ActivateKeyRequest {
  uint64_t generation = 0;
  Strings skip;
  std::optional<int64_t> retire_after_s;
  static const Type& Describe();
};

struct RemoveKeyRequest {
  uint64_t generation = 0;
  Strings lock_out;
  static const Type& Describe();
};

struct VerifyKeysRequest {
  bool repair = false;
  static const Type& Describe();
};

struct RemoveIssuerRequest {
  bool allow_last = false;
  static const Type& Describe();
};

struct PrepareCaRequest {
  bool compromised = false;
  static const Type& Describe();
};

struct RotateCaRequest {
  Strings lock_out;
  std::string fingerprint;  // empty: continue the rotation that is in progress
  static const Type& Describe();
};

struct InviteRequest {
  std::optional<int64_t> uses;
  std::optional<int64_t> valid_s;
  std::string name;
  std::string group;
  std::optional<int64_t> ephemeral_s;
  Strings addresses;
  std::optional<std::string> allow{};
  std::optional<std::string> host_group{};  // empty: the host is in no limited group
  bool strict = false;
  static const Type& Describe();
};

struct GroupRuleRequest {
  std::string group;
  std::string allow;
  bool unlimited = false;
  bool strict = false;
  static const Type& Describe();
};

struct RevokeTokenRequest {
  std::string id;
  static const Type& Describe();
};

}  // namespace sotto::api

#endif  // SOTTO_GOSSIP_SERVER_API_REQUESTS_H_
