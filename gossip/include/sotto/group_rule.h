// The rules of limited groups, and the decision whether a member may do something.
//
// Ownership: plain values. Threads: const methods are safe. Errors: only parsing can fail.
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_GROUP_RULE_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_GROUP_RULE_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

namespace sotto {

enum class Permission : uint8_t {
  kService,  // offer the named service
  kLock,     // hold the named lock
  kTopic,    // publish and subscribe to the named topic
  kEvent,    // send the named event
  kQuery,    // send the named query
  kMessage,  // send direct messages to the named member
  // Vote, change voters, forget other hosts, issue certificates and manage keys. No rule grants it.
  kAdminister,
};

// The word before the colon in a rule, such as "service".
std::string_view ToString(Permission permission);

// What the members of one group may use. The default value allows nothing.
class GroupRule {
 public:
  static constexpr size_t kTextBytesMax = 1'024;

  // Parses "service:web,lock:web-*", or "none". A final `*` makes a name a prefix.
  // On failure, `error` receives the reason.
  static std::optional<GroupRule> Parse(std::string_view text, std::string* error);
  // Skips the items that it cannot parse, so a later release can add permissions.
  static GroupRule ParseKnownItems(std::string_view text);

  // The canonical text: sorted, and without duplicates.
  std::string Text() const;
  // Every check of a limit ends here.
  bool Allows(Permission permission, std::string_view name) const;

  friend bool operator==(const GroupRule&, const GroupRule&) = default;

 private:
  // Returns the reason if the item is invalid, and otherwise an empty string.
  std::string Add(std::string_view item);

  std::set<std::pair<Permission, std::string>> items_;
};

// The group in a member's verified certificate.
struct MemberGroup {
  std::string name{};  // empty: the member is in no group
  // The certificate says that the group has a rule. The member may use nothing until it arrives.
  bool requires_rule = false;

  friend bool operator==(const MemberGroup&, const MemberGroup&) = default;
};

// The rules of all groups of a cluster.
class GroupRules {
 public:
  // std::nullopt means that an operator has removed the group's limit.
  void Set(std::string group, std::optional<GroupRule> rule);

  // Null if the members of `group` are not limited.
  const GroupRule* RuleOf(const MemberGroup& group) const;
  std::optional<GroupRule> CopyRuleOf(const MemberGroup& group) const {
    const GroupRule* rule = RuleOf(group);
    return rule != nullptr ? std::optional(*rule) : std::nullopt;
  }
  // Whether the group has a rule that this node has not received yet.
  bool IsPending(const MemberGroup& group) const { return RuleOf(group) == &nothing_; }
  bool empty() const { return rules_.empty(); }
  // Whether a member of `group` may do this.
  bool Allows(const MemberGroup& group, Permission permission, std::string_view name = {}) const {
    const GroupRule* rule = group.name.empty() ? nullptr : RuleOf(group);
    return rule == nullptr || rule->Allows(permission, name);
  }

  friend bool operator==(const GroupRules&, const GroupRules&) = default;

 private:
  std::map<std::string, std::optional<GroupRule>, std::less<>> rules_;
  GroupRule nothing_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_GROUP_RULE_H_
