// Decides whether this node has been evicted, and remembers that across restarts.
//
// Members do not talk to an evicted node, so its only evidence is that they reject its certificate
// as revoked. A rejection counts only if it came over TLS from a member with a valid certificate.
// The node is evicted while more members reject it than accept it. One lying member can therefore
// affect only a node that reaches nobody else, and only until the liar is evicted.
//
// The rejecting members are stored in the file `revoked` in the state directory. The file applies
// to one admission, so it has no effect after a rejoin.
// Threads: none; the owner serializes calls. The constructor and Store block on the disk.
#ifndef SOTTO_GOSSIP_AGENT_EVICTION_SELF_EVICTION_H_
#define SOTTO_GOSSIP_AGENT_EVICTION_SELF_EVICTION_H_

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "sotto/eviction.h"
#include "sotto/node.h"

namespace sotto {

class SelfEviction {
 public:
  // How long a rejection counts on a node that is not evicted.
  static constexpr int64_t kRejectionMs = 60'000;

  // `admission` identifies this node's admission, in one word. A damaged file counts as an eviction
  // until a member accepts this node.
  SelfEviction(const std::string& state_dir, std::string admission);

  // The running node may have a certificate of a new admission. Earlier rejections then end.
  void SetAdmission(std::string admission, int64_t now_unix_ms);
  void Update(const NodeView& view, const std::vector<Refusal>& refusals,
              const Evictions& evictions, int64_t now_unix_ms);

  const std::string& admission() const { return admission_; }
  bool is_evicted() const { return is_evicted_; }
  // Whether this member has rejected this node's certificate recently. It is then not dead.
  bool IsRejectedBy(std::string_view member) const { return rejections_.contains(member); }
  std::vector<std::string> RejectedBy() const;

  // What the file must contain; empty: the file must not exist.
  std::string Text() const;
  // What the file contained at the start. Differs from Text() if the file must be rewritten.
  const std::string& stored_text() const { return stored_text_; }
  // STATE_UNWRITABLE.
  static absl::Status Store(const std::string& state_dir, const std::string& text);

 private:
  struct Times {
    int64_t first_unix_ms = 0;
    int64_t last_unix_ms = 0;  // not stored
  };

  std::string admission_;
  int64_t admitted_unix_ms_ = 0;  // when SetAdmission last changed it
  std::string stored_text_;
  std::map<std::string, Times, std::less<>> rejections_;  // by member
  bool is_file_damaged_ = false;
  bool is_evicted_ = false;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_EVICTION_SELF_EVICTION_H_
