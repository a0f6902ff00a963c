// The steps of the demo that change the cluster's key.
#include <algorithm>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cmd/demo/story.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/cluster_key.h"
#include "store/files/file_rules.h"
#include "store/open_store.h"

namespace sotto {
namespace {

using Millis = Lab::Millis;
constexpr Millis kSpreadLimit{15'000};
constexpr Millis kSealLimit{15'000};
constexpr Millis kBackLimit{15'000};

int64_t KeyDrops(const Lab& lab, const std::vector<int>& nodes) {
  int64_t sum = 0;
  for (const int node : nodes) {
    const api::Status status = lab.StatusAt(node);
    for (const auto& [reason, count] : status.frames.dropped) {
      if (reason == "unknown_key" || reason == "bad_tag") sum += static_cast<int64_t>(count);
    }
  }
  return sum;
}

}  // namespace

absl::Status Story::AwaitSealing(const std::vector<int>& nodes, const std::string& id) {
  const auto begin = Lab::Clock::now();
  const bool all = lab_.WaitUntil(kSealLimit, [&] {
    return std::all_of(nodes.begin(), nodes.end(),
                       [&](int node) { return lab_.StatusAt(node).key.id == id; });
  });
  if (!all) return Missed(absl::StrCat("every running node encrypts with ", id));
  say_.Say(absl::StrCat("All ", nodes.size(), " nodes encrypt with ", id, " after ",
                        SecondsText(Lab::Clock::now() - begin),
                        ". Each node switched automatically."));
  return absl::OkStatus();
}

absl::Status Story::RotateWithoutOne(int absent) {
  SOTTO_RETURN_IF_ERROR(KillOne(absent));
  const std::vector<int> running = Running();
  const int64_t drops = KeyDrops(lab_, running);
  say_.Step(absl::StrCat("Rotating the cluster key without downtime while ", lab_.name(absent),
                         " is down."));
  absl::StatusOr<api::Response<api::PreparedKey>> prepared =
      absl::UnknownError("no request was sent");
  // Refused until n1 knows of all that they would take a key from it.
  lab_.WaitUntil(kSpreadLimit, [&] {
    prepared = lab_.CommandClient(0).Call(api::kPostKeyPrepare);
    return prepared.ok();
  });
  if (!prepared.ok()) return prepared.status();
  const uint64_t generation = prepared->data.key.generation;
  const std::string& id = prepared->data.key.id;
  say_.Say(absl::StrCat("Prepare: key generation ", generation, " (", id,
                        ") is stored in n1's database. No node encrypts with it yet."));
  absl::Status last;
  const auto begin = Lab::Clock::now();
  const bool activated = lab_.WaitUntil(kSpreadLimit, [&] {
    last = lab_.CommandClient(0).Call(api::kPostKeyActivate, {.generation = generation}).status();
    return last.ok();
  });
  if (!activated)
    return Missed(absl::StrCat("the new key is activated; the last error was: ", last.message()));
  say_.Say(absl::StrCat("Activate: all ", running.size(),
                        " live nodes had received the key over TLS and stored it after ",
                        SecondsText(Lab::Clock::now() - begin), "."));
  SOTTO_RETURN_IF_ERROR(AwaitSealing(running, id));
  say_.Say(absl::StrCat(
      "Packets dropped because of the rotation: ", KeyDrops(lab_, running) - drops, "."));
  const absl::Status refused =
      lab_.CommandClient(0).Call(api::kPostKeyRemove, {.generation = generation - 1}).status();
  if (ErrorCode(refused) != codes::kKeyStillNeeded)
    return Missed("removing the old key is refused");
  say_.Say(absl::StrCat("The old key cannot be removed: ", refused.message(), "."));
  SOTTO_RETURN_IF_ERROR(Restart(absent));
  const auto back = Lab::Clock::now();
  if (!lab_.WaitUntil(kBackLimit, [&] { return lab_.StatusAt(absent).key.id == id; })) {
    return Missed(absl::StrCat(lab_.name(absent), " encrypts with ", id));
  }
  say_.Say(absl::StrCat(lab_.name(absent), " received key ", id, " automatically, ",
                        SecondsText(Lab::Clock::now() - back), " after its restart."));
  return absl::OkStatus();
}

absl::Status Story::RawUpdate() {
  say_.Step(
      "Changing the key in SQL: UPDATE Systems SET Value = '…' WHERE Name = "
      "'ClusterEncryptionKey'.");
  SOTTO_ASSIGN_OR_RETURN(const std::unique_ptr<SystemsTable> table,
                         OpenSystemsTable("sqlite:" + lab_.OwnStorePath(0), {}));
  SOTTO_ASSIGN_OR_RETURN(std::string before, table->Get(kClusterKeyRow));
  SOTTO_ASSIGN_OR_RETURN(std::string value, GenerateKeyText());
  const absl::Cleanup wipe = [&] {
    WipeText(&before);
    WipeText(&value);
  };
  SOTTO_ASSIGN_OR_RETURN(const ClusterKeyRef key,
                         ParseClusterKey(value, lab_.options().cluster, KeyPolicy{}));
  SOTTO_RETURN_IF_ERROR(table->Replace(kClusterKeyRow, before, value));
  say_.Say(absl::StrCat("n1's database now contains key ", ToString(key->id()),
                        ". n1 treats the change as a key rotation, and all nodes follow:"));
  SOTTO_RETURN_IF_ERROR(AwaitSealing(Running(), ToString(key->id())));
  const std::vector<int> all = Running();
  if (!lab_.AllAgree(all, all)) return Missed("all members stay alive during the rotation");
  const auto history = lab_.Client(0).Call(api::kGetKeyHistory, {.limit = 2});
  if (!history.ok()) return history.status();
  for (const api::KeyChange& row : history->data) {
    say_.Plain(absl::StrCat("            ", row.action, " generation ", row.generation, " by ",
                            row.actor.empty() ? "-" : row.actor, row.detail.empty() ? "" : ", ",
                            row.detail));
  }
  return absl::OkStatus();
}

}  // namespace sotto
