// sotto keys prepare, activate, remove: the steps of a rotation, one by one.
#include <algorithm>
#include <charconv>
#include <functional>
#include <memory>
#include <ostream>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "cmd/sotto/commands/keys/keys.h"
#include "cmd/sotto/commands/keys/keys_left.h"
#include "cmd/sotto/commands/members/member_list.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/rotation/key_calls.h"
#include "cmd/sotto/rotation/rotation.h"
#include "cmd/sotto/rotation/rotation_text.h"
#include "gossip/base/duration.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "sotto/coded_error.h"
#include "sotto/keyring.h"

namespace sotto::cli {
namespace {

constexpr double kStepTimeoutS = 45;  // the daemon may need many round trips to a far database

struct KeysStepsFlags {
  std::string key, retire_after;
  std::vector<std::string> skip, lock_out;
};

absl::StatusOr<int> RunPrepare(Context& context) {
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client(kStepTimeoutS));
  SOTTO_ASSIGN_OR_RETURN(const auto envelope, client.Call(api::kPostKeyPrepare));
  const api::PreparedKey& data = envelope.data;
  const KeyName& key = data.key;
  const std::string& kek = data.kek;
  const int exit =
      PrintDone(context, envelope,
                "Key " + KeyText(key) + (data.resumed ? " is already PREPARED" : " is PREPARED") +
                    (kek.empty() ? "" : ", encrypted with KEK " + kek) +
                    RemovedEarlyText(data.removed_early));
  NoteWrapped(context,
              "Next, run `sotto keys status --wait`, then `sotto keys activate " + key.id + "`.");
  return exit;
}

// The number here of a key that the user names by its number, or by its fingerprint, which is the
// same in every store.
absl::StatusOr<uint64_t> FindGeneration(const ApiClient& client, const std::string& word) {
  const std::string id = absl::AsciiStrToLower(word);
  if (!ParseKeyId(id)) return ParseGeneration(word);
  SOTTO_ASSIGN_OR_RETURN(const auto envelope, client.Call(api::kGetKeys, {.removed = true}));
  std::vector<uint64_t> found;
  for (const api::Key& row : envelope.data) {
    if (row.id == id) found.push_back(row.generation);
  }
  if (found.size() == 1) return found[0];
  if (found.empty()) {
    return WithAdvice(CodedError(absl::StatusCode::kNotFound, codes::kKeyUnknown,
                                 "this node's database has no key " + id),
                      {.fix = "list the keys with `sotto keys ls`, or add this key with `sotto "
                              "keys import --prepared --from FILE`"});
  }
  std::vector<std::string> numbers;
  for (const uint64_t generation : found) numbers.push_back(std::to_string(generation));
  return UsageStatus(
      id + " is the fingerprint of generations " + JoinWords(numbers),
      "give the generation number instead. `sotto keys ls --removed` lists all keys");
}

// Reports a finished step. The daemon's response has no fingerprint, so the text needs a lookup.
int PrintKeyStep(Context& context, const ApiClient& client,
                 const api::Response<api::KeyStep>& response, const std::string& result) {
  return PrintOne(context, response, [&](std::ostream& out) {
    if (context.flags().quiet) return;
    const uint64_t generation = response.data.generation;
    std::string name = "generation " + std::to_string(generation);
    if (const auto keys = client.Call(api::kGetKeys, {.removed = true}); keys.ok()) {
      const auto key = std::ranges::find(keys->data, generation, &api::Key::generation);
      if (key != keys->data.end()) name = KeyText({generation, key->id});
    }
    out << Escape("Key " + name + " " + result) << '\n';
  });
}

std::vector<KeyHolder> MembersWhere(const ApiClient& client,
                                    const std::function<bool(const KeyHolder&)>& where) {
  const auto envelope = client.Call(api::kGetKeyStatus);
  if (!envelope.ok()) return {};
  std::vector<KeyHolder> members = ReadKeyStatus(*envelope).members;
  std::erase_if(members, [&](const KeyHolder& member) { return !where(member); });
  return members;
}

std::vector<std::string> NamesOf(const std::vector<KeyHolder>& members) {
  std::vector<std::string> names;
  for (const KeyHolder& member : members) names.push_back(member.name);
  return names;
}

void ReplaceDo(Complaint* complaint, const std::vector<std::string>& lines) {
  std::erase_if(complaint->lines, [](const auto& line) { return line.first == "do"; });
  for (const std::string& line : lines) complaint->Add("do", line);
}

// Who lacks the key, and has another store.
void TellWhoLacksIt(Context& context, const KeyStatus& status, uint64_t generation) {
  std::vector<std::string> names;
  for (const KeyHolder& member : status.members) {
    if (!IsKnown(member)) continue;
    const bool is_separate = !member.in_store && (!member.living || member.answered);
    if (!is_separate || member.held.value_or(0) >= generation) continue;
    names.push_back(member.name + " (" + (member.state.empty() ? "down" : member.state) + ")");
  }
  if (names.empty()) return;
  const bool is_one = names.size() == 1;
  NoteWrapped(context, JoinWords(names) + (is_one ? " lacks" : " lack") +
                           " the key. A host gets it from any member when it reconnects.");
}

int ActivateRefused(Context& context, const ApiClient& client, const KeysStepsFlags& flags,
                    uint64_t generation, const absl::Status& status) {
  Complaint complaint = ComplaintOf(status);
  if (complaint.code == codes::kKeyNotSpread) {
    const std::vector<KeyHolder> members = MembersWhere(client, [&](const KeyHolder& member) {
      return member.living && member.held.value_or(0) < generation;
    });
    // A member with a separate database can also get the key from a file.
    std::vector<KeyHolder> apart = members;
    std::erase_if(apart, [](const auto& member) { return member.in_store || !member.answered; });
    std::vector<std::string> lacking = NamesOf(members);
    std::vector<std::string> lines = {
        "run `sotto keys status --wait`, then run this command again"};
    if (!apart.empty()) {
      lines.push_back(
          "if the key does not arrive, run `sotto keys import --prepared --from FILE` on " +
          NamesOrCount(NamesOf(apart)));
    } else if (!lacking.empty() && lacking.size() <= kHolderNamesMax) {
      for (const std::string& name : flags.skip) {
        if (std::ranges::count(lacking, name) == 0) lacking.push_back(name);
      }
      lines.push_back("or skip those members: sotto keys activate " + std::to_string(generation) +
                      RepeatFlag("--skip", lacking));
    }
    ReplaceDo(&complaint, lines);
  }
  return context.Fail(complaint);
}

absl::StatusOr<int> RunActivate(Context& context, const KeysStepsFlags& flags) {
  SOTTO_ASSIGN_OR_RETURN(const auto retire_after, ParseRetireAfter(flags.retire_after));
  SOTTO_RETURN_IF_ERROR(CheckMemberWords(flags.skip));
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client(kStepTimeoutS));
  SOTTO_ASSIGN_OR_RETURN(const auto generation, FindGeneration(client, flags.key));
  const auto envelope = client.Call(api::kPostKeyActivate, {generation, flags.skip, retire_after});
  if (!envelope.ok()) {
    return ActivateRefused(context, client, flags, generation, envelope.status());
  }
  const int exit = PrintKeyStep(context, client, *envelope, "is ACTIVE");
  if (const auto response = client.Call(api::kGetKeyStatus); response.ok()) {
    const KeyStatus status = ReadKeyStatus(*response);
    TellWhoLacksIt(context, status, generation);
    if (status.remark.code == codes::kSystemsShared) {
      NoteWrapped(context, "Warning: " + status.remark.code + ": " + status.remark.message);
    }
  }
  NoteWrapped(context, "Run `sotto keys status --wait` to wait until all live members use it.");
  return exit;
}

