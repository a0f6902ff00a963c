// One way in which a kind of finding occurs on this node, with its level and its text.
// A detector names the case and passes its facts: `findings::kDiskFull.Note(directory)`.
//
// Threads: plain values. Ownership: a case borrows its strings. A wrong number of facts does not
// compile.
#ifndef SOTTO_GOSSIP_AGENT_FINDINGS_FINDING_CASE_H_
#define SOTTO_GOSSIP_AGENT_FINDINGS_FINDING_CASE_H_

#include <algorithm>
#include <cstdlib>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/substitute.h"
#include "gossip/agent/findings/finding_kinds.h"
#include "sotto/health_note.h"

namespace sotto {

template <size_t kFacts>
struct FindingCase {
  std::string_view code;
  NoteLevel level = NoteLevel::kYellow;
  const char* text = "";  // what happened and what helps; $0 to $9 are the facts
  std::string_view subject = {};

  // Only a declaration can choose a level.
  consteval FindingCase At(NoteLevel other) const { return {code, other, text, subject}; }
  // For a family of codes, or a case that passes on the code of an error.
  constexpr FindingCase WithCode(std::string_view other) const {
    return {other, level, text, subject};
  }
  // Names the lock or service.
  FindingCase WithSubject(std::string_view name) const { return {code, level, text, name}; }
  // A state that is intended or unconfirmed is only a note.
  FindingCase HarmlessIf(bool is_harmless) const {
    return {code, is_harmless ? NoteLevel::kNote : level, text, subject};
  }

  template <typename... Facts>
  HealthNote NoteAbout(const std::vector<std::string>& members, const Facts&... facts) const {
    static_assert(sizeof...(Facts) == kFacts, "pass one fact for each placeholder");
    return {std::string(code), level, absl::Substitute(absl::string_view(text), facts...), members,
            std::string(subject)};
  }
  template <typename... Facts>
  HealthNote Note(const Facts&... facts) const {
    return NoteAbout({}, facts...);
  }
};

namespace findings {

using enum FindingKind::Scope;
using enum FindingKind::Effect;
using enum NoteLevel;

// Declares a case with the code and the level of its kind.
template <size_t kFacts>
consteval FindingCase<kFacts> Case(const FindingKind& kind, const char* text) {
  size_t placeholders = 0;
  for (const char* at = text; *at != '\0'; ++at) {
    if (*at == '$') placeholders = std::max(placeholders, static_cast<size_t>(at[1] - '0') + 1);
  }
  if (placeholders != kFacts) std::abort();  // stops the compiler
  return {kind.code, kind.level, text};
}

}  // namespace findings
}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_FINDINGS_FINDING_CASE_H_
