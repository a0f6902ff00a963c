// The rows of a node's table: in the order of their names, and found by name, by number or by the
// boot id of the process that a member runs. Private to gossip/protocol.
//
// A row stays where it is until it is removed; its number is never given to another.
#ifndef SOTTO_GOSSIP_PROTOCOL_MEMBERSHIP_MEMBER_TABLE_H_
#define SOTTO_GOSSIP_PROTOCOL_MEMBERSHIP_MEMBER_TABLE_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "gossip/base/boot_id_hash.h"
#include "gossip/base/member.h"
#include "gossip/protocol/membership/member_entry.h"
#include "gossip/protocol/membership/row_index.h"

namespace sotto {

class MemberTable {
 public:
  explicit MemberTable(size_t accusers_max) : accusers_max_(accusers_max) {}

  // Sorted by name.
  const std::vector<std::unique_ptr<MemberEntry>>& rows() const { return rows_; }
  size_t size() const { return rows_.size(); }

  // Null: there is none.
  MemberEntry* Find(std::string_view name) const { return by_name_.Find(name); }
  MemberEntry* Find(uint32_t number) const { return by_number_.Find(number); }
  MemberEntry* Find(const BootId& boot_id) const { return by_boot_.Find(boot_id); }

  // A new row, of a name that has none.
  MemberEntry& Add(std::string_view name);
  void Remove(MemberEntry& member);

  // The member is found by this boot id from now on, unless another one is.
  void SetBoot(MemberEntry& member, const BootId& boot_id);
  void ForgetBoot(MemberEntry& member);

 private:
  // Names can be made to collide, yet only by who hands out certificates.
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
