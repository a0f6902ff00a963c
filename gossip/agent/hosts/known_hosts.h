// Keeps the roster, which is the agent's one list of hosts, and their addresses in the peers file.
//
// The member table is in memory, and members send each other only its live rows. This class covers
// the other hosts, so that a restart changes no host's status:
// - It lists the dead hosts that the member table lacks.
// - It waits for the hosts that were live when this node stopped, and then declares them dead.
// - It tells the node when those hosts put it in the minority.
// - It compares statuses with the other members after a start or a partition. A node thus learns
//   which hosts left or were forgotten in its absence. A new node learns which hosts are dead.
// - It removes the hosts from the member table that were evicted while this node was cut off.
// - While it is alone, it asks the hosts that left whether its certificate was revoked.
//
// Ownership: the environment and the roster are borrowed. Threads: any but the node's own.
// Errors: a failed write is logged, and the next step tries again.
#ifndef SOTTO_GOSSIP_AGENT_HOSTS_KNOWN_HOSTS_H_
#define SOTTO_GOSSIP_AGENT_HOSTS_KNOWN_HOSTS_H_

#include <atomic>
#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "gossip/agent/agent_env.h"
#include "gossip/agent/hosts/lost_replicas.h"
#include "gossip/agent/hosts/roster.h"
#include "gossip/agent/reconciler.h"
#include "gossip/base/mutex.h"
#include "gossip/node/view_changes.h"
#include "sotto/health_note.h"
#include "store/files/peer_book.h"

namespace sotto {

class KnownHosts final : public Reconciler {
 public:
  static constexpr char kTopic[] = "hosts";
  static constexpr char kResetTopic[] = "reset";
  static constexpr std::chrono::seconds kPause{1};  // a burst of changes is written once
  static constexpr Duration kWait = Duration::Seconds(10);

  // A step calls `on_forgotten` for each host that was reset or forgotten elsewhere. It calls
  // `on_missing` once for each host that was live at the stop and is dead now, but not while this
  // node is cut off.
  KnownHosts(AgentEnv* env, Roster* roster, std::unique_ptr<PeerBook> peers,
             std::function<void(const std::string&)> on_forgotten,
             std::function<void(const MemberInfo&)> on_missing = nullptr);

  // Wake it after each change of the member table, and after Answer.
  // A minority also ends without a change, when its dead hosts no longer count.
  bool IsDue() override {
    return is_unfinished_ || is_minority_ || follows_rows_ ||
           env_.Now() >= next_revocation_check_ || roster_.IsSaveDue(env_.Now());
  }
  bool Step() override;
  // Stores the node's first peer without waiting for kPause. A node that restarts without a peer
  // dials nobody, and would never learn that it was evicted.
  Reconciler& first_peer_writer() { return first_peer_writer_; }
  // True once, when that writer must be woken. It does not block. One call at a time.
  bool NoteFirstPeer(const NodeView& view);
  // Writes what has changed. Call it once more when the node stops.
  void Store(Roster::When when = Roster::When::kNow);

  // Sorted by name. A host that has just returned can still be included. It does not block.
  std::vector<MemberInfo> Dead() const;
  // Adds MINORITY if only those hosts put this node in the minority. As in the member table, a
  // dead host counts for `show_dead`. It does not block.
  void AddNotes(Duration show_dead, std::vector<HealthNote>* notes) const;
  // Calls `on_change` when such a minority begins or ends: now, and from later steps.
  // `lost` can prolong any minority. It is borrowed.
  void WatchMinority(Duration show_dead, std::function<void(bool)> on_change,
                     LostReplicas* lost = nullptr);
  // kDead or kLeft for a permanent host that the roster counts as down.
  std::optional<MemberState> DownState(const std::string& name) const;
  // The event to report; none if it only repeats a death from before the start. One call at a time.
  std::optional<Event> WithoutRepeats(Event event, const NodeView& view);

  // The handler of kTopic. It does not block.
  std::string Answer(const std::string& sender, const std::string& body);
  // The same answer, without adopting the sender's statuses.
  std::string Report(const std::string& body) const;
  struct Announced {
    bool was_known = false;     // a member counted the host, or had already forgotten it
    bool is_understood = true;  // false: it was not sent, or a member is a bare Node
  };
  // Tells the live members that an operator has forgotten a host that is down. It waits for them.
  Announced AnnounceForgotten(const std::string& name);

  // Tells the live members to forget this node when it has left, and waits for them. Returns false
  // if one did not confirm it, or if nobody can pass it on to the hosts that are down.
  bool AnnounceReset();
  // The body of this process's query for kResetTopic.
  std::string ResetBody() const;
  // The handler of kResetTopic. A member can announce only its own reset. It does not block.
  std::string AnswerReset(const std::string& sender, const std::string& body);

