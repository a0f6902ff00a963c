// Who hears whom: the members' answers to `_sotto/reach` in one table, and from there to sentences:
// which direction, which protocol, and what to look at.
#ifndef SOTTO_GOSSIP_AGENT_DIAGNOSTICS_REACH_FINDINGS_H_
#define SOTTO_GOSSIP_AGENT_DIAGNOSTICS_REACH_FINDINGS_H_

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/protocol/reach.h"
#include "sotto/event.h"
#include "sotto/said.h"

namespace sotto {

// What each member says of the others.
struct ReachReport {
  std::vector<std::string> members;  // the living, sorted
  // By the member who says it; in the order of `members`.
  std::map<std::string, std::vector<Reach>> rows;
  std::vector<std::string> silent;   // who did not answer
  std::vector<std::string> differs;  // whose table is another one, so that its row cannot be read
};
// `members`: sorted names of the living.
ReachReport ReadReach(std::vector<std::string> members, const std::vector<QueryReply>& answers);

// One fault. Where many point at one member, they are one finding about it.
struct ReachFinding {
  std::string from;  // "*": everybody
  std::string to;    // "*": everybody
  std::string what;  // "nothing", "tcp_only"
  std::string text;
  std::string fix;
};

// `rows` gives the addresses that the sentences name.
std::vector<ReachFinding> FindReachFaults(const ReachReport& report,
                                          const std::vector<MemberInfo>& rows);

// "not_asked", "udp", "tcp", "nothing".
std::string_view ToString(Reach reach);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_DIAGNOSTICS_REACH_FINDINGS_H_
