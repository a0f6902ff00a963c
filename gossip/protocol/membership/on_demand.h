// A lazily allocated field that most objects never use. It costs one pointer until it is modified.
#ifndef SOTTO_GOSSIP_PROTOCOL_MEMBERSHIP_ON_DEMAND_H_
#define SOTTO_GOSSIP_PROTOCOL_MEMBERSHIP_ON_DEMAND_H_

#include <memory>

namespace sotto {

template <typename Part>
class OnDemand {
 public:
  // Read access. Returns a default value until Edit() is called.
  const Part* operator->() const { return made_ ? made_.get() : &kUntouched; }
  // Write access. Allocates on first use.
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