  // From now on, peers that leave stay in the peers file. A cluster that is stopped as a whole
  // thus finds itself again. It does not block.
  void BeginLeave();
  // Records that an operator removes this node from the cluster, or has failed to. It blocks.
  void MarkLeft(bool has_left);

 private:
  class FirstPeerWriter final : public Reconciler {
   public:
    explicit FirstPeerWriter(KnownHosts* owner) : owner_(*owner) {}
    bool IsDue() override { return false; }
    bool Step() override;

   private:
    KnownHosts& owner_;
  };

  struct Minority {
    size_t dead = 0;
    size_t known = 0;
  };

  // Counts the member table and the roster. It finds none if the table lists all dead hosts.
  std::optional<Minority> FindMinority(const NodeView& view, Duration show_dead) const;
  void UpdateMinority();
  void NoteArrivals(const NodeView& view, bool has_reset);
  // Returns the hosts whose death the members cannot confirm.
  std::set<std::string> Compare(const NodeView& view);
  // Returns whether the roster changed.
  bool Merge(const HostStatus& status, const std::string& sender, const NodeView& view);
  // Returns true if a report is due soon.
  bool ReportMissing(const NodeView& view);
  void CheckRevocation();
  void ApplyForgotten(const NodeView& view);
  // Returns true while an evicted host is still listed.
  bool ForgetEvicted(const NodeView& view);
  void NotePeers(const NodeView& view, bool is_leaving) ABSL_EXCLUSIVE_LOCKS_REQUIRED(store_mutex_);
  void ListDead() ABSL_EXCLUSIVE_LOCKS_REQUIRED(store_mutex_);
  void SavePeers() ABSL_EXCLUSIVE_LOCKS_REQUIRED(store_mutex_);

  AgentEnv& env_;
  Roster& roster_;
  const std::function<void(const std::string&)> on_forgotten_;
  const std::function<void(const MemberInfo&)> on_missing_;
  const std::vector<std::string> live_at_stop_;
  std::map<std::string, int64_t> reported_dead_;  // before the start, or through on_missing_
  std::set<std::string> repeated_;                // dead hosts that the member table suspects again
  bool has_peer_;                                 // only NoteFirstPeer uses it
  FirstPeerWriter first_peer_writer_{this};

  // Only steps use these.
  Instant wait_until_ = Instant::Never();
  Instant next_comparison_;
  Instant report_at_ = Instant::Never();
  std::set<std::string> unreported_ = roster_.Unreported();  // not passed to on_missing_ yet
  Instant next_revocation_check_ = Instant::Never();
  std::map<std::string, Instant> forget_at_;  // the evicted hosts that are still listed
  size_t revocation_checks_ = 0;
  std::vector<std::string> live_;  // at the last step, sorted, without this node
  ViewCursor live_cursor_;
  bool must_compare_ = true;
  bool is_unfinished_ = true;

  Mutex minority_mutex_;  // held while on_minority_ runs; before mutex_
  Duration show_dead_ ABSL_GUARDED_BY(minority_mutex_);
  std::function<void(bool)> on_minority_ ABSL_GUARDED_BY(minority_mutex_);
  LostReplicas* lost_ ABSL_GUARDED_BY(minority_mutex_) = nullptr;
  std::atomic<bool> is_minority_{false};  // as last reported
  std::atomic<bool> follows_rows_{false};

  Mutex store_mutex_;  // held while the disk writes; before mutex_
  const std::unique_ptr<PeerBook> peers_ ABSL_PT_GUARDED_BY(store_mutex_);
  bool is_stored_ ABSL_GUARDED_BY(store_mutex_) = true;
  bool are_peers_stored_ ABSL_GUARDED_BY(store_mutex_) = true;

  mutable Mutex mutex_;
  std::map<std::string, MemberInfo> dead_ ABSL_GUARDED_BY(mutex_);
  std::optional<LostReplicas::Count> confirmed_by_rows_ ABSL_GUARDED_BY(mutex_);
  std::set<std::string> newly_forgotten_ ABSL_GUARDED_BY(mutex_);
  std::shared_ptr<const NodeView> view_at_leave_ ABSL_GUARDED_BY(mutex_);  // not stored yet
  // Only a new node adds hosts that it never met, so that an outdated roster cannot spread.
  Instant new_until_ ABSL_GUARDED_BY(mutex_) = live_at_stop_.empty() ? Instant::Never() : Instant();
  bool is_leaving_ ABSL_GUARDED_BY(mutex_) = false;
  bool has_unannounced_ ABSL_GUARDED_BY(mutex_) = false;  // AnnounceForgotten could not ask
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_HOSTS_KNOWN_HOSTS_H_
