// Finds the names of metrics and alerts in a text.
#ifndef SOTTO_TESTS_GOSSIP_SERVER_MATCHED_NAMES_H_
#define SOTTO_TESTS_GOSSIP_SERVER_MATCHED_NAMES_H_

#include <regex>
#include <set>
#include <string>

namespace sotto {

// Returns the first group of every match.
inline std::set<std::string> MatchedNames(const std::string& text, const std::string& pattern) {
  std::set<std::string> names;
  const std::regex regex(pattern);
  for (std::sregex_iterator it(text.begin(), text.end(), regex), end; it != end; ++it) {
    names.insert((*it)[1]);
  }
  return names;
}

}  // namespace sotto

#endif  // SOTTO_TESTS_GOSSIP_SERVER_MATCHED_NAMES_H_
