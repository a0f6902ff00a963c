#include "cmd/sotto/commands/members/event_text.h"

#include <boost/json/array.hpp>

#include "cmd/sotto/commands/members/member_list.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/text.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;

constexpr EventWord kWords[] = {
    {"joined", "A new member joined the cluster."},
    {"returned", "A member that was dead, had left or was forgotten is alive again."},
    {"suspected",
     "Another member (BY) cannot reach this member. It is declared dead unless it answers soon."},
    {"refuted", "A suspected member answered and is alive again."},
    {"died", "This node declared the member dead. BY lists the members that suspected it."},
    {"left", "The member left the cluster gracefully."},
    {"forgotten", "An operator ran `sotto forget` for the member, on the node in BY."},
    {"updated", "The member restarted, or changed its tags or addresses."},
    {"reaped", "The member has been gone for so long that it was removed from the member list."},
    {"announced", "This node announced to the cluster that it is alive."},
    {"accused",
     "Another member (BY) suspected this node, and this node answered that it is alive."},
    {"isolated",
     "This node received nothing for two probe rounds and suspects no member until that ends. Or "
     "it receives messages, but no member answers it."},
    {"minority", "This node can reach fewer than half of the members it knew."},
    {"reconnected", "This node recovered from isolated, minority or sends_refused."},
    {"paused",
     "This sottod was suspended or starved of CPU. It ignores the timeouts that passed meanwhile."},
    {"name_conflict", "Another process uses this node's name, so this node stopped sending."},
    {"sends_refused",
     "This host blocks the node's outgoing UDP packets. A blocked probe does not make a member "
     "suspect."},
    {"clock_suspect",
     "Most member certificates appear to have expired at once, so this host's clock is probably "
     "wrong. The node keeps those members."},
    {"key_trouble",
     "This node cannot decrypt messages from known members. It suspects no member until that "
     "ends."},
    {"user_event", "A member sent an event to all members. The line shows its name and payload."},
    {"query", "A member sent a query to the handlers of this node."},
};

}  // namespace

std::span<const EventWord> EventWords() { return kWords; }

std::string ShownPayload(const json::value& said) {
  const json::value& payload = Member(said, "payload");
  if (!payload.is_string()) {
    const std::string coded = TextOf(Member(said, "payload_base64"));
    return coded.empty() ? "" : " (base64) " + coded;
  }
  std::string text = TextOf(payload);
  while (!text.empty() && text.back() == '\n') text.pop_back();
  return text.empty() ? "" : " \"" + text + "\"";
}

namespace {

// sottod describes its own admission and eviction events. Other user events have no detail.
std::string DaemonsWords(const json::value& event) {
  return TextOf(Member(event, "event")) == "user_event" ? TextOf(Member(event, "detail")) : "";
}

}  // namespace

std::string SaidText(const json::value& event) {
  if (std::string words = DaemonsWords(event); !words.empty()) return words;
  const std::string name = TextOf(Member(event, "name"));
  return name.empty() ? "" : name + ShownPayload(event);
}

std::string EventLine(const json::value& event) {
  const std::string time = TextOf(Member(event, "t"));
  std::string line = time.size() > 23 ? time.substr(11, 12) : time;
  line += "  " + TextOf(Member(event, "member"));
  const std::string said = SaidText(event);
  if (DaemonsWords(event).empty()) line += " " + TextOf(Member(event, "event"));
  std::string by;
  for (const json::value& name : ArrayOf(Member(event, "by"))) {
    by += (by.empty() ? " by " : ", ") + TextOf(name);
  }
  line += by;
  if (!said.empty()) line += " " + said;
  if (TrueOf(Member(event, "replayed"))) line += " (replayed)";
  const std::string detail = TextOf(Member(event, "detail"));
  if (!detail.empty() && detail != said) line += ": " + detail;
  return Escape(line);
}

}  // namespace sotto::cli
