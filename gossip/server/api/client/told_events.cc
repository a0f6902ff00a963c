#include "gossip/server/api/client/told_events.h"

#include <algorithm>

#include "gossip/server/api/codec.h"

namespace sotto::api {

bool ToldEvents::IsRepeated(std::string_view event) {
  const auto parsed = FromJson<Event>(ParseJson(event).value_or(nullptr));
  const UserMessage& message = parsed.message;
  if (message.name.empty()) return false;
  Told told(message.lamport, parsed.member, message.name, message.content.payload_base64);
  if (std::find(told_.begin(), told_.end(), told) != told_.end()) return message.replayed;
  told_.push_back(std::move(told));
  if (told_.size() > kToldMax) told_.pop_front();
  return false;
}

}  // namespace sotto::api
