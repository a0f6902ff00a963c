// Decides which instances of lost members to probe, and which of them stay served (decision 0054).
// It keeps only a tally of the instances of live members.
//
// Ownership: a value without a clock or I/O. Threads: one at a time. Errors: none.
#ifndef SOTTO_GOSSIP_AGENT_CATALOG_STALE_POLICY_H_
#define SOTTO_GOSSIP_AGENT_CATALOG_STALE_POLICY_H_

#include <cstddef>
#include <cstdint>
#include <flat_set>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "sotto/cluster_state.h"
#include "sotto/time.h"

namespace sotto {

class StalePolicy {
 public:
  // The members of a healed partition return one by one, within this time.
  static constexpr Duration kReturnTime = Duration::Seconds(5);
  // The state of a member that has returned arrives within this time, even over slow links.
  static constexpr Duration kStateWaitTime = Duration::Seconds(10);
  // An instance is dropped this long after it was last served or accepted a probe, because another
  // host may get its address. A node that reaches half or less never gives up.
  static constexpr Duration kGiveUpTime = Duration::Seconds(600);

  // How many of the members this node reaches.
  enum class Reach : uint8_t {
    kMoreThanHalf,
    kUncertain,  // it depends on the suspects
    kHalfOrLess,
  };
  // `alive` includes this node.
  static Reach ReachOf(size_t alive, size_t suspect, size_t dead);

  struct Input {
    Instant now;
    std::vector<ServiceInstance> instances{};  // of the members that are not live
    std::map<Endpoint, bool> accepts{};        // the latest result of each probe
    Reach reach = Reach::kMoreThanHalf;
    bool is_cut_off = false;                       // this node is alone, or was a moment ago
    bool is_ready = true;                          // the live members' instances are known
    std::map<Endpoint, std::string> live_hosts{};  // by their addresses, with port 0
    std::set<std::string> returned{};              // alive members whose state has not arrived yet
  };

  // A live member is alive, and its state has arrived. After a change, remove the member's old
  // instances, add its new ones, and call Select.
  void AddLive(const ServiceInstance& instance);
  void RemoveLive(const ServiceInstance& instance);
  // Returns the instances to probe. Each is served while its probes succeed. One that is marked
  // as `fallback` is served only by lookups that find nothing else.
  std::vector<ServiceInstance> Select(const Input& input);
  // Adds an instance from before the start. `was_live`: its member was, when this node stopped.
  void Remember(const ServiceInstance& instance, bool was_live) {
    recent_[KeyOf(instance)] = {.is_kept = was_live};
  }
  // Whether a later Select can return the instance. Its member must not be live.
  bool IsRecent(const ServiceInstance& instance) const { return recent_.contains(KeyOf(instance)); }
  // Whether the last Select saw a live instance of the same service begin or cease to pass.
  bool HasOfferChanged(const ServiceInstance& instance) const;
  // When the next lost instance stops being recent, unless it is probed.
  Instant NextExpiry() const;

 private:
  using Key = std::pair<std::string, std::string>;  // the member and the id
  struct Recent {
    Instant expiry = Instant::Never();
    Instant needed_until{};
    Instant returned_at = Instant::Never();  // of its member
    bool is_kept = true;                     // it is no fallback
  };

  // What the live members offer of one service.
  struct Offer {
    // Whether every lookup that matches `lost` also matches two confirmed instances.
    bool Covers(const Service& lost) const;
    bool HasBackendOf(const ServiceInstance& lost) const;

    size_t confirmed = 0;
    std::map<std::set<std::string>, size_t> confirmed_tags;  // counts the confirmed instances
    // Of all instances, for each spelling of the service's name.
    std::map<std::string, std::flat_multiset<Endpoint>> backends;
  };
  struct OfferChange {
    size_t confirmed_before = 0;
    bool has_replacement = false;  // an instance has begun to pass
  };

  static Key KeyOf(const ServiceInstance& one) { return {one.member, one.service.id}; }
  const Offer& OfferOf(const std::string& service) const;
  // Call it before the offer changes.
  OfferChange& NoteChange(const std::string& service);
  void Track(const Input& input);
  static bool AwaitsState(const Input& input, const ServiceInstance& instance, Recent& recent);

  // It omits the confirmed instances of live members, which are all recent.
  std::map<Key, Recent> recent_;
  // By the service's name in lower case.
  std::map<std::string, Offer> offers_;
  std::map<std::string, OfferChange> changes_;  // since the last Select
  std::set<std::string> changed_offers_;        // at the last Select
  Offer no_offer_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CATALOG_STALE_POLICY_H_
