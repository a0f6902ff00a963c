#include "cmd/sotto/rotation/rotation_text.h"

#include <algorithm>
#include <boost/json/array.hpp>
#include <cmath>
#include <functional>
#include <utility>
#include <vector>

#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/text.h"
#include "gossip/base/short_list.h"
#include "gossip/server/codes/codes.h"
#include "sotto/coded_error.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;
using Kind = NodeProgress::Kind;

constexpr size_t kNamesMax = 8;   // in one sentence
constexpr size_t kCausesMax = 3;  // of a stalled step
constexpr double kFreshS = 3;     // what is known is as good as said now

std::string Number(uint64_t number) { return std::to_string(number); }

std::string JoinNames(const std::vector<std::string>& names) {
  return names.size() > kNamesMax ? ShortList(names, kNamesMax - 1) : JoinWords(names);
}

std::string Is(size_t count) { return count == 1 ? " is " : " are "; }

std::string AgeText(const KeyHolder& member) {
  return member.seen_s ? HumanDuration(*member.seen_s) : std::string();
}

// How a host that is down gets the key.
std::string NeedText(const KeyHolder& member, const RotationRecord& record, bool is_status) {
  if (is_status && !member.held) return "has not reported its keys";
  if (member.held.value_or(0) >= record.to.generation) {
    if (record.is_leak_recorded)
      return "has the new key, but has not confirmed that it destroyed the older keys";
    return is_status ? "has the active key" : "already has the new key";
  }
  if (HasLeftSharedStore(member)) return "reads the new key from the database if it returns";
  if (member.in_store) return "reads the new key from the database when it returns";
  if (record.removed && record.kek.empty()) return "is locked out and must rejoin with a token";
  if (record.is_leak_recorded && record.kek.empty()) {
    return "gets the new key only if it returns before the old keys are destroyed";
  }
  if (!record.kek.empty()) return "gets the new key from any member when it returns";
  return "gets the new key when it returns, unless it was locked out earlier";
}

// "5 undecryptable frames dropped (5 of 6 members reported)".
std::string DropsText(const RotationRecord& record) {
  if (record.key_drops_members == 0) return "no member reported its undecryptable frames";
  const size_t known = std::max(record.progress.nodes.size(), record.key_drops_members);
  std::string text = HumanCount(record.key_drops) + " undecryptable" +
                     (record.key_drops == 1 ? " frame" : " frames") + " dropped";
  if (record.key_drops_members < known) {
    text += " (" + Number(record.key_drops_members) + " of " + Number(known) + " members reported)";
  }
  return text;
}

// A page's sentence, in the middle of another.
std::string Within(std::string_view sentence) {
  std::string text(sentence);
  if (!text.empty() && text.back() == '.') text.pop_back();
  const bool is_word = text.size() > 1 && text[1] >= 'a' && text[1] <= 'z';
  const bool is_article = text.rfind("A ", 0) == 0;
  const bool is_upper = !text.empty() && text[0] >= 'A' && text[0] <= 'Z';
  if (is_upper && (is_word || is_article)) text[0] = static_cast<char>(text[0] - 'A' + 'a');
  return text;
}

// The members of which `text` says the same, together: "gw-6 and gw-7".
std::vector<std::pair<std::string, std::vector<std::string>>> Grouped(
    const std::vector<const NodeProgress*>& nodes,
    const std::function<std::string(const NodeProgress&)>& text) {
  std::vector<std::pair<std::string, std::vector<std::string>>> groups;
  for (const NodeProgress* node : nodes) {
    const std::string said = text(*node);
    const auto found = std::find_if(groups.begin(), groups.end(),
                                    [&](const auto& group) { return group.first == said; });
    if (found != groups.end()) {
      found->second.push_back(node->member.name);
    } else {
      groups.push_back({said, {node->member.name}});
    }
  }
  return groups;
}

// The line `what` about members that do not go on.
std::string CauseText(const KeyHolder& member, Step step) {
  const CodeInfo* page =
      member.trouble.empty() || member.state == "suspect" ? nullptr : FindCode(member.trouble);
  return StandText(member, step) + (page == nullptr ? "" : ": " + Within(page->what));
}

