// The hosts that a node counts as members of the cluster, including those that are down.
//
// The member table forgets absent hosts when the whole cluster restarts. The roster does not. It
// decides who counts toward the schedule's majority, and who `keys rotate --now` would lock out.
// A host drops out when it is reset, forgotten or evicted, or after the table's retention time.
// An ephemeral host counts only while it is live. A forgotten host leaves a tombstone, so that
// nodes that were down can learn of it.
//
// It is stored in the file `roster` of the state directory. Absence is measured by the steady
// clock while this node runs and has met a member, so a wrong clock makes it forget nobody.
// A call costs time for the members that changed and the hosts that are down, and not for the rest.
// Threads: every method from any thread. The constructor and Save block on the disk.
#ifndef SOTTO_GOSSIP_AGENT_HOSTS_ROSTER_H_
#define SOTTO_GOSSIP_AGENT_HOSTS_ROSTER_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "crypto/pki/admission_entries.h"
#include "gossip/agent/hosts/roster_file.h"
#include "gossip/base/mutex.h"
#include "gossip/node/view_changes.h"
#include "sotto/node.h"
#include "sotto/options.h"

namespace sotto {

// What became of a permanent host that is not live. Members exchange these statuses. The later
// boot wins, and then the later kind.
struct HostStatus {
  enum Kind : uint8_t { kMissing, kDead, kLeft, kForgotten };  // as in host_status.proto
  static constexpr uint32_t kAnyBoot = UINT32_MAX;             // for an operator's command
  std::string name;
  uint32_t boot = 0;  // the host's last known boot number
  Kind kind = kMissing;
  int64_t forgotten_unix_ms = 0;
  int64_t dead_ms = 0;     // for how long the host has been dead, or since it left
  bool needs_key = false;  // it is not known to use the sender's database
};

class Roster {
 public:
  // A full member table, and as many hosts again that the table no longer shows.
  static constexpr size_t kHostsMax = 2 * ProtocolOptions().members_max;
  // A roster with more hosts waits this long before it stores a leave or an absence time.
  static constexpr size_t kPromptHostsMax = 1'000;
  static constexpr Duration kSaveDelay = Duration::Minutes(1);

  struct Options {
    std::string state_dir;  // empty: nothing is stored
    int64_t keep_dead_ms = int64_t{7} * 86'400'000;
    int64_t keep_left_ms = int64_t{2} * 86'400'000;
    // How long ago each known peer was seen. Used if there is no roster yet, as after an upgrade.
    std::map<std::string, int64_t> peers = {};
    // Dates deaths, returns and tombstones. A wrong clock affects only the age of a death, and
    // which tombstones are accepted.
    std::function<int64_t()> unix_ms = [] { return int64_t{0}; };
    // A sole replica may never meet a member, so after this time it acts as if it had.
    std::optional<Duration> settles_alone_after = {};
    // Identifies this node's database. What NoteRows learned about another one is discarded.
    uint64_t database = 0;
  };

  struct Census {
    std::set<std::string> live;  // without this node
    std::set<std::string> dead;
    std::set<std::string> left;
    // Names that no longer count, although the member table or the key table may list them.
    std::set<std::string> gone;
    std::set<std::string> ephemeral;  // of `live`
    bool is_self_ephemeral = false;
    bool has_met_member = false;  // since this node's start

    // The members that count toward the schedule's majority, this node included: the live ones, and
    // all of them. Ephemeral members count only if no other member does.
    std::pair<size_t, size_t> Voters() const;
    bool Knows(const std::string& name) const {
      return live.contains(name) || dead.contains(name) || left.contains(name);
    }
  };
  using CensusRef = std::shared_ptr<const Census>;
  // A permanent host that has a certificate, and that this node has not met.
  struct Newcomer {
    std::string name;
    int64_t admitted_ms = 0;
    std::string ca;  // the fingerprint of its certificate's CA
  };
  // When the host behind a member's certificate was admitted; 0 if that is unknown.
  using AdmittedAt = std::function<int64_t(const std::string& name)>;
  // For these members, a value above 0 if they are ephemeral. An omitted host stays what it was.
  using DelaysOf = std::function<std::map<std::string, int64_t>(const std::vector<std::string>&)>;

  static bool Exists(const std::string& state_dir);
  explicit Roster(Options options);
  // STATE_CORRUPT if the file was damaged.
  const absl::Status& damage() const { return damage_; }
  const Options& options() const { return options_; }

  // `listener` runs whenever a host is declared dead. It must not block or call the roster.
  void SetDeathListener(std::function<void()> listener);

