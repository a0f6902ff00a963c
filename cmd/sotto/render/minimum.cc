#include "cmd/sotto/render/minimum.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "cmd/api/services/instance_lists.h"
#include "cmd/api/services/lookup.h"
#include "gossip/base/coded_error.h"

namespace sotto::cli {
namespace {

struct Candidates {
  std::vector<api::Instance> served;
  size_t known = 0;  // the base of a percentage
};

// By the name of the list.
std::map<std::string, Candidates> CandidatesOf(const TemplateNeeds& needs,
                                               const std::vector<api::Instance>& instances) {
  std::map<std::string, Candidates> wanted;
  for (const std::string& name : needs.lists) wanted[name];
  for (const api::Instance& instance : instances) {
    if (needs.all_services) wanted[instance.service];
    std::set<std::string> names = {instance.service};
    for (const std::string& tag : instance.tags) names.insert(instance.service + "." + tag);
    for (const std::string& name : names) {
      const auto list = wanted.find(name);
      if (list == wanted.end()) continue;
      if (instance.served || instance.fallback) list->second.served.push_back(instance);
      if (IsExpected(instance)) ++list->second.known;
    }
  }
  for (auto& [name, candidates] : wanted) {
    candidates.served = api::ServedByLookup(std::move(candidates.served));
  }
  return wanted;
}

}  // namespace

bool IsExpected(const api::Instance& instance) {
  return instance.status != "draining" && instance.member_state != "left";
}

std::optional<InstanceMinimum> InstanceMinimum::Parse(std::string text) {
  InstanceMinimum min{.is_percent = text.ends_with('%')};
  if (min.is_percent) text.pop_back();
  const size_t limit = min.is_percent ? 100 : 1'000'000;
  if (!absl::SimpleAtoi(text, &min.value) || min.value > limit) return std::nullopt;
  return min;
}

LastGoodLists::LastGoodLists(std::string_view stored) : lists_(api::DecodeInstanceLists(stored)) {}

std::string LastGoodLists::Encode() const { return api::EncodeInstanceLists(lists_); }

bool LastGoodLists::DropMembers(const std::vector<std::string>& members) {
  const auto is_dropped = [&members](const api::Instance& instance) {
    return std::ranges::find(members, instance.member) != members.end();
  };
  size_t dropped = 0;
  for (auto& [name, list] : lists_) dropped += std::erase_if(list, is_dropped);
  return dropped > 0;
}

absl::StatusOr<LastGoodLists::Selection> LastGoodLists::Select(
    const TemplateNeeds& needs, const std::vector<api::Instance>& instances, InstanceMinimum min,
    const InstancePredicate& may_exist) {
  std::map<std::string, Candidates> wanted = CandidatesOf(needs, instances);
  for (const auto& [name, list] : lists_) {
    const bool is_in_loop = needs.all_services && name.find('.') == std::string::npos;
    if (!is_in_loop || wanted.contains(name) || !may_exist) continue;
    if (std::ranges::any_of(list, may_exist)) wanted[name];
  }
  std::erase_if(lists_, [&wanted](const auto& list) { return !wanted.contains(list.first); });
  std::string shortages;
  bool is_complete = true;
  for (auto& [name, candidates] : wanted) {
    const size_t needed =
        min.is_percent ? (std::max<size_t>(candidates.known, 1) * min.value + 99) / 100 : min.value;
    if (candidates.served.size() >= needed) {
      lists_[name] = std::move(candidates.served);
      continue;
    }
    if (!lists_.contains(name)) {
      const bool is_named = needs.lists.contains(name);
      if (!is_named && candidates.served.empty()) continue;  // the file lacks no instance
      is_complete &= !is_named;
    } else if (lists_[name].empty()) {
      lists_[name] = candidates.served;
    }
    absl::StrAppend(&shortages, shortages.empty() ? "" : "; ", "the service ", name, " has ",
                    candidates.served.size(), " of the ", needed,
                    " passing instances that --min requires");
  }
  if (shortages.empty()) return Selection{lists_, absl::OkStatus()};
  absl::Status held =
      CodedError(absl::StatusCode::kFailedPrecondition, codes::kRenderBelowMin, shortages);
  if (!is_complete) return held;
  return Selection{lists_, std::move(held)};
}

}  // namespace sotto::cli
