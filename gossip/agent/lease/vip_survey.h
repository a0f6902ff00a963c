// Reads from member state who holds each virtual IP address, and who can take it over.
//
// Threads: pure functions. They skip invalid records, and cannot fail.
#ifndef SOTTO_GOSSIP_AGENT_LEASE_VIP_SURVEY_H_
#define SOTTO_GOSSIP_AGENT_LEASE_VIP_SURVEY_H_

#include <map>
#include <string>
#include <vector>

#include "sotto/node.h"

namespace sotto {

struct VipCandidates {
  std::vector<std::string> members;  // in any state
  std::string holder;                // empty if there is none
  std::vector<std::string> standbys;
  std::vector<std::string> faults;  // "MEMBER: problem", escaped
  std::vector<std::string> addresses;
};

struct VipSurvey {
  std::string lock{};      // empty for all locks
  bool with_dead = false;  // list a dead member's candidate as a fault
  // If set, these records by lock replace those that this node, `self`, has published.
  std::string self{};
  const StateEntries* own_records = nullptr;
};

// The candidates by lock.
std::map<std::string, VipCandidates> SurveyVips(const ClusterState& state, const VipSurvey& survey);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_LEASE_VIP_SURVEY_H_
