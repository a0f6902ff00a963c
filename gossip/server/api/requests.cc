#include "gossip/server/api/requests.h"

#include "gossip/agent/enroll/token.h"
#include "gossip/server/api/describe_internal.h"
#include "sotto/member.h"
#include "sotto/statement.h"

namespace sotto::api {
namespace {

constexpr size_t kContactBytesMax = 300;
// The node applies its own, lower limit and reports it with its own error code.
constexpr size_t kPayloadBytesMax = size_t{16} * 1024;

constexpr Rules kName{.bytes_max = kMemberNameBytesMax};
constexpr Rules kNames{.bytes_max = kMemberNameBytesMax, .items_max = 4'096};
constexpr Rules kTimeout{
    .minimum = 0, .maximum = 60, .complaint = "must be a number above 0 and at most 60"};
constexpr Rules kGeneration{.minimum = 1};
constexpr Rules kRetireAfter{
    .minimum = 0,
    .maximum = int64_t{3650} * 86'400,
    .complaint = "must be a whole number of seconds between 0 and ten years"};
constexpr Rules kTokenNumber{.minimum = 1, .maximum = kTokenNumberMax};

}  // namespace

const Type& EmptyRequest::Describe() {
  static constexpr Type kType{};
  return kType;
}

SOTTO_MESSAGE(MembersRequest, "", SOTTO_FIELD(all, kOmitIfEmpty));

SOTTO_MESSAGE(MemberRequest, "", SOTTO_FIELD(name, kInPath));

SOTTO_MESSAGE(EventsRequest, "", SOTTO_FIELD(since, kOmitIfEmpty),
              SOTTO_FIELD(limit, kOmitIfEmpty));

SOTTO_MESSAGE(StreamRequest, "", SOTTO_FIELD(since, kOmitIfEmpty));

SOTTO_MESSAGE(PingRequest, "", SOTTO_FIELD(name, kInPath),
              SOTTO_FIELD(timeout_s, kOmitIfEmpty | kAboveMinimum, kTimeout),
              SOTTO_FIELD(reverse, kOmitIfEmpty));

SOTTO_MESSAGE(
    RttRequest, "",
    SOTTO_FIELD(a, 0,
                {.complaint = "is missing: name the member to measure the round-trip time from"}),
    SOTTO_FIELD(b, kOmitIfEmpty));

SOTTO_MESSAGE(TimeoutRequest, "", SOTTO_FIELD(timeout_s, kOmitIfEmpty | kAboveMinimum, kTimeout));

SOTTO_MESSAGE(LeaveRequest, "", SOTTO_FIELD(timeout_s, kOmitIfEmpty | kAboveMinimum, kTimeout),
              SOTTO_FIELD(reset, kOmitIfEmpty), SOTTO_FIELD(strict, kOmitIfEmpty));

SOTTO_MESSAGE(CostRequest, "", SOTTO_FIELD(evict, kOmitIfEmpty, kName),
              SOTTO_FIELD(leave, kOmitIfEmpty), SOTTO_FIELD(voters, kOmitIfEmpty),
              SOTTO_FIELD(group, kOmitIfEmpty, kName), SOTTO_FIELD(allow, kOmitIfEmpty),
              SOTTO_FIELD(skip_voters, kOmitIfEmpty));

SOTTO_MESSAGE(JoinRequest, "",
              SOTTO_FIELD(contacts, 0,
                          {.bytes_max = kContactBytesMax,
                           .items_max = 64,
                           .items_min = 1,
                           .complaint = "is empty: give at least one address to join"}),
              SOTTO_FIELD(timeout_s, kOmitIfEmpty | kAboveMinimum, kTimeout));

SOTTO_MESSAGE(NameRequest, "", SOTTO_FIELD(name, 0, kName));

SOTTO_MESSAGE(TagsRequest, "", SOTTO_FIELD(set, kOmitIfEmpty, {.bytes_max = kTagsBytesMax}),
              SOTTO_FIELD(unset, kOmitIfEmpty,
                          {.bytes_max = kTagsBytesMax, .items_max = kTagsBytesMax}),
              SOTTO_FIELD(persist, kOmitIfEmpty));

SOTTO_MESSAGE(RequestPayload, "",
              SOTTO_FIELD(payload, kOmitIfEmpty, {.bytes_max = kPayloadBytesMax}),
              SOTTO_FIELD(payload_base64, kOmitIfEmpty, {.bytes_max = 2 * kPayloadBytesMax}));

SOTTO_MESSAGE(EventRequest, "", SOTTO_FIELD(name, 0, kName), SOTTO_FIELD(coalesce, kOptional),
              SOTTO_FIELD(content, kInline));

SOTTO_MESSAGE(
    QueryRequest, "", SOTTO_FIELD(name, 0, kName),
    SOTTO_FIELD(names, kOptional, {.bytes_max = kMemberNameBytesMax, .items_max = 64}),
    SOTTO_FIELD(tags, kOptional, {.bytes_max = kTagsBytesMax}), SOTTO_FIELD(acks, kOptional),
    SOTTO_FIELD(relays, kOptional,
                {.minimum = 0, .maximum = 5, .complaint = "is not a whole number from 0 to 5"}),
    SOTTO_FIELD(timeout_s, kOmitIfEmpty | kAboveMinimum, kTimeout), SOTTO_FIELD(content, kInline));

SOTTO_MESSAGE(EvictRequest, "", SOTTO_FIELD(name, 0, kName), SOTTO_FIELD(rekey, kOmitIfEmpty),
              SOTTO_FIELD(access_removed, kOmitIfEmpty),
              SOTTO_FIELD(line, kOmitIfEmpty, {.bytes_max = 2'048}),
              SOTTO_FIELD(check, kOmitIfEmpty), SOTTO_FIELD(strict, kOmitIfEmpty));

SOTTO_MESSAGE(KeysRequest, "", SOTTO_FIELD(ask, kOmitIfEmpty), SOTTO_FIELD(removed, kOmitIfEmpty));

SOTTO_MESSAGE(KeyStatusRequest, "", SOTTO_FIELD(ask, kOmitIfEmpty),
              SOTTO_FIELD(removed, kOmitIfEmpty),
              SOTTO_FIELD(dry_run, kOmitIfEmpty, {.values = "rotate now"}),
              SOTTO_FIELD(skip, kOmitIfEmpty));

SOTTO_MESSAGE(KeyHistoryRequest, "", SOTTO_FIELD(limit, kOmitIfEmpty));

SOTTO_MESSAGE(PrepareKeyRequest, "", SOTTO_FIELD(automatic, kOmitIfEmpty),
              SOTTO_FIELD(skip, kOmitIfEmpty, kNames));

SOTTO_MESSAGE(ReplaceKeyRequest, "", SOTTO_FIELD(skip, kOptional, kNames),
              SOTTO_FIELD(leaked, kOptional), SOTTO_FIELD(lock_out, kOptional, kNames));

SOTTO_MESSAGE(ActivateKeyRequest, "", SOTTO_FIELD(generation, 0, kGeneration),
              SOTTO_FIELD(skip, kOmitIfEmpty, kNames),
              SOTTO_FIELD(retire_after_s, kOmitIfEmpty, kRetireAfter));

SOTTO_MESSAGE(RemoveKeyRequest, "", SOTTO_FIELD(generation, 0, kGeneration),
              SOTTO_FIELD(lock_out, kOmitIfEmpty, kNames));

SOTTO_MESSAGE(VerifyKeysRequest, "", SOTTO_FIELD(repair, kOptional));

SOTTO_MESSAGE(RemoveIssuerRequest, "", SOTTO_FIELD(allow_last, kOptional));

SOTTO_MESSAGE(PrepareCaRequest, "", SOTTO_FIELD(compromised, kOptional));

SOTTO_MESSAGE(RotateCaRequest, "",
              SOTTO_FIELD(lock_out, kOptional,
                          {.bytes_max = kMemberNameBytesMax, .items_max = 256}),
              SOTTO_FIELD(fingerprint, kOmitIfEmpty));

SOTTO_MESSAGE(InviteRequest, "", SOTTO_FIELD(uses, kOmitIfEmpty, kTokenNumber),
              SOTTO_FIELD(valid_s, kOmitIfEmpty, {.minimum = 1}),
              SOTTO_FIELD(name, kOptional, kName), SOTTO_FIELD(group, kOmitIfEmpty, kName),
              SOTTO_FIELD(ephemeral_s, kOmitIfEmpty, kTokenNumber),
              SOTTO_FIELD(addresses, kOmitIfEmpty,
                          {.bytes_max = kContactBytesMax, .items_max = kTokenAddressesMax}),
              SOTTO_FIELD(allow, kOmitIfEmpty), SOTTO_FIELD(host_group, kOmitIfEmpty, kName),
              SOTTO_FIELD(strict, kOmitIfEmpty));

SOTTO_MESSAGE(GroupRuleRequest, "", SOTTO_FIELD(group, 0, kName), SOTTO_FIELD(allow, kOmitIfEmpty),
              SOTTO_FIELD(unlimited, kOmitIfEmpty), SOTTO_FIELD(strict, kOmitIfEmpty));

SOTTO_MESSAGE(RevokeTokenRequest, "", SOTTO_FIELD(id, 0, kName));

}  // namespace sotto::api
