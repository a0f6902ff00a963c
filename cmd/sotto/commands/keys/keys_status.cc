// sotto keys status: where a rotation stands, member by member; once, or until it stands still.
#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <memory>
#include <ostream>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_join.h"
#include "cmd/sotto/commands/keys/keys.h"
#include "cmd/sotto/commands/keys/real_pause.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/table.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/progress.h"
#include "cmd/sotto/rotation/key_calls.h"
#include "cmd/sotto/rotation/rotation.h"
#include "cmd/sotto/rotation/rotation_text.h"
#include "gossip/base/short_list.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "sotto/coded_error.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;

constexpr double kPollInterval = 0.5;

// Whether this store has the key.
bool IsHere(const KeyStatus& status, const std::string& id) {
  return id == status.active.id || id == status.next.id ||
         std::any_of(status.retiring.begin(), status.retiring.end(),
                     [&](const RetiringKey& old) { return old.key.id == id; });
}

// The members with another database. Empty in the default setup, where each has its own file.
std::vector<std::string> MembersWithOtherDatabase(const KeyStatus& status) {
  const bool is_own_file = status.store.url.starts_with("sqlite:") &&
                           std::ranges::count(status.members, true, &KeyHolder::in_store) <= 1;
  if (!status.store.ok || is_own_file) return {};
  std::vector<std::string> names;
  for (const KeyHolder& member : status.members) {
    if (IsKnown(member) && !member.in_store) names.push_back(member.name);
  }
  return names;
}

std::string HolderNote(const KeyHolder& member, const KeyStatus& status, bool is_mixed) {
  std::vector<std::string> notes;
  if (!member.trouble.empty()) notes.push_back(member.trouble);
  // A member's row is also missing while the database is down or lost.
  const bool is_separate = status.store.ok && !member.in_store;
  if (is_separate && !member.held_id.empty() && !IsHere(status, member.held_id)) {
    notes.push_back("has key " + member.held_id + ", which is not in this database");
  }
  // A host without a row here may have received the key after its last answer to this node.
  const char* const lacks = member.living || member.in_store ? "lacks " : "may lack ";
  if (!member.in_store && !member.held && member.held_id.empty()) {
    notes.emplace_back("has not reported its keys");
    if (member.living) notes.back() += " (check UDP with `sotto ping`)";
  } else if (status.next.generation != 0 && member.held.value_or(0) < status.next.generation) {
    notes.push_back(lacks + status.next.id);
  } else if (member.held.value_or(0) < status.active.generation) {
    notes.push_back(lacks + status.active.id);
  }
  if (is_separate && is_mixed) notes.emplace_back("separate database");
  if (member.key_drops.value_or(0) > 0) {
    notes.push_back(Plural(*member.key_drops, "undecryptable frame"));
  }
  return absl::StrJoin(notes, "; ");
}

void PrintHolders(Context& context, const KeyStatus& status, std::ostream& out) {
  Table table({{"NODE"},
               {"STATE"},
               {"NEWEST KEY"},
               {"ENCRYPTS WITH"},
               {"LAST SEEN"},
               {.name = "NOTE", .wraps = true}});
  const bool is_mixed = !MembersWithOtherDatabase(status).empty();
  for (const KeyHolder& member : status.members) {
    const std::string color = member.state == "dead" ? "red" : member.living ? "" : "yellow";
    const auto number = [](const std::optional<uint64_t>& value) {
      return value ? std::to_string(*value) : std::string();
    };
    table.Add({{Escape(member.name), ""},
               {Escape(member.state), color},
               {number(member.held), ""},
               {number(member.sealing), ""},
               {member.seen_s ? HumanDuration(*member.seen_s) + " ago" : "", ""},
               {Escape(HolderNote(member, status, is_mixed)), ""}});
  }
  const int width = context.streams().out_is_terminal ? context.streams().columns : 0;
  for (const std::string& line :
       table.Lines(!context.flags().no_headers, width, context.color_out())) {
    out << line << '\n';
  }
}

std::string OtherStoresText(const KeyStatus& status) {
  const std::vector<std::string> names = MembersWithOtherDatabase(status);
  if (names.empty()) return "";
  const bool is_one = names.size() == 1;
  return NamesOrCount(names) + (is_one ? " uses a separate database" : " use separate databases") +
         ", and may have other old keys";
}