std::string ActiveStateText(const RotationRecord& record) {
  const RotationProgress& progress = record.progress;
  std::string text = "key " + record.to.id + " is ACTIVE";
  if (progress.step == Step::kActivate && !progress.nodes.empty()) {
    text += ". " + Number(progress.living_reached) + " of " +
            Plural(progress.living, "live member") +
            (progress.living == 1 ? " encrypts" : " encrypt") + " with it";
  }
  if (record.from.generation == 0) return text;
  if (record.is_leak_recorded) return text + ". The members still accept the leaked keys";
  return text + ". The members still accept " + record.from.id +
         (record.retire_at.empty() ? ""
                                   : " until at least " + MinuteText(record.retire_at) + " UTC");
}

// Which key the cluster uses after a rotation that did not finish.
std::string StateText(const RotationRecord& record, const RotationOrder& order) {
  if (record.to.generation == 0) {
    if (!record.is_leak_recorded && !order.after_eviction) {
      if (!record.may_have_started) return "nothing was changed";
      return "the rotation may have started, because a request got no answer. Check `sotto keys "
             "status` once this node responds";
    }
    return std::string("the old key is still in use") +
           (record.automatic ? ". The members replace it as soon as they can" : "");
  }
  if (record.activated) return ActiveStateText(record);
  const std::string to = record.to.id, code = ErrorCode(record.status);
  if (record.step == Step::kActivate && code.starts_with("DAEMON_")) {
    return "every live member has " + to +
           ", but the node did not confirm that it activated the key";
  }
  std::string text = "the active key is still " + record.from.id;
  if (order.now) text += ", which has leaked";
  if (order.after_eviction) text += ", which the evicted host may have";
  if (code == codes::kKeyState) return text;
  return text + ". The new key (" + to + ") is PREPARED" +
         (record.automatic ? ". The members activate it once every live member has it" : "");
}

// The command line for `order`, in backquotes.
std::string CommandText(const RotationOrder& order) {
  std::string command = "`sotto keys rotate" + RepeatFlag("--skip", order.skip);
  if (order.now) {
    command += " --now" + RepeatFlag("--yes-lock-out", order.lock_out);
  } else if (order.retire_after_s) {
    command += " --retire-after " + std::to_string(*order.retire_after_s) + "s";
  }
  return command + "`";
}

// What to run to get the result that `order` asked for.
std::string ResumeText(const RotationRecord& record, const RotationOrder& order) {
  if (record.is_leak_recorded) {
    return "run " + CommandText(order) + " again to confirm that the old keys are destroyed";
  }
  // After the activation, another `keys rotate` could create one more key. Before it, only the
  // command applies --skip and --retire-after.
  const bool has_options = !order.skip.empty() || order.retire_after_s.has_value();
  if (record.activated || (record.automatic && !has_options)) {
    // --wait would also wait for the skipped members.
    return order.skip.empty() ? "run `sotto keys status --wait` to wait for the members to finish"
                              : "run `sotto keys status` to see whether the members have finished";
  }
  return "run " + CommandText(order) + " to resume at step " + NumberText(record.step);
}

// How to finish step 2 without the members `names`.
std::string SkipText(const RotationRecord& record, RotationOrder order,
                     const std::vector<std::string>& names) {
  order.skip.insert(order.skip.end(), names.begin(), names.end());
  std::string effect;
  if (record.is_leak_recorded) {
    order.lock_out.insert(order.lock_out.end(), names.begin(), names.end());
    effect = ". A host that is locked out may have to rejoin with a token";
  } else if (record.retire_after_s > 0) {
    effect = ". The other members then accept the old key for at least " +
             HumanDuration(static_cast<double>(record.retire_after_s));
  }
  return "or run " + CommandText(order) + " to continue without " + JoinNames(names) + effect;
}

