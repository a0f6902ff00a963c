// An index of table rows by a key stored in the row. It is a hash table of pointers, and costs 11
// to 21 bytes per row.
//
// It has no iterator, so nothing can depend on hash order. `Key` extracts and hashes a row's key.
#ifndef SOTTO_GOSSIP_PROTOCOL_MEMBERSHIP_ROW_INDEX_H_
#define SOTTO_GOSSIP_PROTOCOL_MEMBERSHIP_ROW_INDEX_H_

#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

namespace sotto {

template <typename Row, typename Key>
class RowIndex {
 public:
  template <typename Value>
  Row* Find(const Value& key) const {
    if (slots_.empty()) return nullptr;
    size_t at = Key::Hash(key) & Mask();
    while (slots_[at] && Key::Of(*slots_[at]) != key) at = (at + 1) & Mask();
    return slots_[at];
  }

  // The key must be unique, and must not change while the row is indexed.
  void Insert(Row& row) {
    if ((count_ + 1) * 4 > slots_.size() * 3) Grow();
    Put(row);
    ++count_;
  }

  void Erase(const Row& row) {
    size_t hole = HomeOf(row);
    while (slots_[hole] != &row) hole = (hole + 1) & Mask();
    // Shift later rows back into the hole, but never to before their home slot.
    for (size_t at = (hole + 1) & Mask(); slots_[at]; at = (at + 1) & Mask()) {
      const size_t from_home = (at - HomeOf(*slots_[at])) & Mask();
      if (from_home < ((at - hole) & Mask())) continue;
      slots_[hole] = std::exchange(slots_[at], nullptr);
      hole = at;
    }
    slots_[hole] = nullptr;
    --count_;
  }

 private:
  size_t Mask() const { return slots_.size() - 1; }
  size_t HomeOf(const Row& row) const { return Key::Hash(Key::Of(row)) & Mask(); }

  void Put(Row& row) {
    size_t at = HomeOf(row);
    while (slots_[at]) at = (at + 1) & Mask();
    slots_[at] = &row;
  }

  void Grow() {
    const std::vector<Row*> old = std::exchange(slots_, std::vector<Row*>());
    slots_.resize(old.empty() ? 8 : old.size() * 2);
    for (Row* row : old) {
      if (row) Put(*row);
    }
  }

  std::vector<Row*> slots_;  // the size is a power of two; at least a quarter are empty
  size_t count_ = 0;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_MEMBERSHIP_ROW_INDEX_H_
