// sotto keys ls, history, verify: the cluster's keys, who holds them, what was done.
#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "cmd/api/client/api_client.h"
#include "cmd/sotto/commands/keys/keys.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/rotation/rotation_text.h"
#include "gossip/base/error_codes.h"

namespace sotto::cli {
namespace {

Field Minutes(const char* name, const RowText& time, bool wide) {
  return {.name = name,
          .text = [time](size_t row) { return MinuteText(time(row)); },
          .raw = time,
          .wide = wide};
}

Field PartOfKnown(const char* name, const std::vector<api::Key>& rows, uint64_t api::Key::*part) {
  const auto text = [part](const api::Key& key) {
    const bool is_old = key.state == "retired" || key.state == "removed";
    const bool is_minimum =
        is_old && key.other_stores > 0 && part == &api::Key::held_by && key.held_by < key.known;
    return PlainOf(key.*part) + (is_minimum ? "+ of " : " of ") + PlainOf(key.known);
  };
  return {name, Cells(rows, text), Cells(rows, part)};
}

// "missing on: gw-6 (dead), gw-3 (KEK_MISSING)": the members that lack the key. Without `heard`,
// the members with a separate database that did not answer, and so may lack it.
std::string MissingText(const api::Key& row, bool heard) {
  std::string text;
  std::vector<api::MissingHolder> missing;
  for (const api::MissingHolder& member : row.missing) {
    if (member.heard == heard) missing.push_back(member);
  }
  const std::string head = heard ? "missing on: " : "may be missing on: ";
  for (size_t i = 0; i < missing.size(); ++i) {
    if (i + 1 >= kHolderNamesMax && missing.size() > kHolderNamesMax) {
      return text + " and " + std::to_string(missing.size() - i) + " more";
    }
    const std::string trouble = missing[i].trouble;
    const std::string state = missing[i].state;
    const bool lives = state == "alive" || state == "suspect";
    text += (i == 0 ? head : ", ") + missing[i].name + " (" +
            (lives && !trouble.empty() ? trouble
             : state.empty()           ? "down"
                                       : state) +
            ")";
  }
  return text;
}

std::string NoteText(const api::Key& row) {
  const std::string& state = row.state;
  std::vector<std::string> notes;
  const std::string& until = row.retire_at;
  if (state == "retired" && !until.empty()) notes.push_back("accepted until " + MinuteText(until));
  if (state == "removed" && !until.empty()) notes.push_back("removed at " + MinuteText(until));
  if (state == "prepared" && row.automatic) notes.emplace_back("will be activated automatically");
  for (const bool heard : {true, false}) {
    const std::string missing = MissingText(row, heard);
    if (!missing.empty()) notes.push_back(missing);
  }

  if (state != "removed" && !row.held_here) notes.emplace_back("not loaded on this node");
  std::string text;
  for (const std::string& note : notes) text += (text.empty() ? "" : "; ") + note;
  return text;
}

int ListKeys(Context& context, bool removed) {
  auto client = context.Client();
  if (!client.ok()) return context.Fail(client.status());
  client->set_timeout_s(context.TimeoutOr(kQueryTimeoutS));
  const auto envelope = client->Call(api::kGetKeys, {.ask = true, .removed = removed});
  if (!envelope.ok()) return context.Fail(envelope.status());
  // Scripts read the TSV field names, so those stay as they were released.
  const bool is_tsv = context.format() == Format::kTsv;
  const std::vector<api::Key>& rows = envelope->data;
  const auto state = [](const api::Key& key) { return absl::AsciiStrToUpper(key.state); };
  const auto frames = [](const api::Key& key) {
    return key.frames_sealed ? HumanCount(*key.frames_sealed) : "";
  };
  ListView view;
  view.fields = {{"GEN", Cells(rows, &api::Key::generation)},
                 {"FINGERPRINT", Cells(rows, &api::Key::id)},
                 {"STATE", Cells(rows, state), Cells(rows, &api::Key::state)},
                 PartOfKnown("HELD BY", rows, &api::Key::held_by),
                 PartOfKnown(is_tsv ? "SEALS FOR" : "ACTIVE ON", rows, &api::Key::seals_for),
                 Minutes("CREATED", Cells(rows, &api::Key::created_at), false),
                 Minutes("ACTIVATED", Cells(rows, &api::Key::activated_at), true),
                 {.name = "BY", .text = Cells(rows, &api::Key::actor), .wide = true},
                 {.name = "ALGORITHM", .text = Cells(rows, &api::Key::algorithm), .wide = true},
                 {.name = "KEK", .text = Cells(rows, &api::Key::kek), .wide = true},
                 {.name = is_tsv ? "FRAMES SEALED" : "FRAMES ENCRYPTED",
                  .text = Cells(rows, frames),
                  .raw = Cells(rows, &api::Key::frames_sealed),
                  .right = true},
                 {.name = "NOTE", .text = Cells(rows, NoteText), .cut = true}};
  view.empty = "This node has no cluster key.";
  for (const api::Key& row : envelope->data) {
    const uint64_t others = row.other_stores;
    if (others == 0) continue;
    view.footer = {
        Plural(others, "member") +
            (others == 1 ? " uses a separate database" : " use separate databases") +
            ". GEN is the key's number in this node's database. FINGERPRINT is the same on "
            "every node.",
        "A member with a separate database does not report its old keys, and may have some that "
        "are not listed."};
    break;
  }
  return PrintList(context, envelope->json, view);
}

int RunHistory(Context& context, int64_t limit) {
  auto client = context.Client();
  if (!client.ok()) return context.Fail(client.status());
  client->set_timeout_s(context.TimeoutOr(kQueryTimeoutS));
  const auto envelope = client->Call(api::kGetKeyHistory, {.limit = limit});
  if (!envelope.ok()) return context.Fail(envelope.status());
  using Change = api::KeyChange;
  const std::vector<Change>& rows = envelope->data;
  const auto time = [](const Change& row) {
    return ParseUtc(row.at) ? row.at.substr(0, 10) + " " + row.at.substr(11, 8) : row.at;
  };
  ListView view;
  view.fields = {{"AT", Cells(rows, time), Cells(rows, &Change::at)},
                 {"ACTION", Cells(rows, &Change::action)},
                 {"GEN", Cells(rows, &Change::generation)},
                 {"FINGERPRINT", Cells(rows, &Change::id)},
                 {"BY", Cells(rows, &Change::actor)},
                 {.name = "DETAIL", .text = Cells(rows, &Change::detail), .cut = true}};
  view.empty = "No key changes are recorded.";
  return PrintList(context, envelope->json, view);
}

int RunVerify(Context& context, bool repair) {
  auto client = context.Client();
  if (!client.ok()) return context.Fail(client.status());
  client->set_timeout_s(context.TimeoutOr(3 * kQueryTimeoutS));  // the database may be far away
  const auto envelope = client->Call(api::kPostKeyVerify, {.repair = repair});
  if (!envelope.ok()) return context.Fail(envelope.status());
  const std::vector<api::KeyCheck>& checks = envelope->data;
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
  if (faults > 0) {
    for (const api::KeyCheck& row : checks) {
      if (row.ok) continue;
      if (row.code == codes::kRowChanged) {
        view.footer.emplace_back(
            "The key in the row is not active yet. Run `sotto keys status --wait`, then "
            "verify again.");
        break;
      }
      view.footer.push_back(
          "Run `sotto explain " + row.code + "` for details." +
          (repair
               ? ""
               : " If the database was restored from a backup, run `sotto keys verify --repair`."));
      break;
    }
  }
  const int exit = PrintList(context, envelope->json, view);
  return exit == kExitOk && faults > 0 ? kExitFailed : exit;
}

}  // namespace

void AddKeysLs(Verb& keys) {
  Context& context = keys.context();
  const auto removed = std::make_shared<bool>(false);
  keys.Sub("ls", "List the cluster keys, and how many members have and use each")
      .Switch("--removed", removed.get(), "Also list removed keys")
      .Example("sotto keys ls", "List the keys by generation and fingerprint")
      .Example("sotto keys ls -o wide",
               "Also show the activation time, creator, algorithm and key-encryption key")
      .Run([&context, removed] { return ListKeys(context, *removed); });
}

void AddKeysVerify(Verb& keys) {
  Context& context = keys.context();
  const auto repair = std::make_shared<bool>(false);
  keys.Sub("verify", "Check the keys in the database, and exit 1 if a check fails")
      .Switch("--repair", repair.get(),
              "Write this node's keys to a database that was restored from an old backup")
      .Example("sotto keys verify", "Compare the database with the keys that this node holds")
      .Run([&context, repair] { return RunVerify(context, *repair); });
}

void AddKeysHistory(Verb& keys) {
  Context& context = keys.context();
  const auto limit = std::make_shared<int64_t>(50);
  keys.Sub("history", "List who changed which key, newest first")
      .Number("--limit", limit.get(), 1, 10'000, "N", "Show at most N changes (default: 50)")
      .Example("sotto keys history --limit 10", "Show the last ten key changes")
      .Run([&context, limit] { return RunHistory(context, *limit); });
}

}  // namespace sotto::cli