// As many causes as there is room for, then what is true of them.
void AddCauses(const RotationRecord& record, const std::vector<const NodeProgress*>& waiting,
               Complaint* complaint) {
  const auto groups = Grouped(waiting, [&](const NodeProgress& node) {
    return CauseText(node.member, record.progress.step);
  });
  for (size_t i = 0; i < groups.size() && i < kCausesMax; ++i) {
    const auto& [cause, names] = groups[i];
    if (i + 1 == kCausesMax && groups.size() > kCausesMax) {
      complaint->Add("what", "and " + Plural(groups.size() - i, "other cause") +
                                 ". Run `sotto keys status` to see all");
      continue;
    }
    complaint->Add("what", JoinNames(names) + (names.size() == 1 ? " is " : ": each is ") + cause);
  }
  if (waiting.empty() && !record.status.ok()) {
    complaint->Add("what", std::string(record.status.message()));
  }
  if (waiting.empty() && record.status.ok())
    complaint->Add("what", "this node knows no live member");
}

// "fix KEK_MISSING on gw-3 (see `sotto explain KEK_MISSING`)": what to fix first.
std::string FixText(const RotationProgress& progress) {
  const std::vector<const NodeProgress*> waiting = progress.Of(Kind::kWaiting);
  for (const NodeProgress* node : waiting) {
    if (node->member.trouble.empty()) continue;
    std::vector<std::string> same;
    for (const NodeProgress* other : waiting) {
      if (other->member.trouble == node->member.trouble) same.push_back(other->member.name);
    }
    return "fix " + node->member.trouble + " on " + JoinNames(same) + " (see `sotto explain " +
           node->member.trouble + "`)";
  }
  if (waiting.empty()) return "find the cause with `sotto keys status`";
  return "check the node's log on " + JoinNames(progress.NamesOf(Kind::kWaiting));
}

Complaint ExposedComplaint(const std::vector<std::string>& members) {
  Complaint complaint{kExitPartial,
                      codes::kKeyExposed,
                      "the cluster key that is in use on " + JoinNames(members) +
                          " has leaked, or an evicted host may know it",
                      {}};
  return complaint.Add("do", "run `sotto keys status` to see the progress");
}

Complaint StalledComplaint(const RotationRecord& record, const RotationOrder& order) {
  const Completion<KeyChangeStage>& completion = record.progress.completion;
  if (completion.stage == KeyChangeStage::kExposed) return ExposedComplaint(completion.waits_for);
  const std::vector<std::string> names = record.progress.NamesOf(Kind::kWaiting);
  const bool spread = record.step == Step::kSpread;
  const std::string who = names.empty() ? "the members" : JoinNames(names);
  const std::string limit = HumanDuration(order.timeout_s);
  Complaint complaint;
  complaint.exit = kExitPartial;
  complaint.code = spread ? codes::kKeySpreadStalled : codes::kKeySealStalled;
  complaint.message = who + " did not confirm " +
                      (spread ? "receiving key " : "encrypting with key ") + record.to.id +
                      " within " + limit;
  AddCauses(record, record.progress.Of(Kind::kWaiting), &complaint);
  complaint.Add("state", StateText(record, order));
  complaint.Add("do", FixText(record.progress) + ", then " + ResumeText(record, order));
  if (!spread || names.empty() || names.size() > kNamesMax) return complaint;
  return complaint.Add("do", SkipText(record, order, names));
}

// --now has changed the key, but some member may still accept an older one.
Complaint NotDestroyedComplaint(const RotationRecord& record, const RotationOrder& order) {
  const KeySecurity& security = record.security;
  Complaint complaint{kExitPartial, codes::kKeyNotDestroyed, "", {}};
  const std::string state = "key " + record.to.id + " is ACTIVE. ";
  if (record.end == RotationEnd::kFailed) {
    RotationOrder forced = order;
    forced.lock_out.insert(forced.lock_out.end(), security.needing.begin(), security.needing.end());
    complaint = {kExitRefused,
                 codes::kKeyStillNeeded,
                 "destroying the old keys would lock out " + JoinNames(security.needing),
                 {}};
    complaint.Add("state", state + "The members still accept the leaked keys");
    complaint.Add(
        "do", (order.skip.empty() ? "start " : "start or repair ") + JoinNames(security.needing) +
                  ". The members then destroy the old keys automatically. A host that was "
                  "locked out earlier must rejoin with a token instead");
    return complaint.Add("do", "or run " + CommandText(forced) +
                                   ". A host that is locked out may have to rejoin with a token");
  }
  if (security.has_leaked_keys || !security.unconfirmed.empty() ||
      security.cannot_confirm.empty()) {
    const auto& names = security.has_leaked_keys ? security.needing : security.unconfirmed;
    complaint.message =
        "the old keys were not destroyed everywhere within " + HumanDuration(order.timeout_s);
    if (!names.empty()) complaint.Add("what", "still waiting for " + JoinNames(names));
    complaint.Add("state", state + "The members keep trying to destroy the old keys");
    return complaint.Add("do", "run `sotto keys status` to see what is left");
  }
  complaint.message =
      JoinNames(security.cannot_confirm) + " cannot confirm that the old keys are destroyed";
  complaint.Add("why",
                "A member that runs an unsupported release, or a program that manages its own "
                "keys, may still accept them");
  complaint.Add("state", state + "All other live members have destroyed the old keys");
  return complaint.Add("do", "upgrade or restart " + JoinNames(security.cannot_confirm) +
                                 ", then run `sotto keys rotate --now` again");
}

