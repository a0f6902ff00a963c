#include "gossip/server/admin/api_keys_json.h"

#include <cstdlib>
#include <optional>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "gossip/server/api/client/duration_text.h"
#include "sotto/coded_error.h"
#include "sotto/event.h"

namespace sotto {
namespace {

// 0 means that the time is not set.
std::string TimeOrEmpty(int64_t unix_ms) { return unix_ms == 0 ? "" : api::FormatUtc(unix_ms); }

template <typename T>
std::string TextOrEmpty(const std::optional<T>& value) {
  return value ? std::string(ToString(*value)) : "";
}

bool IsLiving(const KeyHolderView& holder) { return holder.state && IsLiving(*holder.state); }

api::Error ErrorOf(const absl::Status& status) {
  if (status.ok()) return {};
  const std::string code = ErrorCode(status);
  return {code.empty() ? codes::kInternal : code, std::string(status.message())};
}

// A member reports only its newest key and the key that it encrypts with. A member that shares
// this database also loads its retired keys. Any other member may have joined after them.
bool IsKnownToHoldOldKey(const KeyHolderView& member, const KeyRowView& key) {
  if (member.held == key.generation || member.sealing == key.generation) return true;
  if (member.held_id == key.id || member.sealing_id == key.id) return true;
  return key.state == "retired" && member.in_store && member.held > key.generation;
}

api::Key KeysToApi(const KeyRowView& key, const KeyOverview& keys) {
  api::Key out{.id = ToString(key.id),
               .state = key.state,
               .algorithm = TextOrEmpty(key.algorithm),
               .generation = key.generation,
               .kek = key.kek,
               .frames_sealed = key.frames_sealed,
               .created_at = TimeOrEmpty(key.created_ms),
               .activated_at = TimeOrEmpty(key.activated_ms),
               .retire_at = TimeOrEmpty(key.retire_at_ms),
               .actor = key.actor,
               .automatic = key.automatic,
               .held_here = key.held_here,
               .seals_here = key.seals_here,
               .known = keys.members.size()};
  const bool in_use = key.state == "active" || key.state == "prepared";
  for (const KeyHolderView& member : keys.members) {
    // Only the database shows who else uses it.
    if (keys.store.ok() && !member.in_store) ++out.other_stores;
    const bool holds =
        in_use ? member.held.value_or(0) >= key.generation : IsKnownToHoldOldKey(member, key);
    if (holds) ++out.held_by;
    if (member.sealing == key.generation || member.sealing_id == key.id) ++out.seals_for;
    if (holds || !in_use) continue;
    out.missing.push_back({.name = member.name,
                           .state = TextOrEmpty(member.state),
                           .trouble = member.trouble,
                           .heard = member.held || member.held_id});
  }
  return out;
}

api::KeyHolder KeysToApi(const KeyHolderView& member) {
  api::KeyHolder out{.name = member.name,
                     .state = TextOrEmpty(member.state),
                     .living = IsLiving(member),
                     .held = member.held,
                     .sealing = member.sealing,
                     .held_id = TextOrEmpty(member.held_id),
                     .sealing_id = TextOrEmpty(member.sealing_id),
                     .trouble = member.trouble,
                     .seen_s = member.seen_s_ago,
                     .in_store = member.in_store,
                     .answered = member.answered,
                     .key_drops = member.key_drops,
                     .has_schedule = member.has_schedule};
  if (member.answered) out.keks = member.keks;
  return out;
}

// "command by uid 0 on gw-2". The time appears if this host stored the key at another time.
std::string OriginText(const KeyProvenance& made, int64_t stored_ms) {
  if (made.reason.empty()) return "origin unknown";
  const bool is_sql = made.reason == KeyProvenance::kSql;
  std::string text = is_sql ? "SQL" : made.reason;
  if (!made.user.empty()) text += " by " + made.user;
  if (!made.host.empty()) text += (is_sql ? ", read on " : " on ") + made.host;
  if (std::abs(stored_ms - made.made_ms) >= 1'000) text += " at " + api::FormatUtc(made.made_ms);
  if (!made.lock_out.empty()) text += "; may lock out " + absl::StrJoin(made.lock_out, ", ");
  if (made.lock_out_omitted > 0) absl::StrAppend(&text, " and ", made.lock_out_omitted, " more");
  return text;
}

void AddOrigin(const KeyProvenance& made, int64_t stored_ms, api::KeyChange* change) {
  change->origin = {.reason = made.reason.empty() ? "unknown" : made.reason,
                    .at = TimeOrEmpty(made.made_ms),
                    .host = made.host,
                    .user = made.user,
                    .lock_out = made.lock_out,
                    .lock_out_omitted = made.lock_out_omitted};
  change->detail =
      OriginText(made, stored_ms) + (change->detail.empty() ? "" : "; ") + change->detail;
}

api::KeySecurity SecurityOf(const KeyOverview& keys) {
  api::KeySecurity out{.exposed = keys.exposed,
                       .has_leaked_keys = keys.has_leaked_keys,
                       .needing = keys.needing,
                       .unconfirmed = keys.unconfirmed,
                       .cannot_confirm = keys.cannot_confirm};
  for (const Unmet& one : keys.unmet) out.unmet.push_back({{one.code, one.message}, one.members});
  return out;
}

}  // namespace

std::string KeysJson(const Observer& observer, const KeyOverview& keys) {
  std::vector<api::Key> rows;
  for (const KeyRowView& key : keys.keys) rows.push_back(KeysToApi(key, keys));
  return Respond(api::kGetKeys, observer, rows, keys.store.ok());
}

std::string KeyStatusJson(const Observer& observer, const KeyOverview& keys) {
  api::KeyStatus out{.cluster = keys.cluster,
                     .store = {.url = keys.store_url,
                               .ok = keys.store.ok(),
                               .code = ErrorCode(keys.store),
                               .message = std::string(keys.store.message())},
                     .leader = keys.leader,
                     .next_rotation_at = TimeOrEmpty(keys.next_rotation_ms),
                     .retire_after_s = keys.retire_after_s,
                     .blocked = ErrorOf(keys.blocked),
                     .remark = ErrorOf(keys.remark),
                     .security = SecurityOf(keys),
                     .obstacle = ErrorOf(keys.obstacle),
                     .would_lock_out = keys.would_lock_out};
  for (const KeyRowView& key : keys.keys) {
    const api::KeyName name{key.generation, ToString(key.id)};
    if (key.state == "active") {
      out.active = {name, TimeOrEmpty(key.activated_ms)};
    } else if (key.state == "prepared" && out.next.id.empty() && out.active.id.empty()) {
      // The newest key comes first. A prepared key that is older than the active one is obsolete.
      out.next = {name, key.automatic, key.actor, TimeOrEmpty(key.created_ms), key.kek};
    } else if (key.state == "retired") {
      out.retiring.push_back({name, TimeOrEmpty(key.retire_at_ms)});
    }
  }
  for (const HealthNote& note : keys.notes) out.notes.push_back({note.code, note.text});
  out.key_agreed = !out.active.id.empty();
  for (const KeyHolderView& member : keys.members) {
    out.members.push_back(KeysToApi(member));
    if (IsLiving(member) && member.sealing != out.active.generation) out.key_agreed = false;
  }
  return Respond(api::kGetKeyStatus, observer, out, keys.store.ok());
}

std::string KeyPrepareJson(const Observer& observer, const PrepareOutcome& outcome) {
  api::Strings removed;
  for (const KeyId id : outcome.removed_early) removed.push_back(ToString(id));
  return Respond(api::kPostKeyPrepare, observer,
                 {.key = {outcome.generation, ToString(outcome.id)},
                  .active = {outcome.active_generation, ToString(outcome.active_id)},
                  .kek = outcome.kek,
                  .resumed = outcome.resumed,
                  .removed_early = removed});
}

std::string KeyHistoryJson(const Observer& observer, const std::vector<KeyEvent>& rows) {
  std::vector<api::KeyChange> out;
  for (const KeyEvent& row : rows) {
    out.push_back({.at = TimeOrEmpty(row.at_ms),
                   .actor = row.actor,
                   .action = row.action,
                   .generation = row.generation,
                   .id = ToString(row.id),
                   .detail = row.detail});
    if (row.provenance) AddOrigin(*row.provenance, row.at_ms, &out.back());
  }
  return Respond(api::kGetKeyHistory, observer, out);
}

std::string KeyVerifyJson(const Observer& observer, const std::vector<KeyCheck>& checks) {
  std::vector<api::KeyCheck> out;
  for (const KeyCheck& check : checks) {
    out.push_back({.name = check.name,
                   .ok = check.status.ok(),
                   .code = ErrorCode(check.status),
                   .message = std::string(check.status.message()),
                   .repaired = check.repaired});
  }
  return Respond(api::kPostKeyVerify, observer, out);
}

}  // namespace sotto