std::string ReachText(const KeyStatus& status, Step step, uint64_t generation) {
  const RotationProgress progress = ProgressOf(status, step, generation, {});
  const bool one = progress.living == 1;
  std::vector<const NodeProgress*> nodes;
  for (const NodeProgress& node : progress.nodes) nodes.push_back(&node);
  const std::string verb = step == Step::kSpread ? (one ? " has it" : " have it")
                                                 : (one ? " encrypts with it" : " encrypt with it");
  // A member with a newer key has this one too, but no longer encrypts with it.
  const auto has_moved_on = [&](const KeyHolder& member) {
    return step == Step::kActivate && member.living && member.sealing.value_or(0) > generation;
  };
  const auto ahead = static_cast<size_t>(std::ranges::count_if(status.members, has_moved_on));
  return std::to_string(progress.living_reached - ahead) + " of " +
         Plural(progress.living, "live member") + verb + AbsentCountsText(nodes);
}

// The daemon can append a warning about an exposed key to its remark on the schedule.
bool HasWarning(const KeyStatus& status) {
  return !status.remark.message.empty() && status.remark.message != status.blocked.message;
}

std::string NextRotationText(const KeyStatus& status) {
  const auto is_off = [](const KeyHolder& member) { return member.has_schedule == false; };
  const auto is_off_on = [&](const std::string& name) {
    return status.Find(name) != nullptr && is_off(*status.Find(name));
  };
  if (!status.next_rotation_at.empty()) {
    const std::string time = MinuteText(status.next_rotation_at);
    if (is_off_on(status.leader)) {
      return "a rotation is due at " + time + ". The schedule is off on " + status.leader +
             ", but other members may still rotate the key later";
    }
    return "next rotation at " + time +
           (status.leader.empty() ? "" : ", started by " + status.leader);
  }
  if (status.remark.code == codes::kSystemsShared) {
    return (HasWarning(status) ? "off" : status.remark.message) + " (" + status.remark.code + ")";
  }
  if (!status.store.ok) return "unknown until the database recovers";
  const bool others_may_rotate =
      is_off_on(status.observer) && !std::ranges::all_of(status.members, is_off);
  return others_may_rotate ? "off on this node, but other members may still rotate the key"
                           : "no rotation is scheduled";
}

// What the hosts that are down mean for the active key; or empty.
std::string AbsenceText(const KeyStatus& status) {
  RotationRecord record;
  record.to = status.active;
  record.progress = ProgressOf(status, Step::kSpread, status.active.generation, {});
  std::vector<NodeProgress>& nodes = record.progress.nodes;
  const auto is_dead = [](const KeyHolder& member) { return member.state == "dead"; };
  const auto dead = static_cast<size_t>(std::ranges::count_if(status.members, is_dead));
  if (dead > record.progress.living) {
    return "Most members are unreachable, and may use a newer key. Run `sotto doctor`.";
  }
  // The pending line then says which hosts may be locked out.
  if (status.security && status.security->has_leaked_keys) return "";
  // The text names every host that ReachText counts.
  for (NodeProgress& node : nodes) {
    if (!node.member.living) node.kind = NodeProgress::Kind::kAbsent;
  }
  return DownHostsText(record, /*is_status=*/true);
}

bool IsDatabaseError(const api::Store& store) { return store.code.starts_with("DB_"); }

const char* DisagreementText(const KeyStatus& status) {
  if (status.key_agreed) return "";
  const auto differs = [&](const KeyHolder& member) {
    const bool has_reported = member.sealing || !member.sealing_id.empty();
    return member.living && has_reported && member.sealing != status.active.generation;
  };
  return std::ranges::any_of(status.members, differs) ? "   MEMBERS USE DIFFERENT KEYS"
                                                      : "   SOME KEYS ARE UNKNOWN";
}

// Only the last key that outlasts its time says why.
std::vector<std::string> RetiredKeyLines(const KeyStatus& status) {
  std::vector<std::string> lines;
  std::vector<size_t> kept;
  for (const RetiringKey& old : status.retiring) {
    lines.push_back(KeyText(old.key));
    if (old.retire_at.empty()) continue;
    lines.back() += ", accepted until " + MinuteText(old.retire_at);
    if (!DownHostsKeeping(status, old.key.generation).empty()) kept.push_back(lines.size() - 1);
  }
  for (const size_t i : kept) lines[i] += i == kept.back() ? kKeptForDownHosts : " or later";
  return lines;
}

