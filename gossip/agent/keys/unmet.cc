#include "gossip/agent/keys/unmet.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/short_list.h"
#include "sotto/coded_error.h"
#include "sotto/error_codes.h"

namespace sotto {

std::string NameList(const std::vector<std::string>& names) {
  return ShortList(names, /*shown=*/5);
}

Unmet KeyStillInUse(const std::string& key, bool has_leaked, std::vector<std::string> waits_for,
                    const absl::Status& blocked) {
  std::string text = absl::StrCat("The key ", key, " is still in use, although ",
                                  has_leaked ? "it has leaked. " : "an evicted host may have it. ");
  if (!waits_for.empty()) {
    absl::StrAppend(&text, "Its replacement is waiting for ", NameList(waits_for),
                    ". Run `sotto keys status` to see why.");
  } else if (!blocked.ok()) {
    absl::StrAppend(&text, "It cannot be replaced: ", blocked.message());
  } else {
    text += "The members replace it automatically. Run `sotto keys status` to see the progress.";
  }
  return {codes::kKeyExposed, std::move(text), std::move(waits_for)};
}

Unmet KeysStillNeeded(const std::vector<std::string>& down,
                      const std::vector<std::string>& behind) {
  std::string text = "Leaked keys are still accepted.";
  if (!behind.empty()) {
    absl::StrAppend(&text, " Not yet using the new key: ", NameList(behind), ".");
  }
  if (down.empty()) {
    text += " If this lasts, run `sotto keys rotate --now` again. It names the hosts in the way.";
  } else {
    absl::StrAppend(&text, " Destroying them would lock out hosts that are down: ", NameList(down),
                    ". Start those hosts, or run `sotto keys rotate --now");
    constexpr size_t kFlagsMax = 5;
    for (size_t i = 0; i < std::min(down.size(), kFlagsMax); ++i) {
      absl::StrAppend(&text, " --yes-lock-out ", down[i]);
    }
    text += down.size() > kFlagsMax ? " ...`." : "`.";
  }
  std::vector<std::string> members = down;
  members.insert(members.end(), behind.begin(), behind.end());
  return {codes::kKeyNotDestroyed, std::move(text), std::move(members)};
}

Unmet KeysNotConfirmed(std::vector<std::string> members) {
  std::string text = absl::StrCat("Destroyed keys may still be accepted by ", NameList(members),
                                  ". Start the host if it is down, upgrade it if it runs an "
                                  "unsupported release, or run `sotto status` on it.");
  return {codes::kKeyNotDestroyed, std::move(text), std::move(members)};
}

std::string RemoveAccessAdvice(const std::string& host) {
  return absl::StrCat(
      "Disable the host's database role, or change the password if the hosts share a role. "
      "Neither closes open connections, so end them too. PostgreSQL: `SELECT "
      "pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'ROLE'`. "
      "MariaDB: `KILL USER 'ROLE'`. MySQL: `KILL ID` for each connection. Restart any connection "
      "pooler or proxy, such as pgbouncer, after it has the changed login, because its clients "
      "stay connected. Then run `sotto evict ",
      host,
      " --access-removed` on an issuer to change the key again. sotto cannot verify that the "
      "access is gone, because it does not see a host that only reads. "
      "Give each host its own role, so that you can disable one host alone.");
}

Unmet StoreStillReadable(std::vector<std::string> hosts) {
  std::string text =
      absl::StrCat(hosts.size() == 1 ? "The evicted host " : "The evicted hosts ", NameList(hosts),
                   " may still read the cluster key from the shared database. ",
                   RemoveAccessAdvice(hosts.front()));
  return {codes::kStoreExposed, std::move(text), std::move(hosts)};
}

Unmet StoreUsedByEvicted(std::vector<std::string> hosts) {
  std::string text =
      absl::StrCat(hosts.size() == 1 ? "The evicted host " : "The evicted hosts ", NameList(hosts),
                   " wrote to the shared database after the access was recorded as removed, and "
                   "may have the current key. ",
                   RemoveAccessAdvice(hosts.front()));
  return {codes::kStoreExposed, std::move(text), std::move(hosts)};
}

Unmet StoreLoginsRestored(std::vector<std::string> hosts) {
  std::string text = absl::StrCat(
      "The database was restored or replaced, so the evicted ",
      hosts.size() == 1 ? "host " : "hosts ", NameList(hosts),
      " may be able to log in again. This node writes no key to it, so the key cannot change. "
      "Remove the access again (see `sotto explain STORE_EXPOSED`), then run `sotto evict ",
      hosts.front(), " --access-removed` on an issuer");
  return {codes::kStoreExposed, std::move(text), std::move(hosts)};
}

Unmet StateNotWritten(const std::string& node, const absl::Status& why) {
  const std::string error = ErrorCode(why);
  const bool is_database = error.starts_with("DB_");
  const char* advice = "Free disk space, or fix the permissions";
  if (is_database) advice = "Repair the database";
  if (error == codes::kDbReadOnly) advice = "Make the database writable";
  if (error == codes::kDbFull) advice = "Free disk space for the database";
  return {codes::kStateUnwritable,
          absl::StrCat(node, " cannot store security state: ", why.message(), ". ", advice,
                       ". The node retries every second."),
          {node},
          is_database ? error : ""};
}

Unmet StateDamaged(const absl::Status& why, std::vector<std::string> down) {
  std::string text = absl::StrCat(
      "A state file was damaged or missing, so this node may have lost evictions or orders to "
      "destroy keys (",
      why.message(), "). It recovers them from the other members.");
  if (!down.empty()) {
    absl::StrAppend(&text, " Start ", NameList(down), ", or run `sotto forget ", down.front(),
                    "` for a host that will not return.");
  }
  return {codes::kStateCorrupt, std::move(text), std::move(down)};
}

}  // namespace sotto
