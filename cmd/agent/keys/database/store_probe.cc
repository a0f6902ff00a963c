#include "cmd/agent/keys/database/store_probe.h"

#include <algorithm>
#include <chrono>
#include <cstdint>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "crypto/secure_random.h"
#include "gossip/base/coded_error.h"
#include "store/tables/note_rows.h"

namespace sotto {
namespace {

constexpr char kProbeFound[] = "yes", kProbeMissing[] = "no";
// The member's other disk work waits for the read.
constexpr std::chrono::seconds kProbeReadTime{1};
constexpr int64_t kProbeAnswerMs = 2'000;
constexpr std::chrono::milliseconds kProbeReplicaLag{500};

std::string ProbeNoteOf(uint64_t number) { return absl::StrCat("probe-", number); }

}  // namespace

// Empty if this node cannot write the note.
AgentEnv::Answers StoreProbe::Collect(const std::vector<std::string>& names,
                                      Instant deadline) const {
  AgentEnv::Answers answers;
  const absl::StatusOr<uint64_t> number = RandomSeed64();
  if (names.empty() || !number.ok()) return answers;
  const std::string note = ProbeNoteOf(*number);
  const auto write = [&](SqlTransaction& transaction) {
    return WriteNoteRow(transaction, parts_.settings.cluster, note, kProbeFound);
  };
  if (!parts_.database.Transact(SqlMode::kLocked, write).ok()) return answers;
  const auto has_found = [&](const std::string& name) { return answers[name] == kProbeFound; };
  // A member is at most as far from the database as by way of this node.
  const std::chrono::milliseconds timeout(
      std::max(MemberWaitMs(parts_.env, kProbeAnswerMs, 5), StepsWaitMs(parts_.database, 0) / 4));
  for (int round = 0; round < 2 && parts_.env.Now() < deadline; ++round) {
    if (round > 0 && !parts_.env.Sleep(kProbeReplicaLag)) break;
    const auto asked = parts_.env.AskAgents(kStoreProbeTopic, absl::StrCat(*number), {}, timeout);
    for (const auto& [name, answer] : asked.value_or(AgentEnv::Answers())) {
      if (!answer.empty() && !has_found(name)) answers[name] = answer;
    }
    if (std::ranges::all_of(names, has_found)) break;
  }
  const auto remove = [&](SqlTransaction& transaction) {
    return DeleteNoteRow(transaction, parts_.settings.cluster, note);
  };
  parts_.database.Transact(SqlMode::kLocked, remove).IgnoreError();  // a leftover is harmless
  return answers;
}

std::string StoreProbe::Answer(const std::string& body) const {
  uint64_t number = 0;
  if (!absl::SimpleAtoi(body, &number)) return {};
  absl::StatusOr<std::string> note;
  const auto read = [&](SqlTransaction& transaction) {
    note = ReadNoteRow(transaction, parts_.settings.cluster, ProbeNoteOf(number));
    return note.status();
  };
  const SqlTime deadline = std::chrono::steady_clock::now() + kProbeReadTime;
  if (!parts_.database.Transact(SqlMode::kRead, read, deadline).ok()) return {};
  return note->empty() ? kProbeMissing : kProbeFound;
}

KeyCheck StoreProbe::Verify(const std::vector<LivingMember>& living,
                            const std::vector<std::string>& rowless, Instant deadline) const {
  StoreSharing sharing = parts_.hosts.Sharing(/*for_operator=*/true);
  sharing.apart.insert(rowless.begin(), rowless.end());
  std::vector<std::string> expected, separate, copies, unconfirmed;
  for (const LivingMember& member : living) {
    const std::string& name = member.name;
    if (name == parts_.settings.node) continue;
    const bool is_apart = sharing.apart.contains(name);
    (is_apart && sharing.takers.contains(name) ? separate : expected).push_back(name);
  }
  AgentEnv::Answers answers = Collect(expected, deadline);
  for (const std::string& name : expected) {
    if (answers[name] == kProbeFound) continue;
    (answers[name] == kProbeMissing ? copies : unconfirmed).push_back(name);
  }
  KeyCheck check{kSharedStoreCheck, absl::OkStatus()};
  if (!copies.empty()) {
    check.status = CodedError(
        absl::StatusCode::kFailedPrecondition, codes::kStoreNotShared,
        absl::StrCat(
            NameList(copies), copies.size() == 1 ? " uses" : " use",
            " a different database from this node, such as a copy or a lagging replica, so "
            "key changes cannot finish. Set the same store.url on all members, and "
            "restart those that you changed"));
  } else if (!unconfirmed.empty()) {
    check.name = absl::StrCat(
        "no live member is known to use a copy (not checked: ", NameList(unconfirmed), ")");
  } else if (!separate.empty()) {
    check.name = "members with a separate store receive keys from this node";
  }
  return check;
}

}  // namespace sotto
