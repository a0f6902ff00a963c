// Applies `sotto render --min` to each service, and remembers the last list that satisfied it.
//
// Threads: one at a time. Errors: FAILED_PRECONDITION RENDER_BELOW_MIN.
#ifndef SOTTO_CMD_SOTTO_RENDER_MINIMUM_H_
#define SOTTO_CMD_SOTTO_RENDER_MINIMUM_H_

#include <cstddef>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/api/services/messages.h"

namespace sotto::cli {

struct InstanceMinimum {
  size_t value = 1;
  bool is_percent = false;  // of the instances that are not drained and whose member has not left

  // Accepts "2" and "50%".
  static std::optional<InstanceMinimum> Parse(std::string text);
};

class LastGoodLists {
 public:
  struct Selection {
    std::vector<api::Instance> instances;
    absl::Status held;  // names the services that keep an earlier list
  };

  // Fails if a service is below the minimum and has no earlier list.
  absl::StatusOr<Selection> Select(const std::set<std::string>& services,
                                   const std::vector<api::Instance>& instances,
                                   InstanceMinimum min);

 private:
  std::map<std::string, std::vector<api::Instance>> lists_;
};

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_RENDER_MINIMUM_H_
