// sotto event: says something to every member.
#include <memory>
#include <string>

#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/members/payload.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "sotto/coded_error.h"

namespace sotto::cli {
namespace {

struct EventFlags {
  std::string name;
  std::string payload;
  std::string file;
  bool no_coalesce = false;
};

absl::StatusOr<int> RunEvent(Context& context, const EventFlags& flags) {
  SOTTO_ASSIGN_OR_RETURN(const auto payload, ReadPayload(context, flags.payload, flags.file));
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client());
  const api::EventRequest body{
      .name = flags.name, .coalesce = !flags.no_coalesce, .content = RequestPayloadOf(payload)};
  SOTTO_ASSIGN_OR_RETURN(const auto envelope, client.Call(api::kPostEvent, body));
  return PrintDone(context, envelope,
                   envelope.observer + " sent an event to all members: " + flags.name +
                       (payload.empty() ? "" : ", " + Plural(payload.size(), "byte")));
}

}  // namespace

void AddEvent(Verb& root) {
  const auto flags = std::make_shared<EventFlags>();
  Verb verb =
      root.Sub("event", "Send a user event to all members")
          .Details("Each member runs its matching handlers and shows the event in `sotto watch`.");
  verb.Word("NAME", &flags->name, true, "Name of the event, such as deploy or cache/flush")
      .Word("PAYLOAD", &flags->payload, false,
            "Data to send, up to about 1 KiB; - reads standard input")
      .Text("--file", &flags->file, "FILE", "Read the payload from FILE")
      .Switch("--no-coalesce", &flags->no_coalesce,
              "Never let a newer event of the same name replace this one. It affects only programs "
              "that embed sotto and set event_coalesce; sottod never coalesces events")
      .Example("sotto event deploy v7",
               "Run the \"user_event:deploy\" handlers on every member, with the payload v7")
      .Example("sotto event config --file new.json", "Send a file as the payload")
      .Example("date | sotto event tick -", "Read the payload from standard input")
      .RunWith(RunEvent, flags);
}

}  // namespace sotto::cli
