// sotto keys ls, history, verify: the cluster's keys, who holds them, what was done.
#include <algorithm>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "cmd/sotto/commands/keys/keys.h"
#include "cmd/sotto/commands/keys/keys_left.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/rotation/rotation_text.h"
#include "gossip/base/short_list.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "sotto/error_codes.h"
#include "store/tables/key_provenance.h"

namespace sotto::cli {
namespace {

Field Minutes(const char* name, const RowText& time) {
  return {.name = name,
          .text = [time](size_t row) { return MinuteText(time(row)); },
          .raw = time,
          .wide = true};
}

// Only the database shows who has an old key. Without it, the list is not complete.
Field PartOfKnown(const char* name, const api::Response<std::vector<api::Key>>& list,
                  uint64_t api::Key::* part) {
  const std::vector<api::Key>& rows = list.data;
  const auto text = [part, is_complete = list.complete](const api::Key& key) {
    const bool is_old = key.state == "retired" || key.state == "removed";
    const bool is_minimum = is_old && (key.other_stores > 0 || !is_complete) &&
                            part == &api::Key::held_by && key.held_by < key.known;
    return PlainOf(key.*part) + (is_minimum ? "+ of " : " of ") + PlainOf(key.known);
  };
  return {name, Cells(rows, text), Cells(rows, part)};
}

// "missing on: gw-6 (dead), gw-3 (KEK_MISSING)": the members that lack the key. Without `heard`,
// the members with a separate database that did not answer, and so may lack it.
std::string MissingText(const api::Key& row, bool heard) {
  std::vector<std::string> missing;
  for (const api::MissingHolder& member : row.missing) {
    if (member.heard != heard) continue;
    const bool lives = member.state == "alive" || member.state == "suspect";
    const std::string& reason = lives && !member.trouble.empty() ? member.trouble : member.state;
    missing.push_back(member.name + " (" + (reason.empty() ? "down" : reason) + ")");
  }
  if (missing.empty()) return "";
  const size_t shown = missing.size() > kHolderNamesMax ? kHolderNamesMax - 1 : kHolderNamesMax;
  return (heard ? "missing on: " : "may be missing on: ") + ShortList(missing, shown);
}

// Whether another member uses this node's database.
bool IsDatabaseShared(const api::Key& key) { return key.other_stores + 1 < key.known; }

// A shared database keeps a key past its time until all hosts encrypt with a newer one.
bool MayStayLonger(const api::Key& key, const std::vector<api::Key>& rows) {
  return IsDatabaseShared(key) && std::ranges::any_of(rows, [&](const api::Key& other) {
           return other.generation <= key.generation && other.seals_for > 0;
         });
}

std::string NoteText(const api::Key& row, bool may_stay_longer) {
  const std::string& state = row.state;
  std::vector<std::string> notes;
  const std::string& until = row.retire_at;
  if (state == "retired" && !until.empty()) {
    notes.push_back("accepted until " + MinuteText(until) + (may_stay_longer ? " or later" : ""));
  }
  if (state == "removed" && !until.empty()) notes.push_back("removed at " + MinuteText(until));
  if (state == "prepared" && row.automatic) notes.emplace_back("will be activated automatically");
  for (const bool heard : {true, false}) {
    const std::string missing = MissingText(row, heard);
    if (!missing.empty()) notes.push_back(missing);
  }

  if (state != "removed" && !row.held_here) notes.emplace_back("not loaded on this node");
  return absl::StrJoin(notes, "; ");
}

absl::StatusOr<int> ListKeys(Context& context, bool removed) {
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client(kQueryTimeoutS));
  SOTTO_ASSIGN_OR_RETURN(const auto envelope,
                         client.Call(api::kGetKeys, {.ask = true, .removed = removed}));
  // Scripts read the TSV field names, so those stay as they were released.
  const bool is_tsv = context.format() == Format::kTsv;
  const std::vector<api::Key>& rows = envelope.data;
  const auto state = [](const api::Key& key) { return absl::AsciiStrToUpper(key.state); };
  const auto frames = [](const api::Key& key) {
    return key.frames_sealed ? HumanCount(*key.frames_sealed) : "";
  };
  const auto note = [&](const api::Key& key) {
    return NoteText(key, !is_tsv && MayStayLonger(key, rows));
  };
  ListView view;
  view.fields = {{"GEN", Cells(rows, &api::Key::generation)},
                 {"FINGERPRINT", Cells(rows, &api::Key::id)},
                 {"STATE", Cells(rows, state), Cells(rows, &api::Key::state)},
                 PartOfKnown("HELD BY", envelope, &api::Key::held_by),
                 PartOfKnown(is_tsv ? "SEALS FOR" : "ACTIVE ON", envelope, &api::Key::seals_for),
                 Minutes("CREATED", Cells(rows, &api::Key::created_at)),
                 Minutes("ACTIVATED", Cells(rows, &api::Key::activated_at)),
                 {.name = "BY", .text = Cells(rows, &api::Key::actor), .wide = true},
                 {.name = "ALGORITHM", .text = Cells(rows, &api::Key::algorithm), .wide = true},
                 {.name = "KEK", .text = Cells(rows, &api::Key::kek), .wide = true},
                 {.name = is_tsv ? "FRAMES SEALED" : "FRAMES ENCRYPTED",
                  .text = Cells(rows, frames),
                  .raw = Cells(rows, &api::Key::frames_sealed),
                  .wide = true,
                  .right = true},
                 {.name = "NOTE", .text = Cells(rows, note), .wraps = true}};
  view.empty = "This node has no cluster key.";
  if (!rows.empty() && rows[0].other_stores > 0 && IsDatabaseShared(rows[0])) {
    const uint64_t others = rows[0].other_stores;
    view.footer = {Plural(others, "member") +
                   (others == 1 ? " uses a separate database" : " use separate databases") +
                   ", and may have other old keys."};
  }
  const int exit = PrintList(context, envelope.json, view);
  if (removed) WarnOfLeftKey(context, client);
  return exit;
}

// The actor without a node's internal role: "leader (gw-1)" becomes "gw-1". The daemon reads the
// stored words, so only tables reword them.
std::string ShortActor(const api::KeyChange& row) {
  const std::string& actor = row.actor;
  for (const std::string_view role :
       {"leader (", "member (", "destruction (", "replacement (", "order ("}) {
    if (actor.starts_with(role) && actor.ends_with(')')) {
      return actor.substr(role.size(), actor.size() - role.size() - 1);
    }
  }
  return actor.substr(0, actor.find(" (following the other members)"));
}

// "leak by uid 0" would read as if that user had leaked the key.
std::string FullDetail(const api::KeyChange& row) {
  const std::string_view leak = KeyProvenance::kLeak;
  if (!row.origin || row.origin->reason != leak) return row.detail;
  return "rotate --now" + row.detail.substr(std::min(leak.size(), row.detail.size()));
}

// Who caused the change, and which hosts it skipped or locked out.
std::string ShortDetail(const api::KeyChange& row) {
  if (row.origin && row.origin->reason != "unknown") {
    const std::string text = absl::StrReplaceAll(FullDetail(row), {{" at " + row.origin->at, ""}});
    return text.substr(0, text.find("; imported from the row"));
  }
  // The leader or another member finishes a change that someone else has started.
  const bool is_automatic = row.actor.starts_with("leader (") || row.actor.starts_with("member (");
  std::string by = (is_automatic ? "automatically, on " : "by ") + ShortActor(row);
  if (row.action == "adopt" || row.detail.empty()) return by;
  if (row.action != "activate") return by + "; " + row.detail;
  // The first clause only names the previous key.
  return by + row.detail.substr(std::min(row.detail.find(';'), row.detail.size()));
}

absl::StatusOr<int> RunHistory(Context& context, int64_t limit) {
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client(kQueryTimeoutS));
  SOTTO_ASSIGN_OR_RETURN(const auto envelope, client.Call(api::kGetKeyHistory, {.limit = limit}));
  using Change = api::KeyChange;
  const std::vector<Change>& rows = envelope.data;
  const auto time = [](const Change& row) {
    return ParseUtc(row.at) ? row.at.substr(0, 10) + " " + row.at.substr(11, 8) : row.at;
  };
  const auto detail = context.format() == Format::kWide ? FullDetail : ShortDetail;
  ListView view;
  view.fields = {{"AT", Cells(rows, time), Cells(rows, &Change::at)},
                 {"ACTION", Cells(rows, &Change::action)},
                 {"GEN", Cells(rows, &Change::generation)},
                 {"FINGERPRINT", Cells(rows, &Change::id)},
                 {.name = "BY",
                  .text = Cells(rows, ShortActor),
                  .raw = Cells(rows, &Change::actor),
                  .wide = true},
                 {"DETAIL", Cells(rows, detail), Cells(rows, &Change::detail)}};
  view.empty = "No key changes are recorded.";
  return PrintList(context, envelope.json, view);
}