  void OnRecord(const ClusterRecord& record);
  // Neither function may call Update.
  void Update(const NodeView& view, const AdmittedAt& admitted_at,
              const DelaysOf& delays_of = nullptr);
  // These hosts have a row in this node's database. The value says whether the row is up to date.
  void NoteRows(std::map<std::string, bool> rows);
  // The live hosts, or the other hosts, whose last process used this node's database.
  std::set<std::string> InDatabase(bool is_live) const;
  // Returns whether the host was counted.
  bool Forget(const std::string& name);
  // The member is being reset. Update forgets it when this process of it has left or died.
  void NoteReset(const MemberInfo& member);
  // The same for a process that the member table does not show yet, if it does so within a minute.
  void NoteEarlyReset(const std::string& name, uint32_t boot, Instant now);
  // The hosts that were forgotten in that way since the last call.
  std::set<std::string> TakeResetHosts();
  // Judges the latest host with this name that the node has seen.
  HostFate FateOf(const std::string& name) const;
  bool IsEvicted(const std::string& name) const { return FateOf(name) == HostFate::kEvicted; }
  // Sorted. Only names with a revocation in the record are considered.
  std::vector<std::string> NamesWith(HostFate fate) const;
  // The hosts that were reset, and the permanent hosts that were forgotten. Sorted.
  std::vector<std::string> Forgotten() const;
  // It returns the same object until the census may have changed.
  CensusRef Get() const;
  // Whether a host has had this name, even if it no longer counts.
  bool Remembers(const std::string& name) const;
  // The hosts in `dead` and `left` of the census, sorted.
  std::vector<std::string> Down() const;
  // The hosts from AddUnverified that need an old key.
  std::set<std::string> Inherited() const;
  // The permanent hosts that count as dead, although the member table has not shown them since
  // the start. The value is the time since the death in milliseconds.
  std::map<std::string, int64_t> DeadBeforeStart() const;
  // The hosts that were live when this node stopped, and of which it has no news yet. Sorted.
  std::vector<std::string> Awaited() const;
  // Declares the awaited permanent hosts dead, except those in `unconfirmed`. Returns their names.
  std::vector<std::string> EndWait(const std::set<std::string>& unconfirmed);
  // The awaited hosts, and those that were awaited and whose death has not been reported yet.
  std::set<std::string> Unreported() const;
  void MarkReported(const std::string& name);
  // The permanent hosts that this node saw leave, with their addresses. The most recent come first.
  std::vector<std::pair<std::string, std::vector<Endpoint>>> Departed() const;

  std::optional<HostStatus> StatusOf(const std::string& name) const;
  // The tombstones, and the hosts that the member table has not shown since the start. The most
  // recent come first. For new members, the dead hosts of the member table follow, and those that
  // left and need a key.
  std::vector<HostStatus> StatusesToCompare() const;
  // Applies a member's status of a known host. Returns whether it changed the host's state.
  bool Merge(const HostStatus& status);
  // Adds a host that this node never met, if it is dead or needs a key. Returns whether it did.
  // The only evidence is one member's report, so the host is not part of the census. An evicted
  // host is not added.
  bool AddUnverified(const HostStatus& status);

  // A newcomer is not part of the census, so only a CA replacement waits for it. It drops out when
  // it is met, forgotten or revoked, or after the retention time of dead hosts.
  void AddNewcomer(const Newcomer& host);
  // The oldest come first.
  std::vector<Newcomer> Newcomers() const;

  // Writes the file if it changed. With kIfDue, a large roster may wait. STATE_UNWRITABLE.
  enum class When : uint8_t { kNow, kIfDue };
  absl::Status Save(When when = When::kNow);
  // Whether a write that waited or failed is due.
  bool IsSaveDue(Instant now) const;

 private:
  enum class State : uint8_t { kDead = 0, kLeft = 1, kForgotten = 2, kLive = 3 };
  struct Host {
    State state = State::kDead;
    bool is_ephemeral = false;
    // The member table last showed it as dead. A host that was live is also stored as kDead.
    bool was_declared_dead = false;
    bool was_reset = false;  // not stored
    bool is_awaited = false;
    bool is_unreported = false;       // it was awaited, and no event has reported its death
    bool is_unverified = false;       // from AddUnverified
    bool needs_key = false;           // as in the status that added an unverified host
    int64_t died_unix_ms = 0;         // 0: unknown
    std::vector<Endpoint> left_from;  // its addresses, if it has left
    bool is_alive =
        false;  // not stored; `returned_unix_ms` is the start of its current live period
    int64_t absent_ms = 0;
    int64_t readmitted_ms = 0;  // the eviction of this name that the host is known to be newer than
    int64_t returned_unix_ms = 0;      // when this node last saw it become live
    uint32_t last_boot = 0;            // as `boot`, but stored
    std::optional<uint32_t> row_boot;  // the last boot that used this node's database
    uint32_t boot = 0;  // not stored; 0: the member table has not shown it since this start
  };

