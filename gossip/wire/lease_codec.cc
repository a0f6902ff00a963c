#include "gossip/wire/lease_codec.h"

#include <algorithm>
#include <cstdint>

#include "gossip/protocol/messages.h"
#include "gossip/wire/wire.pb.h"
#include "sotto/member.h"

namespace sotto::lease {
namespace {

constexpr uint64_t kCounterMax = uint64_t{1} << 62;  // adding to it cannot overflow
constexpr size_t kStoredBytesMax = size_t{1} << 20;
constexpr uint32_t kNameWaitUnitMs = 250;  // a datagram has room for only one byte per name
static_assert(kWholeWait.millis() / kNameWaitUnitMs <= UINT8_MAX);

// Rounds up, because a wait must not get shorter.
uint32_t ToMillis(Duration time) {
  return static_cast<uint32_t>((time + Duration::Nanos(999'999)).millis());
}

template <typename Proto>
void PutWaitNames(const WaitNames& names, Proto* out) {
  if (!names) return;
  wire::LeaseNames* entry = out->mutable_wait_names();
  const bool has_waits =
      std::ranges::any_of(*names, [](const auto& name) { return name.second < kWholeWait; });
  for (const auto& [hash, wait] : *names) {
    entry->add_hashes(hash);
    const uint32_t units = (ToMillis(wait) + kNameWaitUnitMs - 1) / kNameWaitUnitMs;
    if (has_waits) entry->mutable_waits()->push_back(static_cast<char>(units));
  }
}

template <typename Proto>
WaitNames GetWaitNames(const Proto& in, size_t limit) {
  const auto& hashes = in.wait_names().hashes();
  if (!in.has_wait_names() || static_cast<size_t>(hashes.size()) > limit) return {};
  const std::string& waits = in.wait_names().waits();
  const bool has_waits = waits.size() == static_cast<size_t>(hashes.size());
  NameWaits names;
  for (size_t index = 0; const uint32_t hash : hashes) {
    const int64_t units = has_waits ? static_cast<uint8_t>(waits[index++]) : UINT8_MAX;
    AddWait(hash, std::min(Duration::Millis(units * kNameWaitUnitMs), kWholeWait), names);
  }
  return names;
}

uint64_t EncodeUser(User user) { return user ? uint64_t{*user} + 1 : 0; }

User DecodeUser(uint64_t number) {
  return number == 0 ? User() : User(static_cast<uint32_t>(number - 1));
}

void PutUsage(const Usage& usage, wire::LeaseUsage* out) {
  out->set_held(usage.held);
  out->set_member(usage.member);
  out->set_user(EncodeUser(usage.user));
  out->set_held_by_user(usage.held_by_user);
}

std::optional<Usage> GetUsage(const wire::LeaseUsage& in) {
  if (!IsValidMemberName(in.member())) return std::nullopt;
  return Usage{in.held(), in.member(), DecodeUser(in.user()), in.held_by_user()};
}

void PutList(const VoterList& list, wire::LeaseVoters* out) {
  out->set_generation(list.rank.generation);
  out->set_epoch(list.rank.epoch);
  for (const NamedVoter& voter : list.voters) {
    wire::LeaseVoter* entry = out->add_voters();
    entry->set_name(voter.name);
    entry->set_id(voter.id);
  }
  out->set_floor(list.floor);
  out->set_wait_ms(ToMillis(list.wait));
  for (const uint64_t lineage : list.lineages) out->add_lineages(lineage);
  PutWaitNames(list.wait_names, out);
}

bool GetList(const wire::LeaseVoters& in, VoterList* list) {
  *list = {.rank = {in.generation(), in.epoch()},
           .floor = in.floor(),
           .wait = Duration::Millis(in.wait_ms()),
           .lineages = {in.lineages().begin(), in.lineages().end()},
           .wait_names = GetWaitNames(in, kWaitNamesMax)};
  for (const wire::LeaseVoter& voter : in.voters()) {
    const bool is_sorted = list->voters.empty() || list->voters.back().name < voter.name();
    if (!is_sorted || !IsValidMemberName(voter.name()) || voter.id() == 0) return false;
    list->voters.push_back({voter.name(), voter.id()});
  }
  if (list->lineages.size() > kLineagesMax || list->lineages.empty() == list->exists())
    return false;
  const size_t count = list->voters.size();
  return (count == 0 || (list->exists() && count % 2 == 1 && count <= kVotersMax)) &&
         list->wait <= kTtlMax && (in.generation() | in.epoch() | in.floor()) < kCounterMax;
}

bool GetGrants(const wire::LeaseMessage& in, std::vector<GrantInfo>* grants) {
  for (const wire::LeaseGrant& grant : in.grants()) {
    if (!IsValidLeaseName(grant.name()) || !IsValidMemberName(grant.member())) return false;
    grants->push_back({grant.name(), grant.member(), grant.token(),
                       Duration::Millis(grant.ttl_ms()), Duration::Millis(grant.remaining_ms()),
                       Duration::Seconds(grant.age_s()), grant.is_restored()});
  }
  return grants->size() <= kGrantsPerPage;
}

bool HasFieldsOfItsKind(const Message& message) {
  switch (message.kind) {
    case Kind::kAcquire:
    case Kind::kRenew:
      return !message.name.empty() && message.holder != 0 && message.time >= kTtlMin;
    case Kind::kRelease:
      return !message.name.empty() && message.holder != 0;
    case Kind::kQuery:
    case Kind::kHandOver:
      return !message.name.empty();
    case Kind::kAccept:
      return message.proposal && message.proposal->rank == message.rank.Next();
    default:
      return true;
  }
}

}  // namespace

bool IsValidLeaseName(std::string_view name) {
  return name.size() <= kNameBytesMax && IsValidMemberName(name);
}

std::string EncodeMessage(const Message& message) {
  wire::LeaseMessage out;
  out.set_kind(static_cast<uint32_t>(message.kind));
  out.set_round(message.round);
  out.set_generation(message.rank.generation);
  out.set_epoch(message.rank.epoch);
  out.set_name(message.name);
  out.set_holder(message.holder);
  out.set_token(message.token);
  out.set_time_ms(ToMillis(message.time));
  out.set_ballot(message.ballot);
  out.set_code(static_cast<uint32_t>(message.code));
  out.set_voter_id(message.voter_id);
  out.set_had_voters(message.had_voters);
  PutWaitNames(message.wait_names, &out);
  out.set_write_limit_ms(ToMillis(message.write_limit));
  out.set_priority(message.priority);
  out.set_is_awaited(message.is_awaited);
  out.set_user(EncodeUser(message.user));
  out.set_unix_ms(message.unix_ms);
  if (message.usage) PutUsage(*message.usage, out.mutable_usage());
  for (const GrantInfo& grant : message.grants) {
    wire::LeaseGrant* entry = out.add_grants();
    entry->set_name(grant.name);
    entry->set_member(grant.member);
    entry->set_token(grant.token);
    entry->set_ttl_ms(ToMillis(grant.ttl));
    entry->set_remaining_ms(ToMillis(grant.remaining));
    entry->set_age_s(static_cast<uint32_t>(grant.age.seconds()));
    entry->set_is_restored(grant.is_restored);
  }
  if (message.list) PutList(*message.list, out.mutable_list());
  if (message.proposal) PutList(*message.proposal, out.mutable_proposal());
  return out.SerializeAsString();
}

std::optional<Message> DecodeMessage(std::string_view bytes) {
  wire::LeaseMessage in;
  if (bytes.size() > kLeaseDatagramBytesMax ||
      !in.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())) || in.kind() == 0 ||
      in.kind() > static_cast<uint32_t>(Kind::kHeldNames) ||
      in.code() > static_cast<uint32_t>(ReplyCode::kStaleBallot)) {
    return std::nullopt;
  }
  Message message{.kind = static_cast<Kind>(in.kind()),
                  .round = in.round(),
                  .rank = {in.generation(), in.epoch()},
                  .name = in.name(),
                  .holder = in.holder(),
                  .token = in.token(),
                  .time = Duration::Millis(in.time_ms()),
                  .ballot = in.ballot(),
                  .code = static_cast<ReplyCode>(in.code()),
                  .voter_id = in.voter_id(),
                  .had_voters = in.had_voters(),
                  .wait_names = GetWaitNames(in, kWaitNamesPerPage),
                  .write_limit = Duration::Millis(in.write_limit_ms()),
                  .priority = in.priority(),
                  .user = DecodeUser(in.user()),
                  .usage = GetUsage(in.usage()),
                  .is_awaited = in.is_awaited(),
                  .unix_ms = std::min(in.unix_ms(), int64_t{kCounterMax})};
  const bool is_valid = (in.name().empty() || IsValidLeaseName(in.name())) &&
                        message.time <= kTtlMax && message.priority <= kPriorityMax &&
                        (in.token() | in.ballot()) < kCounterMax &&
                        GetGrants(in, &message.grants) &&
                        (!in.has_list() || GetList(in.list(), &message.list.emplace())) &&
                        (!in.has_proposal() || GetList(in.proposal(), &message.proposal.emplace()));
  if (!is_valid || !HasFieldsOfItsKind(message)) return std::nullopt;
  return message;
}

std::string EncodeState(const StoredState& state) {
  wire::LeaseState out;
  out.set_id(state.id);
  PutList(state.list, out.mutable_list());
  if (state.previous_list.exists()) PutList(state.previous_list, out.mutable_previous_list());
  out.set_has_waited(state.has_waited);
  out.set_floor(state.floor);
  out.set_min_generation(state.min_generation);
  out.set_handle_key(state.handle_key);
  out.set_promised(state.promised);
  out.set_accepted_ballot(state.accepted_ballot);
  if (state.accepted) PutList(*state.accepted, out.mutable_accepted());
  for (const auto& [name, grant] : state.grants) {
    wire::LeaseGrant* entry = out.add_grants();
    entry->set_name(name);
    entry->set_member(grant.member);
    entry->set_token(grant.token);
    entry->set_ttl_ms(ToMillis(grant.ttl));
    entry->set_holder(grant.holder);
    entry->set_highest(grant.highest);
    entry->set_user(EncodeUser(grant.user));
  }
  return out.SerializeAsString();
}

std::optional<StoredState> DecodeState(std::string_view bytes) {
  wire::LeaseState in;
  if (bytes.size() > kStoredBytesMax ||
      !in.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
    return std::nullopt;
  }
  StoredState state{.id = in.id(),
                    .has_waited = in.has_waited(),
                    .floor = in.floor(),
                    .min_generation = in.min_generation(),
                    .promised = in.promised(),
                    .accepted_ballot = in.accepted_ballot(),
                    .handle_key = in.handle_key()};
  if (!GetList(in.list(), &state.list)) return std::nullopt;
  if (!GetList(in.previous_list(), &state.previous_list)) return std::nullopt;
  if (in.has_accepted() && !GetList(in.accepted(), &state.accepted.emplace())) return std::nullopt;
  for (const wire::LeaseGrant& grant : in.grants()) {
    state.grants[grant.name()] = {grant.highest(),
                                  grant.holder(),
                                  grant.member(),
                                  grant.token(),
                                  Duration::Millis(grant.ttl_ms()),
                                  DecodeUser(grant.user())};
  }
  return state;
}

}  // namespace sotto::lease