void PrintStatus(Context& context, const KeyStatus& status, const api::KeyInUse& in_use,
                 std::ostream& out) {
  const auto line = [&](const char* label, const std::string& text) {
    std::string head = std::string("  ") + label;
    head.resize(12, ' ');
    if (!text.empty()) PrintWrapped(context, head, text);
  };
  std::string head = "Keys of " + status.cluster + ", as seen by " + status.observer;
  if (ParseUtc(status.as_of)) head += " at " + status.as_of.substr(11, 8);
  out << Escape(head) << DisagreementText(status) << '\n';
  if (status.active.generation == 0) {
    line("active", "unknown");
  } else {
    const std::string& since = status.active.activated_at;
    line("active", KeyText(status.active) +
                       (in_use.id == status.active.id ? ", " + in_use.algorithm : "") +
                       (since.empty() ? "" : ", since " + MinuteText(since)));
    line("", ReachText(status, Step::kActivate, status.active.generation));
    line("", AbsenceText(status));
  }
  if (status.next.generation != 0) {
    const std::string& actor = status.next.actor;
    line("next", KeyText(status.next) + " is PREPARED" + (actor.empty() ? "" : " by " + actor));
    line("", ReachText(status, Step::kSpread, status.next.generation) +
                 (status.next.automatic ? "; will be activated automatically"
                                        : "; `sotto keys rotate` activates it"));
  }
  for (const std::string& text : RetiredKeyLines(status)) line("retired", text);
  line("schedule", NextRotationText(status));
  if (context.format() == Format::kWide) {
    line("", "this node accepts an old key for " +
                 HumanDuration(static_cast<double>(status.retire_after_s)));
  }
  const api::Store& store = status.store;
  line("database", store.url + (store.ok ? "  ok" : ""));
  if (!store.ok) {
    line("", store.code + ": " + store.message);
    line("", "For the fix, run `sotto explain " + store.code + "`.");
  }
  line("note", OtherStoresText(status));
  for (const api::Error& note : status.notes) line("note", note.code + ": " + note.message);
  // The schedule line has explained SYSTEMS_SHARED.
  if (!status.blocked.code.empty() && status.blocked.code != codes::kSystemsShared) {
    line("blocked", status.blocked.code + ": " + status.blocked.message);
  }
  const KeySecurity security = status.security.value_or(KeySecurity());
  for (const api::Requirement& one : security.unmet) line("pending", one.code + ": " + one.message);
  if (HasWarning(status)) {
    line("warning", status.remark.code + ": " + status.remark.message);
  }
  out << '\n';
  PrintHolders(context, status, out);
}

// What goes on by itself and has not come to its end, a phrase each.
// `--progress json` keeps the phrases that it was released with.
std::vector<std::string> Pending(const KeyStatus& status, bool is_json) {
  const auto name_of = [&](const KeyName& key) {
    return is_json ? "generation " + std::to_string(key.generation) : "key " + key.id;
  };
  std::vector<std::string> pending;
  const auto wait = [&](Step step, const KeyName& key, const char* verb) {
    const RotationProgress progress = ProgressOf(status, step, key.generation, {});
    const std::vector<std::string> names = progress.NamesOf(NodeProgress::Kind::kWaiting);
    const std::string who =
        names.size() > kHolderNamesMax ? ShortList(names, kHolderNamesMax) : JoinWords(names);
    if (!names.empty()) pending.push_back(who + " to " + verb + " " + name_of(key));
    return names.empty();
  };
  if (!status.store.ok) {
    pending.push_back(is_json || IsDatabaseError(status.store)
                          ? "the database to recover (" + status.store.code + ")"
                          : "a fix for " + status.store.code + ": " + status.store.message);
  }
  if (status.next.generation != 0) {
    const bool held = wait(Step::kSpread, status.next, "receive");
    if (held && status.next.automatic) {
      pending.push_back(name_of(status.next) + " to be activated");
    }
  }
  if (status.active.generation != 0) wait(Step::kActivate, status.active, "encrypt with");
  if (!status.key_agreed && pending.empty())
    pending.emplace_back("all members to encrypt with the same key");
  if (status.security && pending.empty()) {
    const KeySecurity& security = *status.security;
    if (!security.exposed.empty())
      pending.emplace_back("the members to replace a key that an evicted host may have");
    if (security.has_leaked_keys || !security.unconfirmed.empty()) {
      pending.emplace_back("the members to destroy the leaked keys");
    }
  }
  return pending;
}