  using Tombstone = RosterFile::Tombstone;

  // The names that an update visits, and what it reads from their certificates.
  struct Certificates {
    std::vector<std::string> names;
    std::map<std::string, int64_t> admitted_ms;
    std::map<std::string, int64_t> ephemeral_s;
  };

  // Call one of these before each change of a host. Edit adds a host that is missing.
  void NoteEdit(const std::string& name) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  Host& Edit(const std::string& name) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // The hosts of `unsettled_`.
  std::vector<std::pair<const std::string&, const Host&>> Unsettled() const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  void Load(const RosterFile& file) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  RosterFile::Host ToStored(const Host& host) const;
  // The file with only these hosts, whose names are sorted.
  template <typename Names>
  RosterFile ToFile(const Names& names) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void ScheduleSave() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // The whole file, if it must be written now.
  std::optional<RosterFile> FileToSave(When when);

  // Nothing if the roster has seen a newer view.
  std::optional<Certificates> BeginUpdate(const NodeView& view);
  void FinishUpdate(const NodeView& view, const Certificates& certificates);
  void Visit(const std::string& name, const MemberInfo* member, const Certificates& certificates,
             int64_t elapsed_ms) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool Show(const MemberInfo& member, const Certificates& certificates)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void DeclareDead(Host& host, int64_t dead_ms) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  int64_t DeadMs(const Host& host) const;
  void AddTombstone(const std::string& name, const Host& host, uint32_t boot,
                    int64_t forgotten_unix_ms) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  std::optional<HostStatus> StatusOfHost(const std::string& name, const Host& host) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void See(const MemberInfo& member, Host& host) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void MatchEarlyResets(const NodeView& view) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void ApplyResets(const NodeView& view, const std::map<std::string, int64_t>& admitted)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool IsGone(const std::string& name, const Host& host) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  HostFate FateLocked(const std::string& name) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool IsRevokedLocked(const std::string& name) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return IsRevoked(FateLocked(name));
  }
  bool HasExpired(const Host& host) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool IsStillNew(const Newcomer& host) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool ForgetNewcomer(const std::string& name) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const Options options_;
  absl::Status damage_;
  Mutex update_mutex_;  // held during Update; before the node's lock
  Mutex save_mutex_;    // held during Save
  mutable Mutex mutex_;
  std::function<void()> death_listener_ ABSL_GUARDED_BY(mutex_);
  std::map<std::string, Host> hosts_ ABSL_GUARDED_BY(mutex_);
  // The names that each update visits. Every other host is live, and alive in the last view.
  std::set<std::string> unsettled_ ABSL_GUARDED_BY(mutex_);
  ViewCursor cursor_ ABSL_GUARDED_BY(mutex_);
  // Null: the hosts must be counted again.
  mutable CensusRef census_ ABSL_GUARDED_BY(mutex_);
  std::map<std::string, Tombstone> tombstones_ ABSL_GUARDED_BY(mutex_);
  // Of the names with a revocation.
  std::map<std::string, NameHistory> histories_ ABSL_GUARDED_BY(mutex_);
  std::map<std::string, Newcomer> newcomers_ ABSL_GUARDED_BY(mutex_);
  // Of the last NoteRows, for hosts that are met after it.
  std::map<std::string, bool> rows_ ABSL_GUARDED_BY(mutex_);
  std::set<std::string> gone_ ABSL_GUARDED_BY(mutex_);
  // With the boot number and id.
  std::map<std::string, std::pair<uint32_t, BootId>> resetting_ ABSL_GUARDED_BY(mutex_);
  // With the boot number and the expiry.
  std::map<std::string, std::pair<uint32_t, Instant>> early_resets_ ABSL_GUARDED_BY(mutex_);
  std::set<std::string> reset_hosts_ ABSL_GUARDED_BY(mutex_);
  bool has_met_member_ ABSL_GUARDED_BY(mutex_) = false;
  bool is_self_ephemeral_ ABSL_GUARDED_BY(mutex_) = false;
  Instant updated_ ABSL_GUARDED_BY(mutex_);
  std::optional<Instant> first_updated_ ABSL_GUARDED_BY(mutex_);
  std::set<std::string> edited_ ABSL_GUARDED_BY(mutex_);  // since the last ScheduleSave
  RosterFile compared_ ABSL_GUARDED_BY(mutex_);  // the file at that time, with only those hosts
  Instant save_at_ ABSL_GUARDED_BY(mutex_);      // never, while the disk is up to date
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_HOSTS_ROSTER_H_
