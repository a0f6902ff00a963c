// The kinds of findings, by code. The headers of each layer in this directory declare them.
//
// Threads: constant data and pure functions. They cannot fail.
#ifndef SOTTO_GOSSIP_AGENT_FINDINGS_FINDING_KINDS_H_
#define SOTTO_GOSSIP_AGENT_FINDINGS_FINDING_KINDS_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "sotto/health_note.h"

namespace sotto {

struct FindingKind {
  enum Scope : uint8_t {
    kShared,   // about one host, which tells the other members
    kPrivate,  // about one host, which keeps it to itself
    kCluster,  // each member finds it out, so no member's report of it counts
  };
  // Bits that link a cause to its consequences.
  enum Effect : uint8_t {
    kBadClock = 1,
    kNoWrites = 2,
    kRejected = 4,  // the host and its peers do not accept or hear each other
    kCutOff = 8,    // this node's view of the cluster is unreliable
    kHostDown = 16,
    kNoDatabase = 32,
    kNoRenewal = 64,
    kNoLocks = 128,
  };

  std::string_view code;  // with a final "*", the start of a family of codes
  std::string_view layer;
  Scope scope = kShared;
  int causes = 0;
  int follows = 0;
  // The sentence is for other hosts. The affected host shows one of the kind's cases.
  // In the three texts, $0 is the members, $1 the first of them, and $2 the code.
  // In the remedy and the command, $3 is the cluster's name.
  NoteLevel level = NoteLevel::kYellow;
  const char* sentence = "reported by $0";
  const char* remedy = nullptr;  // null: refer to `sotto explain`, or to the affected host
  const char* command = "";
  bool needs_unlimited_host = false;  // a host in a limited group may not run the command
};

// An unknown code gets a general kind.
const FindingKind& FindingKindOf(std::string_view code);
// Lower layers have lower ranks.
int FindingRank(std::string_view code);

// Fills in the sentence of the code's kind.
HealthNote DeclaredNote(const std::string& code, std::vector<std::string> members);
std::string FillFindingText(const char* pattern, const HealthNote& note,
                            const std::string& cluster = "");

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_FINDINGS_FINDING_KINDS_H_
