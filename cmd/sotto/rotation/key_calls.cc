#include "cmd/sotto/rotation/key_calls.h"

#include <algorithm>

#include "absl/strings/str_join.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/older_daemons.h"

namespace sotto::cli {
namespace {

// The daemon waits for the members, up to 12 s in a large cluster, and for the database.
constexpr double kStepTimeoutS = 15;
// Without --timeout, a step also has time for many round trips to a far database.
constexpr double kDefaultStepTimeoutS = 45;

absl::StatusOr<PreparedKey> ReadPrepared(
    const absl::StatusOr<api::Response<PreparedKey>>& response) {
  SOTTO_RETURN_IF_ERROR(api::ExplainOldDaemon(response.status()));
  return response->data;
}

}  // namespace

bool IsKnown(const KeyHolder& member) {
  return member.state != "left" && member.state != "forgotten";
}

bool NeedsKey(const KeyHolder& member, uint64_t generation) {
  return member.state != "forgotten" && member.sealing.value_or(0) <= generation;
}

const KeyHolder* KeyStatus::Find(const std::string& name) const {
  for (const KeyHolder& member : members) {
    if (member.name == name) return &member;
  }
  return nullptr;
}

KeyStatus ReadKeyStatus(const api::Response<api::KeyStatus>& response) {
  return {response.data, response.observer, response.as_of};
}

std::vector<std::string> DownHostsKeeping(const KeyStatus& status, uint64_t generation) {
  std::vector<std::string> names;
  for (const KeyHolder& member : status.members) {
    if (!member.living && member.in_store && NeedsKey(member, generation))
      names.push_back(member.name);
  }
  return names;
}

ApiKeyCalls::ApiKeyCalls(api::ApiClient client, double timeout_s) : client_(std::move(client)) {
  client_.set_timeout_s(timeout_s > 0 ? std::max(timeout_s, kStepTimeoutS) : kDefaultStepTimeoutS);
}

absl::StatusOr<KeyStatus> ApiKeyCalls::Look(bool ask) {
  SOTTO_ASSIGN_OR_RETURN(const auto envelope, client_.Call(api::kGetKeyStatus, {.ask = ask}));
  return ReadKeyStatus(envelope);
}

absl::StatusOr<KeyStatus> ApiKeyCalls::DryRun(bool now, const std::vector<std::string>& skip) {
  const api::KeyStatusRequest request{
      .ask = true, .dry_run = now ? "now" : "rotate", .skip = absl::StrJoin(skip, ",")};
  const auto envelope = client_.Call(api::kGetKeyStatus, request);
  SOTTO_RETURN_IF_ERROR(api::ExplainOldDaemon(envelope.status()));
  return ReadKeyStatus(*envelope);
}

absl::StatusOr<PreparedKey> ApiKeyCalls::Prepare(const std::vector<std::string>& skip,
                                                 bool automatic) {
  return ReadPrepared(client_.Call(api::kPostKeyPrepare, {.automatic = automatic, .skip = skip}));
}

absl::StatusOr<PreparedKey> ApiKeyCalls::Replace(const std::vector<std::string>& skip, bool leaked,
                                                 const std::vector<std::string>& lock_out) {
  return ReadPrepared(
      client_.Call(api::kPostKeyReplace, {.skip = skip, .leaked = leaked, .lock_out = lock_out}));
}

absl::Status ApiKeyCalls::Activate(uint64_t generation, const std::vector<std::string>& skip,
                                   std::optional<int64_t> retire_after_s) {
  return client_.Call(api::kPostKeyActivate, {generation, skip, retire_after_s}).status();
}

}  // namespace sotto::cli
