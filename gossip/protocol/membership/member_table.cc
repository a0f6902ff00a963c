#include "gossip/protocol/membership/member_table.h"

#include <algorithm>

namespace sotto {

MemberEntry& MemberTable::Add(std::string_view name) {
  const auto at = std::ranges::lower_bound(rows_, name, {}, &MemberEntry::name);
  MemberEntry& member =
      **rows_.insert(at, std::make_unique<MemberEntry>(next_number_++, name, accusers_max_));
  by_name_.Insert(member);
  by_number_.Insert(member);
  return member;
}

void MemberTable::Remove(MemberEntry& member) {
  ForgetBoot(member);
  by_name_.Erase(member);
  by_number_.Erase(member);
  rows_.erase(std::ranges::lower_bound(rows_, member.name, {}, &MemberEntry::name));
}

void MemberTable::SetBoot(MemberEntry& member, const BootId& boot_id) {
  ForgetBoot(member);
  if (Find(boot_id)) return;
  member.found_by = boot_id;
  by_boot_.Insert(member);
}

void MemberTable::ForgetBoot(MemberEntry& member) {
  if (!member.found_by) return;
  by_boot_.Erase(member);
  member.found_by.reset();
}

}  // namespace sotto
