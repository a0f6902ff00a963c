// Events as one line, and the words that name them.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_MEMBERS_EVENT_TEXT_H_
#define SOTTO_CMD_SOTTO_COMMANDS_MEMBERS_EVENT_TEXT_H_

#include <span>
#include <string>

#include "gossip/server/api/responses.h"

namespace sotto::cli {

struct EventWord {
  const char* word;
  const char* meaning;
};
// Every word of the API's events.
std::span<const EventWord> EventWords();

// ` "v7"` of something with a payload; ` (base64) AP8=` where it is no text; empty if it is empty.
std::string ShownPayload(const api::Payload& said, bool is_tsv = false);

// `deploy "v7"` of a program's event, `says it evicted gw-3` of a daemon's; empty of any other.
std::string SaidText(const api::Event& event, bool is_tsv = false);
// The event's detail. It also explains an event whose name is jargon.
std::string ShownDetail(const api::Event& event);

// "13:58:02.114  gw-3 suspected by gw-2", fit for a terminal.
std::string EventLine(const api::Event& event);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_MEMBERS_EVENT_TEXT_H_
