// The newest signed document of each member, whether it is visible, and the digest of all of them.
//
// A head counts only while the process that signed it is the member's current one, so a document
// can neither revive a member nor be replayed into a later run. A head outlives its document and
// even its row, so that an older version is still recognized.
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
  Verdict Judge(std::string_view name, const BootId& boot_id, uint64_t version,
                bool from_owner) const;
  Verdict Judge(const Statement& head, bool from_owner = false) const {
    return Judge(head.subject, head.state->boot_id, head.state->version, from_owner);
  }
  void Put(StatementRef head, StateEntriesRef entries);
  // Limits the work that one owner's heads can cause. False if the limit is reached.
  bool TakeWorkToken(std::string_view name);

  void OnMemberChanged(std::string_view name, const MemberEntry* member);
  void OnTimer();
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
  void Show(const std::string& name, Record& record, const MemberEntry* member, bool visible);
  void DropEntries(const std::string& name);
  void Erase(const std::string& name);
  void KeepBounds();

  ExtensionHost& host_;
  Records records_;
  uint64_t digest_ = 0;
  Schedule expiring_;                // documents of replaced processes, by replaced_at
  Schedule hidden_;                  // by hidden_at
  std::deque<std::string> rowless_;  // names whose rows were removed, the oldest first
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_STATE_DOCUMENT_STORE_H_
