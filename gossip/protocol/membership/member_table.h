// A node's member table, sorted by name and indexed by name, number and boot id. Private to
// gossip/protocol.
//
// A row's address is stable until the row is removed. Member numbers are never reused.
#ifndef SOTTO_GOSSIP_PROTOCOL_MEMBERSHIP_MEMBER_TABLE_H_
#define SOTTO_GOSSIP_PROTOCOL_MEMBERSHIP_MEMBER_TABLE_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "gossip/base/boot_id_hash.h"
#include "gossip/protocol/membership/member_entry.h"
#include "gossip/protocol/membership/row_index.h"
#include "sotto/member.h"

namespace sotto {

class MemberTable {
 public:
  explicit MemberTable(size_t accusers_max) : accusers_max_(accusers_max) {}

  // Sorted by name.
  const std::vector<std::unique_ptr<MemberEntry>>& rows() const { return rows_; }
  size_t size() const { return rows_.size(); }

  // These return null if there is no such member.
  MemberEntry* Find(std::string_view name) const { return by_name_.Find(name); }
  MemberEntry* Find(uint32_t number) const { return by_number_.Find(number); }
  MemberEntry* Find(const BootId& boot_id) const { return by_boot_.Find(boot_id); }

  // Adds a row. The name must not be in the table.
  MemberEntry& Add(std::string_view name);
  void Remove(MemberEntry& member);

  // Indexes the member under this boot id, unless another member already has it.
  void SetBoot(MemberEntry& member, const BootId& boot_id);
  void ForgetBoot(MemberEntry& member);

 private:
  // Only someone who can issue certificates could choose colliding names.
  struct Name {
    static std::string_view Of(const MemberEntry& member) { return member.name; }
    static uint64_t Hash(std::string_view name) { return RingPlaceOf(name); }
  };
  struct Number {
    static uint32_t Of(const MemberEntry& member) { return member.number; }
    static uint64_t Hash(uint32_t number) { return number; }
  };
  struct Boot {
    static const BootId& Of(const MemberEntry& member) { return *member.found_by; }
    static uint64_t Hash(const BootId& id) { return BootIdHash()(id); }
  };

  const size_t accusers_max_;
  std::vector<std::unique_ptr<MemberEntry>> rows_;
  RowIndex<MemberEntry, Name> by_name_;
  RowIndex<MemberEntry, Number> by_number_;
  RowIndex<MemberEntry, Boot> by_boot_;
  uint32_t next_number_ = 0;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_MEMBERSHIP_MEMBER_TABLE_H_