Complaint InterruptedComplaint(const RotationRecord& record, const RotationOrder& order) {
  Complaint complaint{
      kExitPartial, codes::kInterrupted, "interrupted at step " + NumberText(record.step), {}};
  if (record.seconds >= 0.05) complaint.message += " after " + HumanDuration(record.seconds);
  const std::vector<std::string> waiting = record.progress.NamesOf(Kind::kWaiting);
  if (!waiting.empty()) complaint.Add("what", "still waiting for " + JoinNames(waiting));
  complaint.Add("state", StateText(record, order));
  if (record.to.generation == 0) {
    const bool may_be_done = record.may_have_started && !order.now && !order.after_eviction;
    return complaint.Add(
        "do", (may_be_done ? "if no new key is active, run " : "run ") + CommandText(order));
  }
  complaint.Add("do", ResumeText(record, order));
  if (record.step == Step::kSpread && !record.activated && !order.now && !order.after_eviction) {
    complaint.Add("do", "or run `sotto keys remove " + record.to.id + "` to abandon the new key");
  }
  return complaint;
}

void EraseLines(std::string_view label, Complaint* complaint) {
  std::erase_if(complaint->lines, [&](const auto& line) { return line.first == label; });
}

// The database has refused --now. Replicas keep the order only in memory until it is stored.
Complaint UnstoredOrderComplaint(Complaint complaint, const RotationOrder& order) {
  EraseLines("do", &complaint);  // the code's own advice may be to wait
  complaint.has_page_advice = false;
  complaint.Add("state",
                "the leaked key is still in use. The database did not confirm the order to replace "
                "it. Only the running members hold the order, and it can be lost if they all stop");
  return complaint.Add("do", "repair the database (see `sotto explain " + complaint.code +
                                 "`), then run " + CommandText(order) + " again until it succeeds");
}

Complaint FailedComplaint(const RotationRecord& record, const RotationOrder& order) {
  Complaint complaint = ComplaintOf(record.status);
  // The database is down. A longer --timeout would not help.
  if (complaint.code == codes::kDbTimeout) complaint.exit = kExitTryAgain;
  const bool is_started = record.to.generation != 0;
  const bool is_database_error =
      complaint.code.starts_with("DB_") || complaint.code == codes::kDiskFull;
  const bool is_leak_recorded =
      record.is_leak_recorded && (is_database_error || complaint.exit != kExitForbidden);
  if (!is_started && !record.may_have_started && !is_leak_recorded && !order.after_eviction)
    return complaint;
  // The code's own line describes only the failed call. The state of the rotation matters more.
  EraseLines("state", &complaint);
  if (!is_started && is_leak_recorded && is_database_error) {
    return UnstoredOrderComplaint(std::move(complaint), order);
  }
  complaint.Add("state", StateText(record, order));
  if (!is_started) return complaint;
  if (complaint.exit == kExitRefused) return complaint;
  complaint.exit = kExitPartial;
  if (complaint.code.starts_with("DAEMON_")) {
    EraseLines("do", &complaint);
    complaint.Add("do",
                  "check the node's log and start the node, or use another node with --target");
  }
  return complaint.Add("do", "then " + ResumeText(record, order));
}

}  // namespace

std::string NumberText(Step step) { return Number(static_cast<uint64_t>(step)) + "/4"; }

