// Shortens a list for a message. The protocol core may use it.
#ifndef SOTTO_GOSSIP_BASE_SHORT_LIST_H_
#define SOTTO_GOSSIP_BASE_SHORT_LIST_H_

#include <cstddef>
#include <span>
#include <string>
#include <string_view>

namespace sotto {

// The first `shown` items and a count of the others: "a, b and 3 more". A list that fits is "a, b".
inline std::string ShortList(std::span<const std::string> items, size_t shown,
                             std::string_view before_count = " and ") {
  std::string text;
  for (size_t i = 0; i < items.size() && i < shown; ++i) text += (i == 0 ? "" : ", ") + items[i];
  if (items.size() <= shown) return text;
  return text.append(before_count) + std::to_string(items.size() - shown) + " more";
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_SHORT_LIST_H_
