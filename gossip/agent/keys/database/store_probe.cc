#include "gossip/agent/keys/database/store_probe.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "crypto/secure_random.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/tables/note_rows.h"

namespace sotto {
namespace {

constexpr char kProbeFound[] = "yes", kProbeMissing[] = "no";
// The member's other disk work waits for the read.
constexpr std::chrono::seconds kProbeReadTime{1};
constexpr int64_t kProbeAnswerMs = 2'000;
constexpr std::chrono::milliseconds kProbeReplicaLag{500};
// A member that can write gets this long to write its own row.
constexpr int64_t kProbePauseMinMs = 2'000;
constexpr int64_t kProbePauseMaxMs = 600'000;
// A progress display must not repeat a failed probe for each update.
constexpr int64_t kCommandProbePauseMs = 5'000;
// In a larger cluster, only the members that block a key change are probed.
constexpr size_t kOptionalProbeMembersMax = 16;
// A longer filter may not fit into the query.
constexpr size_t kProbeFilterNamesMax = 8;

std::string ProbeNoteOf(uint64_t number) { return absl::StrCat("probe-", number); }

}  // namespace

absl::StatusOr<uint64_t> StoreProbe::WriteNote() const {
  SOTTO_ASSIGN_OR_RETURN(const uint64_t number, RandomSeed64());
  const auto write = [&](SqlTransaction& transaction) -> absl::Status {
    SOTTO_RETURN_IF_ERROR(transaction.CheckOwner());
    return WriteNoteRow(transaction, parts_.settings.cluster, ProbeNoteOf(number), kProbeFound);
  };
  SOTTO_RETURN_IF_ERROR(parts_.database.Transact(SqlMode::kLocked, write));
  return number;
}

void StoreProbe::DeleteNote(uint64_t number) const {
  const auto remove = [&](SqlTransaction& transaction) {
    return DeleteNoteRow(transaction, parts_.settings.cluster, ProbeNoteOf(number));
  };
  parts_.database.Transact(SqlMode::kLocked, remove).IgnoreError();  // a leftover is harmless
}

QueryParams StoreProbe::QueryFor(uint64_t number, const std::vector<std::string>& names) const {
  QueryParams query = AgentQuery(kStoreProbeTopic, absl::StrCat(number));
  if (names.size() <= kProbeFilterNamesMax) query.filter.names = names;
  // A member is at most as far from the database as by way of this node.
  query.timeout = std::chrono::milliseconds(
      std::max(MemberWaitMs(parts_.env, kProbeAnswerMs, 5), StepsWaitMs(parts_.database, 0) / 4));
  query.acks = false;
  return query;
}

// Empty if this node cannot write the note.
AgentEnv::Answers StoreProbe::Collect(const std::vector<std::string>& names,
                                      Instant deadline) const {
  AgentEnv::Answers answers;
  if (names.empty()) return answers;
  const absl::StatusOr<uint64_t> number = WriteNote();
  if (!number.ok()) return answers;
  const auto has_found = [&](const std::string& name) { return answers[name] == kProbeFound; };
  for (int round = 0; round < 2 && parts_.env.Now() < deadline; ++round) {
    if (round > 0 && !parts_.env.Sleep(kProbeReplicaLag)) break;
    const auto asked = parts_.env.Ask(QueryFor(*number, names));
    for (const auto& [name, answer] : asked.value_or(AgentEnv::Answers())) {
      if (!answer.empty() && !has_found(name)) answers[name] = answer;
    }
    if (std::ranges::all_of(names, has_found)) break;
  }
  DeleteNote(*number);
  return answers;
}

// `rows` has all members. `with_optional`: also the members that do not block a command.
std::vector<std::string> StoreProbe::Doubtful(const KeyRows& rows, bool with_optional) const {
  std::vector<std::string> names;
  if (parts_.sharing.is_file() || rows.active() == nullptr || !rows.moved_to.empty()) return names;
  const StoreSharing sharing = parts_.sharing.Get();
  for (const auto living = parts_.survey.Living(rows); const LivingMember& member : *living) {
    const std::string& name = member.name;
    if (name == parts_.settings.node || sharing.programs.contains(name)) continue;
    const bool seems_apart =
        rows.LookUpMember(name).value_or(nullptr) == nullptr || sharing.apart.contains(name);
    const bool blocks = seems_apart && !sharing.takers.contains(name);
    if (blocks || (with_optional && (seems_apart || sharing.unsure.contains(name))))
      names.push_back(name);
  }
  return names;
}

bool StoreProbe::Admit(const std::vector<std::string>& names, AgentEnv::Answers answers,
                       KeyTable& table) {
  MemberQuery passed;
  for (const std::string& name : names) {
    if (answers[name] == kProbeFound && !IsRevoked(parts_.roster.FateOf(name)))
      passed.names.insert(name);
  }
  if (passed.names.empty()) return false;
  const absl::StatusOr<KeyRows> rows = table.ReadWith(passed);
  if (!rows.ok() || rows->active() == nullptr) return false;
  // A member that has left meanwhile must not get its row back.
  for (const auto living = parts_.survey.Living(*rows); const LivingMember& member : *living) {
    if (!passed.names.contains(member.name)) continue;
    if (rows->LookUpMember(member.name).value_or(nullptr) == nullptr &&
        !table.Acknowledge({member.name, member.held, member.sealing, "", table.Now()}).ok()) {
      return false;
    }
    parts_.sharing.NoteProbed(member.name);
  }
  // A row without generations keeps every old key. The answers fill them in.
  parts_.survey.Ask({}, std::vector<std::string>(passed.names.begin(), passed.names.end()));
  parts_.scheduler.Wake(KeyWake::kNow);
  return true;
}

bool StoreProbe::AdmitReaders(const ClusterRows& rows, KeyTable& table, Instant deadline) {
  std::vector<std::string> names = Doubtful(rows, /*with_optional=*/false);
  if (names.empty() || parts_.env.SteadyMs() < next_command_probe_ms_) return false;
  // A silent member would only delay the command.
  const KeyAnswers heard = parts_.survey.Answers();
  std::erase_if(names, [&](const std::string& name) { return !heard.contains(name); });
  if (names.empty()) return false;
  if (Admit(names, Collect(names, deadline), table)) return true;
  next_command_probe_ms_ = parts_.env.SteadyMs() + kCommandProbePauseMs;
  return false;
}

void StoreProbe::NoteLeaving(const std::string& name) {
  const std::shared_ptr<const NodeView> view = parts_.env.View();
  const MemberInfo* member = view->Find(name);
  if (member == nullptr || member->is_self) return;
  {
    const MutexLock lock(mutex_);
    leaving_[name] = member->incarnation.boot_number();
  }
  // The next step should precede the row's deletion, to record that the member used this database.
  parts_.scheduler.Wake(KeyWake::kAsked);
}

std::set<std::string> StoreProbe::Leaving() const {
  const MutexLock lock(mutex_);
  std::set<std::string> names;
  for (const auto& [name, boot] : leaving_) names.insert(name);
  return names;
}

void StoreProbe::DropLeftRows(const KeyRows& rows, KeyTable& table) {
  std::map<std::string, uint32_t> leaving;
  {
    const MutexLock lock(mutex_);
    leaving.swap(leaving_);
  }
  if (leaving.empty()) return;
  const std::shared_ptr<const NodeView> view = parts_.env.View();
  // Replicas that stop together must not delete the cluster's last row.
  if (view->standing.leaving || view->standing.left) return;
  std::erase_if(leaving, [&](const auto& entry) {
    const MemberInfo* member = view->Find(entry.first);
    const bool is_listed = member != nullptr;
    if (is_listed && member->incarnation.boot_number() > entry.second) return true;  // restarted
    if (is_listed && IsLiving(member->state)) return false;
    const std::optional<const KeyMember*> row = rows.LookUpMember(entry.first);
    if (!row.has_value()) return !is_listed;  // a later page may have the row
    return *row == nullptr || table.ForgetMember(entry.first).ok();
  });
  const MutexLock lock(mutex_);
  leaving_.merge(leaving);
}

void StoreProbe::Step(const KeyRows& rows, KeyTable& table) {
  DropLeftRows(rows, table);
  if (open_) {
    if (TryFinish(*open_, table)) open_.reset();
    parts_.scheduler.Wake(KeyWake::kHint);
    return;
  }
  // In a large cluster, only a node that drives a key change reads all rows.
  if (!rows.has_all_members()) return;
  const int64_t now_ms = parts_.env.SteadyMs();
  const bool is_small = parts_.env.View()->members.size() <= kOptionalProbeMembersMax;
  const std::map<std::string, Retry> before = std::exchange(retries_, {});
  std::vector<std::string> due;
  for (const std::string& name : Doubtful(rows, /*with_optional=*/is_small)) {
    Retry& retry = retries_[name];
    retry = before.contains(name) ? before.at(name)
                                  : Retry{now_ms + kProbePauseMinMs, kProbePauseMinMs};
    if (now_ms >= retry.at_ms) {
      retry.pause_ms = std::min(2 * retry.pause_ms, kProbePauseMaxMs);
      retry.at_ms = now_ms + retry.pause_ms;
      due.push_back(name);
    } else if (retry.pause_ms == kProbePauseMinMs) {
      parts_.scheduler.Wake(KeyWake::kHint);
    }
  }
  if (!due.empty()) Begin(std::move(due));
}

// After a failure, Step tries again when the members' pause has passed.
void StoreProbe::Begin(std::vector<std::string> names) {
  const absl::StatusOr<uint64_t> number = WriteNote();
  if (!number.ok()) return;
  const QueryParams query = QueryFor(*number, names);
  const auto inbox = std::make_shared<Inbox>();
  const auto on_reply = [inbox](const QueryReply& reply) {
    const MutexLock lock(inbox->mutex);
    if (!reply.is_ack) inbox->answers[reply.from] = reply.payload;
  };
  parts_.env.StartQuery(query, on_reply, nullptr).IgnoreError();
  open_ =
      OpenProbe{*number, std::move(names), parts_.env.SteadyMs() + query.timeout.count(), inbox};
  parts_.scheduler.Wake(KeyWake::kHint);
}

bool StoreProbe::TryFinish(const OpenProbe& probe, KeyTable& table) {
  AgentEnv::Answers answers;
  {
    const MutexLock lock(probe.inbox->mutex);
    answers = probe.inbox->answers;
  }
  const auto has_answered = [&](const std::string& name) { return answers.contains(name); };
  if (parts_.env.SteadyMs() < probe.end_ms && !std::ranges::all_of(probe.names, has_answered))
    return false;
  DeleteNote(probe.number);
  Admit(probe.names, std::move(answers), table);
  return true;
}

std::string StoreProbe::Answer(const std::string& body) const {
  uint64_t number = 0;
  if (!absl::SimpleAtoi(body, &number)) return {};
  const auto read = [&](SqlTransaction& transaction) {
    return ReadNoteRow(transaction, parts_.settings.cluster, ProbeNoteOf(number));
  };
  const SqlTime deadline = std::chrono::steady_clock::now() + kProbeReadTime;
  const absl::StatusOr<std::string> note =
      TransactForValue(parts_.database, SqlMode::kRead, read, deadline);
  if (!note.ok()) return {};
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
