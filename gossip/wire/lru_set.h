// Items in the order of their last use, found by a SHA-256 hash that each item contains.
//
// The index does not copy the hashes, because a node holds two items for each member. The set owns
// its items, and an item keeps its address until it is removed. The caller enforces the size limit.
// Threads: none.
#ifndef SOTTO_GOSSIP_WIRE_LRU_SET_H_
#define SOTTO_GOSSIP_WIRE_LRU_SET_H_

#include <cstddef>
#include <cstring>
#include <list>
#include <unordered_set>
#include <utility>

#include "gossip/base/check.h"
#include "gossip/base/member.h"

namespace sotto {

// `KeyOf()(item)` returns the item's hash, which must not change.
template <typename T, typename KeyOf>
class LruSet {
 public:
  LruSet() = default;
  LruSet(LruSet&&) noexcept = default;
  LruSet& operator=(LruSet&&) noexcept = default;

  size_t size() const { return items_.size(); }
  bool Contains(const Hash256& key) const { return index_.contains(key); }
  // The least recently used first.
  const std::list<T>& items() const { return items_; }

  // Marks the item as the most recently used. Null if there is none.
  T* Use(const Hash256& key) {
    const auto found = index_.find(key);
    if (found == index_.end()) return nullptr;
    items_.splice(items_.end(), items_, *found);
    return &**found;
  }

  // The set must not contain the item's key.
  T& Add(T item) {
    const auto added = items_.insert(items_.end(), std::move(item));
    const bool is_new = index_.insert(added).second;
    SOTTO_CHECK(is_new);
    return *added;
  }

  // Removes the item and returns it. The set must contain `key`.
  T Take(const Hash256& key) {
    const auto found = index_.find(key);
    SOTTO_CHECK(found != index_.end());
    const Position position = *found;
    index_.erase(found);
    T item = std::move(*position);
    items_.erase(position);
    if (items_.empty()) index_ = Index();  // frees the buckets
    return item;
  }

 private:
  using Position = typename std::list<T>::iterator;

  // Hashes and compares both positions and keys.
  struct ByKey {
    using is_transparent = void;
    static const Hash256& Key(const Hash256& key) { return key; }
    static const Hash256& Key(Position position) { return KeyOf()(*position); }
    size_t operator()(const auto& one) const {
      size_t value = 0;
      std::memcpy(&value, Key(one).bytes.data(), sizeof value);
      return value;
    }
    bool operator()(const auto& one, const auto& other) const { return Key(one) == Key(other); }
  };
  using Index = std::unordered_set<Position, ByKey, ByKey>;

  std::list<T> items_;
  Index index_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_WIRE_LRU_SET_H_
