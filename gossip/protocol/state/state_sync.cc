#include "gossip/protocol/state/state_sync.h"

#include <algorithm>
#include <cstddef>
#include <map>
#include <utility>

namespace sotto {
namespace {

// Adds the documents of the first processes in `boot_ids`. Returns how many ids the batch covers.
template <typename BootIds>
uint32_t FillStateBatch(const Membership& members, const DocumentStore& store,
                        const BootIds& boot_ids, std::vector<EncodedDocument>* batch) {
  uint32_t covered = 0;
  size_t bytes = 0;
  for (const BootId& boot_id : boot_ids) {
    if (covered == kStateBatchMax || bytes >= kStateBatchBytes) break;
    ++covered;
    const MemberEntry* owner = members.own().Runs(boot_id) ? &members.own() : members.Find(boot_id);
    const DocumentStore::Record* record = owner ? store.Find(owner->name) : nullptr;
    if (!record || record->in_digest == 0) continue;
    batch->push_back({record->head, EncodeStateEntries(*record->entries)});
    bytes += batch->back().entries.size();
  }
  return covered;
}

std::vector<StateSummaryEntry> SummaryOf(const DocumentStore& store) {
  std::vector<StateSummaryEntry> summary;
  for (const auto& [name, record] : store.records()) {
    if (record.in_digest == 0 || summary.size() == kStateSummaryMax) continue;
    summary.push_back({record.head->state->boot_id, record.head->state->version});
  }
  return summary;
}

}  // namespace

StateExchange AnswerStateRequest(const Membership& members, const DocumentStore& store,
                                 const StateControl& request, bool is_starting) {
  StateExchange answer;
  answer.control.starting = is_starting;
  if (request.wants_summary) answer.control.summary = SummaryOf(store);
  answer.control.answered = FillStateBatch(members, store, request.wanted, &answer.documents);
  return answer;
}

std::optional<StateExchange> StateSyncClient::Next(const StateControl& answer) {
  if (!std::exchange(has_plan_, true)) Plan(answer);
  if (answer.answered > asked_ || (answer.answered == 0 && asked_ > 0)) return std::nullopt;
  to_fetch_.erase(to_fetch_.begin(), to_fetch_.begin() + answer.answered);
  is_finished_ = to_fetch_.empty() && to_send_.empty();
  if (is_finished_) return std::nullopt;
  StateExchange request;
  asked_ = std::min(to_fetch_.size(), kStateBatchMax);
  request.control.wanted.assign(to_fetch_.begin(),
                                to_fetch_.begin() + static_cast<std::ptrdiff_t>(asked_));
  const uint32_t sent = FillStateBatch(members_, store_, to_send_, &request.documents);
  to_send_.erase(to_send_.begin(), to_send_.begin() + sent);
  return request;
}

void StateSyncClient::Plan(const StateControl& answer) {
  is_complete_ = !answer.starting;
  std::map<BootId, uint64_t> theirs;
  for (const auto& [boot_id, version] : answer.summary) {
    if (!theirs.emplace(boot_id, version).second || members_.own().Runs(boot_id)) continue;
    const MemberEntry* owner = members_.FindOther(boot_id);
    const DocumentStore::Verdict verdict = owner
                                               ? store_.Judge(owner->name, boot_id, version, false)
                                               : DocumentStore::Verdict::kUnknownProcess;
    if (verdict == DocumentStore::Verdict::kUnknownProcess) {
      is_complete_ = false;
    } else if (verdict != DocumentStore::Verdict::kOld) {
      to_fetch_.push_back(boot_id);
    }
  }
  for (const auto& [boot_id, version] : SummaryOf(store_)) {
    const auto found = theirs.find(boot_id);
    if (found == theirs.end() || found->second < version) to_send_.push_back(boot_id);
  }
}

}  // namespace sotto
