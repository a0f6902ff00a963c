// Keeps the instances of lost members in the node's state, also across a restart. Gossip cannot
// tell a blocked gossip port from a dead host, but a probe of a backend can. It copies only the
// instances of members that are not live.
//
// Ownership: the node and the roster outlive it. Threads: a reconciler. Errors: none.
#ifndef SOTTO_GOSSIP_AGENT_CATALOG_STALE_PROBER_H_
#define SOTTO_GOSSIP_AGENT_CATALOG_STALE_PROBER_H_

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "gossip/agent/catalog/backend_probes.h"
#include "gossip/agent/catalog/instance_tracker.h"
#include "gossip/agent/catalog/last_served_file.h"
#include "gossip/agent/catalog/member_addresses.h"
#include "gossip/agent/catalog/stale_policy.h"
#include "gossip/agent/hosts/roster.h"
#include "gossip/agent/reconciler.h"
#include "gossip/node/view_changes.h"
#include "sotto/health_note.h"
#include "sotto/node.h"

namespace sotto {

// Adds SERVICE_STALE if some lookup serves a stale instance. Any thread can call it.
void AddStaleNote(const ClusterState& state, std::vector<HealthNote>* notes);

class StaleProber final : public Reconciler {
 public:
  static constexpr std::chrono::milliseconds kPause{100};

  struct Options {
    std::string state_dir;
    std::vector<std::string> never_stale;  // service names, or "*"
    Duration show_dead;
    std::function<bool()> is_evicted;  // whether this node is
    std::function<void()> wake;        // asks for a step, from any thread
  };

  // Reads the stored instances. Create it before the node runs, and wake it for each view.
  StaleProber(Node* node, const Roster* roster, Options options);

  bool IsDue() override;
  bool Step() override;
  // Stores the instances for the next start. Call it after the last step.
  void Stop();

 private:
  struct MemberCounts {
    size_t alive = 0;
    size_t suspect = 0;
    size_t dead = 0;
  };

  void Advance(Instant now);
  // While it is on, a change of any member's document wakes this prober. True if it has just begun.
  bool ListenToDocuments(bool is_needed);
  // Reads the node without copying an instance. Returns whether Update, which does, is needed.
  bool Observe(Instant now);
  void Update(Instant now);
  Instant NextUpdate(bool may_need_lost) const;
  void DropRestored(const ClusterState& state, Instant now);
  void CountMembers();
  void FollowDocuments();
  std::vector<StoredInstance> ListLostInstances();
  void WatchAddressesOf(const std::string& member);
  void ForgetPassesOfLiveMembers();
  bool IsReached(const ServiceInstance& instance) const;
  StalePolicy::Input PolicyInput();
  bool HasUnconfirmed(const StalePolicy::Input& input) const;
  std::set<std::string> ListKnownDead() const;
  // Sets the targets of the probes, and returns their results.
  StaleSet Probe(const std::vector<ServiceInstance>& selected, bool awaits_contact);
  void SetFlagsToStore();
  bool MustStore() const;
  void Store();
  bool IsAlone() const;
  StalePolicy::Reach CountReach() const;
  bool IsRemoved(const std::string& member) const;
  bool IsOfRemovedMember(const ServiceInstance& instance) const;
  bool IsListedDead(const std::string& member, Instant now) const;
  bool MayBeStale(const ServiceInstance& instance) const;

  Node& node_;
  const Roster& roster_;
  const Options options_;
  const bool was_alone_;  // no other member was alive when this node stopped
  const Instant started_;
  LastServedFile file_;
  StalePolicy policy_;
  BackendProbes probes_;
  InstanceTracker tracker_;
  WatchedAddresses reached_;  // of the instances whose checks need a probe of their own
  AddressOwners address_owners_;
  // The members and ids of the lost instances whose repeated checks this node has seen pass.
  std::set<std::pair<std::string, std::string>> passed_;
  // From the file, until their members return. Sorted by member.
  std::vector<StoredInstance> restored_;
  std::map<std::string, Instant> returned_at_;  // of those members
  Instant cut_off_until_;
  Instant next_store_;
  bool has_unstored_ = true;
  bool must_update_ = false;
  bool is_listening_ = false;

  // Set by Observe.
  ClusterStateRef state_;
  std::shared_ptr<const NodeView> view_;
  std::vector<std::string> awaited_;  // see Roster::Awaited
  std::set<std::string> known_dead_;  // see StaleSet
  ptrdiff_t listed_dead_ = 0;         // of `restored_`
  bool is_alone_ = false;
  ViewCursor counted_;
  MemberCounts counts_;                    // of `view_`
  std::set<std::string> dropped_members_;  // from `restored_`, since the last Update

  // Set by Update.
  Instant updated_;
  Instant next_update_ = Instant::Never();  // even if nothing changes
  SetHash updated_set_hash_;
  bool was_cut_off_ = false;
  bool is_cut_off_ending_ = false;  // this node has reached a member again
  bool has_unconfirmed_ = false;    // a recent instance has a suspect or lost member
  bool is_evicted_ = false;
  // Of the members that are not live, from gossip and from `restored_`.
  std::vector<StoredInstance> lost_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CATALOG_STALE_PROBER_H_