int RemoveRefused(Context& context, const ApiClient& client, const KeysStepsFlags& flags,
                  uint64_t generation, const absl::Status& status) {
  Complaint complaint = ComplaintOf(status);
  if (complaint.code == codes::kKeyStillNeeded) {
    const std::vector<std::string> needy =
        NamesOf(MembersWhere(client, [&](const KeyHolder& member) {
          return NeedsKey(member, generation) &&
                 std::ranges::count(flags.lock_out, member.name) == 0;
        }));
    if (!needy.empty() && needy.size() <= kHolderNamesMax) {
      std::vector<std::string> all = flags.lock_out;
      all.insert(all.end(), needy.begin(), needy.end());
      std::vector<std::string> forget;
      for (const std::string& name : needy) {
        forget.push_back("`sotto forget " + ShellQuote(name) + "`");
      }
      ReplaceDo(&complaint,
                {"start or repair " + JoinWords(needy) + ", then run this command again",
                 "or forget a host that will not return: " + JoinWords(forget, ", "),
                 "or lock out " + JoinWords(needy) + " by adding `" +
                     RepeatFlag("--yes-lock-out", all).substr(1) + "`"});
    }
  }
  return context.Fail(complaint);
}

absl::StatusOr<int> RunRemove(Context& context, const KeysStepsFlags& flags) {
  SOTTO_RETURN_IF_ERROR(CheckMemberWords(flags.lock_out));
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client(kStepTimeoutS));
  SOTTO_ASSIGN_OR_RETURN(const auto generation, FindGeneration(client, flags.key));
  const auto envelope = client.Call(api::kPostKeyRemove, {generation, flags.lock_out});
  if (!envelope.ok()) {
    return RemoveRefused(context, client, flags, generation, envelope.status());
  }
  const int exit = PrintKeyStep(context, client, *envelope, "is REMOVED and cannot be used again");
  WarnOfLeftKey(context, client);
  return exit;
}

}  // namespace

