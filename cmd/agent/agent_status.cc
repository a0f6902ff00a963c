#include "cmd/agent/agent_status.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "cmd/agent/diagnostics/member_health.h"
#include "gossip/base/error_codes.h"

namespace sotto {

std::vector<HealthNote> DiagnoseAgent(const AgentStatus& status, std::vector<HealthNote> notes) {
  notes.insert(notes.begin(), status.lasting_notes.begin(), status.lasting_notes.end());
  return DiagnoseMember({.node = status.node,
                         .up_s = status.up_s,
                         .unix_ms = status.unix_ms,
                         .view = status.view,
                         .refusals = status.refusals,
                         .certificates = status.certificates,
                         .key_trouble_s_ago = status.key_trouble_s_ago,
                         .flapping = status.flapping,
                         .is_store_ok = status.store.ok,
                         .store_code = status.store.code,
                         .store_message = status.store.message},
                        std::move(notes));
}

std::optional<HealthNote> FindLockout(const AgentStatus& status,
                                      const std::set<KeyId>& former_keys) {
  constexpr int64_t kEvidenceMs = 600'000;
  const auto& standing = status.view->standing;
  if (HasMetOthers(*status.view) && !standing.isolated && !standing.minority) return std::nullopt;
  // Keys are compared only after TLS has authenticated the peer, so a stranger cannot cause this.
  const auto found = std::ranges::find_if(status.refusals, [&](const Refusal& refusal) {
    // A peer that uses one of this node's former keys is the one that is locked out.
    const auto is_named = [&](KeyId id) {
      return absl::StrContains(refusal.message, ToString(id));
    };
    return refusal.code == codes::kKeyMismatch && status.unix_ms - refusal.unix_ms < kEvidenceMs &&
           std::ranges::none_of(former_keys, is_named);
  });
  if (found == status.refusals.end()) return std::nullopt;
  return HealthNote{codes::kLockedOut, NoteLevel::kYellow,
                    absl::StrCat("this node reaches no majority, and ", found->peer,
                                 " uses another cluster key. It must rejoin the cluster")};
}

}  // namespace sotto
