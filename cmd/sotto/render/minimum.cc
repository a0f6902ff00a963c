#include "cmd/sotto/render/minimum.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "gossip/server/api/services/instance_lists.h"
#include "gossip/server/api/services/lookup.h"
#include "sotto/coded_error.h"

namespace sotto::cli {
namespace {

struct Candidates {
  std::vector<api::Instance> served;
  size_t known = 0;  // the base of a percentage
  size_t drained = 0;
};

// Whether the instance belongs in the list "SERVICE" or "SERVICE.TAG".
bool BelongsIn(const std::string& list, const api::Instance& instance) {
  const size_t dot = list.find('.');
  return instance.service == list.substr(0, dot) &&
         (dot == list.npos || std::ranges::count(instance.tags, list.substr(dot + 1)) > 0);
}

// By member and id. It refers to the instances.
using InstanceIndex = std::map<std::pair<std::string_view, std::string_view>, const api::Instance*>;

InstanceIndex IndexOfInstances(const std::vector<api::Instance>& instances) {
  InstanceIndex index;
  for (const api::Instance& instance : instances) index[{instance.member, instance.id}] = &instance;
  return index;
}

// Whether the instance was drained, or was edited so that its entry in the list is wrong.
bool IsWithdrawn(const std::string& list, const api::Instance& held, const api::Instance& current) {
  return current.status == "draining" || !BelongsIn(list, current) ||
         current.address != held.address || current.port != held.port;
}

struct HeldList {
  std::vector<api::Instance> instances;  // those that are served, and those that have failed
  std::vector<api::Instance> withdrawn{};
};

HeldList HoldList(const std::string& name, const std::vector<api::Instance>& last,
                  const std::vector<api::Instance>& served, const InstanceIndex& listed,
                  const InstanceEvidence& evidence) {
  const InstanceIndex served_index = IndexOfInstances(served);
  HeldList list{.instances = served};
  for (const api::Instance& held : last) {
    if (served_index.contains({held.member, held.id})) continue;
    const auto current = listed.find({held.member, held.id});
    const bool is_listed = current != listed.end();
    const InstanceFate fate = evidence.fate_of(held, is_listed);
    if (fate == InstanceFate::kEvicted) continue;
    const bool is_withdrawn = fate == InstanceFate::kWithdrawn ||
                              (is_listed && IsWithdrawn(name, held, *current->second));
    (is_withdrawn ? list.withdrawn : list.instances).push_back(held);
  }
  return list;
}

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
      if (instance.status == "draining") ++list->second.drained;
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

absl::StatusOr<LastGoodLists::Selection> LastGoodLists::Select(
    const TemplateNeeds& needs, const std::vector<api::Instance>& instances, InstanceMinimum min,
    const InstanceEvidence& evidence) {
  std::map<std::string, Candidates> wanted = CandidatesOf(needs, instances);
  for (const auto& [name, list] : lists_) {
    const bool is_in_loop = needs.all_services && name.find('.') == std::string::npos;
    if (!is_in_loop || wanted.contains(name)) continue;
    if (std::ranges::any_of(list, evidence.may_exist)) wanted[name];
  }
  std::erase_if(lists_, [&wanted](const auto& list) { return !wanted.contains(list.first); });
  std::optional<InstanceIndex> listed;  // only a held list needs it
  std::string shortages;
  bool is_complete = true;
  for (auto& [name, candidates] : wanted) {
    const size_t needed =
        min.is_percent ? (std::max<size_t>(candidates.known, 1) * min.value + 99) / 100 : min.value;
    if (candidates.served.size() >= needed) {
      lists_[name] = std::move(candidates.served);
      continue;
    }
    std::string shortage = absl::StrCat("has ", candidates.served.size(), " of the ", needed,
                                        " passing instances that --min requires");
    const std::string missing_branch = MissingEmptyBranch(needs, name);
    const bool is_named = needs.lists.contains(name);
    const bool is_drained = candidates.drained > 0 && candidates.known == 0;
    if (is_named && is_drained && missing_branch.empty()) lists_.try_emplace(name);
    if (const auto last = lists_.find(name); last != lists_.end()) {
      const std::string lacks_branch =
          absl::StrCat("the template has no ", missing_branch, " section for an empty list");
      if (!listed) listed = IndexOfInstances(instances);
      HeldList list = HoldList(name, last->second, candidates.served, *listed, evidence);
      if (list.instances.empty() && !list.withdrawn.empty() && !missing_branch.empty()) {
        list.instances = std::move(list.withdrawn);
        shortage = "keeps an instance that was drained or removed, because " + lacks_branch;
      }
      last->second = std::move(list.instances);
      if (last->second.empty() && !missing_branch.empty()) {
        absl::StrAppend(&shortage, ", and ", lacks_branch);
      } else if (last->second.empty() && candidates.known == 0) {
        continue;  // the operator wants that
      }
    } else {
      if (!is_named && candidates.served.empty()) continue;  // the file lacks no instance
      is_complete &= !is_named;
    }
    absl::StrAppend(&shortages, shortages.empty() ? "" : "; ", "the service ", name, " ", shortage);
  }
  if (shortages.empty()) return Selection{lists_, absl::OkStatus()};
  absl::Status held =
      CodedError(absl::StatusCode::kFailedPrecondition, codes::kRenderBelowMin, shortages);
  if (!is_complete) return held;
  return Selection{lists_, std::move(held)};
}

}  // namespace sotto::cli