std::string_view NameOf(Step step) {
  switch (step) {
    case Step::kPrepare:
      return "prepare";
    case Step::kSpread:
      return "spread";
    case Step::kActivate:
      return "activate";
    case Step::kRetire:
      return "retire";
  }
  return "";
}

std::string HeadOf(Step step) {
  std::string head = " " + NumberText(step) + " " + std::string(NameOf(step));
  head.resize(15, ' ');
  return head;
}

std::string KeyText(const KeyName& key) {
  return key.id + " (generation " + Number(key.generation) + ")";
}

std::string MinuteText(const std::string& utc) {
  if (!ParseUtc(utc)) return utc;
  return utc.substr(0, 10) + " " + utc.substr(11, 5);
}

std::string StandText(const KeyHolder& member, Step step) {
  if (member.state == "suspect") return "suspect and does not answer probes";
  if (!member.trouble.empty()) return "alive but reports " + member.trouble;
  const bool seal = step == Step::kActivate;
  const std::optional<uint64_t>& has = seal ? member.sealing : member.held;
  const std::string age = AgeText(member);
  if (!has) return "alive but has not reported its keys";
  return std::string("alive but ") +
         (seal ? "still encrypts with an old key" : "lacks the new key") +
         (age.empty() || *member.seen_s < kFreshS ? "" : " as of " + age + " ago");
}

std::string WaitingText(const KeyHolder& member, Step step) {
  return "waiting for " + member.name + ", which is " + StandText(member, step);
}

std::string ReachedText(const RotationProgress& progress) {
  const bool seal = progress.step == Step::kActivate;
  return Number(progress.reached) + " of " + Plural(progress.nodes.size(), "known member") +
         (progress.nodes.size() == 1 ? (seal ? " encrypts with" : " has")
                                     : (seal ? " encrypt with" : " have")) +
         " the new key" +
         (progress.store_code.empty() ? "" : "; database error: " + progress.store_code);
}

std::string BeginText(const RotationRecord& record) {
  std::string text = "Rotating the key of " + record.cluster;
  if (record.from.generation != 0) text += " from " + record.from.id;
  text += " to " + record.to.id + ".";
  if (record.automatic) return text;
  return text + " If you interrupt this command before step 3/4, run it again.";
}

std::string StepText(Step step, const RotationRecord& record) {
  const RotationProgress& progress = record.progress;
  const std::string to = record.to.id, from = record.from.id;
  if (step == Step::kPrepare) {
    const std::string kek = record.kek.empty() ? "" : ", encrypted with KEK " + record.kek;
    return (record.resumed ? "new key already stored" : "new key stored") + kek +
           RemovedEarlyText(record.removed_early);
  }
  if (step == Step::kRetire) {
    if (record.from.generation == 0) return "there is no older key to retire";
    if (record.removed) {
      return record.left_key.empty()
                 ? "all older keys are destroyed"
                 : "the members reject all older keys, but Systems still has one";
    }
    const char* const kept = record.is_old_key_kept ? kKeptForDownHosts : "";
    if (record.retire_at.empty() || record.retire_after_s == 0) {
      return "members accept " + from + " while a live member needs it" + kept;
    }
    return "members accept " + from + " until " + MinuteText(record.retire_at) + " UTC (" +
           HumanDuration(static_cast<double>(record.retire_after_s)) + ")" + kept;
  }
  const bool is_one = progress.living == 1;
  std::string text =
      Number(progress.living_reached) + " of " + Plural(progress.living, "live member");
  if (step == Step::kSpread) {
    text += is_one ? " has the new key" : " have the new key";
  } else {
    text += (is_one ? " encrypts with " : " encrypt with ") + to;
  }
  const size_t skipped = progress.Of(Kind::kSkipped).size();
  if (skipped > 0) text += ", " + Number(skipped) + " skipped";
  if (step == Step::kSpread) text += AbsentCountsText(progress.Of(Kind::kAbsent));
  const bool is_lossless = record.key_drops == 0 && record.key_drops_members > 0;
  if (step == Step::kActivate && !is_lossless) text += "; " + DropsText(record);
  return text;
}

std::string RemovedEarlyText(const std::vector<std::string>& ids) {
  if (ids.empty()) return "";
  return "; the key ring was full, so the retired key" + std::string(ids.size() == 1 ? " " : "s ") +
         JoinWords(ids) + (ids.size() == 1 ? " was" : " were") + " removed early";
}

