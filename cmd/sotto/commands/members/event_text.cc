#include "cmd/sotto/commands/members/event_text.h"

#include "absl/strings/str_join.h"
#include "cmd/sotto/commands/members/member_list.h"
#include "cmd/sotto/output/text.h"

namespace sotto::cli {
namespace {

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
     "This node was suspended or starved of CPU. It ignores the timeouts that passed meanwhile."},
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
    {"events_missed",
     "Some user events did not reach this node. Reload whatever those events keep up to date."},
    {"lock_acquired", "A member acquired a lock. Only lock voters report this."},
    {"lock_released", "A member released a lock."},
    {"lock_expired", "A member stopped renewing a lock, and its lease ran out."},
    {"service_passing", "A service instance of the member passes its check."},
    {"service_failing", "A service instance of the member fails its check."},
    {"service_draining", "A service instance of the member was drained."},
    {"service_removed", "The member removed a service instance."},
    {"cluster_changed", "The member changed the voters, a rule, the key or the known hosts."},
    {"user_event", "A member sent an event to all members. The line shows its name and payload."},
    {"query", "A member sent a query to the handlers of this node."},
};

}  // namespace

std::span<const EventWord> EventWords() { return kWords; }

std::string ShownPayload(const api::Payload& said, bool is_tsv) {
  if (!said.payload) {
    const std::string& coded = said.payload_base64;
    return coded.empty() ? "" : " (base64) " + coded;
  }
  std::string text = *said.payload;
  while (!text.empty() && text.back() == '\n') text.pop_back();
  if (!is_tsv && text.find('"') != std::string::npos) return " " + ShellQuote(text);
  return text.empty() ? "" : " \"" + text + "\"";
}

namespace {

// sottod describes its own admission and eviction events. Other user events have no detail.
std::string DaemonsWords(const api::Event& event) {
  return event.event == "user_event" ? event.detail : "";
}

}  // namespace

std::string SaidText(const api::Event& event, bool is_tsv) {
  if (std::string words = DaemonsWords(event); !words.empty()) return words;
  const std::string& name = event.message.name;
  return name.empty() ? "" : name + ShownPayload(event.message.content, is_tsv);
}

std::string ShownDetail(const api::Event& event) {
  const bool needs_words = event.event == "reaped" && event.detail.empty();
  return needs_words ? "removed from the member list" : event.detail;
}

std::string EventLine(const api::Event& event) {
  const std::string& time = event.t;
  std::string line = time.size() > 23 ? time.substr(11, 12) : time;
  line += "  " + event.member;
  const std::string said = SaidText(event);
  if (DaemonsWords(event).empty()) line += " " + event.event;
  if (!event.by.empty()) line += " by " + absl::StrJoin(event.by, ", ");
  if (!said.empty()) line += " " + said;
  if (event.message.replayed) line += " (replayed)";
  const std::string detail = ShownDetail(event);
  if (!detail.empty() && detail != said) line += ": " + detail;
  return Escape(line);
}

}  // namespace sotto::cli
