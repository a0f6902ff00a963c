// Items in the order of their last use, found by a SHA-256 hash that each item contains.
//
// The index does not copy the hashes, because a node holds two items for each member. The set owns
// its items, and an item keeps its address until it is removed. The caller enforces the size limit.
// Threads: none.
#ifndef SOTTO_GOSSIP_WIRE_LRU_SET_H_
#define SOTTO_GOSSIP_WIRE_LRU_SET_H_

#include <cstddef>
#include <cstdint>
#include <cstring>
#include <list>
#include <utility>
#include <vector>

#include "gossip/base/check.h"
#include "gossip/protocol/membership/row_index.h"
#include "sotto/member.h"

namespace sotto {

// `KeyOf()(item)` returns the item's hash, which must not change.
template <typename T, typename KeyOf>
class LruSet {
 public:
  LruSet() = default;
  LruSet(LruSet&&) noexcept = default;
  LruSet& operator=(LruSet&&) noexcept = default;

  size_t size() const { return entries_.size(); }
  bool Contains(const Hash256& key) const { return index_.Find(key) != nullptr; }
  // The least recently used item. The set must not be empty.
  const T& Oldest() const { return entries_.front().item; }
  // Copies of all items, the least recently used first.
  std::vector<T> Items() const {
    std::vector<T> items;
    items.reserve(size());
    for (const Entry& entry : entries_) items.push_back(entry.item);
    return items;
  }

  // Marks the item as the most recently used. Null if there is none.
  T* Use(const Hash256& key) {
    Entry* const entry = index_.Find(key);
    if (entry == nullptr) return nullptr;
    entries_.splice(entries_.end(), entries_, entry->position);
    return &entry->item;
  }

  // The set must not contain the item's key.
  T& Add(T item) {
    SOTTO_CHECK(!Contains(KeyOf()(item)));
    const auto added = entries_.insert(entries_.end(), Entry{std::move(item), {}});
    added->position = added;
    index_.Insert(*added);
    return added->item;
  }

  // Removes the item and returns it. The set must contain `key`.
  T Take(const Hash256& key) {
    Entry* const entry = index_.Find(key);
    SOTTO_CHECK(entry != nullptr);
    index_.Erase(*entry);
    T item = std::move(entry->item);
    entries_.erase(entry->position);
    if (entries_.empty()) index_ = Index();  // frees the slots
    return item;
  }

 private:
  struct Entry {
    T item;
    typename std::list<Entry>::iterator position;
  };
  struct Key {
    static const Hash256& Of(const Entry& entry) { return KeyOf()(entry.item); }
    static uint64_t Hash(const Hash256& key) {
      uint64_t value = 0;
      std::memcpy(&value, key.bytes.data(), sizeof value);
      return value;
    }
  };
  using Index = RowIndex<Entry, Key>;

  std::list<Entry> entries_;
  Index index_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_WIRE_LRU_SET_H_
