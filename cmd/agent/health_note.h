// A finding about a node's health. Plain data.
#ifndef SOTTO_CMD_AGENT_HEALTH_NOTE_H_
#define SOTTO_CMD_AGENT_HEALTH_NOTE_H_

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
};

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_HEALTH_NOTE_H_
