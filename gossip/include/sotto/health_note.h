// Findings about the health of a node and of its cluster. Plain data.
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_HEALTH_NOTE_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_HEALTH_NOTE_H_

#include <cstdint>
#include <string>
#include <vector>

namespace sotto {

enum class NoteLevel : uint8_t { kNote, kYellow, kRed };

// One finding about this node's health.
struct HealthNote {
  std::string code;
  NoteLevel level = NoteLevel::kNote;
  std::string text;                       // for people; the wording can change
  std::vector<std::string> members = {};  // the members that it is about, if they are known
  std::string subject = {};               // the lock or service that it is about, if any
  std::string error = {};                 // the code of the error that it passes on, if any
};

// One line of the list that `sotto status` shows for the whole cluster.
struct HealthFinding : HealthNote {
  // clock, disk, network, database, issuer, certificate, keys, locks, services or daemon
  std::string layer = {};
  bool is_local = false;     // it is one of this node's own notes, which decide its health
  std::string cause = {};    // the code of the finding that it follows from, if any
  std::string remedy = {};   // for people; empty if only the cause needs a repair
  std::string command = {};  // the shell command that `remedy` introduces
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_HEALTH_NOTE_H_
