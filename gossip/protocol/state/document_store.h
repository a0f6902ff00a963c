// The newest signed document of each member, whether it is visible, and the digest of all of them.
//
// A head is the signed header of a document: its version, its hash and the owner's boot id.
// A head counts only while the process that signed it is the member's current one, so a document
// can neither revive a member nor be replayed into a later run. A head outlives its document and
// even its member entry, so that an older version is still recognized.
// The owner may write while this node considers it dead. After it returns, the held copy is
// therefore unconfirmed: hidden, left out of the digest and not passed on.
// Ownership: it refers to the host. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_STATE_DOCUMENT_STORE_H_
#define SOTTO_GOSSIP_PROTOCOL_STATE_DOCUMENT_STORE_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "gossip/base/rate_limit.h"
#include "gossip/protocol/extension.h"
#include "gossip/protocol/state/state_common.h"

namespace sotto {

class DocumentStore {
 public:
  // How long the document of a restarted member stays visible without a new head.
  static constexpr Duration kRestartGrace = Duration::Seconds(10);
  // Documents of members that are dead or have left. The one that was hidden first goes first.
  static constexpr size_t kHiddenMax = 1'024;

  struct Record {
    StatementRef head;
    StateEntriesRef entries;  // null if only the head is kept
    // What it adds to the digest. Not 0 exactly if this node passes the document on.
    uint64_t in_digest = 0;
    StateDocument shown;
    Instant replaced_at = Instant::Never();  // when another process of the member appeared
    Instant hidden_at = Instant::Never();
    TokenBucket work;
    bool is_unconfirmed = false;             // the owner was dead since this copy was stored
    bool is_outdated = false;                // a member has offered a newer version
    Instant returned_at = Instant::Never();  // set while the record is in `unconfirmed_`
    Instant ask_at = Instant::Never();       // likewise
    int asks = 0;
  };
  using Records = std::map<std::string, Record, std::less<>>;

  enum class Verdict : uint8_t {
    kNew,
    kOld,
    kUnknownProcess,  // a later Alive may still make it current
    kBehind,          // the current process signed it, but another one had reached its version
  };

  explicit DocumentStore(ExtensionHost& host) : host_(host) {}

  // `from_owner`: the process that signed the head has sent it over TLS.
  Verdict Judge(std::string_view name, const StateSummaryEntry& offered, bool from_owner) const;
  Verdict Judge(const Statement& head, bool from_owner = false) const {
    return Judge(head.subject, SummaryEntryOf(head), from_owner);
  }
  void Put(StatementRef head, StateEntriesRef entries);
  // Limits the work that one owner's heads can cause. False if the limit is reached.
  bool TakeWorkToken(std::string_view name);

  // A member passes on this version. True if that confirms the held copy. Members other than the
  // owner count only after a delay, in which they can repair their own copy.
  bool Confirm(std::string_view name, const StateSummaryEntry& offered, bool from_owner);
  // Confirms the held copies if the digest of `from` includes all of them.
  void ConfirmByDigest(const MemberEntry& from, uint64_t digest);
  // Sends unconfirmed heads to their owners, which reply with their current heads.
  void AskOwners();
  // Whether a member has just returned and its document is still unconfirmed.
  bool AwaitsReturnedMember() const;

  // True if the owner of a hidden document has returned.
  bool OnMemberChanged(std::string_view name, const MemberEntry* member);
  void OnTimer();
  void OnRulesChanged();
  void DropSignedBy(std::span<const Hash256> certificates);

  const Record* Find(std::string_view name) const;
  const Records& records() const { return records_; }
  // Covers the current documents of the living members, this node included. 0 if there are none.
  uint64_t digest() const { return digest_; }
  // Whether a restarted member's document waits for its new head.
  bool AwaitsRestartedMember() const { return !expiring_.empty(); }

 private:
  using Schedule = std::set<std::pair<Instant, std::string>>;

  // Derives everything else in the record from its head and the member's row.
  void Refresh(const std::string& name, Record& record);
  void ScheduleConfirmation(const std::string& name, Record& record, bool is_needed);
  void ArmConfirmTimer();
  void Show(const std::string& name, Record& record, const MemberEntry* member, bool visible);
  void DropEntries(const std::string& name);
  void Erase(const std::string& name);
  void KeepBounds();

  ExtensionHost& host_;
  Records records_;
  uint64_t digest_ = 0;
  Schedule expiring_;     // documents of replaced processes, by replaced_at
  Schedule hidden_;       // by hidden_at
  Schedule unconfirmed_;  // documents of living owners, by ask_at
  Instant next_asks_;
  Instant awaits_until_;
  std::deque<std::string> removed_;  // names without a member entry, the oldest first
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_STATE_DOCUMENT_STORE_H_
