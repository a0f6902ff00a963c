#include "cmd/agent/keys/key_service.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "cmd/agent/settings.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"

namespace sotto {
namespace {

// Running members repair a shared database that is behind or lost, so a later start can succeed.
absl::Status RetryableIfRepairable(const KeyStartup& start, const absl::Status& status) {
  constexpr std::string_view kRepairable[] = {codes::kDbDatabaseMissing, codes::kDbTableMissing,
                                              codes::kKeyMissing,        codes::kKeyReturns,
                                              codes::kKeyRollback,       codes::kKeyTableEmpty};
  const std::string code = ErrorCode(status);
  if (!IsServerStore(start.config) || start.state->key_generation() == 0 || start.accept_rollback ||
      std::ranges::count(kRepairable, code) == 0) {
    return status;
  }
  return CodedError(
      absl::StatusCode::kUnavailable, code,
      absl::StrCat(status.message(),
                   ". This node can start once a running member has repaired the database"));
}

}  // namespace

absl::StatusOr<std::unique_ptr<KeyService>> KeyService::Open(const KeyStartup& start) {
  std::unique_ptr<KeyService> service(new KeyService());
  SOTTO_ASSIGN_OR_RETURN(KekRingRef keks, service->ReadKeks(start.config));
  const absl::StatusOr<FirstKeys> read = ReadFirstKeys(start, std::move(keks));
  if (!read.ok()) return RetryableIfRepairable(start, read.status());
  const FirstKeys& keys = *read;
  SOTTO_RETURN_IF_ERROR(RecordStart(*keys.agent, start.state.get()));
  service->started_from_cache_ = keys.from_cache;
  service->cache_ = MakeKeyCache(start, keys);
  service->keeper_ = MakeKeyKeeper(start, keys, service->cache_.get());
  return service;
}

absl::StatusOr<KekRingRef> KeyService::ReadKeks(const AgentConfig& config) {
  return kek_loader_.Load(KekSettingsOf(config));
}

void KeyService::ApplyKeks(const AgentConfig& config, const KekRingRef& keks) {
  keeper_->agent().SetKeks(keks, config.encryption.accept_plain_update);
  if (cache_ != nullptr) cache_->SetKeks(keks);
  keeper_->Wake(KeyWake::kNow);
}

std::vector<HealthNote> KeyNotes(const KeyContext& context, const KeyReport& report,
                                 const NodeView& view, std::vector<Unmet>* unmet) {
  std::vector<HealthNote> notes;
  if (report.from_cache) {
    notes.push_back({codes::kKeyFromCache, NoteLevel::kYellow,
                     "this node started with its cached keys and has not been able to "
                     "read the database since"});
  } else if (report.kek.empty() && context.agent->policy().keks != nullptr) {
    notes.push_back({codes::kKeyPlain, NoteLevel::kYellow,
                     "the cluster key is stored unencrypted in the database, although "
                     "this node has a key-encryption key"});
  }
  *unmet = report.unmet;
  const bool has_said = std::any_of(unmet->begin(), unmet->end(), [](const Unmet& one) {
    return one.code == codes::kStateUnwritable;
  });
  if (!view.record_status.ok() && !has_said) {
    unmet->push_back(StateNotWritten(context.options.node, view.record_status));
  }
  for (const Unmet& one : *unmet) {
    notes.push_back({one.code, NoteLevel::kYellow, one.message, one.members});
  }
  if (!report.blocked.ok()) {
    notes.push_back({ErrorCode(report.blocked),
                     report.by_design ? NoteLevel::kNote : NoteLevel::kYellow,
                     std::string(report.blocked.message())});
  }
  if (!report.remark.ok()) {
    notes.push_back(
        {ErrorCode(report.remark), NoteLevel::kYellow, std::string(report.remark.message())});
  }
  return notes;
}

}  // namespace sotto
