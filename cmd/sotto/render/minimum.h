// Applies `sotto render --min` to each service, and remembers the last list that satisfied it.
//
// Threads: one at a time. Errors: FAILED_PRECONDITION RENDER_BELOW_MIN.
#ifndef SOTTO_CMD_SOTTO_RENDER_MINIMUM_H_
#define SOTTO_CMD_SOTTO_RENDER_MINIMUM_H_

#include <cstddef>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/api/services/messages.h"
#include "cmd/sotto/render/template.h"

namespace sotto::cli {

struct InstanceMinimum {
  size_t value = 1;
  bool is_percent = false;  // of the instances that are not drained and whose member has not left

  // Accepts "2" and "50%".
  static std::optional<InstanceMinimum> Parse(std::string text);
};

// Whether the instance counts toward a percentage.
bool IsExpected(const api::Instance& instance);

class LastGoodLists {
 public:
  using InstancePredicate = std::function<bool(const api::Instance&)>;
  struct Selection {
    InstanceLists lists;
    absl::Status held;  // names the services that keep an earlier list
  };

  // `stored` is an earlier result of Encode(). Other text is ignored.
  explicit LastGoodLists(std::string_view stored = "");

  // Fails if a service that the template names is below the minimum and has no earlier list.
  // A loop over all services leaves such a service out. It also drops a service that has no
  // instances, unless `may_exist` is true for an instance of its last list.
  absl::StatusOr<Selection> Select(const TemplateNeeds& needs,
                                   const std::vector<api::Instance>& instances, InstanceMinimum min,
                                   const InstancePredicate& may_exist = nullptr);
  // Removes these members' instances, even if a list then falls below the minimum. Returns whether
  // there were any. A list that has lost all its instances takes any served ones.
  bool DropMembers(const std::vector<std::string>& members);
  std::string Encode() const;

 private:
  InstanceLists lists_;
};

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_RENDER_MINIMUM_H_
