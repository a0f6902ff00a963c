// Finds the rows of a table by something that they hold themselves: a hash table of pointers alone,
// 11 to 21 bytes for each row.
//
// It can't be walked through, so that nothing depends on an order that hashes make. `Key` says what
// of a row is the key, and hashes it.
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

  // No other row has the same key. It does not change while the row is in here.
  void Insert(Row& row) {
    if ((count_ + 1) * 4 > slots_.size() * 3) Grow();
    Put(row);
    ++count_;
  }

  void Erase(const Row& row) {
    size_t hole = HomeOf(row);
    while (slots_[hole] != &row) hole = (hole + 1) & Mask();
    // Rows behind it close up, unless they would stand ahead of their home.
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

  std::vector<Row*> slots_;  // a power of two, a quarter of them empty
  size_t count_ = 0;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_MEMBERSHIP_ROW_INDEX_H_
