#include "sotto/state_update.h"

#include <algorithm>
#include <cstddef>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "gossip/state/error_text_internal.h"
#include "gossip/state/vip_candidates.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

absl::Status CheckWritableKey(std::string_view key) {
  if (!IsValidStateKey(key)) {
    return CodedError(absl::StatusCode::kInvalidArgument, codes::kStateKeyInvalid,
                      absl::StrCat("the key ", internal::QuotedExcerpt(key), " must have 1 to ",
                                   kStateKeyBytesMax, " characters from [A-Za-z0-9._:/-]"));
  }
  if (!key.starts_with(kReservedStatePrefix)) return absl::OkStatus();
  return AdvisedError(absl::StatusCode::kInvalidArgument, codes::kStateKeyReserved,
                      absl::StrCat("the key ", internal::QuotedExcerpt(key),
                                   " starts with _sotto/, which is reserved; choose another key"));
}

absl::Status CheckStateLimit(const std::string& subject, size_t count, const char* unit,
                             size_t limit) {
  if (count <= limit) return absl::OkStatus();
  return CodedError(
      absl::StatusCode::kInvalidArgument, codes::kStateTooLarge,
      absl::StrCat(subject, " would have ", count, " ", unit, ", but the limit is ", limit));
}

absl::Status CheckDocumentLimits(const StateEntries& entries) {
  const std::string subject = "this member's state";
  const auto services = std::ranges::count_if(
      entries, [](const auto& entry) { return entry.first.starts_with(kServiceKeyPrefix); });
  SOTTO_RETURN_IF_ERROR(
      CheckStateLimit(subject, static_cast<size_t>(services), "service instances", kServicesMax));
  SOTTO_RETURN_IF_ERROR(CheckStateLimit(subject, entries.size(), "keys", kStateKeysMax));
  return CheckStateLimit(subject, StateBytes(entries), "bytes", kStateBytesMax);
}

// A document that fitted in 0.9.0 must still fit, and its records had no checks.
void DropSharedChecks(StateEntries& entries) {
  for (auto& [key, record] : entries) {
    if (!key.starts_with(kServiceKeyPrefix)) continue;
    auto service = DecodeServiceRecord(key.substr(kServiceKeyPrefix.size()), record);
    if (!service) continue;
    service->check = {.kind = SharedCheck::Kind::kUnknown};
    record = EncodeServiceRecord(*service);
  }
}

absl::StatusOr<StateEntries> FitDocument(StateEntries entries) {
  if (StateBytes(entries) > kStateBytesMax) DropSharedChecks(entries);
  SOTTO_RETURN_IF_ERROR(CheckDocumentLimits(entries));
  return entries;
}

}  // namespace

absl::StatusOr<StateEntries> ApplyStateUpdate(const StateEntries& entries,
                                              const StateUpdate& update) {
  StateEntries result = entries;
  for (const std::string& key : update.unset) {
    SOTTO_RETURN_IF_ERROR(CheckWritableKey(key));
    result.erase(key);
  }
  for (const std::string& id : update.withdraw) {
    SOTTO_RETURN_IF_ERROR(ValidateServiceId(id));
    result.erase(ServiceKey(id));
  }
  for (const auto& [key, value] : update.set) {
    SOTTO_RETURN_IF_ERROR(CheckWritableKey(key));
    SOTTO_RETURN_IF_ERROR(CheckStateLimit(absl::StrCat("the value of ", key), value.size(), "bytes",
                                          kStateValueBytesMax));
    result[key] = value;
  }
  std::set<std::string_view> offered;
  for (const Service& service : update.offer) {
    SOTTO_RETURN_IF_ERROR(ValidateService(service));
    const std::string& id = service.id.empty() ? service.name : service.id;
    if (!offered.insert(id).second) {
      return AdvisedError(absl::StatusCode::kInvalidArgument, codes::kServiceInvalid,
                          absl::StrCat("two instances have the id ", id, "; give each its own id"));
    }
    result[ServiceKey(id)] = EncodeServiceRecord(service);
  }
  return FitDocument(std::move(result));
}

absl::StatusOr<StateEntries> WithVipCandidates(StateEntries entries,
                                               const StateEntries& candidates) {
  std::erase_if(entries, [](const auto& entry) { return entry.first.starts_with(kVipKeyPrefix); });
  for (const auto& [lock, record] : candidates) {
    const std::string key = std::string(kVipKeyPrefix) + lock;
    SOTTO_RETURN_IF_ERROR(CheckWritableKey(lock));
    SOTTO_RETURN_IF_ERROR(CheckStateLimit("a key", key.size(), "bytes", kStateKeyBytesMax));
    SOTTO_RETURN_IF_ERROR(CheckStateLimit(key, record.size(), "bytes", kStateValueBytesMax));
    entries[key] = record;
  }
  return FitDocument(std::move(entries));
}

absl::Status CheckStateVersion(const StateUpdate& update, uint64_t version) {
  if (update.if_version.value_or(version) == version) return absl::OkStatus();
  return CodedError(absl::StatusCode::kFailedPrecondition, codes::kStateVersionConflict,
                    absl::StrCat("this member's state has version ", version, ", not ",
                                 *update.if_version, "; read it again and retry"));
}

bool MatchesStatePrefix(std::string_view key, std::string_view prefix) {
  return key.starts_with(prefix) &&
         key.starts_with(kReservedStatePrefix) == prefix.starts_with(kReservedStatePrefix);
}

StateEntries SelectStateKeys(const StateEntries& entries, std::string_view prefix) {
  StateEntries selected;
  for (auto it = entries.lower_bound(prefix); it != entries.end() && it->first.starts_with(prefix);
       ++it) {
    if (MatchesStatePrefix(it->first, prefix)) selected.insert(selected.end(), *it);
  }
  return selected;
}

}  // namespace sotto