absl::StatusOr<int> RunVerify(Context& context, bool repair) {
  // The database may be far away.
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client(3 * kQueryTimeoutS));
  SOTTO_ASSIGN_OR_RETURN(const auto envelope, client.Call(api::kPostKeyVerify, {.repair = repair}));
  const std::vector<api::KeyCheck>& checks = envelope.data;
  const auto faults = static_cast<size_t>(std::ranges::count(checks, false, &api::KeyCheck::ok));
  const auto result = [](const api::KeyCheck& check) -> std::string {
    if (!check.ok) return "FAULT";
    return check.repaired ? "repaired" : "ok";
  };
  const auto color = [](const api::KeyCheck& check) {
    return std::string(check.ok ? "green" : "red");
  };
  ListView view;
  view.fields = {{.name = "RESULT", .text = Cells(checks, result), .color = Cells(checks, color)},
                 {"CHECK", Cells(checks, &api::KeyCheck::name)},
                 {"CODE", Cells(checks, &api::KeyCheck::code)}};
  view.notes = [&checks](size_t row) -> std::vector<std::string> {
    if (checks[row].ok || checks[row].message.empty()) return {};
    return {checks[row].message};
  };
  view.footer = {Plural(checks.size(), "check") + ", " + std::to_string(faults) + " failed"};
  const auto fault = std::ranges::find(checks, false, &api::KeyCheck::ok);
  if (faults > 0 && fault->code == codes::kRowChanged) {
    view.footer.emplace_back(
        "The key in the row is not active yet. Run `sotto keys status --wait`, then verify again.");
  } else if (faults > 0) {
    view.footer.push_back(
        "Run `sotto explain " + fault->code + "` for details." +
        (repair
             ? ""
             : " If the database was restored from a backup, run `sotto keys verify --repair`."));
  }
  const int exit = PrintList(context, envelope.json, view);
  WarnOfLeftKey(context, client);
  return exit == kExitOk && faults > 0 ? kExitFailed : exit;
}

}  // namespace

