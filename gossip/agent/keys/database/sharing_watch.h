// What this node knows of the stores of the others, from its list of members, their rows here, and
// what it has kept on disk (key_apart.h): whether a key that is made here would reach them.
//
// On a server nothing is kept: there the living count, as they are (CheckShared). But one whose URL
// leads to this machine may be each host's own. It may as well be that of all, or a proxy to it: so
// only a member that writes no row there, and says that it reads its own store well, is apart.
// Threads: every method from any thread; Note writes to the disk now and then.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_DATABASE_SHARING_WATCH_H_
#define SOTTO_GOSSIP_AGENT_KEYS_DATABASE_SHARING_WATCH_H_

#include <atomic>
#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "gossip/agent/hosts/roster.h"
#include "gossip/agent/keys/database/database_mode.h"
#include "gossip/agent/keys/database/key_apart.h"
#include "gossip/agent/keys/keyring/local_keyring.h"
#include "gossip/agent/keys/rotation/rotation_plan.h"
#include "gossip/base/mutex.h"
#include "gossip/node/view_changes.h"
#include "sotto/node.h"
#include "store/tables/key_rows.h"

namespace sotto {

class SharingWatch {
 public:
  struct Options {
    DatabaseKind kind = DatabaseKind::kRemoteServer;
    std::string state_dir;              // where the mark lies
    std::vector<std::string> known;     // members of before, by name
    std::chrono::milliseconds poll{0};  // members refresh their rows that often at most
  };

  explicit SharingWatch(Options options);

  // Takes in what the node sees, with the rows of the same moment. What is new is durable on
  // return, or STATE_UNWRITABLE, and counts all the same.
  // `census` says which names no longer count as members; null: all count.
  // It does no work for each member unless the members, the census or a row's meaning has changed.
  absl::Status Note(const NodeView& view, const KeyRows& rows, int64_t now_ms,
                    const Roster::CensusRef& census = nullptr);
  // The members whose rows the next Note should include, if it does not get all rows.
  struct WantedRows {
    std::vector<std::string> unread;    // joined or restarted since their row was read
    std::vector<std::string> doubtful;  // live, but their row was missing or stale; sorted
  };
  WantedRows Wanted(const NodeView& view) const;
  // Whether the members are to be asked now, to tell who has another store.
  bool WantsAnswers(int64_t now_ms);
  // The member said what it holds, and what is in its way; nothing: that nobody keeps its keys.
  void NoteAnswer(const std::string& name, const KeyClaim* claim);
  // The member has passed the store probe. From the next Note on, that counts like a write.
  void NoteProbed(const std::string& name);
  // Whether the row of a member may be written by others, from its word. On a server that may be
  // each host's own only once the member was seen to write it, since a row that moves proves that.
  bool MayRecord(const KeyMember& row) const;
  // Whether the row is as recent as that of a running member.
  bool IsFresh(const KeyMember& row, int64_t now_ms) const;
  // It is gone for good. Whether it was kept as one with another store.
  bool Forget(std::string_view name);

  // Whether it matters whom this node meets.
  bool is_kept() const { return options_.kind != DatabaseKind::kRemoteServer; }
  bool is_file() const { return options_.kind == DatabaseKind::kFile; }
  // As of the last Note. It takes no lock, so the node's strand may call it.
  DatabaseMode mode() const { return mode_; }
  absl::Status damage() const;
  bool HasUnsure() const;
  bool IsApart(const std::string& name) const;
  // These three are parts of Get, and much cheaper in a large cluster.
  std::set<std::string> Apart() const;
  std::set<std::string> Programs() const;
  bool AwaitsContacts() const;  // it has contacts, and has reached no member
  // For what happens by itself. Without the roster's counts (KeyHosts::Sharing).
  StoreSharing Get() const;
  // For what an operator orders: on a server, which may well be that of all, no row is waited for.
  StoreSharing GetForOrder() const;

 private:
  struct NextAsk {
    int64_t at_ms = 0;
    int64_t pause_ms = 0;
  };

  struct LastRead {
    uint32_t boot = 0;
    RowSays row = RowSays::kNone;
  };

  RowSays Judge(const MemberInfo& member, const KeyMember* row, int64_t now_ms) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  std::vector<SeenMember> JudgeMembers(const NodeView& view, const KeyRows& rows, int64_t now_ms)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool HasNewJudgement(const NodeView& view, const KeyRows& rows, int64_t now_ms) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::Status NoteMembers(const NodeView& view, const KeyRows& rows, int64_t now_ms)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool Counts(const SeenMember& member) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void UpdateToAsk(const std::vector<SeenMember>& seen) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void NoteBoots(const NodeView& view) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const Options options_;
  std::atomic<DatabaseMode> mode_;
  mutable Mutex mutex_;
  KeyApart apart_ ABSL_GUARDED_BY(mutex_);
  FirstRows first_rows_ ABSL_GUARDED_BY(mutex_);
  std::map<std::string, LastRead> last_reads_
      ABSL_GUARDED_BY(mutex_);  // of the members in the view; with a file, only of those with a row
  // What the last NoteMembers saw. The cursor is reset when another call changes its inputs.
  ViewCursor cursor_ ABSL_GUARDED_BY(mutex_);
  Roster::CensusRef census_ ABSL_GUARDED_BY(mutex_);
  std::set<std::string> unsure_ ABSL_GUARDED_BY(mutex_);
  std::set<std::string> known_
      ABSL_GUARDED_BY(mutex_);  // members of before that no look has judged yet
  std::set<std::string> programs_
      ABSL_GUARDED_BY(mutex_);  // that embed a node without a keeper of keys
  std::set<std::string> readers_
      ABSL_GUARDED_BY(mutex_);  // that read their store, and had no trouble with it
  std::set<std::string> takers_ ABSL_GUARDED_BY(mutex_);  // that take keys from members
  // The members that have answered, with their boot number once a step has seen it.
  std::map<std::string, std::optional<uint32_t>> answered_ ABSL_GUARDED_BY(mutex_);
  // Live members of a supported release count as takers until they answer.
  std::vector<std::string> presumed_takers_ ABSL_GUARDED_BY(mutex_);
  // Members without a fresh row who are in neither.
  std::map<std::string, NextAsk> to_ask_ ABSL_GUARDED_BY(mutex_);
  bool has_other_rows_ ABSL_GUARDED_BY(mutex_) = false;
  bool has_contacts_ ABSL_GUARDED_BY(mutex_) = false;
  bool reached_ ABSL_GUARDED_BY(mutex_) = false;
};

// Whether `contact` ("host:port") is this node itself, as far as its text tells: where only DNS
// knows, the node finds out once it has asked there (ContactInfo::is_self).
bool IsOwnAddress(const std::string& contact, const NodeView& view);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_DATABASE_SHARING_WATCH_H_
