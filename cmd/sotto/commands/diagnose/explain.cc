// sotto explain: what a code means, why it happens, what to do. Works offline.
#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <memory>
#include <ostream>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_join.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/members/event_text.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/output/width.h"
#include "cmd/sotto/verb.h"
#include "gossip/server/codes/advice.h"
#include "gossip/server/codes/codes.h"
#include "sotto/error_codes.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;

json::string Text(std::string_view text) { return json::string(text.data(), text.size()); }

json::object CodeJson(const CodeInfo& info, const std::string& fix) {
  return {{"code", Text(info.code)},
          {"what", Text(info.what)},
          {"why", Text(info.why)},
          {"fix", Text(fix)}};
}

int ListCodes(Context& context, const std::string& columns) {
  json::array rows;
  for (const CodeInfo& info : AllCodes()) rows.push_back(CodeJson(info, FindAdvice(info.code).fix));
  ListView view;
  view.columns = columns;
  const auto add = [&](const char* name, const char* key, bool wide) {
    view.fields.push_back({.name = name,
                           .text = JsonCells(rows, key),
                           .wide = wide,
                           .cut = std::string_view(key) != "code"});
  };
  add("CODE", "code", false);
  add("WHAT", "what", false);
  add("WHY", "why", true);
  add("DO", "fix", true);
  return PrintList(context, LocalEnvelope("sotto.codes/1", rows), view);
}

int ExplainEvents(Context& context) {
  json::array rows;
  for (const EventWord& word : EventWords()) {
    rows.push_back({{"event", word.word}, {"meaning", word.meaning}});
  }
  ListView view;
  view.fields.push_back({.name = "EVENT", .text = JsonCells(rows, "event")});
  view.fields.push_back({.name = "MEANING", .text = JsonCells(rows, "meaning")});
  return PrintList(context, LocalEnvelope("sotto.event_words/1", rows), view);
}

// `text` broken at spaces, each line after the first indented like it.
void PrintWrapped(std::ostream& out, const char* label, std::string_view text, size_t columns) {
  constexpr size_t kIndent = 8;
  std::string head = label;
  head.resize(kIndent, ' ');
  out << WrapWords(head, std::string(text), std::max(columns, kIndent + 20));
}

void PrintHead(std::ostream& out, const CodeInfo& info, size_t columns) {
  out << info.code << '\n';
  PrintWrapped(out, "  what", info.what, columns);
  PrintWrapped(out, "  why", info.why, columns);
}

size_t PageColumns(Context& context) {
  return std::min<size_t>(static_cast<size_t>(context.streams().columns), 100);
}

// A leak has no error code, because no node can detect it.
int ExplainLeak(Context& context) {
  const std::vector<std::string> responses = {
      "If only the cluster key has leaked, such as in a database dump, run `sotto keys rotate "
      "--now`. Exit code 0 means that every live member rejects all older keys. Then restart any "
      "other program that reads the key. See \"Respond to a leaked key\" in key-rotation.md.",
      "If a host is compromised, first run `sotto evict NAME` on an issuer, and follow its output. "
      "If the host had the CA key, also replace the CA with `sotto ca rotate --compromised`.",
      "If a replica or the replicas' CA key is compromised, eviction is not possible. Stop all "
      "nodes, change the database password, any KEK and the CA, and run `sotto store take-over "
      "--compromised`. Follow \"After a compromise\" in replicas.md."};
  const std::string fix = absl::StrJoin(responses, " ");
  const CodeInfo info{"leak", "Somebody outside the cluster may have one of its keys.",
                      "The response depends on what else the thief has. A new cluster key does not "
                      "keep out a thief who has a node's certificate, the CA key or access to the "
                      "database."};
  const json::value envelope = LocalEnvelope("sotto.code/1", CodeJson(info, fix));
  return PrintOne(context, envelope, [&](std::ostream& out) {
    PrintHead(out, info, PageColumns(context));
    for (const std::string& one : responses) PrintWrapped(out, "  do", one, PageColumns(context));
  });
}

int ExplainCode(Context& context, const std::string& code) {
  const CodeInfo* info = FindCode(code);
  if (info == nullptr) {
    const std::string near(NearestCode(code));
    Complaint complaint{kExitFailed,
                        codes::kCodeUnknown,
                        "unknown error code \"" + code + "\"" + DidYouMean(near),
                        {}};
    return context.Fail(
        complaint.Add("do", near.empty() ? "sotto explain" : "sotto explain " + near));
  }
  const std::string fix = FindAdvice(info->code).fix;
  const json::value envelope = LocalEnvelope("sotto.code/1", CodeJson(*info, fix));
  return PrintOne(context, envelope, [&](std::ostream& out) {
    const size_t columns = PageColumns(context);
    PrintHead(out, *info, columns);
    const std::vector<std::string> variants = FixesBySetup(info->code);
    for (const std::string& one : variants) PrintWrapped(out, "  do", one, columns);
    PrintWrapped(out, "  do", (variants.empty() ? "" : "Otherwise: ") + fix, columns);
  });
}

}  // namespace

void AddExplain(Verb& root) {
  Context& context = root.context();
  struct Flags {
    std::string code, columns;
  };
  const auto flags = std::make_shared<Flags>();
  Verb verb = root.Sub("explain", "Explain an error code: its meaning, cause and fix")
                  .Details("This command does not need a running sottod.");
  verb.Word(
          "CODE", &flags->code, false,
          "Code from an error message or the log, \"events\" or \"leak\" (default: list all codes)")
      .Text("--columns", &flags->columns, "A,B",
            "Columns to show in the list of codes: code, what, why, do (default: code,what)")
      .Example("sotto explain KEY_BAD_LENGTH", "Explain one error code")
      .Example("sotto explain events", "Explain the event types that `sotto events` shows")
      .Example("sotto explain leak", "Show how to respond to a leaked key or a compromised host")
      .Run([&context, flags] {
        if (flags->code.empty()) return ListCodes(context, flags->columns);
        if (flags->code == "events") return ExplainEvents(context);
        if (absl::EqualsIgnoreCase(flags->code, "leak")) return ExplainLeak(context);
        return ExplainCode(context, flags->code);
      });
}

}  // namespace sotto::cli
