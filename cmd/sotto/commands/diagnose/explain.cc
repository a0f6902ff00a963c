// sotto explain: what a code means, why it happens, what to do. Works offline.
#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <memory>
#include <ostream>
#include <string>
#include <vector>

#include "cmd/agent/findings/setup_advice.h"
#include "cmd/codes/codes.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/members/event_text.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/output/width.h"
#include "cmd/sotto/verb.h"
#include "gossip/base/error_codes.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;

json::string Text(std::string_view text) { return json::string(text.data(), text.size()); }

json::object CodeJson(const CodeInfo& info) {
  return {{"code", Text(info.code)},
          {"what", Text(info.what)},
          {"why", Text(info.why)},
          {"fix", Text(info.fix)}};
}

int ListCodes(Context& context, const std::string& columns) {
  json::array rows;
  for (const CodeInfo& info : AllCodes()) rows.push_back(CodeJson(info));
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
  const json::value envelope = LocalEnvelope("sotto.code/1", CodeJson(*info));
  return PrintOne(context, envelope, [&](std::ostream& out) {
    const size_t columns = std::min<size_t>(static_cast<size_t>(context.streams().columns), 100);
    out << info->code << '\n';
    PrintWrapped(out, "  what", info->what, columns);
    PrintWrapped(out, "  why", info->why, columns);
    const std::vector<const SetupAdvice*> variants = AdviceVariants(info->code);
    for (const SetupAdvice* one : variants) PrintWrapped(out, "  do", LabelledFix(*one), columns);
    PrintWrapped(out, "  do", (variants.empty() ? "" : "Otherwise: ") + std::string(info->fix),
                 columns);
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
  verb.Word("CODE", &flags->code, false,
            "Code from an error message or the log, or \"events\" (default: list all codes)")
      .Text("--columns", &flags->columns, "A,B",
            "Columns to show in the list of codes: code, what, why, do (default: code,what)")
      .Example("sotto explain KEY_BAD_LENGTH", "Explain one error code")
      .Example("sotto explain events", "Explain the event types that `sotto events` shows")
      .Run([&context, flags] {
        if (flags->code.empty()) return ListCodes(context, flags->columns);
        if (flags->code == "events") return ExplainEvents(context);
        return ExplainCode(context, flags->code);
      });
}

}  // namespace sotto::cli
