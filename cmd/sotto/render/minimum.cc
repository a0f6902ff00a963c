#include "cmd/sotto/render/minimum.h"

#include <algorithm>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "gossip/base/coded_error.h"

namespace sotto::cli {

std::optional<InstanceMinimum> InstanceMinimum::Parse(std::string text) {
  InstanceMinimum min{.is_percent = text.ends_with('%')};
  if (min.is_percent) text.pop_back();
  const size_t limit = min.is_percent ? 100 : 1'000'000;
  if (!absl::SimpleAtoi(text, &min.value) || min.value > limit) return std::nullopt;
  return min;
}

absl::StatusOr<LastGoodLists::Selection> LastGoodLists::Select(
    const std::set<std::string>& services, const std::vector<api::Instance>& instances,
    InstanceMinimum min) {
  std::erase_if(lists_, [&services](const auto& list) { return !services.contains(list.first); });
  std::string shortages;
  for (const std::string& service : services) {
    std::vector<api::Instance> served;
    size_t known = 0;
    for (const api::Instance& instance : instances) {
      if (instance.service != service) continue;
      if (instance.served) served.push_back(instance);
      if (instance.status != "draining" && instance.member_state != "left") ++known;
    }
    const size_t needed =
        min.is_percent ? (std::max<size_t>(known, 1) * min.value + 99) / 100 : min.value;
    if (served.size() >= needed) {
      lists_[service] = std::move(served);
      continue;
    }
    absl::StrAppend(&shortages, shortages.empty() ? "" : "; ", "the service ", service, " has ",
                    served.size(), " of the ", needed, " passing instances that --min requires");
  }
  Selection selection;
  if (!shortages.empty()) {
    selection.held =
        CodedError(absl::StatusCode::kFailedPrecondition, "RENDER_BELOW_MIN", shortages);
  }
  if (lists_.size() < services.size()) return selection.held;
  for (const auto& [service, list] : lists_) {
    selection.instances.insert(selection.instances.end(), list.begin(), list.end());
  }
  return selection;
}

}  // namespace sotto::cli