bool HasLeftSharedStore(const KeyHolder& member) {
  return member.state == "left" && member.in_store;
}

std::string AbsentCountsText(const std::vector<const NodeProgress*>& nodes) {
  size_t down = 0, left = 0;
  for (const NodeProgress* node : nodes) {
    if (!node->member.living) ++(HasLeftSharedStore(node->member) ? left : down);
  }
  return (down == 0 ? "" : ", " + Number(down) + " down") +
         (left == 0 ? "" : ", " + Number(left) + (left == 1 ? " has left" : " have left"));
}

std::string DownHostsText(const RotationRecord& record, bool is_status) {
  std::string text;
  for (const bool left : {false, true}) {
    std::vector<const NodeProgress*> nodes = record.progress.Of(Kind::kAbsent);
    std::erase_if(nodes,
                  [&](const auto* node) { return HasLeftSharedStore(node->member) != left; });
    for (const auto& [need, names] : Grouped(nodes, [&](const NodeProgress& node) {
           return NeedText(node.member, record, is_status);
         })) {
      const bool is_one = names.size() == 1;
      text += text.empty() ? "" : " ";
      text += record.is_leak_recorded ? JoinWords(names) : JoinNames(names);
      text += !left ? Is(names.size()) + "down. " : is_one ? " has left. " : " have left. ";
      text += (is_one ? "It " : "Each ") + need + ".";
    }
  }
  return text;
}

std::string DoneText(const RotationRecord& record) {
  std::string text = "Done in " + HumanDuration(record.seconds) + ".";
  if (record.removed)
    text += " The cluster uses key " + record.to.id + " and rejects all older keys.";
  if (const std::string down = DownHostsText(record); !down.empty()) text += " " + down;
  for (const auto& [stand, names] :
       Grouped(record.progress.Of(Kind::kSkipped),
               [&](const NodeProgress& node) { return StandText(node.member, Step::kSpread); })) {
    text += " " + JoinNames(names) +
            (names.size() == 1 ? " was skipped. It is " : " were skipped. Each is ") + stand + ".";
  }
  if (!record.progress.Of(Kind::kSkipped).empty()) {
    text += record.removed
                ? " A skipped member is locked out until it has the new key."
                : " A skipped member needs the new key before " + record.from.id + " is removed.";
  }
  return text;
}

json::object RotationJson(const RotationRecord& record) {
  const auto key = [](const KeyName& name) -> json::value {
    if (name.generation == 0) return nullptr;
    return json::object{{"generation", name.generation}, {"id", name.id}};
  };
  const auto list = [](const std::vector<std::string>& texts) {
    return json::array(texts.begin(), texts.end());
  };
  return {{"cluster", record.cluster},
          {"from", key(record.from)},
          {"to", key(record.to)},
          {"resumed", record.resumed},
          {"seconds", std::round(record.seconds * 1000) / 1000},
          {"known", record.progress.nodes.size()},
          {"living", record.progress.living},
          {"absent", list(record.progress.NamesOf(Kind::kAbsent))},
          {"skipped", list(record.progress.NamesOf(Kind::kSkipped))},
          {"key_drops", record.key_drops},
          {"key_drops_members", record.key_drops_members},
          {"removed", record.removed},
          {"removed_early", list(record.removed_early)},
          {"retire_at",
           record.retire_at.empty() ? json::value(nullptr) : json::value(record.retire_at)}};
}

Complaint RotationComplaint(const RotationRecord& record, const RotationOrder& order) {
  const bool is_destroying = record.is_leak_recorded && record.step == Step::kRetire;
  if (is_destroying &&
      (record.end == RotationEnd::kStalled || ErrorCode(record.status) == codes::kKeyStillNeeded)) {
    return NotDestroyedComplaint(record, order);
  }
  switch (record.end) {
    case RotationEnd::kStalled:
      return StalledComplaint(record, order);
    case RotationEnd::kInterrupted:
      return InterruptedComplaint(record, order);
    case RotationEnd::kFailed:
    case RotationEnd::kDone:
      break;
  }
  return FailedComplaint(record, order);
}

}  // namespace sotto::cli
