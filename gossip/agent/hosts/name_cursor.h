// Looks up names in a std::set or std::map during a pass over the member list.
//
// The lists have mostly the same names in the same order, so the next entry usually matches. A pass
// then takes linear time. Any other order is still correct.
// Ownership: the container is borrowed. Erase only the entry that Find has just returned.
// Threads: none.
#ifndef SOTTO_GOSSIP_AGENT_HOSTS_NAME_CURSOR_H_
#define SOTTO_GOSSIP_AGENT_HOSTS_NAME_CURSOR_H_

#include <string>
#include <utility>

namespace sotto {

template <typename Container>
class NameCursor {
 public:
  using Iterator = decltype(std::declval<Container&>().begin());

  explicit NameCursor(Container& container) : container_(container), next_(container.begin()) {}

  // Returns the container's end() if the name is missing.
  Iterator Find(const std::string& name) {
    if (!IsNext(name)) {
      next_ = container_.lower_bound(name);
      if (!IsNext(name)) return container_.end();
    }
    return next_++;
  }
  bool Contains(const std::string& name) { return Find(name) != container_.end(); }

 private:
  bool IsNext(const std::string& name) const {
    if (next_ == container_.end()) return false;
    if constexpr (requires { typename Container::mapped_type; }) {
      return next_->first == name;
    } else {
      return *next_ == name;
    }
  }

  Container& container_;
  Iterator next_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_HOSTS_NAME_CURSOR_H_
