#include "crypto/pki/limited_groups.h"

#include <utility>

#include "crypto/pki/authority.h"
#include "crypto/pki/limited_groups.pb.h"

namespace sotto {
namespace {

GroupEntry ParseGroupEntry(const RecordEntry& entry) {
  record::GroupRule stored;
  if (!stored.ParseFromString(entry.value)) stored.Clear();
  return {entry.subject,
          stored.unlimited() ? "" : GroupRule::ParseKnownItems(stored.allow()).Text(),
          entry.version, stored.changed_by(), stored.changed_unix_s()};
}

}  // namespace

std::string EncodeGroup(const MemberGroup& group) {
  return group.requires_rule ? group.name + std::string(kLimitedGroupSuffix) : group.name;
}

MemberGroup DecodeGroup(std::string_view text) {
  const bool is_marked = text != kLimitedGroupSuffix && text.ends_with(kLimitedGroupSuffix);
  if (is_marked) text.remove_suffix(kLimitedGroupSuffix.size());
  return {std::string(text), is_marked};
}

RecordEntry ToRecordEntry(const GroupEntry& entry) {
  record::GroupRule stored;
  stored.set_allow(entry.allow);
  stored.set_unlimited(entry.allow.empty());
  stored.set_changed_by(entry.changed_by);
  stored.set_changed_unix_s(entry.changed_unix_s);
  return {std::string(kGroupRuleKind), entry.group, entry.version, stored.SerializeAsString()};
}

std::vector<GroupEntry> GroupEntries(const ClusterRecord& record) {
  std::vector<GroupEntry> entries;
  for (const RecordEntry& entry : record.Entries(kGroupRuleKind)) {
    entries.push_back(ParseGroupEntry(entry));
  }
  return entries;
}

std::optional<GroupEntry> FindGroupEntry(const ClusterRecord& record, std::string_view group) {
  const RecordEntry* entry = record.Find(kGroupRuleKind, group);
  return entry == nullptr ? std::nullopt : std::optional(ParseGroupEntry(*entry));
}

bool HasGroupRule(const ClusterRecord& record, std::string_view group) {
  const std::optional<GroupEntry> entry = FindGroupEntry(record, group);
  return entry && !entry->allow.empty();
}

MemberGroup MemberGroupOf(const Certificate& certificate) {
  GroupMark mark = GroupMarkOf(certificate);
  return {std::move(mark.group), mark.is_limited};
}

GroupRules GroupRulesOf(const ClusterRecord& record) {
  GroupRules rules;
  for (const GroupEntry& entry : GroupEntries(record)) {
    rules.Set(entry.group, entry.allow.empty()
                               ? std::nullopt
                               : std::optional(GroupRule::ParseKnownItems(entry.allow)));
  }
  return rules;
}

bool LacksRuleMark(const ClusterRecord& record, const Certificate& certificate) {
  const MemberGroup group = MemberGroupOf(certificate);
  return !group.requires_rule && HasGroupRule(record, group.name);
}

bool IsLimitedHost(const ClusterRecord& record, const Certificate& certificate) {
  return !GroupRulesOf(record).Allows(MemberGroupOf(certificate), Permission::kAdminister);
}

}  // namespace sotto
