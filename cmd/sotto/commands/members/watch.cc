// sotto watch: what changes, as it changes: a line each, after one about how things stand.
#include <algorithm>
#include <boost/json/array.hpp>
#include <memory>
#include <ostream>
#include <string>
#include <vector>

#include "absl/strings/str_split.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/members/event_text.h"
#include "cmd/sotto/commands/members/payload.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/follow.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "sotto/error_codes.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;

struct WatchFlags {
  std::vector<std::string> only;
  int64_t count = 0;
  bool end_with_daemon = false;
};

class Watching {
 public:
  Watching(Context& context, const WatchFlags& flags) : context_(context), flags_(flags) {}

  bool OnEvent(const api::StreamEvent& event) {
    const std::optional<json::value> value = api::ParseJson(event.data);
    if (!value) return true;
    if (event.event == "snapshot") {
      PrintSnapshot(api::ReadResponse(api::kGetStream, *value));
    } else if (event.event == "resync") {
      context_.Note(
          "note: some events were dropped because the output was read too slowly. The current "
          "state follows.");
    } else if (const auto change = api::FromJson<api::Event>(*value);
               event.event == "event" && Wanted(change.event)) {
      PrintChange(change, *value);
      if (flags_.count > 0 && ++seen_ >= flags_.count) return false;
    }
    context_.out().flush();
    return static_cast<bool>(context_.out());
  }

 private:
  bool Wanted(const std::string& word) const {
    return flags_.only.empty() ||
           std::find(flags_.only.begin(), flags_.only.end(), word) != flags_.only.end();
  }

  void PrintSnapshot(const api::Response<std::vector<api::Member>>& envelope) {
    if (context_.prints_json()) {
      context_.out() << JsonLine(envelope.json) << '\n';
      return;
    }
    if (context_.format() == Format::kTsv) return;
    size_t alive = 0;
    std::string others;
    for (const api::Member& member : envelope.data) {
      const std::string& state = member.state;
      alive += state == "alive" ? 1 : 0;
      if (state != "alive") others += ", " + member.name + " " + state;
    }
    context_.out() << Escape(envelope.observer + " sees " + Plural(alive, "member") + " alive" +
                             others + ". Waiting for changes:")
                   << '\n';
  }

  void PrintChange(const api::Event& event, const json::value& raw) {
    if (context_.prints_json()) {
      context_.out() << JsonLine(raw) << '\n';
    } else if (context_.format() == Format::kTsv) {
      for (const std::string& text :
           {PlainOf(event.seq), event.t, event.event, event.member, event.message.name}) {
        context_.out() << EscapeTsv(text) << '\t';
      }
      context_.out() << EscapeTsv(api::DecodePayload(event.message.content)) << '\n';
    } else {
      context_.out() << EventLine(event) << '\n';
    }
  }

  Context& context_;
  const WatchFlags& flags_;
  int64_t seen_ = 0;
};

absl::StatusOr<int> RunWatch(Context& context, WatchFlags flags) {
  std::vector<std::string> known;
  for (const EventWord& word : EventWords()) known.emplace_back(word.word);
  std::vector<std::string> words;
  for (const std::string& text : flags.only) {
    for (const absl::string_view word : absl::StrSplit(text, ',')) words.emplace_back(word);
  }
  for (const std::string& word : words) {
    if (std::find(known.begin(), known.end(), word) != known.end()) continue;
    return context.FailUsage(
        "unknown event type \"" + word + "\"" + DidYouMean(Nearest(word, known)),
        "sotto explain events");
  }
  flags.only = std::move(words);
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client());
  Watching watching(context, flags);
  ApiClient::StreamHandler handler;
  handler.on_event = [&watching](const api::StreamEvent& event) { return watching.OnEvent(event); };
  const FollowOptions options{.end_with_daemon = flags.end_with_daemon};
  const absl::Status status = Follow(context, client, options, handler);
  return status.ok() ? kExitOk : context.Fail(status);
}

}  // namespace

void AddWatch(Verb& root) {
  const auto flags = std::make_shared<WatchFlags>();
  Verb verb = root.Sub("watch", "Print membership changes, user events and queries as they happen");
  verb.ListOfWords(
          "--only", &flags->only, "TYPE",
          "Print only these event types, such as died,user_event (see `sotto explain events`)")
      .Number("-c,--count", &flags->count, 0, 1'000'000'000, "N",
              "Exit after N events (default: no limit)");
  AddEndWithDaemon(verb, &flags->end_with_daemon);
  verb.Example("sotto watch", "Print events until you press Ctrl-C")
      .Example("sotto watch -o jsonl", "Print the member list, then each event, as JSON lines")
      .Example("sotto watch --only died -c 1", "Wait until a member is declared dead")
      .RunWith(RunWatch, flags);
}

}  // namespace sotto::cli