absl::StatusOr<uint64_t> ParseGeneration(const std::string& word) {
  uint64_t generation = 0;
  const char* end = word.data() + word.size();
  const auto [rest, error] = std::from_chars(word.data(), end, generation);
  if (error == std::errc() && rest == end && generation > 0 && generation <= INT64_MAX) {
    return generation;
  }
  return UsageStatus("GEN must be a generation number or a fingerprint, got \"" + word + "\"",
                     "run `sotto keys ls` to see both");
}

absl::StatusOr<std::optional<int64_t>> ParseRetireAfter(const std::string& text) {
  if (text.empty()) return std::nullopt;
  // Here, who writes 1 means a day.
  const absl::StatusOr<Duration> time = ParseDuration(text, BareNumber::kRefused);
  if (time.ok() && *time <= Duration::Hours(3650 * 24))
    return (*time + Duration::Millis(500)).seconds();
  const std::string why = time.ok() ? "expected at most 3650d, got \"" + text + "\""
                                    : std::string(time.status().message());
  return UsageStatus("--retire-after: " + why, "sotto keys rotate --retire-after 24h");
}

absl::Status CheckMemberWords(const std::vector<std::string>& names) {
  for (const std::string& name : names) SOTTO_RETURN_IF_ERROR(CheckMemberWord(name));
  return absl::OkStatus();
}

void AddKeysPrepare(Verb& keys) {
  keys.Sub("prepare", "Store a new key without activating it")
      .Example("sotto keys prepare", "Members accept the new key, but do not encrypt with it yet")
      .RunWith(RunPrepare);
}

void AddKeysActivate(Verb& keys) {
  const auto flags = std::make_shared<KeysStepsFlags>();
  keys.Sub("activate", "Make all members encrypt with a prepared key")
      .Word("GEN", &flags->key, true,
            "The key's generation number or fingerprint, as `sotto keys ls` shows them")
      .List("--skip", &flags->skip, "MEMBER",
            "Activate the key even if this live member lacks it (repeatable)")
      .Text("--retire-after", &flags->retire_after, "TIME",
            "How long nodes still accept the old key. With 0, they remove it as soon as no member "
            "needs it (default: rotation.retire_after)")
      .Example("sotto keys activate 13", "Refused while a live member lacks generation 13")
      .Example("sotto keys activate 9f3c-21aa",
               "Name the key by its fingerprint, which is the same on every host")
      .RunWith(RunActivate, flags);
}

void AddKeysRemove(Verb& keys) {
  const auto flags = std::make_shared<KeysStepsFlags>();
  keys.Sub("remove", "Destroy a retired key on every member, or abandon a prepared key")
      .Word("GEN", &flags->key, true,
            "The key's generation number or fingerprint, as `sotto keys ls` shows them")
      // Consent must not come from the environment.
      .ListOfWords("--yes-lock-out", &flags->lock_out, "MEMBER",
                   "Remove the key even if MEMBER still needs it and is locked out. Repeat the "
                   "option for each member")
      .Example("sotto keys remove 12", "Refused while a known host may still need generation 12")
      .RunWith(RunRemove, flags);
}

}  // namespace sotto::cli
