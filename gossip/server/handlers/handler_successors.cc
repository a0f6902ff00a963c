#include "gossip/server/handlers/handler_successors.h"

#include <algorithm>
#include <compare>
#include <string>
#include <string_view>

#include "absl/strings/str_join.h"

namespace sotto {
namespace {

// The best pair sorts first.
struct HandlerPair {
  size_t changed_bytes = 0;
  bool has_other_triggers = false;
  bool is_changed = false;
  size_t before = 0;
  size_t after = 0;
  friend auto operator<=>(const HandlerPair&, const HandlerPair&) = default;
};

bool MayContinue(const HandlerConfig& a, const HandlerConfig& b) {
  if (a.on == b.on) return true;
  const auto overlap = [](const std::string& x, const std::string& y) {
    return x == y || TriggerMatches(x, y) || TriggerMatches(y, x);
  };
  return a.run.front() == b.run.front() &&
         std::ranges::find_first_of(a.on, b.on, overlap) != a.on.end();
}

// The size of both commands without their common start and end.
size_t ChangedBytes(const HandlerConfig& a, const HandlerConfig& b) {
  const std::string x = absl::StrJoin(a.run, "\n");
  const std::string y = absl::StrJoin(b.run, "\n");
  const auto start = std::mismatch(x.begin(), x.end(), y.begin(), y.end());
  const std::string_view x_rest(start.first, x.end());
  const std::string_view y_rest(start.second, y.end());
  const auto end = std::mismatch(x_rest.rbegin(), x_rest.rend(), y_rest.rbegin(), y_rest.rend());
  return static_cast<size_t>((x_rest.rend() - end.first) + (y_rest.rend() - end.second));
}

}  // namespace

std::vector<std::optional<size_t>> FindSuccessors(const std::vector<HandlerConfig>& before,
                                                  const std::vector<HandlerConfig>& after) {
  std::vector<HandlerPair> pairs;
  for (size_t i = 0; i < before.size(); ++i) {
    for (size_t j = 0; j < after.size(); ++j) {
      const HandlerConfig& a = before[i];
      const HandlerConfig& b = after[j];
      if (MayContinue(a, b)) pairs.push_back({ChangedBytes(a, b), a.on != b.on, a != b, i, j});
    }
  }
  std::ranges::sort(pairs);
  std::vector<std::optional<size_t>> successors(before.size());
  std::vector<bool> is_taken(after.size());
  for (const HandlerPair& pair : pairs) {
    if (successors[pair.before] || is_taken[pair.after]) continue;
    successors[pair.before] = pair.after;
    is_taken[pair.after] = true;
  }
  return successors;
}

}  // namespace sotto