void AddKeysLs(Verb& keys) {
  const auto removed = std::make_shared<bool>(false);
  keys.Sub("ls", "List the cluster keys, and how many members have and use each")
      .Details(
          "FINGERPRINT is the same on every host, and GEN is the key's number in this node's "
          "database. A count such as 1+ is a minimum, because a member with its own database does "
          "not report its old keys.")
      .Switch("--removed", removed.get(), "Also list removed keys")
      .Example("sotto keys ls", "List the keys by generation and fingerprint")
      .Example("sotto keys ls -o wide",
               "Also show the times, creator, cipher, key-encryption key and encrypted frames")
      .RunWith(ListKeys, removed);
}

void AddKeysVerify(Verb& keys) {
  const auto repair = std::make_shared<bool>(false);
  keys.Sub("verify", "Check the keys in the database, and exit 1 if a check fails")
      .Switch("--repair", repair.get(),
              "Write this node's keys to a database that was restored from an old backup")
      .Example("sotto keys verify", "Compare the database with the keys that this node holds")
      .RunWith(RunVerify, repair);
}

void AddKeysHistory(Verb& keys) {
  const auto limit = std::make_shared<int64_t>(50);
  keys.Sub("history", "List who changed which key, newest first")
      .Number("--limit", limit.get(), 1, 10'000, "N", "Show at most N changes (default: 50)")
      .Example("sotto keys history --limit 10", "Show the last ten key changes")
      .RunWith(RunHistory, limit);
}

}  // namespace sotto::cli
