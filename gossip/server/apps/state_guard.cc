#include "gossip/server/apps/state_guard.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "gossip/agent/findings/daemon.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "gossip/protocol/nearly_full.h"
#include "gossip/server/apps/users.h"
#include "gossip/server/key_writers.pb.h"
#include "gossip/state/last_run_key.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

struct DocumentLimit {
  using Entry = StateEntries::value_type;

  const char* unit;
  size_t total;
  size_t reserved;  // applications must leave this much free
  size_t (*cost)(const Entry&);

  size_t UsedBy(const StateEntries& entries) const {
    size_t used = 0;
    for (const Entry& entry : entries) used += cost(entry);
    return used;
  }
};

// Members accept no more than these totals, so the reserve cannot be added on top.
constexpr DocumentLimit kDocumentLimits[] = {
    {"service instances", kServicesMax, 4,
     [](const auto& entry) -> size_t {
       return entry.first.starts_with(kServiceKeyPrefix) ? 1 : 0;
     }},
    {"entries", kStateKeysMax, 12, [](const auto&) -> size_t { return 1; }},
    {"bytes", kStateBytesMax, 4'096,
     [](const auto& entry) { return entry.first.size() + entry.second.size(); }},
};

absl::Status CheckOperatorReserve(const StateEntries& before, const StateEntries& after) {
  for (const DocumentLimit& limit : kDocumentLimits) {
    const size_t used = limit.UsedBy(after);
    if (used <= std::max(limit.total - limit.reserved, limit.UsedBy(before))) continue;
    return AdvisedError(
        absl::StatusCode::kInvalidArgument, codes::kStateTooLarge,
        absl::StrCat("this member's state would have ", used, " of ", limit.total, " ", limit.unit,
                     ", but the last ", limit.reserved,
                     " are reserved for the operator. Remove keys or instances first"));
  }
  return absl::OkStatus();
}

}  // namespace

StateGuard::StateGuard(const Node& node, const std::string& state_dir)
    : node_(node), directory_(state_dir) {
  const std::string body = directory_.Read(StateFile::kStateWriters).value_or("");
  std::string bytes;
  key_writers::Keys stored;
  if (!absl::Base64Unescape(body, &bytes) || !stored.ParseFromString(bytes)) return;
  for (const key_writers::Key& key : stored.keys()) {
    writers_[key.name()] = key.has_user() ? AppUser(key.user()) : std::nullopt;
  }
}

StateEntriesRef StateGuard::OwnEntries() const {
  const ClusterStateRef state = node_.State();
  for (const StateDocument* document : state->Documents()) {
    if (document->is_self) return document->entries;
  }
  return std::make_shared<const StateEntries>();
}

absl::Status StateGuard::Check(const StateUpdate& update, AppUser user) {
  if (!user) return absl::OkStatus();
  const StateEntriesRef before = OwnEntries();
  SOTTO_ASSIGN_OR_RETURN(const StateEntries after, ApplyStateUpdate(*before, update));
  const MutexLock lock(mutex_);
  for (const auto& [key, writer] : writers_) {
    if (writer || !before->contains(key)) continue;
    if (!update.set.contains(key) && after.contains(key)) continue;
    return AdvisedError(absl::StatusCode::kPermissionDenied, codes::kNotPermitted,
                        absl::StrCat("an application cannot change the key ", key,
                                     ", because the operator has set it. Choose another key, or "
                                     "ask the operator to run `sotto state unset ",
                                     key, "`"));
  }
  return CheckOperatorReserve(*before, after);
}

std::vector<std::string> StateGuard::Record(const StateUpdate& update, AppUser user) {
  const MutexLock lock(mutex_);
  const auto before = writers_;
  for (const std::string& key : update.unset) writers_.erase(key);
  std::vector<std::string> taken_over;
  for (const auto& [key, value] : update.set) {
    if (key.starts_with(kLastRunKeyPrefix)) continue;  // the users share these, as they share locks
    if (std::exchange(writers_[key], user) && !user) taken_over.push_back(key);
  }
  if (writers_ == before) return taken_over;
  file_.MarkChanged();
  file_.FlushSoon();
  return taken_over;
}

absl::Status StateGuard::WriteFile() {
  key_writers::Keys stored;
  {
    const MutexLock lock(mutex_);
    for (const auto& entry : writers_) {
      key_writers::Key& key = *stored.add_keys();
      key.set_name(entry.first);
      if (const AppUser writer = entry.second) key.set_user(*writer);
    }
  }
  return directory_.Write(StateFile::kStateWriters,
                          absl::Base64Escape(stored.SerializeAsString()) + "\n");
}

void StateGuard::AddNotes(const std::map<std::string, AppUser>& instance_owners,
                          std::vector<HealthNote>* notes) {
  file_.FlushSoon();
  const StateEntriesRef entries = OwnEntries();
  const MutexLock lock(mutex_);
  for (const DocumentLimit& limit : kDocumentLimits) {
    const size_t used = limit.UsedBy(*entries);
    if (!IsNearlyFull(used, limit.total - limit.reserved)) continue;
    std::map<std::string, AppUser> owners = writers_;
    for (const auto& [id, owner] : instance_owners) owners[ServiceKey(id)] = owner;
    std::map<AppUser, size_t> shares;
    for (const auto& entry : *entries) {
      if (owners.contains(entry.first)) shares[owners[entry.first]] += limit.cost(entry);
    }
    const auto top = std::ranges::max_element(shares, {}, [](auto& use) { return use.second; });
    if (top == shares.end()) {
      notes->push_back(findings::kStateNearlyFull.Note(used, limit.total, limit.unit));
    } else {
      notes->push_back(
          findings::kStateFilledByUser.HarmlessIf(!top->first)
              .Note(used, limit.total, limit.unit, DescribeAppUser(top->first), top->second));
    }
  }
}

}  // namespace sotto
