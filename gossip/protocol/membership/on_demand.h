// A part of something that most do without: it takes a pointer's room until it is first changed.
#ifndef SOTTO_GOSSIP_PROTOCOL_MEMBERSHIP_ON_DEMAND_H_
#define SOTTO_GOSSIP_PROTOCOL_MEMBERSHIP_ON_DEMAND_H_

#include <memory>

namespace sotto {

template <typename Part>
class OnDemand {
 public:
  // As it is; at first as its constructor leaves it.
  const Part* operator->() const { return made_ ? made_.get() : &kUntouched; }
  // To change it.
  Part& Edit() {
    if (!made_) made_ = std::make_unique<Part>();
    return *made_;
  }
  void Reset() { made_.reset(); }

 private:
  static constexpr Part kUntouched{};
  std::unique_ptr<Part> made_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_MEMBERSHIP_ON_DEMAND_H_