// `last` is the result of the last request to the daemon.
int FailUnfinished(Context& context, Complaint complaint, const std::vector<std::string>& pending,
                   const absl::Status& last = absl::OkStatus()) {
  if (!last.ok()) {
    complaint.Add("state", Describe(last));
    return context.Fail(complaint.Add("do", "sotto explain " + ErrorCode(last)));
  }
  complaint.Add("what", "still waiting for " + JoinWords(pending));
  return context.Fail(
      complaint.Add("do", "run `sotto keys status` to see the state of each member"));
}

int ShowStatus(Context& context, const ApiClient& client,
               const api::Response<api::KeyStatus>& envelope) {
  return PrintOne(context, envelope, [&](std::ostream& out) {
    // Only the node's status names the cipher without another read of the database.
    const auto node = client.Call(api::kGetStatus);
    PrintStatus(context, ReadKeyStatus(envelope), node.ok() ? node->data.key : api::KeyInUse(),
                out);
  });
}

int WaitForKeys(Context& context, ApiClient& client) {
  const double timeout_s = context.TimeoutOr(60);
  const Complaint late{kExitDeadline, codes::kWaitDeadline,
                       "the key change did not finish within " + HumanDuration(timeout_s)};
  RealPause pause;
  const double begin = pause.Now();
  const auto elapsed = [&] { return pause.Now() - begin; };
  Progress progress(context);
  std::vector<std::string> pending;
  absl::Status last;
  while (true) {
    const double limit_s = std::clamp(timeout_s - elapsed(), 0.05, kQueryTimeoutS);
    client.set_timeout_s(limit_s);
    auto envelope = client.Call(api::kGetKeyStatus, {.ask = true});
    // A poll waits for silent members. If the deadline cuts it short, sottod is not at fault.
    const bool is_cut_short =
        limit_s < kQueryTimeoutS && ErrorCode(envelope.status()) == codes::kDaemonTimeout;
    if (is_cut_short && !pending.empty()) {
      progress.End();
      return FailUnfinished(context, late, pending, last);
    }
    if (is_cut_short) {
      client.set_timeout_s(kPollInterval);
      auto unasked = client.Call(api::kGetKeyStatus);
      if (unasked.ok()) envelope = std::move(unasked);
    }
    last = envelope.status();
    if (envelope.ok()) {
      pending = Pending(ReadKeyStatus(*envelope), ProgressModeOf(context) == ProgressMode::kJson);
      if (pending.empty() && is_cut_short) pending = {"the members to answer"};
      if (pending.empty()) {
        progress.End();
        return ShowStatus(context, client, *envelope);
      }
    } else if (!MayPass(last)) {
      progress.End();
      return context.Fail(last);
    } else {
      pending = {"the node on " + client.socket_path()};
    }
    json::array missing(pending.begin(), pending.end());
    const std::string text = "waiting for " + JoinWords(pending);
    progress.Update(text, {{"step", "wait"}, {"missing", std::move(missing)}, {"text", text}});
    const bool in_time = elapsed() + kPollInterval <= timeout_s;
    if (in_time && pause.Sleep(kPollInterval)) continue;
    progress.End();
    if (!pause.interrupted()) return FailUnfinished(context, late, pending, last);
    const std::string message = "interrupted after " + HumanDuration(elapsed());
    return FailUnfinished(context, {kExitPartial, codes::kInterrupted, message}, pending);
  }
}

absl::StatusOr<int> RunStatus(Context& context, bool wait) {
  SOTTO_ASSIGN_OR_RETURN(ApiClient client, context.Client());
  if (wait) return WaitForKeys(context, client);
  client.set_timeout_s(context.TimeoutOr(kQueryTimeoutS));
  SOTTO_ASSIGN_OR_RETURN(const auto envelope, client.Call(api::kGetKeyStatus, {.ask = true}));
  return ShowStatus(context, client, envelope);
}

}  // namespace

void AddKeysStatus(Verb& keys) {
  Context& context = keys.context();
  const auto wait = std::make_shared<bool>(false);
  keys.Sub("status", "Show the progress of a key rotation on each member")
      .Switch("--wait", wait.get(),
              "Wait until every live member has the newest key and encrypts with the active key")
      .Example("sotto keys status", "Show which members lack a key, and why")
      .Example("sotto keys status --wait --timeout 2m",
               "Exits 6 if the rotation takes more than 2 minutes (default: 60s)")
      .Run([&context, wait] { return RunStatus(context, *wait); });
}

}  // namespace sotto::cli
