#include "sotto/group_rule.h"

#include <algorithm>
#include <array>
#include <vector>

namespace sotto {
namespace {

constexpr std::string_view kEmptyRuleText = "none";
constexpr size_t kRuleNameBytesMax = 128;
// In the order of Permission.
constexpr std::array<std::string_view, 6> kGrantableWords = {"service", "lock",  "topic",
                                                             "event",   "query", "message"};
static_assert(kGrantableWords.size() == static_cast<size_t>(Permission::kAdminister));

std::vector<std::string_view> SplitRule(std::string_view text) {
  std::vector<std::string_view> items;
  for (size_t start = 0; start <= text.size();) {
    const size_t end = std::min(text.find(',', start), text.size());
    std::string_view item = text.substr(start, end - start);
    while (item.starts_with(' ')) item.remove_prefix(1);
    while (item.ends_with(' ')) item.remove_suffix(1);
    items.push_back(item);
    start = end + 1;
  }
  return items;
}

// The characters that a name may have besides letters and digits.
std::string_view PunctuationOf(Permission permission) {
  const bool has_paths = permission == Permission::kTopic || permission == Permission::kEvent ||
                         permission == Permission::kQuery;
  return has_paths ? "._-:/" : "._-";
}

bool IsValidPattern(std::string_view pattern, std::string_view punctuation) {
  if (pattern == "*") return true;
  if (pattern.ends_with('*')) pattern.remove_suffix(1);
  const auto is_alphanumeric = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
  };
  return !pattern.empty() && pattern.size() <= kRuleNameBytesMax &&
         is_alphanumeric(pattern.front()) && std::ranges::all_of(pattern, [&](char c) {
           return is_alphanumeric(c) || punctuation.find(c) != std::string_view::npos;
         });
}

std::string QuoteRuleItem(std::string_view item) {
  std::string quoted = "\"";
  for (const char c : item) quoted += c >= ' ' && c <= '~' ? c : '?';
  return quoted + '"';
}

}  // namespace

std::string_view ToString(Permission permission) {
  const auto index = static_cast<size_t>(permission);
  return index < kGrantableWords.size() ? kGrantableWords[index] : "administer";
}

std::optional<GroupRule> GroupRule::Parse(std::string_view text, std::string* error) {
  if (text.size() > kTextBytesMax) {
    *error = "the rule is longer than " + std::to_string(kTextBytesMax) +
             " bytes. Use prefixes, such as lock:web-*";
    return std::nullopt;
  }
  GroupRule rule;
  if (text == kEmptyRuleText) return rule;
  for (const std::string_view item : SplitRule(text)) {
    *error = rule.Add(item);
    if (!error->empty()) return std::nullopt;
  }
  return rule;
}

GroupRule GroupRule::ParseKnownItems(std::string_view text) {
  GroupRule rule;
  if (text.size() > kTextBytesMax) return rule;
  for (const std::string_view item : SplitRule(text)) rule.Add(item);
  return rule;
}

std::string GroupRule::Add(std::string_view item) {
  const size_t colon = item.find(':');
  const auto* const word = std::ranges::find(kGrantableWords, item.substr(0, colon));
  if (colon == std::string_view::npos || word == kGrantableWords.end()) {
    return QuoteRuleItem(item) +
           " does not start with service:, lock:, topic:, event:, query: or message:";
  }
  const auto permission = static_cast<Permission>(word - kGrantableWords.begin());
  const std::string_view pattern = item.substr(colon + 1);
  if (!IsValidPattern(pattern, PunctuationOf(permission))) {
    return QuoteRuleItem(item) + " has an invalid name. A name has 1 to " +
           std::to_string(kRuleNameBytesMax) + " letters, digits or characters from " +
           std::string(PunctuationOf(permission)) +
           " and starts with a letter or digit. Only its last character may be *";
  }
  items_.emplace(permission, pattern);
  return {};
}

std::string GroupRule::Text() const {
  std::string text;
  for (const auto& [permission, pattern] : items_) {
    text.append(text.empty() ? "" : ",").append(ToString(permission)).append(":").append(pattern);
  }
  return text.empty() ? std::string(kEmptyRuleText) : text;
}

bool GroupRule::Allows(Permission permission, std::string_view name) const {
  return std::ranges::any_of(items_, [&](const auto& item) {
    const std::string_view pattern = item.second;
    if (item.first != permission) return false;
    return pattern.ends_with('*') ? name.starts_with(pattern.substr(0, pattern.size() - 1))
                                  : name == pattern;
  });
}

void GroupRules::Set(std::string group, std::optional<GroupRule> rule) {
  rules_.insert_or_assign(std::move(group), std::move(rule));
}

const GroupRule* GroupRules::RuleOf(const MemberGroup& group) const {
  const auto found = rules_.find(group.name);
  if (found == rules_.end()) return group.requires_rule ? &nothing_ : nullptr;
  const std::optional<GroupRule>& rule = found->second;
  return rule ? &*rule : nullptr;
}

}  // namespace sotto
