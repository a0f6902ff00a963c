// Applies `sotto render --min` to each service. Below the minimum, a list keeps the instances that
// have failed, but not those that an operator has taken out of service.
//
// Threads: one at a time. Errors: FAILED_PRECONDITION RENDER_BELOW_MIN.
#ifndef SOTTO_CMD_SOTTO_RENDER_MINIMUM_H_
#define SOTTO_CMD_SOTTO_RENDER_MINIMUM_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/sotto/render/template.h"
#include "gossip/server/api/services/messages.h"

namespace sotto::cli {

struct InstanceMinimum {
  size_t value = 1;
  bool is_percent = false;  // of the instances that are not drained and whose member has not left

  // Accepts "2" and "50%".
  static std::optional<InstanceMinimum> Parse(std::string text);
};

// Whether the instance counts toward a percentage.
bool IsExpected(const api::Instance& instance);

// What became of an instance that is no longer served.
enum class InstanceFate : uint8_t {
  kFailed,     // it may still work, so a held list keeps it
  kWithdrawn,  // an operator has taken it out of service
  kEvicted,    // it must get no requests, even if the template cannot handle an empty list
};

// What the list of instances does not show. Select asks only about the instances of held lists.
struct InstanceEvidence {
  // Whether this node may be unable to see the instance.
  std::function<bool(const api::Instance&)> may_exist = [](const api::Instance&) { return false; };
  // `is_listed`: the node still lists an instance with this member and id.
  std::function<InstanceFate(const api::Instance&, bool is_listed)> fate_of =
      [](const api::Instance&, bool) { return InstanceFate::kFailed; };
};

class LastGoodLists {
 public:
  struct Selection {
    InstanceLists lists;
    absl::Status held;  // names the services that keep an earlier list
  };

  // `stored` is an earlier result of Encode(). Other text is ignored.
  explicit LastGoodLists(std::string_view stored = "");

  // Fails if a service that the template names is below the minimum, has no earlier list, and is
  // not wholly drained. A loop over all services leaves such a service out. It also drops a service
  // that has no instances, unless an instance of its last list may exist.
  absl::StatusOr<Selection> Select(const TemplateNeeds& needs,
                                   const std::vector<api::Instance>& instances, InstanceMinimum min,
                                   const InstanceEvidence& evidence = {});
  std::string Encode() const;

 private:
  InstanceLists lists_;
};

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_RENDER_MINIMUM_H_
